#!/usr/bin/env python3
"""Compares two builds of swath on a fixed sample of all suites, in about five minutes.

    python3 benches/compare/sample.py BEFORE AFTER [--only NAME,...] [--rounds 3] [--held-out]

Each figure is AFTER over BEFORE, as a geometric mean over the queries, from the best of alternating runs in fresh
processes. Wall time is that of the statement. CPU time, page faults and peak memory are beyond those of `SELECT 1`.
The use of the cores is the mean over the queries that take more than 100 ms. To see the noise, name one build twice.

A name is a suite, or a query such as `tpcds/q14`, which need not be in the sample. `--held-out` runs all queries that
are not tuned for instead. Use it only to judge. The first run makes the data, for which `run.py` lists the packages.
"""

import argparse
import os
import resource
import statistics
import sys
from collections.abc import Iterator
from typing import Any, NamedTuple

import engines
import run
import suites

# The name, the suite and the form of its data, and the step from one sampled query to the next.
SAMPLE = [
    ("clickbench", "clickbench", "parquet", 4),
    ("tpch", "tpch", "parquet", 3),
    ("tpcds", "tpcds", "parquet", 6),
    ("h2o", "h2o", "parquet", 3),
    ("everyday", "everyday", "parquet", 5),
    ("nested", "nested", "parquet", 5),
    ("analyst", "analyst", "parquet", 5),
    ("demanding", "demanding", "parquet", 3),
    ("ordinary", "ordinary", "parquet", 2),
    ("telemetry", "telemetry", "parquet", 2),
    ("bi", "bi", "parquet", 2),
    ("writing", "writing", "parquet", 2),
    ("statements", "statements", "parquet", 3),
    ("layouts", "layouts", "mixed", 4),
    ("csv-h2o", "h2o", "csv", 5),
]
LONG_S = 0.1


class Usage(NamedTuple):
    wall_s: float
    cpu_s: float
    faults: float
    peak_bytes: float


class Job(NamedTuple):
    group: str
    question: Any
    tables: dict[str, str]


def select_jobs(names: list[str] | None, is_held_out: bool) -> Iterator[Job]:
    for group, suite, form, step in SAMPLE:
        if is_held_out:
            group, suite, step = f"{group}-held-out", f"{suite}-held-out", 1
        if suite not in suites.SUITES or (names and not any(name.split("/")[0] == group for name in names)):
            continue
        list_questions, _, size = suites.SUITES[suite]
        tables = run.data(suite, size, form)
        for position, question in enumerate(list_questions()):
            is_sampled = position % step == 0 and (not names or group in names)
            if is_sampled or f"{group}/{question.name}" in (names or []):
                yield Job(group, question, tables)


def measure(build: Any, job: Job) -> tuple[Usage, list[Any]]:
    """The usage of one run, with that of the start of its process, and the rows."""
    mode = "process" if job.group.startswith("statements") else "first"
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    (result,) = run.ask(build, job.question, job.tables, mode, 1)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    cpu_s = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return Usage(result.seconds, cpu_s, after.ru_minflt - before.ru_minflt, result.peak), result.rows


def reload(program: str) -> None:
    """How a program came into the page cache changes the time of each query by up to 10 ms."""
    with open(program, "rb", buffering=0) as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        while file.read(1 << 20):
            pass


def take_least(runs: list[Usage]) -> Usage:
    return Usage(*map(min, zip(*runs, strict=True)))


def compare(builds: list[Any], starts: list[Usage], job: Job, round_count: int) -> list[Usage]:
    """The usage of each build. Exits if their results differ."""
    runs: list[list[Usage]] = [[] for _ in builds]
    answers = []
    for number in range(round_count):
        run.warm(job.question.uses(job.tables))
        for position in (1, 0) if number % 2 else (0, 1):
            usage, rows = measure(builds[position], job)
            runs[position].append(usage)
            if number == 0:
                answers.append(run.normal(run.written(job.question) if job.question.check else rows, False))
    if answers[0] != answers[1]:
        sys.exit(f"error: the builds give different results for {job.group}/{job.question.name}")
    return [subtract_start(take_least(own), start) for own, start in zip(runs, starts, strict=True)]


def subtract_start(usage: Usage, start: Usage) -> Usage:
    """No part goes below what can be measured."""
    cpu_s = max(usage.cpu_s - start.cpu_s, 0.001)
    return Usage(max(usage.wall_s, 0.001), cpu_s, max(usage.faults - start.faults, 100), max(usage.peak_bytes, 1e6))


def format_row(name: str, pairs: list[list[Usage]]) -> str:
    ratios = ([new / old for old, new in zip(*pair, strict=True)] for pair in pairs)
    means = "".join(f"{statistics.geometric_mean(column):8.3f}" for column in zip(*ratios, strict=True))
    long = [pair for pair in pairs if pair[0].wall_s > LONG_S]
    core_count = len(os.sched_getaffinity(0))
    uses = (statistics.mean(it.cpu_s / it.wall_s / core_count for it in own) for own in zip(*long, strict=True))
    wall_ms = statistics.geometric_mean(after.wall_s for _, after in pairs) * 1000
    return f"{name[:40]:40}{wall_ms:8.0f}{means}   {' -> '.join(f'{use:.0%}' for use in uses)}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("before")
    parser.add_argument("after")
    parser.add_argument("--only", type=lambda text: text.split(","))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--held-out", action="store_true")
    options = parser.parse_args()
    jobs = list(select_jobs(options.only, options.held_out))
    if not jobs:
        sys.exit(f"error: no query is selected; the suites are {', '.join(group for group, *_ in SAMPLE)}")
    programs = (options.before, options.after)
    builds = [engines.Swath("swath", program, None) for program in programs]
    for program in programs:
        reload(program)
    idle = Job("start", engines.WARM_UP, {})
    starts = [take_least([measure(build, idle)[0] for _ in range(10)]) for build in builds]
    print(f"{'':40}{'ms':>8}{'wall':>8}{'CPU':>8}{'faults':>8}{'memory':>8}   cores")
    groups: dict[str, list[list[Usage]]] = {}
    for job in jobs:
        # Some systems drop the idle pages of a file.
        for program in programs:
            reload(program)
        pair = compare(builds, starts, job, options.rounds)
        groups.setdefault(job.group, []).append(pair)
        print(format_row(f"{job.group}/{job.question.name}", [pair]), flush=True)
    print()
    for group, pairs in groups.items():
        print(format_row(group, pairs))
    print(format_row("all", [pair for pairs in groups.values() for pair in pairs]))


if __name__ == "__main__":
    main()
