"""The examples of the README and docs/guide/use-python.md, and the type stubs."""

import os
import pathlib
import re
import signal
import subprocess
import sys

import pytest


@pytest.fixture
def cluster(tmp_path):
    """The address of a cluster on this machine. SWATH_BINARY overrides the command of the package."""
    program = [os.environ["SWATH_BINARY"]] if "SWATH_BINARY" in os.environ else [sys.executable, "-m", "swath"]
    command = [*program, "cluster", "up", "--executors", "1", "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            output = ""
            while "Ctrl-C" not in output:
                line = process.stdout.readline()
                assert line, output
                output += line
            yield re.search(r"df://[\d.]+:\d+", output)[0]
        finally:
            process.send_signal(signal.SIGTERM)
            process.communicate()


@pytest.mark.filterwarnings("ignore::swath.Note")
@pytest.mark.parametrize("name", ["README.md", "docs/guide/use-python.md"])
def test_examples(cluster, name):
    page = pathlib.Path(name).read_text(encoding="utf-8")
    examples = re.findall(r"^```python\n(.*?)^```", page, re.DOTALL | re.MULTILINE)
    assert examples
    variables = {}
    for example in examples:
        exec(example.replace("df://127.0.0.1:50050", cluster), variables)


def test_stubs_match_the_module(tmp_path):
    command = [sys.executable, "-m", "mypy.stubtest", "swath._swath"]
    done = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
