"""Runs the SQL examples of DuckDB's manual and blog in DuckDB and in swath, and reports the share that agree."""

import argparse
import concurrent.futures
import os
import pathlib
import sys
import textwrap

from . import pages
from .verdicts import Outcome, Verdict, is_runnable, judge_page

SECTIONS = ["docs/stable/sql", "docs/stable/data", "docs/stable/guides", "_posts"]


def discard_output() -> None:
    """Some examples make DuckDB print profiles and logs."""
    for stream in (sys.stdout, sys.stderr):
        os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())


def report_share(label: str, verdicts: list[Verdict]) -> None:
    outcomes = [verdict.outcome for verdict in verdicts]
    share = outcomes.count(Outcome.AGREES) / max(len(outcomes), 1)
    print(f"{label}: {share:.1%} of {len(outcomes)} agree")
    for outcome in Outcome:
        print(f"{outcomes.count(outcome):8} {outcome.value}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.duckdb_examples", description=__doc__)
    parser.add_argument("program", type=pathlib.Path, help="the swath binary")
    parser.add_argument("directory", type=pathlib.Path, help="a checkout of duckdb-web, or any directory of Markdown pages")
    parser.add_argument("--only", default="", metavar="TEXT", help="run only the pages whose path contains this")
    parser.add_argument("--functions", action="store_true", help="run the tables of the function reference, not the SQL blocks")
    options = parser.parse_args()
    root: pathlib.Path = options.directory
    if not root.is_dir():
        print(f"skipped: the directory {root} does not exist")
        return 0

    # A checkout also has the manuals of other versions.
    sections = [root / section for section in SECTIONS] if (root / SECTIONS[0]).is_dir() else [root]
    paths = sorted(path for section in sections for path in section.rglob("*.md") if options.only in str(path))
    read = pages.read_function_examples if options.functions else pages.read_blocks
    statements = {path: list(read(path.read_text(encoding="utf-8"))) for path in paths}
    verdicts: list[Verdict] = []
    with concurrent.futures.ProcessPoolExecutor(1, initializer=discard_output) as worker:
        for path in filter(statements.get, paths):
            for verdict in worker.submit(judge_page, options.program.resolve(), statements[path]).result():
                verdicts.append(verdict)
                if verdict.is_eligible and verdict.outcome != Outcome.AGREES:
                    print(f"{path.relative_to(root)}:{verdict.statement.line}: {verdict.outcome.value}")
                    print(textwrap.indent(f"{verdict.statement.text}\n{verdict.detail}", "    "), flush=True)

    found = [statement for page in statements.values() for statement in page]
    runnable = sum(map(is_runnable, found))
    print(f"\n{len(found)} statements in {len(paths)} pages")
    print(f"{len(found) - runnable:8} not run: they name an extension, the network or an outside path")
    print(f"{runnable - len(verdicts):8} fail in DuckDB, mostly for lack of a table or file")
    report_share("All that DuckDB runs", verdicts)
    eligible = [verdict for verdict in verdicts if verdict.is_eligible]
    report_share("Eligible, as they need no missing type", eligible)
    report_share("Only the queries among the eligible", [verdict for verdict in eligible if verdict.statement.is_read_only])
    return int(any(verdict.outcome == Outcome.DIFFERS for verdict in eligible))


if __name__ == "__main__":
    sys.exit(main())
