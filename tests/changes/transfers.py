"""Clients move money between rows in transactions, and some are killed at random.

No reader may see another sum. Each transfer also adds rows to a journal, which must explain every
balance and have every confirmed transfer once. The accounts and the journal are tables of one catalog,
partitions of one directory or Delta table, or three locations.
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
PARTS = ["checking", "savings", "journal"]
# One kind of table for all parts, or one for each.
KINDS = ["catalog", "parquet", "delta", "catalog-parquet-delta", "parquet-parquet-catalog", "delta-delta-parquet"]
CONFLICT = b'"serialization_failure"'


class Bank:
    def __init__(self, arguments: argparse.Namespace, kind: str, directory: pathlib.Path) -> None:
        self.arguments, self.directory = arguments, directory
        self.is_split = "-" in kind
        self.kinds = dict(zip(PARTS, kind.split("-") if self.is_split else [kind] * len(PARTS), strict=True))
        self.is_one_table = kind in ("parquet", "delta")
        self.outcomes: dict[int, str] = {}
        self.durations = [0.5]
        self.read_count = 0
        self.stop = threading.Event()

    def table(self, part: str) -> str:
        if self.is_one_table:
            return "'bank/'"
        return part if self.kinds[part] == "catalog" else f"'{part}/'"

    def rows(self, part: str) -> str:
        return f"{self.table(part)} WHERE part = '{part}'"

    def execute(self, sql: str, lifetime: float = HANG_SECONDS) -> subprocess.CompletedProcess[bytes]:
        command = [str(self.arguments.swath.resolve()), "--format", "jsonl", "--notes", "json", sql]
        command += ["--catalog", "bank"] * ("catalog" in self.kinds.values())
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
        elif self.kinds["journal"] != "catalog" and key % 20 == 0:
            self.query(f"OPTIMIZE {self.table('journal')}", may_conflict=True)

    def read(self) -> None:
        """Reads both kinds of account in two statements of a transaction, and then in one statement."""
        checking, savings = (f"SELECT sum(n) AS n FROM {self.rows(part)}" for part in ("checking", "savings"))
        # At other levels, each location has a snapshot of its own.
        level = "ISOLATION LEVEL SERIALIZABLE" * self.is_split
        scripts = [f"BEGIN {level}; {checking}; {savings}; COMMIT"]
        if self.is_one_table:
            scripts.append("SELECT sum(n) AS n FROM 'bank' WHERE part <> 'journal' GROUP BY part")
        for sql in scripts:
            # A directory keeps no old versions.
            if (sums := self.query(sql, may_conflict=self.is_split or "parquet" in self.kinds.values())) is not None:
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
        if self.is_one_table:
            self.query(f"COPY ({accounts}) TO 'bank/' (FORMAT {self.kinds['journal']}, PARTITION_BY (part))")
            return
        for name, kind in self.kinds.items():
            rows = f"FROM ({accounts}) WHERE part = '{name}'"
            copy = f"COPY ({rows}) TO {self.table(name)} (FORMAT {kind})"
            self.query(f"CREATE TABLE {name} AS {rows}" if kind == "catalog" else copy)
        self.query(f"ALTER TABLE {self.table('savings')} ADD PRIMARY KEY (id)")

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
