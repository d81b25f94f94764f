#!/usr/bin/env python3
"""The daily job of docs/guide/run-a-daily-job.md after a month and after a year: CPU time and store requests.

    python3 benches/compare/aging.py --swath target/release/swath [--days 30 365]

Each day has 100 new orders, and corrections of three random earlier ones. The bounds of the files
exclude the erased customer. A figure is the mean of five days, which have one checkpoint. CPU time
is that of a local table, and requests are counted on a copy of it. The clock is shifted by a
preloaded library, so this needs Linux and a C compiler.
"""

import argparse
import datetime
import os
import random
import re
import resource
import statistics
import subprocess
import tempfile
import threading
import time
from pathlib import Path

import bucket
from memory_bucket import MemoryBucket

MANUAL = (Path(__file__).parents[2] / "docs/guide/run-a-daily-job.md").read_text()
SCRIPTS = dict(re.findall(r"cat > (\w+)\.sql <<'END'\n(.*?)\nEND", MANUAL, re.DOTALL))
PARAMETERS = ["-Pinbox=raw", "-Pfixes=fixes.csv", "-Pgone=737", "-Preport=revenue.csv"]
DAY_SECONDS, ORDERS, MEASURED_DAYS = 86400, 100, 5
CLOCK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int status = real(clock, time);
    if (clock == CLOCK_REALTIME) time->tv_sec += atol(getenv("SHIFT_SECONDS"));
    return status;
}
"""


def run(swath: str, catalog: str, sql: str, day: int) -> float:
    """Returns the CPU seconds."""
    environment = os.environ | {
        "XDG_CACHE_HOME": os.path.abspath("cache"),
        "LD_PRELOAD": os.path.abspath("clock.so"),
        "SHIFT_SECONDS": str(day * DAY_SECONDS),
    }
    command = [swath, "--catalog", catalog, "--fatal-notes", "-f", "-", *PARAMETERS]
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    done = subprocess.run(
        command, input=sql, env=environment, text=True, capture_output=True, check=False
    )
    if done.returncode != 0:
        raise RuntimeError(f"day {day}: {done.stderr}")
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def deliver(day: int) -> None:
    date = datetime.date(2024, 1, 1) + datetime.timedelta(day)
    orders = "".join(f"{day * ORDERS + n},{date},c{n},{n}.50\n" for n in range(ORDERS))
    Path(f"raw/{date}.csv").write_text("id,day,customer,amount\n" + orders)
    ids = random.Random(day).sample(range(ORDERS, (day + 1) * ORDERS), 3)
    Path("fixes.csv").write_text("id,amount\n" + "".join(f"{n},{day}\n" for n in ids))


def run_local(swath: str, day: int) -> float:
    """Runs the job, and gives its log files the time of the shifted clock."""
    log = Path("lake/_delta_log")
    known = set(os.listdir(log))
    seconds = run(swath, "shop", SCRIPTS["daily"], day)
    now = time.time() + day * DAY_SECONDS
    for name in set(os.listdir(log)) - known:
        os.utime(log / name, (now, now))
    return seconds


def measure(swath: str, store: MemoryBucket, first: int, last: int) -> tuple[float, float]:
    """Runs these days. Returns the CPU seconds and the requests of a day at the end."""
    # The first days of the copy fill its materialized view.
    copied_on = last - MEASURED_DAYS - 1
    remote = SCRIPTS["daily"].replace("'lake'", f"'s3://{bucket.NAME}/lake'")
    seconds, requests = [], []
    for day in range(first, last + 1):
        if day == copied_on:
            files = [path for path in Path("lake").rglob("*") if path.is_file()]
            store.objects = {str(it): (it.read_bytes(), it.stat().st_mtime) for it in files}
        deliver(day)
        seconds.append(run_local(swath, day))
        if day >= copied_on:
            report = Path("revenue.csv").read_text()
            store.requests, store.shift_seconds = [], day * DAY_SECONDS
            run(swath, f"remote-{last}", remote, day)
            requests.append(len(store.requests))
            assert Path("revenue.csv").read_text() == report and report.count(f",{ORDERS},") == day
    return statistics.mean(seconds[-MEASURED_DAYS:]), statistics.mean(requests[-MEASURED_DAYS:])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--swath", required=True, type=os.path.abspath)
    parser.add_argument("--days", nargs=2, type=int, default=[30, 365], help="a week or more apart")
    parser.add_argument("--port", type=int, default=0)
    args = parser.parse_args()
    early, late = args.days
    with tempfile.TemporaryDirectory() as directory, MemoryBucket(args.port) as store:
        threading.Thread(target=store.serve_forever, daemon=True).start()
        bucket.replace_credentials(store.server_port)
        os.chdir(directory)
        os.mkdir("raw")
        Path("clock.c").write_text(CLOCK)
        subprocess.run(["cc", "-shared", "-fPIC", "clock.c", "-o", "clock.so", "-ldl"], check=True)
        run(args.swath, "shop", SCRIPTS["setup"], 0)
        young = measure(args.swath, store, 1, early)
        old = measure(args.swath, store, early + 1, late)
        store.shutdown()
    print(f"| | Day {early} | Day {late} | Ratio |\n|---|--:|--:|--:|")
    for name, before, after in zip(["CPU seconds", "Store requests"], young, old, strict=True):
        print(f"| {name} | {before:.4g} | {after:.4g} | {after / before:.2f} |")


if __name__ == "__main__":
    main()
