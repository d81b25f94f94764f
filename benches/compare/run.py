#!/usr/bin/env python3
"""Side by side: swath and its peers on the same files, in turn, medians and ratios.

    python3 -m venv /tmp/peers
    /tmp/peers/bin/pip install duckdb chdb polars datafusion pyarrow tpchgen-cli duckdb-cli duckdb-extension-tpcds
    /tmp/peers/bin/pip install fastexcel xlsxwriter pandas
    PATH=/tmp/peers/bin:$PATH python3 benches/compare/run.py clickbench --form parquet --swath target/release/swath

Suites: analyst, bi, clickbench, demanding, everyday, h2o, 1brc, layouts, nested, ordinary, statements, telemetry,
tpcds, tpch, wide (16 columns), small (10,000 files), writing. Those named NAME-held-out have queries that are not
tuned for. The suites memory, s3 and cluster run under a memory limit, on an S3 server and on two executors.
The data is made once. Answers are compared before times are shown. The exit code is 1 if swath fails
a query, or if its answer differs from that of a peer and no other peer confirms it.

Modes:
  first    the first statement after `SELECT 1` in a fresh process, for every engine (the default)
  session  each engine has answered the statement once; times are of the statement
  cold     the files are not in the page cache, each engine is a fresh process; times are of the statement
  process  the whole command, start and all: swath, with what earlier runs kept, and DuckDB's shell
           (the only mode of the statements suites)
  memory   the peak of a fresh process, in MB, beyond what it held before the statement
"""

import argparse
import ast
import contextlib
import itertools
import math
import multiprocessing
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

import deployment_queries
import deployments
import engines
import suites


def plain_loop(folder):
    """What reading the bytes of a folder takes, one file after the other."""
    started = time.perf_counter()
    for name in os.listdir(folder):
        file = os.open(os.path.join(folder, name), os.O_RDONLY)
        while os.read(file, 1 << 20):
            pass
        os.close(file)
    return time.perf_counter() - started


def normal(rows, exact_integers):
    """Rows as sorted tuples: numbers to six digits, so that sums in another order are the same.

    `exact_integers` requires that the engines agree on which columns are integers.
    """

    def value(cell):
        if exact_integers and re.fullmatch(r"-?\d+", str(cell)):
            return str(cell)
        try:
            return f"{float(cell):.6g}"
        except (TypeError, ValueError):
            text = "" if cell is None else str(cell)
            # Fractions of a second end with as many zeros as each engine likes.
            text = re.sub(r"(:\d\d(?:\.\d*[1-9])?)\.?0*$", r"\1", text)
            return text.removesuffix(" 00:00:00")

    return sorted(tuple(value(cell) for cell in row) for row in rows)


def data(suite, size, form):
    tuned = suite.removesuffix("-held-out")
    name = tuned if suites.GENERATORS[tuned] is suites.GENERATORS[suite] else suite
    folder = os.path.join(tempfile.gettempdir(), f"swath-{name}-{size}-{form}")
    done = os.path.join(folder, ".done")
    if not os.path.exists(done):
        os.makedirs(folder, exist_ok=True)
        # Peers fork this process, and would inherit the generator's memory and library state.
        with multiprocessing.get_context("fork").Pool(1) as pool:
            tables = pool.apply(suites.GENERATORS[suite], (folder, size, form))
        with open(done, "w") as out:
            out.write(repr(tables))
    with open(done) as text:
        return ast.literal_eval(text.read())


def load_suite(arguments):
    """The title, the selected questions and the tables of a suite."""
    suite = arguments.suite
    if suite in deployments.ENGINES:
        percent = arguments.size or 100
        title, questions, datasets = f"{suite} {percent}%", deployment_queries.QUESTIONS[suite], []
        for name, full, form in deployment_queries.DATASETS[suite]:
            size = full * percent / 100
            datasets.append((name, int(size) if size.is_integer() else size, form))
    else:
        size = arguments.size or suites.SUITES[suite][2]
        title, questions = f"{suite} {size:,} {arguments.form}", suites.SUITES[suite][0]()
        datasets = [(suite, size, arguments.form)]
    if arguments.only:
        names = [question.name for question in questions]
        if unknown := [name for name in arguments.only if name not in names]:
            sys.exit(f"unknown query {unknown[0]!r}; the suite has: {', '.join(names)}")
        questions = [question for question in questions if question.name in arguments.only]
    return title, questions, {name: path for dataset in datasets for name, path in data(*dataset).items()}


def evict(tables):
    """Takes the files out of the page cache."""
    os.sync()
    for name in engines.files_of(tables):
        file = os.open(name, os.O_RDONLY)
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(file)


def warm(tables):
    """Reads the files into the page cache, from which some systems drop idle files."""
    for name in engines.files_of(tables):
        with open(name, "rb", buffering=0) as file:
            while file.read(1 << 20):
                pass


def written(question):
    """The rows of the query that checks written files. It runs apart, because peers fork this process."""
    program = (
        "import duckdb, sys; duckdb.sql('SET enable_progress_bar = false');"
        "print([list(map(str, row)) for row in duckdb.sql(sys.argv[1]).fetchall()])"
    )
    return ast.literal_eval(subprocess.check_output([sys.executable, "-c", program, question.check], text=True))


def ask(engine, question, tables, mode, repeat):
    """The runs of an engine that its measure is taken from."""
    if mode == "session":
        return engine.run(question, tables, mode, repeat + 1)[1:]
    if mode == "cold":
        evict(tables)
    if question.output:
        shutil.rmtree(question.output, ignore_errors=True)
        os.makedirs(question.output)
    return engine.run(question, tables, mode)


@contextlib.contextmanager
def local_engines(arguments, questions, tables):
    if arguments.mode == "process":
        peers = [engines.DuckdbShell(arguments.threads, arguments.timeout)]
    else:
        peers = engines.peers(arguments, questions, engines.PEERS)
    yield engines.builds(arguments) + peers
    for peer in peers:
        peer.stop()


def print_counters(counters, names):
    """Prints the medians of further measurements, given by question, then by heading and engine."""
    headings = list(dict.fromkeys(heading for values in counters.values() for heading, _ in values))
    if not headings:
        return
    print(f"\n{' / '.join(names)}\n\n| question | " + " | ".join(headings) + " |")
    print("|---|" + "---|" * len(headings))
    for question, values in counters.items():
        medians = {key: f"{statistics.median(runs):.0f}" for key, runs in values.items()}
        cells = [" / ".join(medians.get((heading, name), "-") for name in names) for heading in headings]
        print(f"| {question} | " + " | ".join(cells) + " |")


def print_memory(peaks):
    """Prints swath's peak memory over DuckDB's, given the peaks by question, then by engine."""
    pairs = [[statistics.median(runs.get(name, [0])) for name in ("swath", "duckdb")] for runs in peaks.values()]
    if ratios := [ours / theirs for ours, theirs in pairs if min(ours, theirs) > 0]:
        mean = statistics.geometric_mean(ratios)
        print(f"\npeak memory, swath / duckdb: {mean:.2f} over {len(ratios)} queries, at worst {max(ratios):.2f}")


def is_fault_of_swath(answers, failures):
    """Whether swath failed, or gave another answer than a peer without the support of an independent one."""
    if "swath" in failures:
        return True
    ours = answers.get("swath")
    if ours is None or all(answer == ours for answer in answers.values()):
        return False
    return not any(answer == ours for name, answer in answers.items() if name not in ("swath", "before", "local"))


def compare(arguments, title, questions, tables, running):
    """Prints the table, and returns the questions that swath failed or answered differently."""
    mode, repeat = arguments.mode, arguments.repeat
    peers = [engine.name for engine in running[1:]]
    unit, digits = ("MB", 0) if mode == "memory" else ("seconds", 3)
    print(f"{title}, {mode}, medians of {repeat}, {unit}\n")
    print("| question | " + " | ".join(["swath", *peers]) + " | swath / best peer |")
    print("|---|" + "---|" * (len(peers) + 2))
    ratios, ratios_of = [], {name: [] for name in peers}
    counters, failed = {question.name: {} for question in questions}, []
    peaks = {question.name: {} for question in questions}
    faults = []
    for number, question in enumerate(questions):
        measures = {engine.name: [] for engine in running}
        answers, failures = {}, {}
        for turn in range(1 if mode == "session" else repeat):
            warm(question.uses(tables))
            for engine in running[::-1] if (number + turn) % 2 else running:
                if engine.name in failures or not question.runs_on(engine.name):
                    continue
                try:
                    runs = ask(engine, question, tables, mode, repeat)
                except RuntimeError as error:
                    failures[engine.name] = str(error)
                    continue
                measures[engine.name] += [run.peak / 1e6 if mode == "memory" else run.seconds for run in runs]
                peaks[question.name].setdefault(engine.name, []).append(runs[0].peak)
                for heading, value in runs[0].counters.items():
                    counters[question.name].setdefault((heading, engine.name), []).append(value)
                if engine.name not in answers:
                    rows = written(question) if question.check else runs[0].rows
                    answers[engine.name] = normal(rows, arguments.suite in deployments.ENGINES)
        medians = {name: statistics.median(values) for name, values in measures.items() if values}
        for name, answer in answers.items():
            if answer != (ours := answers.get("swath", answer)):
                rows = next(pair for pair in itertools.zip_longest(answer, ours) if pair[0] != pair[1])
                failures[name] = f"another answer: {rows[0]} where swath has {rows[1]}"
        failed += [f"{question.name} ({name})" for name in failures]
        if is_fault_of_swath(answers, failures):
            faults.append(question.name)
        sound = {name: value for name, value in medians.items() if name not in failures}
        rivals = [value for name, value in sound.items() if name not in ("swath", "before")]
        ratio = medians["swath"] / min(rivals) if rivals and "swath" in sound else math.nan
        if not math.isnan(ratio):
            ratios.append(ratio)
        for name in peers:
            if name in sound and "swath" in sound:
                ratios_of[name].append(medians["swath"] / medians[name])
        cells = {name: f"{value:.{digits}f}" for name, value in sound.items()} | dict.fromkeys(failures, "failed")
        shown = [cells.get(engine.name, "-") for engine in running]
        print(f"| {question.name} | " + " | ".join(shown) + f" | {ratio:.2f} |", flush=True)
        for name, failure in failures.items():
            print(f"<!-- {name}: {failure[:300]} -->")
    mean = lambda values: f"{statistics.geometric_mean(values):.2f}" if values else "-"  # noqa: E731
    means = [mean(values) for values in [*ratios_of.values(), ratios]]
    print("| geometric mean of swath / peer | | " + " | ".join(means) + " |")
    if ratios:
        print(f"\nahead of every peer on {sum(ratio < 1 for ratio in ratios)} of {len(ratios)},"
              f" at worst {max(ratios):.2f}")
    if mode == "first":
        print_memory(peaks)
    if failed:
        print(f"\nfailed or disagreed, and excluded from the means: {', '.join(failed)}")
    print_counters(counters, ["swath", *peers])
    if arguments.suite == "small":
        loop = statistics.median(plain_loop(tables["t"]) for _ in range(repeat))
        print(f"\nreading the bytes in a plain loop: {loop:.3f} s")
    return faults


def main():
    arguments = argparse.ArgumentParser()
    arguments.add_argument("suite", choices=[*suites.SUITES, *deployments.ENGINES])
    arguments.add_argument(
        "--size", type=int, help="rows, files, or TPC-H's scale factor; a percentage for memory, s3 and cluster"
    )
    arguments.add_argument("--form", choices=["csv", "parquet"], default="csv")
    arguments.add_argument("--mode", choices=["first", "session", "cold", "process", "memory"], default="first")
    arguments.add_argument("--before", help="another build of swath, to compare with")
    arguments.add_argument("--swath", default="target/release/swath")
    arguments.add_argument("--peers", nargs="*", default=[*engines.PEERS, "local"], help="empty for swath only")
    arguments.add_argument("--only", nargs="*", help="names of questions")
    arguments.add_argument("--threads", type=int)
    arguments.add_argument("--repeat", type=int, default=5)
    arguments.add_argument("--timeout", type=float, help="seconds per run (60 for memory, s3 and cluster)")
    arguments.add_argument("--memory", default="500MB", help="the limit in the memory suite")
    arguments.add_argument("--delay", type=float, default=20, help="milliseconds per request in the s3 suite")
    arguments.add_argument("--port", type=int, default=18100, help="first of nine ports for s3 and cluster")
    arguments = arguments.parse_args()
    if arguments.suite in deployments.ENGINES:
        if arguments.mode != "first":
            sys.exit(f"the {arguments.suite} suite supports only --mode first")
        arguments.timeout = arguments.timeout or 60
    if arguments.suite.startswith("statements"):
        arguments.mode = "process"
    if arguments.suite.startswith("layouts"):
        arguments.form = "mixed"
    title, questions, tables = load_suite(arguments)
    start_engines = deployments.ENGINES.get(arguments.suite, local_engines)
    with start_engines(arguments, questions, tables) as running:
        faults = compare(arguments, title, questions, tables, running)
    if faults:
        sys.exit(f"error: swath failed or gave another answer: {', '.join(faults)}")


if __name__ == "__main__":
    main()
