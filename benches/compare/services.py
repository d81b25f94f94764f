"""Server processes that a benchmark starts and stops."""

import contextlib
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Iterator

HOST = "127.0.0.1"
START_SECONDS_MAX = 30
CONFIG_HOME = pathlib.Path(__file__).resolve().parents[2] / "target" / "bench-config"


def isolate_cluster_key() -> None:
    """Makes the processes that start from now on keep their cluster key outside the user's home."""
    os.environ["XDG_CONFIG_HOME"] = str(CONFIG_HOME)


@contextlib.contextmanager
def service(command: list[str], ready: str, log_path: pathlib.Path | None = None) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a server. It has started once it prints `ready`. Its output is kept only in `log_path`."""
    with log_path.open("wb") if log_path else tempfile.NamedTemporaryFile() as log:
        child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            deadline = time.monotonic() + START_SECONDS_MAX
            while ready not in (output := pathlib.Path(log.name).read_text()):
                if child.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"cannot start {' '.join(command[:2])}: {output}")
                time.sleep(0.01)
            yield child
        except Exception as error:
            error.add_note(f"{command[0]} printed: {pathlib.Path(log.name).read_text()[-2000:]}")
            raise
        finally:
            child.kill()
            child.wait()
