"""Clients move money between rows in transactions, and some are killed at random.

No reader may see another sum. Each transfer also adds rows to a journal, which must explain every
balance and have every confirmed transfer once. A catalog has three tables for that. A directory or a
Delta table holds all rows itself, because only one location commits atomically.
"""

import argparse
import collections
import json
import pathlib
import random
import statistics
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from .writers import HANG_SECONDS, require

ACCOUNTS = 8
KINDS = ["catalog", "parquet", "delta"]
CONFLICT = b'"serialization_failure"'


class Bank:
    def __init__(self, arguments: argparse.Namespace, kind: str, directory: pathlib.Path) -> None:
        self.arguments, self.kind, self.directory = arguments, kind, directory
        self.outcomes: dict[int, str] = {}
        self.durations = [0.5]
        self.read_count = 0
        self.stop = threading.Event()

    def table(self, part: str) -> str:
        return part if self.kind == "catalog" else "'bank'"

    def rows(self, part: str) -> str:
        return f"{self.table(part)} WHERE part = '{part}'"

    def execute(self, sql: str, lifetime: float = HANG_SECONDS) -> subprocess.CompletedProcess[bytes]:
        command = [str(self.arguments.swath.resolve()), "--format", "jsonl", "--notes", "json", sql]
        command += ["--catalog", "bank"] * (self.kind == "catalog")
        environment = {"HOME": str(self.directory)}
        return subprocess.run(command, cwd=self.directory, env=environment, capture_output=True, timeout=lifetime, check=False)

    def query(self, sql: str, may_conflict: bool = False) -> list[dict[str, int]] | None:
        done = self.execute(sql)
        if done.returncode and may_conflict and CONFLICT in done.stderr:
            return None
        require(not done.returncode, f"{sql}: {done.stderr.decode()}")
        return [json.loads(line) for line in done.stdout.splitlines()]

    def transfer(self, chance: random.Random) -> None:
        key, amount = chance.randrange(10**15), chance.randint(1, 99)
        source, target = chance.sample(range(ACCOUNTS), 2)
        sql = "BEGIN;"
        for account, change in [(source, -amount), (target, amount)]:
            part = "savings" if account % 2 else "checking"
            sql += f"UPDATE {self.table(part)} SET n = n + {change} WHERE id = {account} AND part = '{part}';"
            sql += f"INSERT INTO {self.table('journal')} VALUES ({account}, {change}, {key}, 'journal');"
        is_doomed = chance.random() < self.arguments.kill_rate
        lifetime = chance.uniform(0.3, 1.1) * statistics.median(self.durations[-20:])
        started = time.monotonic()
        try:
            done = self.execute(f"{sql} COMMIT", lifetime if is_doomed else HANG_SECONDS)
        except subprocess.TimeoutExpired:
            require(is_doomed, f"{sql}: hangs")
            self.outcomes[key] = "kills"
            return
        self.durations.append(time.monotonic() - started)
        require(not done.returncode or CONFLICT in done.stderr, f"{sql}: {done.stderr.decode()}")
        self.outcomes[key] = "conflicts" if done.returncode else "commits"
        if done.returncode:
            time.sleep(chance.uniform(0, self.arguments.clients) * self.durations[-1])
        elif self.kind != "catalog" and key % 20 == 0:
            self.query("OPTIMIZE 'bank'", may_conflict=True)

    def read(self) -> None:
        """Reads both kinds of account in two statements of a transaction, and then in one statement."""
        checking, savings = (f"SELECT sum(n) AS n FROM {self.rows(part)}" for part in ("checking", "savings"))
        scripts = [f"BEGIN; {checking}; {savings}; COMMIT"]
        if self.kind != "catalog":
            scripts.append("SELECT sum(n) AS n FROM 'bank' WHERE part <> 'journal' GROUP BY part")
        for sql in scripts:
            # A directory keeps no old versions.
            if (sums := self.query(sql, may_conflict=self.kind == "parquet")) is not None:
                require(len(sums) == 2 and not sum(row["n"] for row in sums), f"a reader saw {sums}")
                self.read_count += 1

    def run_client(self, number: int) -> None:
        """Client 0 only reads."""
        chance = random.Random(f"{self.arguments.seed}-{number}")
        try:
            while not self.stop.is_set() and list(self.outcomes.values()).count("commits") < self.arguments.commits:
                self.transfer(chance) if number else self.read()
        finally:
            self.stop.set()

    def create(self) -> None:
        part = "if(id % 2 = 1, 'savings', 'checking') AS part"
        accounts = f"SELECT id, 0::BIGINT AS n, 0::BIGINT AS key, {part} FROM range({ACCOUNTS}) t(id)"
        if self.kind != "catalog":
            self.query(f"COPY ({accounts}) TO 'bank/' (FORMAT {self.kind}, PARTITION_BY (part))")
            return
        for name in ("checking", "savings", "journal"):
            self.query(f"CREATE TABLE {name} AS FROM ({accounts}) WHERE part = '{name}'")
        self.query("ALTER TABLE savings ADD PRIMARY KEY (id)")

    def run(self) -> str:
        self.create()
        with ThreadPoolExecutor(self.arguments.clients + 1) as pool:
            list(pool.map(self.run_client, range(self.arguments.clients + 1)))
        journal = self.query(f"SELECT id, n, key FROM {self.rows('journal')}")
        counts = collections.Counter(row["key"] for row in journal)
        allowed = {"commits": [2], "conflicts": [0], "kills": [0, 2]}
        for key, outcome in self.outcomes.items():
            require(counts[key] in allowed[outcome], f"one of the {outcome} left {counts[key]} rows in the journal")
        balances = self.query(f"FROM {self.rows('checking')} UNION ALL FROM {self.rows('savings')}")
        explained = [(account, sum(row["n"] for row in journal if row["id"] == account)) for account in range(ACCOUNTS)]
        require(sorted((row["id"], row["n"]) for row in balances) == explained, "the balances differ from the journal")
        outcomes = collections.Counter(self.outcomes.values()) + collections.Counter(reads=self.read_count)
        return ", ".join(f"{count} {outcome}" for outcome, count in sorted(outcomes.items()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("swath", type=pathlib.Path, help="the program")
    parser.add_argument("--commits", type=int, default=1000, help="for each kind of table")
    parser.add_argument("--clients", type=int, default=8)
    parser.add_argument("--kill-rate", type=float, default=0.3)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--only", nargs="+", choices=KINDS, default=KINDS)
    arguments = parser.parse_args()
    for kind in arguments.only:
        with tempfile.TemporaryDirectory() as name:
            print(f"{kind}: {Bank(arguments, kind, pathlib.Path(name)).run()}", flush=True)


if __name__ == "__main__":
    main()
