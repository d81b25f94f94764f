"""Compares swath with DuckDB on generated queries."""

import argparse
import collections
import concurrent.futures
import heapq
import math
import pathlib
import sys
import tempfile

from . import settings
from .cases import make_case
from .comparison import difference
from .coverage import Coverage
from .runner import Runner
from .workspace import Workspace

# The results of a batch are in memory together, and its queries share one process for each setting.
BATCH_QUERIES_MAX = 200


def check_batch(arguments: argparse.Namespace, workspace: Workspace, runner: Runner, numbers: range) -> list[int]:
    """Prints each difference, and returns the numbers of the queries that have one."""
    problems = collections.defaultdict(list)
    with workspace.connect() as duck:
        cases = [make_case(workspace, duck, number) for number in numbers]
        duck.execute("SET SESSION TimeZone = 'UTC'")
        for setting in settings.BY_NAME.values():
            if arguments.setting:
                own = [case for case in cases if setting.name == arguments.setting and setting.allows(case.needs_file_order)]
            else:
                own = [case for case in cases if setting in case.settings]
            own = [case for case in own for _ in range(setting.repeats)]
            for turn in range(setting.passes):
                for case, found in zip(own, runner.run(setting, own), strict=True):
                    problem = found if isinstance(found, str) else difference(duck, case.query, case.expected, found)
                    if problem:
                        problems[case.number].append(f"under {setting}{', warm' if turn else ''}: {problem}")
    for case in cases:
        if case.number in problems:
            again = f"to repeat: --seed {arguments.seed} --first {case.number} --queries 1 --no-coverage"
            comments = "".join(f"-- {line}\n" for line in [*problems[case.number], again])
            print(f"-- query {case.number}\n{case.script()}{comments}", flush=True)
    return list(problems)


def print_times(times: list[tuple[float, int, str]]) -> None:
    totals = {name: sum(seconds for seconds, _, own in times if own == name) for name in settings.BY_NAME}
    print("time:", ", ".join(f"{name} {seconds:.1f} s" for name, seconds in totals.items() if seconds))
    slowest = heapq.nlargest(5, times)
    print("slowest:", ", ".join(f"query {number} under {name} {seconds:.1f} s" for seconds, number, name in slowest))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.differential", description=__doc__)
    add = parser.add_argument
    add("program", type=pathlib.Path, help="the swath program to test")
    add("--seed", type=int, default=1, help="decides the tables and the queries (default: %(default)s)")
    add("--queries", type=int, default=400, metavar="COUNT", help="how many queries to run (default: %(default)s)")
    add("--first", type=int, default=0, metavar="NUMBER", help="the number of the first query")
    add("--setting", choices=settings.BY_NAME, help="run every query under this setting alone")
    add("--no-coverage", action="store_true", help="do not check which rules and operators ran")
    add("--keep", type=pathlib.Path, metavar="DIR", help="keep the files and the SQL scripts in this new directory")
    add("--jobs", type=int, default=2, metavar="COUNT", help="batches that run at once (default: %(default)s)")
    add("--port", type=int, default=0, help="listen on this port and the next, instead of on free ones")
    return parser.parse_args()


def main() -> int:
    arguments = parse_arguments()
    numbers = range(arguments.first, arguments.first + arguments.queries)
    step = max(min(BATCH_QUERIES_MAX, math.ceil(len(numbers) / arguments.jobs / 2)), 25)
    batches = [numbers[start : start + step] for start in range(0, len(numbers), step)]
    coverage = None if arguments.no_coverage else Coverage()
    with tempfile.TemporaryDirectory() as scratch:
        directory = (arguments.keep or pathlib.Path(scratch)).resolve()
        directory.mkdir(exist_ok=not arguments.keep)
        workspace = Workspace(directory, arguments.seed)
        with (
            Runner(arguments.program.resolve(), workspace, coverage, arguments.port) as runner,
            concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool,
        ):
            failed = sorted(set().union(*pool.map(lambda it: check_batch(arguments, workspace, runner, it), batches)))
    print_times(runner.times)
    missing = coverage.missing() if coverage else []
    if coverage:
        print(coverage.summary())
    if missing:
        print(f"never ran: {', '.join(missing)}; add a shape to tests/differential/shapes.py")
    print(f"{len(numbers) - len(failed)} of {len(numbers)} queries passed" + (f"; failed: {failed}" if failed else ""))
    return 1 if failed or missing else 0


if __name__ == "__main__":
    sys.exit(main())
