#!/usr/bin/env python3
"""`diff` with a key against the full join that one would write by hand.

    python3 benches/compare/diff.py --swath target/release/swath [--rows 5000000] [--repeat 5]

The new table lacks one row in 1,000, has as many others, and changes one in 100. The join lists the
rows that differ, and does not check that the key is unique. Each run is a fresh process.
"""

import argparse
import itertools
import os
import statistics
import tempfile

import engines
import run
from generate import pick

KEYS = {"integer": "i", "string": "md5(i::VARCHAR)"}
COLUMNS = {
    "region": f"'region-' || {pick(1, 12)}",
    "customer": pick(2, 2_000_000),
    "day": f"DATE '2024-01-01' + {pick(3, 730)}::INT",
    "quantity": f"1 + {pick(4, 50)}",
    "product": f"'product ' || {pick(5, 5000)}",
    "price": f"{pick(6, 100_000)} / 100",
}


def make(path: str, key: str, rows: int, is_new: bool) -> None:
    import duckdb

    if os.path.exists(path):
        return
    values = COLUMNS | ({"quantity": f"{COLUMNS['quantity']} + (i % 100 = 7)::INT"} if is_new else {})
    columns = ", ".join(f"{value} AS {name}" for name, value in values.items())
    numbers = f"range({rows + rows // 1000}) t(i) WHERE i % 1000 > 0" if is_new else f"range({rows}) t(i)"
    duckdb.execute(f"COPY (SELECT {key} AS id, {columns} FROM {numbers}) TO '{path}' (USE_TMP_FILE true)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--rows", type=int, default=5_000_000)
    parser.add_argument("--repeat", type=int, default=5)
    args = parser.parse_args()
    folder = os.path.join(tempfile.gettempdir(), f"swath-diff-{args.rows}")
    os.makedirs(folder, exist_ok=True)
    differs = " OR ".join(f"(o.{name} IS DISTINCT FROM n.{name})" for name in ["id", *COLUMNS])
    print("| Format | Key | Join, s | diff, s | Ratio |\n|---|---|--:|--:|--:|")
    for form, (kind, key) in itertools.product(["parquet", "csv"], KEYS.items()):
        tables = {side: f"{folder}/{side}-{kind}.{form}" for side in ("old", "new")}
        for side, path in tables.items():
            make(path, key, args.rows, side == "new")
        old, new = (f"'{path}'" for path in tables.values())
        queries = {
            "join": f"FROM {old} o FULL JOIN {new} n ON o.id = n.id WHERE {differs} ORDER BY coalesce(n.id, o.id)",
            "diff": f"FROM diff({old}, {new}, key => 'id')",
        }
        seconds: dict[str, list[float]] = {name: [] for name in queries}
        line_counts = set()
        for turn in range(args.repeat):
            run.warm(tables)
            for name in sorted(queries, reverse=turn % 2 == 1):
                elapsed, output, *_ = engines.process([args.swath, "--no-cache", "-csv", queries[name]])
                seconds[name].append(elapsed)
                line_counts.add(output.count("\n"))
        if len(line_counts) > 1:
            raise RuntimeError(f"the results have different numbers of rows: {line_counts}")
        join, diff = (statistics.median(runs) for runs in seconds.values())
        print(f"| {form} | {kind} | {join:.2f} | {diff:.2f} | {diff / join:.2f} |", flush=True)


if __name__ == "__main__":
    main()
