"""Compares swath with DuckDB on generated queries."""

import argparse
import collections
import concurrent.futures
import heapq
import itertools
import math
import pathlib
import random
import sys
import tempfile
import textwrap
from collections.abc import Sequence

import duckdb

from . import distribution, registry, settings, shorthands
from .cases import Case, function_of, is_invariant, make_case, make_cluster_case, shorthand_of
from .coverage import Coverage
from .runner import Runner
from .workspace import Workspace

# The results of a batch are in memory together, and its queries share one process for each setting.
BATCH_QUERIES_MAX = 500
# Enough that every shape has a turn.
# The default run must have a turn for each shape.
DEFAULT_QUERIES, DEFAULT_SEED = 1260, 1
OVERLOAD_ATTEMPTS_MAX = 30


def check_cases(only: str | None, duck: duckdb.DuckDBPyConnection, runner: Runner, cases: list[Case]) -> tuple[dict[int, list[str]], set[int]]:
    """Runs each case under its settings, or `only` under this one. Returns the differences, and the cases with errors."""
    problems, errors = collections.defaultdict(list), set()
    duck.execute("SET SESSION TimeZone = 'UTC'")
    for setting in settings.BY_NAME.values():
        if only:
            own = [case for case in cases if setting.name == only and setting.allows(case.needs_file_order)]
        else:
            own = [case for case in cases if setting in case.settings]
        own = [case for case in own for _ in range(setting.repeats)]
        for turn in range(setting.passes):
            answers = runner.run(setting, [form for case in own for form in case.forms()])
            for case in own:
                found = next(answers)
                differences = [found if isinstance(found, str) else case.difference(duck, found)]
                if case.long_form:
                    differences.append(case.long_form_difference(duck, found, next(answers)))
                if isinstance(found, str):
                    errors.add(case.number)
                for problem in filter(None, differences):
                    problems[case.number].append(f"under {setting}{', warm' if turn else ''}: {problem}")
    return problems, errors


def measure_sample(runner: Runner, cases: list[Case]) -> None:
    for setting in settings.CLUSTER:
        own = [case for case in cases if setting in case.settings]
        if own:
            runner.measure_stages(setting, own[:: distribution.SAMPLE_EVERY])


def check_batch(
    arguments: argparse.Namespace, workspace: Workspace, functions: list[registry.Function], runner: Runner, numbers: Sequence[int]
) -> list[int]:
    """Prints each difference, and returns the numbers of the queries that have one.

    A call is replaced if swath lacks the overload, that is, if it also rejects plain columns of those types.
    """
    failed = []
    with workspace.connect() as duck:
        for attempt in range(OVERLOAD_ATTEMPTS_MAX + 1):
            if arguments.cluster:
                cases = [make_cluster_case(workspace, duck, number) for number in numbers]
            else:
                cases = [make_case(workspace, duck, functions, number, attempt) for number in numbers]
            problems, errors = check_cases(arguments.setting, duck, runner, cases)
            if arguments.cluster:
                measure_sample(runner, [case for case in cases if case.number not in errors])
            numbers = []
            for case in cases:
                if case.number not in problems:
                    continue
                if case.number in errors and case.probes and attempt < OVERLOAD_ATTEMPTS_MAX and runner.rejects(case.probes):
                    numbers.append(case.number)
                    if arguments.overloads:
                        print(f"-- no such overload: {problems[case.number][0]}\n{case.query.sql};", flush=True)
                    continue
                mode = "--cluster" if arguments.cluster else "--no-coverage"
                again = f"to repeat: --seed {arguments.seed} --first {case.number} --queries 1 {mode}"
                comments = "".join(f"-- {line}\n" for line in [*problems[case.number], again])
                script = "-- its long form\n".join(form.script() for form in case.forms())
                print(f"-- query {case.number}\n{script}{comments}", flush=True)
                failed.append(case.number)
    return failed


def print_times(times: list[tuple[float, int, str]]) -> None:
    totals = {name: sum(seconds for seconds, _, own in times if own == name) for name in settings.BY_NAME}
    print("time:", ", ".join(f"{name} {seconds:.1f} s" for name, seconds in totals.items() if seconds))
    slowest = heapq.nlargest(5, times)
    print("slowest:", ", ".join(f"query {number} under {name} {seconds:.1f} s" for seconds, number, name in slowest))


def report_shorthands(numbers: Sequence[int]) -> list[str]:
    """Prints how often each shorthand was compared with its long form, and returns those that never were."""
    counts = collections.Counter(map(shorthand_of, numbers))
    listing = ", ".join(f"{name}={counts[name]}" for name in sorted(shorthands.PAIRS))
    print(textwrap.fill(f"shorthands: {listing}", 120, subsequent_indent="    "))
    unused = [name for name in shorthands.PAIRS if not counts[name]]
    if unused:
        print(f"{len(unused)} of {len(shorthands.PAIRS)} shorthands were never used; run more queries")
    return unused


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.differential", description=__doc__)
    add = parser.add_argument
    add("program", type=pathlib.Path, help="the swath program to test")
    add("--seed", type=int, help=f"decides the tables and the queries (default: {DEFAULT_SEED}, or a new one with --queries)")
    add("--queries", type=int, metavar="COUNT", help=f"how many queries to run (default: {DEFAULT_QUERIES})")
    add("--first", type=int, default=0, metavar="NUMBER", help="the number of the first query")
    add("--setting", choices=settings.BY_NAME, help="run every query under this setting alone")
    add("--cluster", action="store_true", help="run mostly joins, half under each cluster setting, and count shuffles; implies --no-coverage")
    add("--invariants", action="store_true", help="run only queries that check an invariant; implies --no-coverage")
    add("--no-coverage", action="store_true", help="do not check which rules, operators, functions and shorthands ran")
    add("--overloads", action="store_true", help="print the calls that DuckDB binds and swath does not")
    add("--keep", type=pathlib.Path, metavar="DIR", help="keep the files and the SQL scripts in this new directory")
    add("--jobs", type=int, default=2, metavar="COUNT", help="batches that run at once (default: %(default)s)")
    add("--port", type=int, default=0, help="listen on this port and the next, instead of on free ones")
    arguments = parser.parse_args()
    if arguments.cluster and (arguments.setting or arguments.invariants):
        parser.error("--cluster cannot be combined with --setting or --invariants")
    if arguments.seed is None:
        arguments.seed = DEFAULT_SEED if arguments.queries is None else random.randrange(10**9)
    if arguments.queries is None:
        arguments.queries = DEFAULT_QUERIES
    return arguments


def main() -> int:
    arguments = parse_arguments()
    print(f"seed: {arguments.seed}", flush=True)
    wanted = (it for it in itertools.count(arguments.first) if not arguments.invariants or is_invariant(it))
    numbers = list(itertools.islice(wanted, arguments.queries))
    step = max(min(BATCH_QUERIES_MAX, math.ceil(len(numbers) / arguments.jobs / 2)), 25)
    batches = [numbers[start : start + step] for start in range(0, len(numbers), step)]
    with tempfile.TemporaryDirectory() as scratch:
        directory = (arguments.keep or pathlib.Path(scratch)).resolve()
        directory.mkdir(exist_ok=not arguments.keep)
        workspace = Workspace(directory, arguments.seed)
        functions = [] if arguments.cluster else registry.load(arguments.program.resolve(), workspace)
        coverage = None if arguments.no_coverage or arguments.invariants or arguments.cluster else Coverage()
        with (
            Runner(arguments.program.resolve(), workspace, coverage, arguments.port) as runner,
            concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool,
        ):
            failed = sorted(set().union(*pool.map(lambda it: check_batch(arguments, workspace, functions, runner, it), batches)))
    print_times(runner.times)
    if arguments.cluster:
        print(runner.distribution.summary())
    missing = coverage.missing() if coverage else []
    if coverage:
        print(coverage.summary())
    if missing:
        print(f"never ran: {', '.join(missing)}; add a shape to tests/differential/shapes.py")
    uncalled = set(functions) - {function_of(functions, number) for number in numbers} if coverage else set()
    if uncalled:
        print(f"{len(uncalled)} of {len(functions)} functions and operators were never called; run more queries")
    unused = report_shorthands(numbers) if coverage else []
    passed = f"{len(numbers) - len(failed)} of {len(numbers)} queries passed with seed {arguments.seed}"
    print(passed + (f"; failed: {failed}" if failed else ""))
    return 1 if failed or missing or uncalled or unused else 0


if __name__ == "__main__":
    sys.exit(main())
