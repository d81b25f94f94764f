"""Concurrent writers on one Delta table, some of which are killed at random moments.

    python tests/stress/delta_writers.py target/release/swath --commits 500
    python tests/stress/delta_writers.py target/release/swath --commits 200 --table s3://bucket/new

A store is configured by the usual variables, such as AWS_ENDPOINT_URL. The table must not exist.

Each write is a process that appends ROWS rows with one ID to several partitions. A write with an
even ID has a BATCH name and is repeated until it is confirmed; one with an odd ID is sent once.
Every confirmed write must be in the table exactly once, an unconfirmed one at most once, and each
read must equal one version.
"""

import argparse
import itertools
import json
import random
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

ROWS = 30
PARTITIONS = 3


def require(condition: bool, message: str) -> None:
    if not condition:
        raise RuntimeError(message)


class Stress:
    def __init__(self, arguments: argparse.Namespace, table: str) -> None:
        self.arguments = arguments
        self.table = table.replace("'", "''")
        self.ids = itertools.count()
        self.confirmed: set[int] = set()
        self.killed: list[int] = []
        self.durations = [1.0]
        self.reads: list[frozenset[int]] = []
        self.has_version = threading.Event()
        self.stop = threading.Event()

    def query(self, sql: str) -> list[dict[str, Any]]:
        command = [self.arguments.swath, "--format", "jsonl", sql]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        require(done.returncode == 0, f"{sql}: {done.stderr}")
        return [json.loads(line) for line in done.stdout.splitlines()]

    def write(self, write_id: int, chance: random.Random) -> bool:
        """Runs one writer process. Returns whether it confirmed the commit."""
        rows = f"SELECT {write_id} AS id, i, i % {PARTITIONS} AS k FROM range({ROWS}) r(i)"
        batch = "" if write_id % 2 else f", BATCH '{write_id}'"
        sql = f"COPY ({rows}) TO '{self.table}' (FORMAT delta, PARTITION_BY (k), APPEND{batch})"
        is_doomed = chance.random() < self.arguments.kill_rate
        lifetime = chance.uniform(0.2, 1.2) * statistics.median(self.durations[-20:])
        started = time.monotonic()
        with subprocess.Popen(
            [self.arguments.swath, sql], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
        ) as process:
            try:
                _, errors = process.communicate(timeout=lifetime if is_doomed else None)
            except subprocess.TimeoutExpired:
                process.kill()
                self.killed.append(write_id)
                return False
        require(process.returncode == 0, f"{sql}: {errors.decode()}")
        self.durations.append(time.monotonic() - started)
        return True

    def run_writer(self, number: int) -> None:
        chance = random.Random(f"{self.arguments.seed}-{number}")
        try:
            while not self.stop.is_set() and len(self.confirmed) < self.arguments.commits:
                write_id = next(self.ids)
                is_confirmed = self.write(write_id, chance)
                while not is_confirmed and write_id % 2 == 0:
                    is_confirmed = self.write(write_id, chance)
                if is_confirmed:
                    self.confirmed.add(write_id)
                    self.has_version.set()
        finally:
            self.stop.set()
            self.has_version.set()

    def read(self, source: str) -> frozenset[int]:
        """The IDs in a table, each of which must have all its rows once."""
        rows = self.query(
            f"SELECT id, count(*) AS n, count(DISTINCT i) AS d FROM {source} GROUP BY id"
        )
        broken = [row for row in rows if (row["n"], row["d"]) != (ROWS, ROWS)]
        require(not broken, f"partial or doubled writes: {broken}")
        return frozenset(row["id"] for row in rows)

    def read_latest(self) -> frozenset[int]:
        confirmed = self.confirmed.copy()
        ids = self.read(f"'{self.table}'")
        require(confirmed <= ids, f"lost writes: {sorted(confirmed - ids)}")
        return ids

    def run_reader(self) -> None:
        self.has_version.wait()
        try:
            while not self.stop.is_set():
                self.reads.append(self.read_latest())
        finally:
            self.stop.set()

    def run(self) -> str:
        writers, readers = self.arguments.writers, self.arguments.readers
        with ThreadPoolExecutor(writers + readers) as pool:
            tasks = [pool.submit(self.run_writer, number) for number in range(writers)]
            tasks += [pool.submit(self.run_reader) for _ in range(readers)]
            for task in tasks:
                task.result()
        final = self.read_latest()
        require(final <= self.confirmed | set(self.killed), "rows that nobody wrote")
        versions = len(self.query(f"SELECT version FROM history('{self.table}')"))
        require(versions == len(final), f"{versions} versions for {len(final)} writes")
        # Each version adds one ID, so the size of a read says which version it must be.
        for ids in set(self.reads):
            version = self.read(f"delta_scan('{self.table}', version => {len(ids) - 1})")
            require(ids == version, f"a read of {len(ids)} writes is not a version")
        return (
            f"{len(self.confirmed)} confirmed commits, {len(self.killed)} writers killed, "
            f"{len(final - self.confirmed)} unconfirmed commits, {len(self.reads)} reads"
        )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("swath", help="the binary")
    parser.add_argument("--table", help="a new path or URL; a temporary directory by default")
    parser.add_argument("--commits", type=int, default=500)
    parser.add_argument("--writers", type=int, default=8)
    parser.add_argument("--readers", type=int, default=2)
    parser.add_argument("--kill-rate", type=float, default=0.3)
    parser.add_argument("--seed", type=int, default=0)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        try:
            print(Stress(arguments, arguments.table or f"{directory}/table").run())
        except RuntimeError as error:
            sys.exit(f"failed: {error}")


if __name__ == "__main__":
    main()
