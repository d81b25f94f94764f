"""Concurrent writers merge, delete, load, compact and vacuum one table, and some are killed at random.

Each writer owns some counters, which share files with those of the others. After a kill it reads
them: they must be as before or as after the whole statement. Every merge also increments a counter
that all writers share. All writers load from one directory, whose rows must each arrive once.

Then the writers append to a new Delta table while readers scan it; see `Appends`.
"""

import argparse
import collections
import itertools
import json
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from ..differential import object_store

# The owners of the shared counter and of the loaded rows.
SHARED, LOADED = -1, -2
COUNTERS = 12
FILE_ROWS = 6
PARTITIONS = 3
READERS = 2
HANG_SECONDS = 600
TABLES = {"delta": "t", "parquet": "t", "s3": "s3://bucket/t"}


def require(condition: bool, message: str) -> None:
    if not condition:
        raise RuntimeError(message)


class Stress:
    # A forced VACUUM can delete the files that a statement reads. It must then have no effect.
    RERUN_ERRORS: tuple[bytes, ...] = (b'"serialization_failure"', b'"undefined_file"')

    def __init__(self, arguments: argparse.Namespace, kind: str, directory: pathlib.Path, endpoint: str) -> None:
        self.arguments, self.kind, self.directory = arguments, kind, directory
        self.table = f"'{TABLES[kind]}'"
        self.commits = arguments.s3_commits if kind == "s3" else arguments.commits
        self.environment = {
            "HOME": str(directory),
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_REGION": "us-east-1",
            "AWS_ENDPOINT_URL": endpoint,
        }
        self.events: list[str] = []
        self.durations = [0.5]
        # The first ID of each source file, and whether a load that started after it was confirmed.
        self.files: dict[int, bool] = {}
        self.stop = threading.Event()

    def execute(self, sql: str, lifetime: float | None = None) -> list[dict[str, int]] | None:
        """The result, or None if the process was killed after `lifetime` seconds."""
        command = [str(self.arguments.swath.resolve()), "--format", "jsonl", "--notes", "json", sql]
        for _ in range(20):
            try:
                timeout = lifetime or HANG_SECONDS
                done = subprocess.run(
                    command, cwd=self.directory, env=self.environment, capture_output=True, timeout=timeout, check=False
                )
            except subprocess.TimeoutExpired:
                require(lifetime is not None, f"{sql}: hangs")
                self.events.append("kills")
                return None
            if not done.returncode:
                return [json.loads(line) for line in done.stdout.splitlines()]
            if not any(code in done.stderr for code in self.RERUN_ERRORS):
                break
            self.events.append("reruns after an error")
        raise RuntimeError(f"{sql}: exit code {done.returncode}: {done.stderr.decode()}")

    def write(self, sql: str, chance: random.Random) -> bool:
        """Returns whether the statement was confirmed."""
        lifetime = chance.uniform(0.1, 1.2) * statistics.median(self.durations[-20:])
        started = time.monotonic()
        result = self.execute(sql, lifetime if chance.random() < self.arguments.kill_rate else None)
        if result is not None:
            self.durations.append(time.monotonic() - started)
            if sql.startswith(("OPTIMIZE", "VACUUM")):
                self.events.append(sql.split()[0])
            elif result[0]["count"]:
                self.events.append("confirmed commits")
        return result is not None

    def read(self, owner: int) -> dict[int, int]:
        rows = self.execute(f"SELECT id, n FROM {self.table} WHERE owner = {owner} ORDER BY id") or []
        doubled = [key for key, count in collections.Counter(row["id"] for row in rows).items() if count > 1]
        require(not doubled, f"owner {owner} has these IDs twice: {doubled}")
        return {row["id"]: row["n"] for row in rows}

    def change(self, owner: int, before: dict[int, int], chance: random.Random) -> dict[int, int]:
        """Merges or deletes, and returns the owner's counters."""
        is_merge = len(before) < 2 or chance.random() < 0.7
        if is_merge:
            keys = chance.sample(range(COUNTERS), 3)
            after = before | {key: before.get(key, 0) + 1 for key in keys}
            rows = ", ".join(f"({owner}, {key}, {chance.randrange(PARTITIONS)})" for key in keys)
            sql = (
                f"MERGE INTO {self.table} t USING (VALUES ({SHARED}, 0, 0), {rows}) s(owner, id, k) "
                "ON t.owner = s.owner AND t.id = s.id WHEN MATCHED THEN UPDATE SET n = t.n + 1, k = s.k "
                "WHEN NOT MATCHED THEN INSERT (owner, id, n, k) VALUES (s.owner, s.id, 1, s.k)"
            )
        else:
            keys = chance.sample(sorted(before), 2)
            after = {key: count for key, count in before.items() if key not in keys}
            sql = f"DELETE FROM {self.table} WHERE owner = {owner} AND id IN {tuple(keys)}"
        is_confirmed = self.write(sql, chance)
        if not is_confirmed and self.kind == "s3":
            # The last request of the killed process may still be on its way.
            time.sleep(1)
        found = self.read(owner)
        require(found == after or found == before and not is_confirmed, f"{sql}: {before} became {found}")
        if is_merge and found == after:
            self.events.append("merges")
        return found

    def load(self, chance: random.Random) -> None:
        first = chance.randrange(10**12) * FILE_ROWS
        rows = "".join(f"{LOADED},{key},1,{key % PARTITIONS}\n" for key in range(first, first + FILE_ROWS))
        staged = self.directory / f"{first}.csv"
        staged.write_text(f"owner,id,n,k\n{rows}")
        staged.rename(self.directory / "raw" / staged.name)
        self.files[first] = self.write(f"COPY INTO {self.table} FROM 'raw'", chance)

    def run_writer(self, owner: int) -> dict[int, int]:
        chance = random.Random(f"{self.arguments.seed}-{owner}")
        counters: dict[int, int] = {}
        try:
            self.load(chance)
            while not self.stop.is_set() and self.events.count("confirmed commits") < self.commits:
                action = chance.choices(["change", "load", "optimize", "vacuum"], [6, 2, 1, self.kind != "parquet"])[0]
                if action == "change":
                    counters = self.change(owner, counters, chance)
                elif action == "load":
                    self.load(chance)
                else:
                    self.write(
                        f"{action.upper()} {self.table}" + " RETAIN 0 HOURS FORCE" * (action == "vacuum"), chance
                    )
        finally:
            self.stop.set()
        return counters

    def check_loaded(self) -> None:
        counts = collections.Counter(key - key % FILE_ROWS for key in self.read(LOADED))
        for first, is_confirmed in self.files.items():
            require(
                counts[first] == FILE_ROWS or not (counts[first] or is_confirmed),
                f"{counts[first]} rows of {first}.csv",
            )

    def run(self) -> str:
        for name in ("raw", "bucket"):
            (self.directory / name).mkdir()
        options = f"FORMAT {'parquet' if self.kind == 'parquet' else 'delta'}, PARTITION_BY (k)"
        self.execute(f"COPY (SELECT {SHARED} AS owner, 0::BIGINT AS id, 0 AS n, 0 AS k) TO {self.table} ({options})")
        with ThreadPoolExecutor(self.arguments.writers) as pool:
            counters = list(pool.map(self.run_writer, range(self.arguments.writers)))
        for owner, expected in [*enumerate(counters), (SHARED, {0: self.events.count("merges")})]:
            found = self.read(owner)
            require(found == expected, f"owner {owner} has {found} instead of {expected}")
        self.check_loaded()
        # A killed load must not have recorded a file without its rows.
        self.execute(f"COPY INTO {self.table} FROM 'raw'")
        self.files = dict.fromkeys(self.files, True)
        self.check_loaded()
        counts = collections.Counter(self.events + ["files loaded once"] * len(self.files))
        return ", ".join(f"{count} {event}" for event, count in counts.most_common())


class Appends(Stress):
    """Each append has one ID, in several partitions. Every read must equal one version of the table.

    An append with an even ID has a BATCH name and is repeated until it is confirmed; the others are sent
    once. A confirmed append must be in the table exactly once, and any other at most once.
    """

    # Appends never conflict, not even those that race to create the table.
    RERUN_ERRORS = ()

    def __init__(self, arguments: argparse.Namespace, kind: str, directory: pathlib.Path, endpoint: str) -> None:
        super().__init__(arguments, kind, directory, endpoint)
        self.table = f"'{TABLES[kind]}-appends'"
        self.ids = itertools.count()
        self.is_confirmed: dict[int, bool] = {}
        self.reads: set[frozenset[int]] = set()

    def confirmed(self) -> set[int]:
        return {key for key, is_confirmed in self.is_confirmed.copy().items() if is_confirmed}

    def append(self, chance: random.Random) -> None:
        key = next(self.ids)
        rows = f"SELECT {key} AS id, i, i % {PARTITIONS} AS k FROM range({FILE_ROWS}) r(i)"
        batch = "" if key % 2 else f", BATCH '{key}'"
        sql = f"COPY ({rows}) TO {self.table} (FORMAT delta, PARTITION_BY (k), APPEND{batch})"
        self.is_confirmed[key] = self.write(sql, chance)
        while batch and not self.is_confirmed[key]:
            self.is_confirmed[key] = self.write(sql, chance)

    def read_ids(self, source: str) -> frozenset[int]:
        rows = self.execute(f"SELECT id, list(i ORDER BY i) AS items FROM {source} GROUP BY id") or []
        require(all(row["items"] == list(range(FILE_ROWS)) for row in rows), f"partial or doubled appends: {rows}")
        return frozenset(row["id"] for row in rows)

    def read_latest(self) -> None:
        if not (confirmed := self.confirmed()):
            self.stop.wait(0.05)
            return
        ids = self.read_ids(self.table)
        require(confirmed <= ids, f"lost appends: {sorted(confirmed - ids)}")
        self.reads.add(ids)

    def run_client(self, number: int) -> None:
        chance = random.Random(f"{self.arguments.seed}-{number}")
        try:
            while not self.stop.is_set() and len(self.confirmed()) < self.arguments.appends:
                self.read_latest() if number < READERS else self.append(chance)
        finally:
            self.stop.set()

    def run(self) -> str:
        with ThreadPoolExecutor(READERS + self.arguments.writers) as pool:
            list(pool.map(self.run_client, range(READERS + self.arguments.writers)))
        self.read_latest()
        # Each version adds one ID, so the size of a read says which version it must be.
        for ids in self.reads:
            version = self.read_ids(f"delta_scan({self.table}, version => {len(ids) - 1})")
            require(ids == version, f"a read of {len(ids)} appends is not a version")
        count = len(self.execute(f"SELECT version FROM history({self.table})") or [])
        # The version is named because the last request of a killed process may still be on its way.
        ids = self.read_ids(f"delta_scan({self.table}, version => {count - 1})")
        require(len(ids) == count and ids <= set(self.is_confirmed), f"{count} versions have the IDs {sorted(ids)}")
        kills = self.events.count("kills")
        return f"{len(self.confirmed())} confirmed appends, {kills} kills, {len(self.reads)} versions read"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("swath", type=pathlib.Path, help="the program")
    parser.add_argument("--only", nargs="+", choices=TABLES, default=list(TABLES))
    parser.add_argument(
        "--commits", type=int, default=500, help="confirmed commits that change rows, for each local table"
    )
    parser.add_argument("--s3-commits", type=int, default=200)
    parser.add_argument("--appends", type=int, default=200, help="confirmed appends, for each Delta table")
    parser.add_argument("--writers", type=int, default=8)
    parser.add_argument("--kill-rate", type=float, default=0.3)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--port", type=int, default=0, help="of the S3 server on loopback; a free one by default")
    arguments = parser.parse_args()
    for kind in arguments.only:
        with tempfile.TemporaryDirectory() as name, object_store.serve(pathlib.Path(name), arguments.port) as endpoint:
            try:
                for trial in [Stress, Appends] if kind != "parquet" and arguments.appends else [Stress]:
                    print(f"{kind}: {trial(arguments, kind, pathlib.Path(name), endpoint).run()}", flush=True)
            except RuntimeError as error:
                sys.exit(f"{kind} failed: {error}\nthe files are in {pathlib.Path(name).rename(f'{name}-failed')}")


if __name__ == "__main__":
    main()
