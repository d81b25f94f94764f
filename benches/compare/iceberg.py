#!/usr/bin/env python3
"""Aggregates over an Iceberg table of 1,000 files, against the bare files and against chDB and Polars.

    python3 benches/compare/iceberg.py --swath target/release/swath [--rows 50000] [--repeat 9]

pyiceberg writes the table in ten commits, with one file for each day. Each run is the first statement
of a fresh process, which has imported its packages before the clock starts. The engines alternate.
"""

import argparse
import json
import os
import pathlib
import re
import shutil
import statistics
import sys
import tempfile
import time

import engines

COMMITS = 10
FILES_PER_COMMIT = 100
ONE_DAY = "ts >= '1971-01-01 00:00:00' AND ts < '1971-01-02 00:00:00'"
QUERIES = {"all files": "true", "one day": ONE_DAY}
SQL = "SELECT shop, sum(amount), count(*) FROM {} WHERE {} GROUP BY 1 ORDER BY 1"


def make(folder: pathlib.Path, rows: int) -> None:
    """Writes `db/t`, and `plain` with hard links to its data files."""
    import numpy as np
    import pyarrow as pa
    from pyiceberg.catalog.sql import SqlCatalog
    from pyiceberg.transforms import DayTransform

    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    catalog = SqlCatalog("bench", uri=f"sqlite:///{folder}/catalog.db", warehouse=str(folder))
    catalog.create_namespace("db")
    schema = pa.schema({"id": pa.int64(), "shop": pa.int64(), "amount": pa.int64(), "ts": pa.timestamp("us")})
    table = catalog.create_table("db.t", schema)
    table.update_spec().add_field("ts", DayTransform()).commit()
    random, count = np.random.default_rng(1), rows * FILES_PER_COMMIT
    for commit in range(COMMITS):
        ids = np.arange(commit * count, (commit + 1) * count)
        times = ids // rows * 86_400_000_000 + ids % rows
        table.append(
            pa.table([ids, random.integers(0, 100, count), random.integers(0, 50_000, count), times], schema=schema)
        )
    shutil.copytree(folder / "db/t/data", folder / "plain", copy_function=os.link)


def run_peer(name: str, table: pathlib.Path, condition: str) -> None:
    """Prints the time and the rows of a query, in a process of its own."""
    if name == "chdb":
        import chdb

        # chDB opens only files below the working directory.
        os.chdir(table.parent)
        chdb.query("SELECT 1")
        started = time.perf_counter()
        sql = SQL.format(f"icebergLocal('{table}')", condition)
        rows = str(chdb.query(f"{sql} SETTINGS session_timezone = 'UTC'", "CSV")).split()
    else:
        import polars as pl
        import pyiceberg.io.pyarrow
        import pyiceberg.table  # noqa: F401

        pl.LazyFrame().select(1).collect()
        started = time.perf_counter()
        frame = pl.scan_iceberg(str(max(table.glob("metadata/*.metadata.json"))))
        if condition == ONE_DAY:
            frame = frame.filter(pl.col("ts") >= pl.datetime(1971, 1, 1), pl.col("ts") < pl.datetime(1971, 1, 2))
        totals = frame.group_by("shop").agg(pl.sum("amount"), pl.len()).sort("shop").collect()
        rows = [",".join(map(str, row)) for row in totals.rows()]
    print(json.dumps([time.perf_counter() - started, rows]))


def measure(name: str, program: str, folder: pathlib.Path, condition: str) -> tuple[float, list[str]]:
    if name in ("chdb", "polars"):
        _, output, *_ = engines.process([sys.executable, __file__, "--peer", name, str(folder / "db/t"), condition])
        return json.loads(output)
    sql = SQL.format(f"'{folder / ('plain' if name == 'plain' else 'db/t')}'", condition)
    _, output, notes, _ = engines.process([program, "--format", "csv", "--timer", "--no-cache", "SELECT 1", sql])
    return float(re.findall(r"Time: ([0-9.]+) s", notes)[-1]), output.splitlines()[3:]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--rows", type=int, default=50_000, help="rows in each file")
    parser.add_argument("--repeat", type=int, default=9)
    parser.add_argument("--peer", nargs=3, help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.peer:
        return run_peer(args.peer[0], pathlib.Path(args.peer[1]), args.peer[2])
    folder = pathlib.Path(tempfile.gettempdir(), f"swath-iceberg-{args.rows}")
    if not (folder / "plain").exists():
        make(folder, args.rows)
    print(
        "| Query | Iceberg, ms | Plain | chDB | Polars | To plain | To the best peer |\n|---|--:|--:|--:|--:|--:|--:|"
    )
    for query, condition in QUERIES.items():
        times: dict[str, list[float]] = {"iceberg": [], "plain": [], "chdb": [], "polars": []}
        results = set()
        for number in range(args.repeat):
            for path in folder.glob("db/t/**/*.*"):
                path.read_bytes()
            for name in sorted(times, reverse=number % 2 == 1):
                seconds, rows = measure(name, args.swath, folder, condition)
                times[name].append(seconds)
                results.add(tuple(rows))
        if len(results) != 1:
            raise SystemExit(f"{query}: the results differ")
        own, plain, *peers = medians = [statistics.median(runs) * 1000 for runs in times.values()]
        print("|", query, *(f"| {it:.0f}" for it in medians), f"| {own / plain:.2f} | {own / min(peers):.2f} |")


if __name__ == "__main__":
    main()
