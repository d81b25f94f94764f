"""Clients move money between rows of two catalog tables in transactions, and some are killed at random.

No reader may see another sum. Each transfer also adds a row to a journal, which must explain every
balance and have every confirmed transfer once.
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
BALANCES = "(FROM checking UNION ALL FROM savings)"


class Bank:
    def __init__(self, arguments: argparse.Namespace, directory: pathlib.Path) -> None:
        self.arguments, self.directory = arguments, directory
        self.outcomes: dict[int, str] = {}
        self.durations = [0.5]
        self.stop = threading.Event()

    def execute(self, sql: str, lifetime: float = HANG_SECONDS) -> subprocess.CompletedProcess[bytes]:
        command = [str(self.arguments.swath.resolve()), "--catalog", "bank", "--format", "jsonl", "--notes", "json", sql]
        environment = {"HOME": str(self.directory)}
        return subprocess.run(command, cwd=self.directory, env=environment, capture_output=True, timeout=lifetime, check=False)

    def query(self, sql: str) -> list[dict[str, int]]:
        done = self.execute(sql)
        require(not done.returncode, f"{sql}: {done.stderr.decode()}")
        return [json.loads(line) for line in done.stdout.splitlines()]

    def transfer(self, chance: random.Random) -> None:
        key, amount = chance.randrange(10**15), chance.randint(1, 99)
        source, target = chance.sample(range(ACCOUNTS), 2)
        sql = "BEGIN;"
        for account, change in [(source, -amount), (target, amount)]:
            sql += f"UPDATE {'savings' if account % 2 else 'checking'} SET n = n + {change} WHERE id = {account};"
            sql += f"INSERT INTO journal VALUES ({key}, {account}, {change});"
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
        require(not done.returncode or b'"serialization_failure"' in done.stderr, f"{sql}: {done.stderr.decode()}")
        self.outcomes[key] = "conflicts" if done.returncode else "commits"

    def run_client(self, number: int) -> None:
        """Client 0 reads the two tables in separate statements of one transaction."""
        chance = random.Random(f"{self.arguments.seed}-{number}")
        try:
            while not self.stop.is_set() and list(self.outcomes.values()).count("commits") < self.arguments.commits:
                if number:
                    self.transfer(chance)
                    continue
                sums = self.query("BEGIN; SELECT sum(n) AS n FROM checking; SELECT sum(n) AS n FROM savings; COMMIT")
                require(len(sums) == 2 and not sum(row["n"] for row in sums), f"a reader saw {sums}")
        finally:
            self.stop.set()

    def run(self) -> str:
        self.query(
            f"CREATE TABLE checking AS SELECT id, 0 AS n FROM range(0, {ACCOUNTS}, 2) t(id);"
            "CREATE TABLE savings (id BIGINT PRIMARY KEY, n INTEGER); INSERT INTO savings SELECT id + 1, n FROM checking;"
            "CREATE TABLE journal (key BIGINT, id BIGINT, n INTEGER)"
        )
        with ThreadPoolExecutor(self.arguments.clients + 1) as pool:
            list(pool.map(self.run_client, range(self.arguments.clients + 1)))
        counts = collections.Counter(row["key"] for row in self.query("SELECT key FROM journal"))
        allowed = {"commits": [2], "conflicts": [0], "kills": [0, 2]}
        for key, outcome in self.outcomes.items():
            require(counts[key] in allowed[outcome], f"one of the {outcome} left {counts[key]} rows in the journal")
        unexplained = f"FROM {BALANCES} b WHERE n <> (SELECT coalesce(sum(j.n), 0) FROM journal j WHERE j.id = b.id)"
        require(not self.query(unexplained), "the balances differ from the journal")
        return ", ".join(f"{count} {outcome}" for outcome, count in sorted(collections.Counter(self.outcomes.values()).items()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("swath", type=pathlib.Path, help="the program")
    parser.add_argument("--commits", type=int, default=1000)
    parser.add_argument("--clients", type=int, default=8)
    parser.add_argument("--kill-rate", type=float, default=0.3)
    parser.add_argument("--seed", type=int, default=0)
    with tempfile.TemporaryDirectory() as name:
        print(f"transfers: {Bank(parser.parse_args(), pathlib.Path(name)).run()}")


if __name__ == "__main__":
    main()
