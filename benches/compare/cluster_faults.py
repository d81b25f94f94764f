#!/usr/bin/env python3
"""Kills or pauses executors at random while they write a partitioned Delta table to SeaweedFS.

    python3 benches/compare/cluster_faults.py --swath target/release/swath --runs 50

Each table must have the rows of its source, and no data file that its log lacks.
"""

import argparse
import collections
import concurrent.futures
import glob
import itertools
import random
import signal
import sys
import tempfile
import time

import bucket
import local_cluster
from cluster import FINGERPRINT, csv_files

EXECUTORS = 4
# The scheduler gives up on an executor after 12 seconds, so one that wakes later repeats finished work.
PAUSE_SECONDS = {"short pause": 1.0, "long pause": 16.0}


def disturb(cluster: local_cluster.Cluster, fault: str, chance: random.Random) -> None:
    victim = chance.choice(cluster.executors)
    if fault == "kill":
        victim.kill()
        cluster.executors.remove(victim)
        cluster.add_executor()
    else:
        victim.send_signal(signal.SIGSTOP)
        time.sleep(PAUSE_SECONDS[fault])
        victim.send_signal(signal.SIGCONT)


def run_once(arguments: argparse.Namespace, port: int, source: str, target: str, seed: int) -> tuple[str, str]:
    """Returns the kind of fault, and the table whose write it has hit."""
    chance = random.Random(seed)
    fault = chance.choice(["kill", *PAUSE_SECONDS])

    def copy(table: str) -> None:
        # Tasks of 2 MB.
        sql = f"SET swath.threshold_divisor = 64; COPY (FROM '{source}') TO '{table}' (FORMAT delta, PARTITION_BY (region))"
        local_cluster.measure(arguments.swath, sql, [f"--cluster=df://{cluster.address}"])

    with tempfile.TemporaryDirectory(prefix="swath-scratch-") as scratch:
        flags = ["--cores=1", f"--work-dir={scratch}", f"--allow-write=s3://{bucket.NAME}/tables"]
        with (
            local_cluster.start(arguments.swath, port, EXECUTORS, flags) as cluster,
            concurrent.futures.ThreadPoolExecutor(1) as pool,
        ):
            started = time.monotonic()
            copy(f"{target}-undisturbed")
            usual_seconds = time.monotonic() - started
            for attempt in itertools.count():
                table = f"{target}-{attempt}"
                job = pool.submit(copy, table)
                time.sleep(chance.uniform(0, 0.5) * usual_seconds / (attempt + 1))
                if not job.done():
                    break
                job.result()
            disturb(cluster, fault, chance)
            job.result()
            # An executor that has woken deletes what it has written.
            time.sleep(2)
    return fault, table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--runs", type=int, default=50)
    parser.add_argument("--seed", type=int, default=0, help="of the first run")
    parser.add_argument("--clusters", type=int, default=3, help="concurrent runs, which mostly wait")
    parser.add_argument("--port", type=int, default=18100, help="first of eight ports, and one for each run")
    arguments = parser.parse_args()
    directory = csv_files(40, 5000)

    def rows(sql: str) -> list[list[str]]:
        return local_cluster.measure(arguments.swath, sql).rows

    def check(number: int) -> tuple[str, str]:
        seed = arguments.seed + number
        target = f"s3://{bucket.NAME}/tables/{seed}"
        try:
            fault, target = run_once(arguments, arguments.port + 8 + number, bucket.url(directory), target, seed)
        except RuntimeError as error:
            print(f"seed {seed}: {error}", flush=True)
            return "any", "failed"
        if rows(FINGERPRINT.format(target)) != expected:
            outcome = "wrong rows"
        else:
            logged = rows(f"SELECT count(DISTINCT filename) FROM '{target}'")
            stored = rows(f"SELECT count(*) FROM glob('{target}/*/*.parquet')")
            outcome = "right" if logged == stored else "files left"
        print(f"seed {seed}: {fault}, {outcome}", flush=True)
        return fault, outcome

    expected = rows(FINGERPRINT.format(directory))
    with (
        bucket.serve_directly(glob.glob(f"{directory}/*.csv"), arguments.port),
        concurrent.futures.ThreadPoolExecutor(arguments.clusters) as pool,
    ):
        counts = collections.Counter(pool.map(check, range(arguments.runs)))
    for (fault, outcome), count in sorted(counts.items()):
        print(f"{fault}, {outcome}: {count}")
    sys.exit(any(outcome != "right" for _, outcome in counts))


if __name__ == "__main__":
    main()
