#!/usr/bin/env python3
"""A materialized view over a year of daily files, with one new file, against its query.

    python3 benches/compare/materialized_view.py --swath target/release/swath [--repeat 9]

The files are those of reuse.py. Each run is a fresh process, and the two forms alternate.
"""

import argparse
import os
import pathlib
import shutil
import statistics
import tempfile
import time

import engines
import reuse

QUERIES = {
    "By shop": "SELECT shop, sum(amount), avg(amount), count(*) FROM '{days}' GROUP BY 1",
    "By day, filtered": "SELECT day, max(amount), count(*) FROM '{days}' WHERE shop < 50 GROUP BY 1",
    "Joined with 100 shops": (
        "SELECT city, sum(amount), count(*) FROM '{days}' JOIN '{shops}' USING (shop) GROUP BY 1"
    ),
}
# swath does not cache a file that has changed within two seconds.
SETTLE_SECONDS = 2.1


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--rows", type=int, default=200_000, help="rows in each file")
    parser.add_argument("--repeat", type=int, default=9)
    args = parser.parse_args()
    folder = pathlib.Path(tempfile.gettempdir(), f"swath-reuse-{args.rows}")
    reuse.make(args.swath, folder, args.rows)
    new, shops, catalog = folder / "days/new.csv", folder / "shops.csv", folder / "catalog"
    shops.write_text("shop,city\n" + "".join(f"{shop},city {shop % 7}\n" for shop in range(100)))
    os.environ["XDG_CACHE_HOME"] = str(folder / "cache" / "views")
    shutil.rmtree(catalog, ignore_errors=True)
    time.sleep(SETTLE_SECONDS)

    def run(sql: str) -> tuple[float, str]:
        seconds, output, *_ = engines.process([args.swath, "--catalog", str(catalog), sql])
        return seconds, output

    print("| View | Query, ms | View with one new file, ms | Ratio |\n|---|--:|--:|--:|")
    for name, template in QUERIES.items():
        query = template.format(days=folder / "days", shops=shops)
        new.unlink(missing_ok=True)
        run(f"CREATE OR REPLACE MATERIALIZED VIEW v AS {query}")
        rounds = []
        for _ in range(args.repeat):
            new.unlink(missing_ok=True)
            shutil.copy(folder / "new.csv", new)
            time.sleep(SETTLE_SECONDS)
            view_seconds, view_rows = run("FROM v ORDER BY 1")
            query_seconds, query_rows = run(f"{query} ORDER BY 1")
            if view_rows != query_rows:
                raise SystemExit(f"{name}: the results differ")
            rounds.append((query_seconds, view_seconds))
        full, view = (statistics.median(column) * 1000 for column in zip(*rounds))
        print(f"| {name} | {full:.0f} | {view:.0f} | {view / full:.3f} |")
    new.unlink()


if __name__ == "__main__":
    main()
