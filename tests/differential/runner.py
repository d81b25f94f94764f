"""Runs queries in processes of swath, and starts the object store and the cluster when they are first needed."""

import contextlib
import itertools
import json
import os
import pathlib
import socket
import subprocess
import threading
from collections.abc import Iterator, Sequence

import pyarrow

from . import object_store
from .cases import Case
from .coverage import Coverage
from .distribution import Distribution
from .settings import Setting
from .workspace import Workspace

# This only ends a statement that hangs, so it allows for a debug build on a busy machine.
TIMEOUT = "120s"


class Runner(contextlib.ExitStack):
    """With a `port`, the object store listens on it and the scheduler on the next; otherwise on free ones."""

    def __init__(self, program: pathlib.Path, workspace: Workspace, coverage: Coverage | None, port: int) -> None:
        super().__init__()
        self._program, self._workspace, self._coverage, self._port = program, workspace, coverage, port
        self._lock = threading.Lock()
        self._scripts = itertools.count()
        self._cluster: str | None = None
        # The time of each run of a query, with its number and setting.
        self.times: list[tuple[float, int, str]] = []
        self.distribution = Distribution()
        directory = workspace.directory
        # Nothing is inherited, so that no statement finds the caches, catalog or credentials of the user.
        self._environment = {
            "PATH": os.environ.get("PATH", ""),
            "HOME": str(directory),
            "TMPDIR": str(directory),
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_REGION": "us-east-1",
            "AWS_ENDPOINT_URL": self.enter_context(object_store.serve(directory, port)),
        }

    def run(self, setting: Setting, cases: list[Case]) -> Iterator[pyarrow.Table | str]:
        """Yields a result or an error message for each case. An error ends the process, so another starts."""
        while cases:
            answers = self._run_process(setting, cases)
            yield from answers
            cases = cases[len(answers) :]

    def rejects(self, statements: Sequence[str]) -> bool:
        """Whether swath reports one of the statements as invalid."""
        command = [str(self._program), "--notes", "json", "--format", "csv", "-c", ";".join(statements)]
        done = subprocess.run(command, env=self._environment, capture_output=True, text=True, check=False)
        return done.returncode == 1 and json.loads(done.stderr.splitlines()[-1])["error_code"] != "internal_error"

    def measure_stages(self, setting: Setting, cases: list[Case]) -> None:
        """Runs the cases again on the cluster, and adds their joins to `distribution`."""
        queries = "".join(case.script("EXPLAIN (ANALYZE, FORMAT json) ") for case in cases)
        done, _ = self._run_script(setting, queries)
        if done.returncode:
            print(f"-- under {setting.name}, EXPLAIN ANALYZE failed: {done.stderr.decode(errors='replace').splitlines()[-1:]}", flush=True)
        self.distribution.add_graphs(setting, done.stdout.decode())

    def _run_script(self, setting: Setting, queries: str) -> tuple[subprocess.CompletedProcess[bytes], int]:
        """Returns the finished process, and how many statements came before the queries."""
        setup = [*setting.statements, *self._workspace.views(queries, setting)]
        setup += ["SET swath.trace = on"] if self._coverage else []
        script = self._workspace.directory / f"{next(self._scripts)}-{setting.name}.sql"
        script.write_text("".join(f"{statement};\n" for statement in setup) + queries)
        command = [str(self._program), "--notes", "json", "--format", "arrow", "--timeout", TIMEOUT, "-f", script.name]
        command += setting.flags.split() + (["--cluster", self._cluster_address()] if setting.is_on_cluster else [])
        done = subprocess.run(command, cwd=self._workspace.directory, env=self._environment, capture_output=True, check=False)
        return done, len(setup)

    def _run_process(self, setting: Setting, cases: list[Case]) -> list[pyarrow.Table | str]:
        done, setup_count = self._run_script(setting, "".join(case.script() for case in cases))
        reports, errors = [], []
        for line in done.stderr.decode(errors="replace").splitlines():
            report = json.loads(line) if line.startswith("{") else {"error": line}
            if "error" in report:
                errors.append(str(report["error"]))
            else:
                reports.append(report)
        # Each statement that succeeds has a report, and each case has two statements.
        count = max(len(reports) - setup_count, 0) // 2
        streams = pyarrow.BufferReader(done.stdout)
        answers = [pyarrow.ipc.open_stream(streams).read_all() for _ in range(count)]
        if count < len(cases) or done.returncode:
            answers[len(cases) - 1 :] = []
            answers.append(f"exit code {done.returncode}: {' '.join(errors)}")
        for report, case in zip(reports[setup_count + 1 :: 2], cases):
            self.times.append((report["seconds"], case.number, setting.name))
            if setting.is_on_cluster:
                self.distribution.add_report(setting, report)
        if self._coverage:
            for report in reports:
                self._coverage.add(report)
        return answers

    def _cluster_address(self) -> str:
        with self._lock:
            if self._cluster is None:
                self._cluster = self.enter_context(self._start_cluster())
            return self._cluster

    @contextlib.contextmanager
    def _start_cluster(self) -> Iterator[str]:
        port = self._port + 1 if self._port else free_port()
        process = subprocess.Popen(
            [str(self._program), "cluster", "up", "--port", str(port), "--executors", "2", "--cores", "2"],
            cwd=self._workspace.directory,
            env=self._environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        try:
            assert process.stdout
            output, log = process.stdout, ""
            for line in output:
                log += line
                if "Ctrl-C" in line:
                    break
            else:
                raise RuntimeError(f"the cluster did not start: {log}")
            # A full pipe would block the cluster.
            threading.Thread(target=list, args=[output], daemon=True).start()
            yield f"df://127.0.0.1:{port}"
        finally:
            process.terminate()
            process.wait()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]
