#!/usr/bin/env python3
"""MERGE against the deltalake package, COPY INTO against its first load, and UPDATE in memory against DuckDB.

    python3 benches/compare/changes.py --swath target/release/swath [--size 0.1] [--repeat 3] [--only merge]

Each run is a fresh process that has started before the clock does, and the engines alternate. The
inputs are generated once; a merge gets a copy of hard links. Peak memory is that of the whole process.
"""

import argparse
import dataclasses
import functools
import multiprocessing
import os
import pathlib
import re
import resource
import shutil
import statistics
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from typing import Any

import engines

PARTITIONS = 50
UPDATE_TOTALS = "SELECT count(*), sum(amount), sum(id % 1000 * amount), count(*) FILTER (status = 'fixed') FROM t"


@dataclasses.dataclass
class Run:
    seconds: float
    peak_bytes: int
    result: object = None


def in_process(function: Callable[..., Any], *arguments: object) -> Any:
    """Only such processes import the peers, because a child inherits the peak memory of its parent."""
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(function, *arguments).result()


def measure(work: Callable[[], object]) -> Run:
    started = time.perf_counter()
    work()
    return Run(time.perf_counter() - started, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024)


def run_swath(command: list[str], timed: list[str], setup: str = "SELECT 1", check: str = "SELECT 1") -> Run:
    _, out, err, peak = engines.process([*command, "--timer", "--no-cache", "--format", "csv", setup, *timed, check])
    seconds = [float(text) for text in re.findall(r"Time: ([0-9.]+) s", err)]
    return Run(sum(seconds[1:-1]), peak, out.splitlines()[-1])


def orders(ids: str, day_rows: int, salt: int = 0) -> str:
    """Rows in which all but the ID and the day depend on `salt`."""
    return (
        f"SELECT id, (hash(id, {salt}, 1) % 1000000)::BIGINT AS customer, (hash(id + {salt}) % 50000)::BIGINT AS amount, "
        f"['open', 'paid', 'sent'][(hash(id * 3 + {salt}) % 3)::INT + 1] AS status, "
        f"'item-' || hash(id * 7 + {salt}) % 5000 AS product, (abs(id) // {day_rows})::INT AS day FROM {ids} r(id)"
    )


def generate_table(folder: pathlib.Path, day_rows: int) -> None:
    import deltalake
    import duckdb

    shutil.rmtree(folder / "table", ignore_errors=True)
    for day in range(PARTITIONS):
        rows = duckdb.sql(orders(f"range({day * day_rows}, {(day + 1) * day_rows})", day_rows)).to_arrow_table()
        deltalake.write_deltalake(folder / "table", rows, mode="append", partition_by=["day"])
    for spread, days in (("few", 2), ("all", PARTITIONS)):
        stride = 1000 * days // PARTITIONS
        # One change in ten has a new ID.
        ids = f"(SELECT if(i // {stride} % 10 = 9, -i, i) FROM range(0, {days * day_rows}, {stride}) r(i))"
        duckdb.sql(f"COPY ({orders(ids, day_rows, 1)}) TO '{folder}/{spread}.parquet'")
    (folder / "complete").touch()


def merge_with_deltalake(table: pathlib.Path, changes: pathlib.Path, on: str, is_upsert: bool) -> Run:
    import deltalake
    import pyarrow.dataset
    import pyarrow.parquet

    def merge() -> None:
        source = pyarrow.parquet.read_table(changes)
        # Without streaming, deltalake prunes the table by the statistics of the source.
        merger = deltalake.DeltaTable(table).merge(source, on, source_alias="s", target_alias="t", streamed_exec=False)
        if is_upsert:
            merger.when_matched_update_all().when_not_matched_insert_all().execute()
        else:
            merger.when_matched_update({"amount": "s.amount"}).execute()

    deltalake.QueryBuilder().execute("SELECT 1").read_all()
    return measure(merge)


def checksum(table: pathlib.Path) -> object:
    import deltalake
    import duckdb

    sql = "SELECT count(*), sum(hash(id, customer, amount, status, product, day)) FROM read_parquet(?)"
    return duckdb.execute(sql, [deltalake.DeltaTable(table).file_uris()]).fetchone()


def merge(spread: str, is_upsert: bool, args: argparse.Namespace, folder: pathlib.Path, number: int) -> list[Run]:
    if not (folder / "complete").exists():
        in_process(generate_table, folder, int(50_000_000 * args.size) // PARTITIONS)
    changes, on = folder / f"{spread}.parquet", "t.id = s.id AND t.day = s.day"
    names = ["id", "customer", "amount", "status", "product", "day"] if is_upsert else ["amount"]
    clauses = "WHEN MATCHED THEN UPDATE SET " + ", ".join(f"{name} = s.{name}" for name in names)
    clauses += f" WHEN NOT MATCHED THEN INSERT ({', '.join(names)}) VALUES (s.{', s.'.join(names)})" * is_upsert

    def run(is_swath: bool) -> Run:
        with tempfile.TemporaryDirectory(dir=folder) as scratch:
            table = pathlib.Path(scratch, "t")
            shutil.copytree(folder / "table", table, copy_function=os.link, ignore=shutil.ignore_patterns("_delta_log"))
            shutil.copytree(folder / "table/_delta_log", table / "_delta_log")
            warm(table)
            if is_swath:
                done = run_swath([args.swath, "--memory", "500MB"], [f"MERGE INTO '{table}' t USING '{changes}' s ON {on} {clauses}"])
            else:
                done = in_process(merge_with_deltalake, table, changes, on, is_upsert)
            return dataclasses.replace(done, result=in_process(checksum, table) if number == 0 else None)

    return alternate(run, number)


def load(args: argparse.Namespace, folder: pathlib.Path, number: int) -> list[Run]:
    count, rows = max(int(10_000 * args.size), 2), args.file_rows
    raw = folder / f"raw-{rows}"
    raw.mkdir(exist_ok=True)

    def add_file(file: int) -> None:
        if not (path := raw / f"{file}.csv").exists():
            lines = (f"{i},{i * 7919 % 50000},item-{i % 5000},{file // 200}\n" for i in range(file * rows, (file + 1) * rows))
            path.write_text("id,amount,product,day\n" + "".join(lines))

    (raw / f"{count - 1}.csv").unlink(missing_ok=True)
    runs = []
    with tempfile.TemporaryDirectory(dir=folder) as scratch:
        for file_count in (count - 1, count):
            for file in range(file_count):
                add_file(file)
            warm(raw)
            run = run_swath([args.swath], [f"COPY INTO '{scratch}/t' FROM '{raw}' (FORMAT delta, PARTITION_BY (day))"])
            runs.append(run)
        for run, location in zip(runs, (raw, f"{scratch}/t")):
            run.result = run_swath([args.swath], [], check=f"SELECT count(*), sum(id), sum(amount) FROM '{location}'").result
    return runs[::-1]


def update_with_duckdb(setup: str, updates: list[str]) -> Run:
    import duckdb

    connection = duckdb.connect().execute(setup)
    run = measure(lambda: [connection.execute(sql).fetchall() for sql in updates])
    return dataclasses.replace(run, result=",".join(map(str, connection.execute(UPDATE_TOTALS).fetchall()[0])))


def update(args: argparse.Namespace, folder: pathlib.Path, number: int) -> list[Run]:
    rows = int(5_000_000 * args.size)
    columns = "id, id * 7919 % 100003 AS customer, id % 50000 AS amount, 'status-' || id % 7 AS status"
    setup = f"CREATE TABLE t AS SELECT {columns} FROM range({rows}) r(id)"
    updates = []
    for part in range(1, 5):
        key = rows * part // 5
        updates += [
            f"UPDATE t SET amount = amount + 1 WHERE id = {key}",
            f"UPDATE t SET status = 'fixed' WHERE id BETWEEN {key} AND {key + 1000}",
            f"UPDATE t SET amount = 0 WHERE customer = {part * 1000}",
        ]

    def run(is_swath: bool) -> Run:
        return run_swath([args.swath], updates, setup, UPDATE_TOTALS) if is_swath else in_process(update_with_duckdb, setup, updates)

    return alternate(run, number)


def warm(folder: pathlib.Path) -> None:
    for path in folder.rglob("*.*"):
        path.read_bytes()


def alternate(run: Callable[[bool], Run], number: int) -> list[Run]:
    """The runs of swath and of its peer."""
    return [run(False), run(True)][::-1] if number % 2 else [run(True), run(False)]


CASES: dict[str, tuple[str, Callable[[argparse.Namespace, pathlib.Path, int], list[Run]]]] = {
    "merge-few-column": ("deltalake", functools.partial(merge, "few", False)),
    "merge-few-upsert": ("deltalake", functools.partial(merge, "few", True)),
    "merge-all-column": ("deltalake", functools.partial(merge, "all", False)),
    "merge-all-upsert": ("deltalake", functools.partial(merge, "all", True)),
    "load-one-file": ("first load", load),
    "update-in-memory": ("DuckDB", update),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--size", type=float, default=1, help="1 is 50 M rows in Delta, 10,000 files and 5 M rows in memory")
    parser.add_argument("--file-rows", type=int, default=1000, help="rows in each loaded file")
    parser.add_argument("--repeat", type=int, default=2)
    parser.add_argument("--only", nargs="+", default=[""], help=f"parts of these names: {', '.join(CASES)}")
    args = parser.parse_args()
    folder = pathlib.Path(tempfile.gettempdir(), f"swath-changes-{args.size:g}")
    folder.mkdir(exist_ok=True)
    print("| Case | Baseline | swath, s | Baseline, s | Ratio | swath, MB | Baseline, MB |\n|---|---|--:|--:|--:|--:|--:|")
    for name, (baseline, case) in CASES.items():
        if not any(part in name for part in args.only):
            continue
        rounds = [case(args, folder, number) for number in range(args.repeat)]
        if any(ours.result != theirs.result for ours, theirs in rounds):
            raise SystemExit(f"{name}: the results differ: {rounds}")
        own, other = (statistics.median(run.seconds for run in runs) for runs in zip(*rounds))
        peaks = " | ".join(f"{max(run.peak_bytes for run in runs) / 1e6:.0f}" for runs in zip(*rounds))
        print(f"| {name} | {baseline} | {own:.3f} | {other:.3f} | {own / other:.3f} | {peaks} |", flush=True)


if __name__ == "__main__":
    main()
