#!/usr/bin/env python3
"""What `--reuse` costs and spares over a year of daily files: whole processes, in turn, medians.

    python3 benches/compare/reuse.py --swath target/release/swath [--rows 200000] [--repeat 7]
"""

import argparse
import os
import pathlib
import shutil
import statistics
import tempfile
import time

import engines

DAYS = 365
PLAIN = "sum(amount), avg(amount), count(*), min(amount), max(amount)"
QUESTIONS = {
    "100 groups": ("shop", PLAIN),
    "5 groups, with approx_distinct": ("shop % 5", f"{PLAIN}, approx_distinct(customer)"),
    "100 groups, with approx_distinct": ("shop", f"{PLAIN}, approx_distinct(customer)"),
}


def make(program, folder, rows):
    """The days of a year, and one more beside them."""
    (folder / "days").mkdir(parents=True, exist_ok=True)
    for day in range(DAYS + 1):
        path = folder / (f"days/{day:03}.csv" if day < DAYS else "new.csv")
        sales = (
            f"SELECT DATE '2025-01-01' + {day} AS day, floor(random() * 100)::INT AS shop,"
            " floor(random() * 300000)::INT AS customer, round(random() * 500, 2) AS amount,"
            f" 'article ' || floor(random() * 1e8)::INT AS item FROM range({rows})"
        )
        if not path.exists():
            engines.process([program, f"COPY ({sales}) TO '{path}'"])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--rows", type=int, default=200_000, help="of each file")
    parser.add_argument("--repeat", type=int, default=7)
    asked = parser.parse_args()
    folder = pathlib.Path(tempfile.gettempdir(), f"swath-reuse-{asked.rows}")
    make(asked.swath, folder, asked.rows)
    new = folder / "days/new.csv"
    print("| question | without, seconds | first run with `--reuse` | one file added |\n|---|---|---|---|")
    for name, (key, values) in QUESTIONS.items():
        sql = f"SELECT {key}, {values} FROM '{folder}/days' GROUP BY 1 ORDER BY 1"

        def ask(way):
            os.environ["XDG_CACHE_HOME"] = str(folder / "cache" / way)
            return engines.process([asked.swath, *(["--reuse"] if way == "on" else []), sql])[:2]

        rounds = []
        for number in range(asked.repeat):
            new.unlink(missing_ok=True)
            shutil.rmtree(folder / "cache", ignore_errors=True)
            # Each with an empty cache of its own, and first by turns.
            runs = {way: ask(way) for way in ["off", "on"][:: 1 if number % 2 else -1]}
            (without, expected), (first, found) = runs["off"], runs["on"]
            assert found == expected
            os.link(folder / "new.csv", new)
            # Of a file that has just changed nothing would be kept.
            time.sleep(0.2)
            added, found = ask("on")
            rounds.append((without, first / without, added / without))
        assert found == ask("off")[1]
        print(f"| {name} | " + " | ".join(f"{statistics.median(column):.3f}" for column in zip(*rounds)) + " |", flush=True)


if __name__ == "__main__":
    main()
