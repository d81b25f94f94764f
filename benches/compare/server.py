#!/usr/bin/env python3
"""`swath serve` against the library.

    python3 benches/compare/server.py lookup PROGRAM [--repeat 500]
    python3 benches/compare/server.py fetch PROGRAM [--repeat 5]

Run it with a Python that has swath (the library), pyarrow, psycopg, asyncpg and
adbc-driver-flightsql. The server and its clients share the machine. Every result is checked.
"""

import argparse
import asyncio
import contextlib
import importlib
import os
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import adbc_driver_flightsql.dbapi
import asyncpg
import psycopg
import pyarrow
import pyarrow.compute

PASSWORD = "benchmark"
ROWS = 10_000_000
DATA = f"""
    SELECT i AS id, (i * 7919 % 1009)::INTEGER AS value, 'city ' || hash(i + 1) % 500 AS city,
        (hash(i + 2) % 100000) / 100 AS weight,
        ((hash(i + 3) % 100000) / 100)::DECIMAL(12, 2) AS price,
        TIMESTAMP '2024-01-01' + to_seconds(i) AS sold_at, i % 3 = 0 AS is_member
    FROM range({ROWS}) AS t(i) ORDER BY i
"""
LOOKUP = "SELECT value FROM 'sales.parquet' WHERE id = $1"


def value_of(key: int) -> int:
    return key * 7919 % 1009


@dataclass
class Server:
    url: str
    flight_url: str

    def flight(self) -> Any:
        login = {"username": "swath", "password": PASSWORD}
        return adbc_driver_flightsql.dbapi.connect(self.flight_url, login, autocommit=True)


@contextlib.contextmanager
def serve(program: str) -> Iterator[Server]:
    command = [program, "serve", "--listen", "127.0.0.1:0", "--flight", "127.0.0.1:0"]
    environment = {**os.environ, "SWATH_PASSWORD": PASSWORD}
    with subprocess.Popen(
        command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    ) as process:
        try:
            assert process.stdout
            url, flight_url = (process.stdout.readline().split()[0] for _ in range(2))
            yield Server(url.replace("@", f":{PASSWORD}@"), flight_url)
        finally:
            process.terminate()


def check(found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"wrong result: {found!r:.200} instead of {expected!r:.200}")


def lookup(program: str, repeat: int) -> None:
    """The same prepared statement with random keys. The clients alternate."""
    library = importlib.import_module("swath").connect()
    loop = asyncio.new_event_loop()
    with serve(program) as server, psycopg.connect(server.url, autocommit=True) as connection:
        described = loop.run_until_complete(asyncpg.connect(server.url))
        statement = loop.run_until_complete(described.prepare(LOOKUP))
        raw, flight = psycopg.RawCursor(connection), server.flight()
        cursor = flight.cursor()
        clients: dict[str, Callable[[int], Any]] = {
            "Library": lambda key: library.execute(LOOKUP, [key]).fetchall(),
            "psycopg": lambda key: raw.execute(LOOKUP, [key], prepare=True).fetchall(),
            "asyncpg": lambda key: loop.run_until_complete(statement.fetch(key)),
            "ADBC, Flight SQL": lambda key: cursor.execute(LOOKUP, [key]).fetchall(),
        }
        times: dict[str, list[float]] = {name: [] for name in clients}
        for _ in range(repeat):
            for name, client in clients.items():
                key, started = random.randrange(ROWS), time.perf_counter()
                rows = client(key)
                times[name].append((time.perf_counter() - started) * 1000)
                check([tuple(row) for row in rows], [(value_of(key),)])
        cursor.close()
        flight.close()
        loop.run_until_complete(described.close())
    print("| Client | Median, ms | 99th percentile, ms | Over the library, ms |\n|---|--:|--:|--:|")
    for name, samples in times.items():
        median, slow = statistics.median(samples), statistics.quantiles(samples, n=100)[-1]
        extra = median - statistics.median(times["Library"])
        print(f"| {name} | {median:.1f} | {slow:.1f} | {extra:.1f} |")


FETCHES = {
    "7 columns from Parquet": "SELECT * FROM 'sales.parquet'",
    "2 integer columns from Parquet": "SELECT id, value FROM 'sales.parquet'",
    "7 columns from CSV": "SELECT * FROM 'sales.csv'",
}


def fetch_once(sql: str, flight_url: str) -> None:
    """Prints the seconds until all rows are in an Arrow table. An empty URL means the library."""
    connection = Server("", flight_url).flight() if flight_url else importlib.import_module("swath")
    cursor = connection.cursor() if flight_url else connection.connect()
    # The first call loads modules.
    cursor.execute("SELECT 1").fetchall()
    started = time.perf_counter()
    table = cursor.execute(sql).fetch_arrow_table() if flight_url else cursor.sql(sql).arrow()
    print(time.perf_counter() - started, flush=True)
    check((table.num_rows, pyarrow.compute.sum(table["id"]).as_py()), (ROWS, ROWS * (ROWS - 1) // 2))
    os._exit(0)


def fetch(program: str, repeat: int) -> None:
    """Each run has a fresh client and a fresh server. The two ways alternate."""

    def run(sql: str, flight_url: str) -> float:
        return float(subprocess.check_output([sys.executable, __file__, "fetch-once", sql, flight_url]))

    print("| Result | Library, ms | Flight SQL, ms | Ratio |\n|---|--:|--:|--:|")
    for name, sql in FETCHES.items():
        local, remote = [], []
        for _ in range(repeat):
            with open(sql.split("'")[1], "rb") as file:
                while file.read(1 << 24):
                    pass
            local.append(run(sql, ""))
            with serve(program) as server:
                remote.append(run(sql, server.flight_url))
        ours, theirs = statistics.median(remote) * 1000, statistics.median(local) * 1000
        print(f"| {name} | {theirs:.0f} | {ours:.0f} | {ours / theirs:.2f} |", flush=True)


def main() -> None:
    if sys.argv[1:2] == ["fetch-once"]:
        fetch_once(*sys.argv[2:])
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("case", choices=["lookup", "fetch"])
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--repeat", type=int)
    args = parser.parse_args()
    directory = pathlib.Path(tempfile.gettempdir(), "swath-server-benchmark")
    directory.mkdir(exist_ok=True)
    os.chdir(directory)
    for name in ["sales.parquet", "sales.csv"]:
        if not (directory / name).exists():
            subprocess.run([args.program, "-o", name, DATA], check=True)
    if args.case == "lookup":
        lookup(args.program, args.repeat or 500)
    else:
        fetch(args.program, args.repeat or 5)


if __name__ == "__main__":
    main()
