import os
import pathlib
import subprocess
import sys

import pytest

import swath

ROOT = pathlib.Path(__file__).resolve().parents[2]


@pytest.fixture(autouse=True)
def isolated(monkeypatch, tmp_path):
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("PYTHONPATH", str(pathlib.Path(swath.__file__).resolve().parents[1]), prepend=os.pathsep)
    monkeypatch.delenv("SWATH_CLUSTER_KEY", raising=False)
    yield
    swath.default_connection().close()


@pytest.fixture
def con():
    with swath.connect(threads=2) as connection:
        yield connection


@pytest.fixture
def run_python():
    """Runs a program in a fresh process, in which some packages are missing, and returns its output."""

    def run(program, without=()):
        prelude = f"import sys; sys.modules.update(dict.fromkeys({without!r}))\n"
        command = [sys.executable, "-X", "utf8", "-c", prelude + program]
        done = subprocess.run(command, capture_output=True, encoding="utf-8", timeout=120)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout.strip()

    return run
