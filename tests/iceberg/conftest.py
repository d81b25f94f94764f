"""Runs the program in SWATH_PROGRAM in a scratch directory, with no credentials of the machine."""

import collections
import os
import pathlib
import subprocess

import pyarrow.parquet as pq
import pytest

PROGRAM = os.path.abspath(os.environ.get("SWATH_PROGRAM", "target/debug/swath"))
# swath decodes the first itself, and leaves the second to DataFusion.
CODECS = ["snappy", "brotli"]
# How many random tables each test builds, and from which seed on.
SEEDS = range(int(os.environ.get("SWATH_FIRST_SEED", "1")), 1 << 62)[: int(os.environ.get("SWATH_SEEDS", "3"))]


class Swath:
    def __init__(self, directory):
        self.directory = directory
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(directory),
            "XDG_CACHE_HOME": str(directory / ".cache"),
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL": "http://127.0.0.1:1",
            "SWATH_STORE_TIMEOUT": "5s",
        }

    def run(self, sql, *flags):
        script = self.directory / "script.sql"
        script.write_text(sql)
        command = [PROGRAM, "--format", "csv", *flags, "-f", str(script)]
        done = subprocess.run(
            command, cwd=self.directory, env=self.environment, capture_output=True, text=True, timeout=300, check=False
        )
        assert done.returncode >= 0 and "panicked" not in done.stderr and "internal error" not in done.stderr, done
        return done

    def lines(self, sql, *flags):
        """The result without its header."""
        done = self.run(sql, *flags)
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines()[1:]

    def error(self, sql, *flags):
        done = self.run(sql, *flags)
        assert done.returncode != 0, done.stdout
        return done.stderr

    def tables(self, queries, *flags):
        """The result of each query, all from one process."""
        copies = (f"COPY ({query}) TO 'result{idx}.parquet';\n" for idx, query in enumerate(queries))
        self.lines("".join(copies), *flags)
        return [pq.read_table(self.directory / f"result{idx}.parquet") for idx in range(len(queries))]


def bag(rows):
    """Rows in no order, in which NaN equals NaN."""
    return collections.Counter(map(repr, rows))


@pytest.fixture
def swath(tmp_path):
    return Swath(tmp_path)


def corpus(name):
    root = os.environ.get("SWATH_TEST_DATA")
    path = root and pathlib.Path(root, "corpora", name).resolve()
    if not path or not path.exists():
        pytest.skip(f"$SWATH_TEST_DATA/corpora/{name} is absent")
    return path
