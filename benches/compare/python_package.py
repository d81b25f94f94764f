#!/usr/bin/env python3
"""The swath Python package against the duckdb package.

    python3 benches/compare/python_package.py [--rows 10000000] [--repeat 3]

Run it with a Python that has swath, duckdb, pandas, polars and pyarrow. Each run is a fresh process,
the two packages alternate, and the figures are medians. Imports, opening the connection and loading
the input frame are timed only in the first case. The results of both packages must agree.
"""

import argparse
import importlib
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

PACKAGES = ("swath", "duckdb")
CASES = {
    "start": "`import` and `SELECT 1`",
    "fetch-pyarrow": "Parquet into Arrow",
    "fetch-pandas": "Parquet into pandas",
    "fetch-polars": "Parquet into Polars",
    "group-pandas": "Group a pandas frame",
    "group-polars": "Group a Polars frame",
    "group-pyarrow": "Group an Arrow table",
}
DATA = """
    SELECT i AS id, (hash(i) % 1000)::INTEGER AS shop, 'city ' || hash(i + 1) % 500 AS city,
        (hash(i + 2) % 100000) / 100 AS weight, ((hash(i + 3) % 100000) / 100)::DECIMAL(12, 2) AS price,
        TIMESTAMP '2024-01-01' + to_seconds(i) AS sold_at, i % 3 = 0 AS is_member
    FROM range({rows}) AS t(i)
"""
GROUP = "SELECT city, count(*), sum(shop), avg(weight) FROM frame GROUP BY city"
FRAME_COLUMNS = ["id", "shop", "city", "weight", "sold_at", "is_member"]


def measure(package: str, case: str, path: str) -> tuple[float, object]:
    """The seconds that one case takes, and a summary of its result."""
    started = time.perf_counter()
    engine = importlib.import_module(package)
    rows = engine.sql("SELECT 1").fetchall()
    if case == "start":
        return time.perf_counter() - started, rows
    action, name = case.split("-")
    importlib.import_module("pyarrow.dataset")
    library = importlib.import_module(name)
    if action == "fetch":
        to_arrow = "to_arrow_table" if package == "duckdb" else "arrow"
        method = {"pyarrow": to_arrow, "pandas": "df", "polars": "pl"}[name]
        started = time.perf_counter()
        fetched = getattr(engine.sql(f"SELECT * FROM '{path}'"), method)()
        return time.perf_counter() - started, fetched.shape
    read = importlib.import_module("pyarrow.parquet").read_table if name == "pyarrow" else library.read_parquet
    frame: Any = read(path, columns=FRAME_COLUMNS)
    started = time.perf_counter()
    rows = engine.sql(GROUP).fetchall()
    seconds = time.perf_counter() - started
    return seconds, (len(frame), len(rows), sum(row[1] for row in rows), int(sum(row[2] for row in rows)))


def make_data(rows: int) -> pathlib.Path:
    path = pathlib.Path(tempfile.gettempdir(), f"swath-python-{rows}.parquet")
    if not path.exists():
        partial = path.with_suffix(".partial")
        importlib.import_module("duckdb").sql(f"COPY ({DATA.format(rows=rows)}) TO '{partial}' (FORMAT parquet)")
        partial.rename(path)
    return path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--repeat", type=int, default=3)
    parser.add_argument("--only", default="", help="run the cases whose names contain this")
    parser.add_argument("--child", nargs=3, help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.child:
        print(*measure(*args.child))
        return
    path = make_data(args.rows)
    print("| Case | swath, ms | duckdb, ms | Ratio |\n|---|--:|--:|--:|")
    for case in filter(lambda case: args.only in case, CASES):
        times: dict[str, list[float]] = {package: [] for package in PACKAGES}
        summaries = set()
        for _ in range(args.repeat):
            for package in PACKAGES:
                command = [sys.executable, __file__, "--child", package, case, str(path)]
                seconds, summary = subprocess.check_output(command, text=True).splitlines()[-1].split(" ", 1)
                times[package].append(float(seconds) * 1000)
                summaries.add(summary)
        if len(summaries) > 1:
            sys.exit(f"{case}: the results differ: {sorted(summaries)}")
        ours, theirs = (statistics.median(times[package]) for package in PACKAGES)
        print(f"| {CASES[case]} | {ours:.0f} | {theirs:.0f} | {ours / theirs:.2f} |", flush=True)


if __name__ == "__main__":
    main()
