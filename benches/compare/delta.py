#!/usr/bin/env python3
"""An aggregate over a Delta Lake table against the same files without a log.

    python3 benches/compare/delta.py --swath target/release/swath [--rows 50000] [--repeat 15]

The `deltalake` package writes the table, in ten commits. Each run is a fresh process, and the two
forms alternate.
"""

import argparse
import os
import pathlib
import shutil
import statistics
import tempfile

import deltalake
import engines
import numpy as np
import pyarrow as pa

COMMITS = 10
FILES_PER_COMMIT = 100
QUERIES = {
    "all files": "SELECT shop, sum(amount), count(*) FROM '{}' GROUP BY 1 ORDER BY 1",
    "by partition": "SELECT day, sum(amount) FROM '{}' GROUP BY 1 ORDER BY 1",
    "1 % of the files, by a column": "SELECT sum(amount) FROM '{}' WHERE id < {}",
}


def make(folder: pathlib.Path, rows: int) -> None:
    """Writes `delta`, and `plain` with hard links to its data files."""
    if (folder / "plain").exists():
        return
    shutil.rmtree(folder, ignore_errors=True)
    random = np.random.default_rng(1)
    count = rows * FILES_PER_COMMIT
    for commit in range(COMMITS):
        ids = np.arange(commit * count, (commit + 1) * count)
        columns = {
            "id": ids,
            "shop": random.integers(0, 100, count),
            "amount": random.integers(0, 50_000, count),
            "day": ids // rows,
        }
        deltalake.write_deltalake(folder / "delta", pa.table(columns), mode="append", partition_by=["day"])
    without_log = shutil.ignore_patterns("_delta_log")
    shutil.copytree(folder / "delta", folder / "plain", ignore=without_log, copy_function=os.link)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--rows", type=int, default=50_000, help="rows in each file")
    parser.add_argument("--repeat", type=int, default=15)
    args = parser.parse_args()
    folder = pathlib.Path(tempfile.gettempdir(), f"swath-delta-{args.rows}")
    make(folder, args.rows)
    print("| Query | Plain, ms | Delta, ms | Ratio |\n|---|--:|--:|--:|")
    for name, sql in QUERIES.items():
        times: dict[str, list[float]] = {"plain": [], "delta": []}
        results = set()
        # The first round fills the page cache.
        for number in range(args.repeat + 1):
            for form in sorted(times, reverse=number % 2 == 1):
                query = sql.format(folder / form, args.rows * 10)
                seconds, output, *_ = engines.process([args.swath, query])
                times[form].append(seconds)
                results.add(output)
        if len(results) != 1:
            raise SystemExit(f"{name}: the results differ")
        plain, delta = (statistics.median(runs[1:]) * 1000 for runs in times.values())
        print(f"| {name} | {plain:.0f} | {delta:.0f} | {delta / plain:.2f} |")


if __name__ == "__main__":
    main()
