#!/usr/bin/env python3
"""Estimates the time of twelve queries on 16 cores, for swath and DuckDB, on a machine with fewer cores.

    python3 benches/compare/scaling.py --swath target/release/swath

Each query is a whole process with 16 threads, whose CPU time and state are sampled every 10 ms. CPU time
spent while n threads were runnable is assumed to take 1/n as long on 16 cores. The serial share is the
part spent with one runnable thread. Lock contention and memory bandwidth are not seen, so the result is
a rough estimate, not a measurement. The data is that of the bi, telemetry and writing suites.
"""

import argparse
import contextlib
import csv
import os
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import engines
import run
import suites

CORES = 16
SAMPLE_SECONDS = 0.01
QUERIES = {
    "groups": "SELECT customer_id, sum(quantity), avg(price) FROM {sales} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 3",
    "join on strings": "SELECT payment, sum(price) FROM {sales} JOIN {orders} USING (order_no) GROUP BY payment",
    "join on integers": "SELECT count(*), sum(a.price - b.price), max(b.product_id)"
    " FROM {sales} a JOIN {sales} b ON a.line_id = b.line_id + 1",
    "sorted export": "COPY (SELECT ts, user_id, latency FROM {requests} ORDER BY user_id, ts) TO 'out.parquet'",
    "CSV export": "COPY (FROM {orders}) TO 'out.csv'",
    "partitioned window": "SELECT sum(abs(step)) FROM"
    " (SELECT latency - lag(latency) OVER (PARTITION BY user_id ORDER BY ts) AS step FROM {requests})",
    "window without partitions": "SELECT sum(place * latency) FROM"
    " (SELECT latency, rank() OVER (ORDER BY latency) AS place FROM {requests})",
    "ungrouped DISTINCT": "SELECT count(DISTINCT order_no), count(DISTINCT customer_id) FROM {sales}",
    "medians": "SELECT user_id % 3, median(latency) FROM {requests} GROUP BY 1",
    "ASOF join": "SELECT count(*), sum(b.shipping) FROM {orders} a ASOF JOIN {orders} b"
    " ON a.customer_id = b.customer_id AND a.order_id > b.order_id",
    "filter on one file": "SELECT order_id FROM {orders_file} WHERE md5(order_no || customer_id) LIKE '0000%'",
    "groups of a CSV file": "SELECT state, count(*), sum(balance) FROM {csv} GROUP BY state",
}


@dataclass
class Estimate:
    seconds: float
    cpu_seconds: float
    serial_share: float
    rows: list[list[str]]


def sample_threads(pid: int, cpu_by_thread: dict[str, int]) -> tuple[int, int]:
    """Returns the number of runnable threads and the CPU nanoseconds spent since the previous sample."""
    runnable = spent = 0
    for thread in os.listdir(f"/proc/{pid}/task"):
        # A thread can end between the listing and the reads.
        with contextlib.suppress(OSError, IndexError):
            task = Path(f"/proc/{pid}/task/{thread}")
            state = (task / "stat").read_bytes().rsplit(b") ", 1)[1]
            total = int((task / "schedstat").read_bytes().split()[0])
            runnable += state.startswith(b"R")
            spent += total - cpu_by_thread.get(thread, 0)
            cpu_by_thread[thread] = total
    return runnable, spent


def estimate(command: list[str], timeout: float) -> Estimate:
    """Runs a command in an empty directory, and samples its threads until it ends."""
    with (
        tempfile.TemporaryDirectory() as scratch,
        tempfile.TemporaryFile("w+") as out,
        tempfile.TemporaryFile("w+") as err,
    ):
        child = subprocess.Popen(command, cwd=scratch, stdin=subprocess.DEVNULL, stdout=out, stderr=err)
        deadline, previous = time.monotonic() + timeout, 1
        cpu_by_thread: dict[str, int] = {}
        cpu_by_parallelism = dict.fromkeys(range(1, CORES + 1), 0)
        while not (ended := os.wait4(child.pid, os.WNOHANG))[0]:
            if time.monotonic() > deadline:
                child.kill()
                child.wait()
                raise RuntimeError(f"timed out after {timeout:g} s")
            runnable, spent = sample_threads(child.pid, cpu_by_thread)
            # An interval counts half for the state at its start, and half for the state at its end.
            for count in (previous, runnable):
                cpu_by_parallelism[min(max(count, 1), CORES)] += spent
            previous = runnable
            time.sleep(SAMPLE_SECONDS)
        child.returncode = os.waitstatus_to_exitcode(ended[1])
        out.seek(0)
        err.seek(0)
        if child.returncode:
            raise RuntimeError(f"exit code {child.returncode}: {err.read()}")
        rows = list(csv.reader(out))[1:]
    if not (sampled := sum(cpu_by_parallelism.values())):
        raise RuntimeError("no CPU time was sampled")
    cpu = ended[2].ru_utime + ended[2].ru_stime
    scale = sum(spent / count for count, spent in cpu_by_parallelism.items()) / sampled
    return Estimate(cpu * scale, cpu, cpu_by_parallelism[1] / sampled, rows)


def estimate_all(commands: list[list[str]], sql: str, repeat: int, timeout: float) -> list[Estimate]:
    """Runs the engines in turn, and returns for each the run with the median estimate."""
    turns = [[estimate([*command, "-c", sql], timeout) for command in commands] for _ in range(repeat)]
    medians = [sorted(runs, key=lambda each: each.seconds)[repeat // 2] for runs in zip(*turns)]
    answers = [run.normal(each.rows, False) for each in medians]
    # Only swath prints the number of rows that it wrote.
    if not sql.startswith("COPY") and any(answer != answers[0] for answer in answers):
        raise RuntimeError(f"the results differ: {answers}")
    return medians


def load_tables(percent: int) -> dict[str, str]:
    tables: dict[str, str] = {}
    for suite in ("bi", "telemetry", "writing"):
        tables |= run.data(suite, suites.SUITES[suite][2] * percent // 100, "parquet")
    return tables | {"orders_file": tables["orders"].replace("*", "part-0")}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--size", type=int, default=100, help="percentage of the default size of the data")
    parser.add_argument("--only", nargs="+", choices=QUERIES, metavar="NAME", help="names of queries")
    parser.add_argument("--repeat", type=int, default=3)
    parser.add_argument("--timeout", type=float, default=120, help="seconds per run")
    arguments = parser.parse_args()
    tables = load_tables(arguments.size)
    swath = [os.path.abspath(arguments.swath), "--no-cache", "--format", "csv", "--threads", str(CORES)]
    commands = [swath, engines.duckdb_command(CORES)]

    print(f"estimate for {CORES} cores, sampled on {os.cpu_count()}, medians of {arguments.repeat}, swath / DuckDB\n")
    print("| query | CPU seconds | serial share | estimated seconds | ratio of the estimates |\n|---|---|---|---|---|")
    ratios, failed = [], []
    for name in arguments.only or QUERIES:
        run.warm({table: path for table, path in tables.items() if f"{{{table}}}" in QUERIES[name]})
        sql = QUERIES[name].format(**{table: f"'{path}'" for table, path in tables.items()})
        try:
            ours, theirs = estimate_all(commands, sql, arguments.repeat, arguments.timeout)
        except RuntimeError as error:
            print(f"| {name} | failed | | | |\n<!-- {str(error)[:300]} -->")
            failed.append(name)
            continue
        ratios.append(ours.seconds / theirs.seconds)
        print(
            f"| {name} | {ours.cpu_seconds:.2f} / {theirs.cpu_seconds:.2f}"
            f" | {ours.serial_share:.0%} / {theirs.serial_share:.0%}"
            f" | {ours.seconds:.3f} / {theirs.seconds:.3f} | {ratios[-1]:.2f} |",
            flush=True,
        )
    if ratios:
        mean = statistics.geometric_mean(ratios)
        print(f"\ngeometric mean of swath's estimate / DuckDB's: {mean:.2f}, at worst {max(ratios):.2f}")
    if failed:
        sys.exit(f"failed or disagreed, and excluded from the mean: {', '.join(failed)}")


if __name__ == "__main__":
    main()
