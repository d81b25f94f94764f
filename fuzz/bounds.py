#!/usr/bin/env python3
"""Tries to make the program die, hang, outgrow its limits or leave half of something.

    python3 fuzz/bounds.py --swath PROGRAM [TRIAL ...] [--rounds 200] [--hostile FOLDER ...]

Without names all trials run, and without --rounds each as often as docs/testing.md says. They judge times and resident memory,
so they want an optimised build and a machine that does nothing else; `cargo test` has the forms of them that look at no
clock. Needs Linux, GNU time and pyarrow.
"""

import argparse
import os
import pathlib
import random
import resource
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pyarrow.parquet

import faults
from bombs import bombs

MB = 1e6
# Exit codes of errors that the program has words for.
SQL, DATA, LIMIT, INTERRUPTED = 1, 3, 4, 130


@dataclass
class Run:
    """A process that has ended."""

    code: int
    # The answer without its header.
    rows: str
    said: str
    seconds: float
    peak_bytes: int

    def is_clear(self):
        """Whether it gave an answer, or an error that is not one of the program itself."""
        is_error = self.code in (SQL, DATA, LIMIT) and "error: " in self.said
        return (self.code == 0 or is_error) and "please report" not in self.said and "panicked" not in self.said

    def __str__(self):
        outcome = self.rows if self.code == 0 else self.said
        return f"exit {self.code}, {self.seconds:.1f} s, {self.peak_bytes / MB:.0f} MB: {outcome[:170]!r}"


class Bench:
    """The program, a folder to work in, and what went wrong."""

    def __init__(self, asked, folder, rounds):
        self.program, self.folder = os.path.abspath(asked.swath), pathlib.Path(folder)
        self.rounds, self.hostile, self.only = asked.rounds or rounds, asked.hostile, asked.only
        self.spill = self.folder / "spill"
        self.tried, self.wrong = 0, 0

    def start(self, sql, *flags, before=(), limits=None):
        (self.folder / "asked.sql").write_text(sql)
        words = [self.program, "--quiet", "--no-cache", "--format", "csv", "--no-header", "--spill-dir", self.spill]
        return subprocess.Popen(
            [*before, *words, *flags, "-f", "asked.sql"], cwd=self.folder, preexec_fn=limits, errors="replace",
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        )

    def run(self, sql, *flags, limits=None, meanwhile=lambda: None):
        # A child of this script would begin with its peak.
        before = ["time", "-q", "-f", "%M", "-o", "peak", "timeout", "-s", "KILL", "180"]
        process = self.start(sql, *flags, before=before, limits=limits)
        started = time.perf_counter()
        meanwhile()
        rows, said = process.communicate()
        peak_bytes = int((self.folder / "peak").read_text()) * 1024
        return Run(process.returncode, rows.strip(), said.strip(), time.perf_counter() - started, peak_bytes)

    def must(self, sql, *flags):
        done = self.run(sql, *flags)
        assert done.code == 0, done
        return done

    def has_litter(self):
        return any(path.is_file() for path in self.spill.rglob("*"))

    def chosen(self, cases):
        return [(name, case) for name, case in cases.items() if self.only in name]

    def judge(self, holds, what, is_shown=False):
        self.tried += 1
        self.wrong += not holds
        if is_shown or not holds:
            print(f"  {'' if holds else 'WRONG '}{what}", flush=True)


def rows(count, text="md5(value::VARCHAR)"):
    """Keys that are all different, in no order, each with its number and a text."""
    return f"(SELECT value * 7919 % {count} * 1009 AS k, value AS v, {text} AS t FROM range({count}))"


FEW, SOME, MANY = rows(5_000_000), rows(10_000_000), rows(20_000_000)
HUNGRY = {
    "groups": f"SELECT count(*), sum(s) FROM (SELECT k, sum(v) AS s FROM {SOME} GROUP BY k)",
    "first rows of an order": f"SELECT sum(v), max(t) FROM (FROM {FEW} ORDER BY t LIMIT 4000000)",
    "sort by two keys": f"SELECT sum(v * (n % 7)) FROM (SELECT v, row_number() OVER (ORDER BY k % 9, t) n FROM {FEW})",
    "join": f"SELECT count(*), sum(a.v + b.v) FROM {MANY} a JOIN {MANY} b USING (k)",
    "full join by texts": f"SELECT count(*), sum(a.v), sum(b.v) FROM {FEW} a FULL JOIN {rows(4_000_000)} b USING (t)",
    "distinct texts": f"SELECT count(DISTINCT t) FROM {FEW}",
    "window": f"SELECT sum(s) FROM (SELECT sum(v) OVER (PARTITION BY k % 1000 ORDER BY v) AS s FROM {SOME})",
    "lists of groups": f"SELECT count(*), sum(len(l)) FROM (SELECT list(t) AS l FROM {FEW} GROUP BY k % 100000)",
    "medians of groups": f"SELECT sum(m) FROM (SELECT median(v) AS m FROM {MANY} GROUP BY k % 1000)",
    "median": f"SELECT median(k) FROM {MANY}",
    "unnest": "SELECT sum(x) FROM (SELECT unnest(range(20000000)) AS x)",
    "one text of 165 MB": f"SELECT length(string_agg(t, ',')) FROM {FEW}",
}
LONG = rows(10_000_000, "repeat(md5(value::VARCHAR), 9)")
LARGE = {
    "groups": f"SELECT count(*), sum(s) FROM (SELECT t, sum(v) AS s FROM {LONG} GROUP BY t)",
    "sort": f"SELECT sum(v * (n % 7)) FROM (SELECT v, row_number() OVER (ORDER BY t) AS n FROM {LONG})",
    "join": f"SELECT count(*), sum(a.v), max(a.t), min(b.t) FROM {LONG} a JOIN {LONG} b USING (k)",
}


def within(bench, statements, limit_mb, peak_max_mb):
    """Each gives the answer that it gives with all memory; one value that is longer than the limit is an error."""
    for name, sql in bench.chosen(statements):
        done = bench.run(sql, "--memory", f"{limit_mb}MB")
        if name.startswith("one "):
            is_right = done.code == LIMIT
        else:
            is_right = done.code == 0 and done.rows == bench.must(sql).rows
        holds = is_right and done.peak_bytes <= peak_max_mb * MB and not bench.has_litter()
        bench.judge(holds, f"{name}: {done}", is_shown=True)


def memory(bench):
    """Twelve hungry statements in 100 MB; the process takes at most 150 MB more."""
    within(bench, HUNGRY, 100, 100 + 150)


def large(bench):
    """Groups, a sort and a join of 3 GB in 512 MB; the process takes at most 1.3 times that and 150 MB."""
    within(bench, LARGE, 512, 1.3 * 512 + 150)


def full(bench):
    """The disk for spilling is full at a random byte: an error that says what to do, and nothing left."""
    for _ in range(bench.rounds):
        name, len_max = random.choice(["groups", "join", "window"]), random.randrange(100, 30_000)
        done = bench.run(HUNGRY[name], "--memory", "50MB", limits=lambda: faults.limited(len_max))
        holds = done.code == LIMIT and "--spill-dir" in done.said and str(bench.spill) in done.said
        bench.judge(holds and not bench.has_litter(), f"{name}, {len_max} bytes: {done}")


def sizes(bench):
    """Statements of 30 to 1,000,000 parts: an answer or an error, within 2 s and 512 MB."""
    each = lambda count, part, between: between.join(part.format(n=n, m=n + 1) for n in range(count))  # noqa: E731
    shapes = {
        "brackets": lambda n: f"SELECT {'(' * n}1{')' * n}",
        "subqueries": lambda n: f"{'SELECT * FROM (' * n}SELECT 1{')' * n}",
        "calls": lambda n: f"SELECT {'abs(' * n}1{')' * n}",
        "sum": lambda n: f"SELECT {each(n, '1', '+')}",
        "or": lambda n: f"SELECT count(*) FROM range(9) t(a) WHERE {each(n, 'a={n}', ' OR ')}",
        "union": lambda n: each(n, "SELECT {n}", " UNION ALL "),
        "in": lambda n: f"SELECT count(*) FROM range(9) t(a) WHERE a IN ({each(n, '{n}', ',')})",
        "columns": lambda n: f"SELECT {each(n, '{n} AS c{n}', ',')}",
        "case": lambda n: f"SELECT CASE {each(n, 'WHEN a={n} THEN {m}', ' ')} END FROM range(9) t(a)",
        "joins": lambda n: f"SELECT count(*) FROM range(2) t0(a) {each(n, 'JOIN range(2) t{m}(a) ON t{n}.a=t{m}.a', ' ')}",
        "with": lambda n: f"WITH t0 AS (SELECT 1), {each(n, 't{m} AS (FROM t{n})', ',')} FROM t{n}",
        "casts": lambda n: f"SELECT a{'::INT::TEXT' * n} FROM range(2) t(a)",
        "nested casts": lambda n: f"SELECT {'CAST(' * n}1{' AS INT)' * n}",
        "nested cases": lambda n: f"SELECT {'CASE WHEN a=1 THEN 1 ELSE ' * n}a{' END' * n} FROM range(2) t(a)",
        "not": lambda n: f"SELECT {'NOT ' * n}true",
        "is null": lambda n: f"SELECT 1{' IS NULL' * n}",
        "types": lambda n: f"SELECT NULL::INT{'[]' * n}",
        "lists": lambda n: f"SELECT {'[' * n}1{']' * n}",
        "subscripts": lambda n: f"SELECT [1]{'[1:]' * n}",
        "names": lambda n: f"SELECT a{'.a' * n} FROM range(2) t(a)",
        "pipes": lambda n: f"FROM range(2) t(a){' |> WHERE a > 0' * n}",
        "clauses": lambda n: f"FROM range(2) t(a){' QUALIFY a' * n}",
        "lines": lambda n: "SELECT count(*) FROM (VALUES " + each(n, "('{n}; x')", ",\n") + ")",
        "explain": lambda n: f"{'EXPLAIN ' * n}SELECT 1",
        "pattern": lambda n: f"SELECT regexp_matches('a', '{'(a*' * n}{')*' * n}')",
        "braces": lambda n: f"FROM '{'{a,b}' * n}.csv'",
        # Each part doubles what is meant.
        "with twice": lambda n: f"WITH t0 AS (SELECT 1), {each(n, 't{m} AS (FROM t{n} UNION ALL FROM t{n})', ',')} FROM t{n}",
        "aliases twice": lambda n: f"SELECT a AS c0, {each(n, 'c{n} + c{n} AS c{m}', ',')} FROM range(2) t(a)",
        "macro twice": lambda n: f"CREATE MACRO f(x) AS x + x; SELECT {'f(' * n}a{')' * n} FROM range(2) t(a)",
        "coalesce twice": lambda n: f"SELECT {'coalesce(' * n}a{', 1)' * n} FROM (SELECT nullif(value, 1) AS a FROM range(2))",
        "between twice": lambda n: f"SELECT {'(' * n}a = 1{' BETWEEN false AND true)' * n} FROM range(2) t(a)",
        "values": lambda n: f"SELECT count(*) FROM (VALUES {each(n, '({n})', ',')})",
    }
    runs = []
    for name, shape in bench.chosen(shapes):
        for count in (30, *(10**power for power in range(2, 7))):
            runs.append(done := bench.run(shape(count), "--timeout", "1700ms"))
            bench.judge(done.is_clear() and done.seconds <= 2 and done.peak_bytes <= 512 * MB, f"{name} {count}: {done}")
    worst(runs)


def worst(runs):
    seconds, peak_bytes = max(run.seconds for run in runs), max(run.peak_bytes for run in runs)
    print(f"  {sum(run.code == 0 for run in runs)} answers; at most {seconds:.2f} s and {peak_bytes / MB:.0f} MB")


def hostile(bench):
    """Bombs, and the files of --hostile, in 256 MB: rows or an error that names the file, within 5 s and 512 MB."""
    paths = []
    for name, content in bombs().items():
        paths.append(bench.folder / name)
        paths[-1].write_bytes(content)
    paths += [path for folder in bench.hostile for path in sorted(folder.resolve().rglob("*")) if path.is_file()]
    runs = []
    for _, path in bench.chosen({str(path): path for path in paths}):
        runs.append(done := bench.run(f"COPY (FROM '{path}') TO 'out.arrow'", "--memory", "256MB"))
        is_said = done.is_clear() and (done.code != DATA or path.name in done.said)
        bench.judge(is_said and done.seconds <= 5 and done.peak_bytes <= 512 * MB, f"{path.name}: {done}")
    worst(runs)


def stops(bench):
    """Ctrl-C or a time limit at a random moment: 99 of 100 are answered within 250 ms, each process is gone within 1 s, and nothing is left."""
    pairs = "SELECT count(*) FROM range(1000000) a(x), range(1000000) b(y) WHERE x * y % 1009 = x + y"
    statements, waits = [*LARGE.values(), *list(HUNGRY.values())[:9], pairs], {INTERRUPTED: [], LIMIT: []}
    while bench.tried < bench.rounds:
        sql, moment_ms, code = random.choice(statements), random.randrange(50, 1500), list(waits)[bench.tried % 2]
        flags = random.choice([[], ["--memory", "200MB"]]) + ["--timeout", f"{moment_ms}ms"] * (code == LIMIT)
        process = bench.start(sql, *flags)
        # The time that the process takes to start counts against a time limit.
        asked = time.perf_counter() + moment_ms / 1e3
        if code == INTERRUPTED:
            time.sleep(moment_ms / 1e3)
            process.send_signal(signal.SIGINT)
        said = process.stderr.readline()
        answered = time.perf_counter() - asked
        process.communicate()
        gone = time.perf_counter() - asked
        if process.returncode != 0:
            waits[code].append(answered)
            holds = process.returncode == code and answered >= 0 and gone <= 1 and not bench.has_litter()
            bench.judge(holds, f"exit {process.returncode} after {gone:.2f} s, {said!r}: {flags} {sql}")
    for name, found in zip(["Ctrl-C", "time limit"], waits.values()):
        median, most, longest = (sorted(found)[round((len(found) - 1) * share)] * 1e3 for share in (0.5, 0.99, 1))
        bench.judge(most <= 250, f"{name}: median {median:.0f} ms, p99 {most:.0f} ms, at most {longest:.0f} ms", is_shown=True)


def flips(bench):
    """1 to 64 random bits change in the pages of a Parquet file: an error, or the same rows if only headers were hit."""
    path, sql = bench.folder / "t.parquet", "FROM 't.parquet'"
    bench.must(f"COPY (SELECT *, nullif(v % 7, 3) AS few FROM {rows(2000)}) TO '{path}' (COMPRESSION uncompressed, ROW_GROUP_SIZE 700)")
    whole, footer, before, same = path.read_bytes(), pyarrow.parquet.read_metadata(path), bench.must(sql).rows, 0
    last = footer.row_group(footer.num_row_groups - 1).column(footer.num_columns - 1)
    end = (last.dictionary_page_offset or last.data_page_offset) + last.total_compressed_size
    for _ in range(bench.rounds):
        broken, bits = bytearray(whole), random.sample(range(4 * 8, end * 8), 2 ** random.randrange(7))
        for bit in bits:
            broken[bit // 8] ^= 1 << bit % 8
        path.write_bytes(broken)
        done = bench.run(sql)
        same += done.code == 0
        bench.judge(done.rows == before if done.code == 0 else done.code == DATA and path.name in done.said, f"bits {bits}: {done}")
    print(f"  {bench.tried - same} errors")


def changes(bench):
    """A file is cut, deleted, added to or replaced while it is read: the answer of one state, or an error."""
    for form in ("csv", "parquet", "arrow"):
        path, other = bench.folder / f"t.{form}", bench.folder / "other"
        sql, states = f"SELECT count(*), sum(v), max(t) FROM '{path}'", []
        for count in (150_000, 200_000):
            bench.must(f"COPY {rows(count)} TO '{path}'")
            states.append(path.read_bytes())
        before = bench.must(sql)

        def append():
            with open(path, "ab") as file:
                file.write(b"1,2,x\n")

        ways = [lambda: os.truncate(path, random.randrange(len(states[1]))), path.unlink, append, lambda: other.rename(path)]
        for _ in range(-(-bench.rounds // 3)):
            other.write_bytes(states[0])
            path.write_bytes(states[1])
            done = bench.run(sql, meanwhile=lambda: (time.sleep(random.uniform(0, before.seconds)), random.choice(ways)()))
            is_one_state = done.code != 0 or done.rows == before.rows or done.rows == bench.run(sql).rows
            bench.judge(done.is_clear() and is_one_state, f"{form}: {done}")


def writes(bench, disturbed):
    """Each kind of write, disturbed again and again."""
    for name in faults.WRITES:
        trial = faults.Trial(bench.program, bench.folder, name)
        started = time.perf_counter()
        trial.written()
        seconds = time.perf_counter() - started
        for _ in range(bench.rounds // len(faults.WRITES)):
            trial.renew()
            trial.judge(*disturbed(trial.write.format(t=trial.target), seconds))
            bench.judge(not trial.wrong, trial.wrong)
            trial.wrong = []


def kills(bench):
    """kill -9 at a random moment of a write: the old state or the new one, and the next run leaves no litter."""

    def killed(sql, seconds):
        process, wait = bench.start(sql), random.uniform(0.3, 1) * seconds
        time.sleep(wait)
        process.kill()
        process.communicate()
        return f"killed after {wait:.4f} s", process

    writes(bench, killed)


def errors(bench):
    """An error at a random row of a write: the old state."""

    def failing(sql, _):
        row = random.randrange(100_000)
        sql = sql.replace(faults.NEW, f"SELECT 1 // (value - {row}) AS v, value % 2 AS k FROM range(100000)")
        return f"row {row}", faults.run(faults.command(bench.program, sql))

    writes(bench, failing)


def cancels(bench):
    """Ctrl-C at a random moment of a write: the old state if it says "interrupted", the new one if it ends well."""
    for name in faults.WRITES:
        trial = faults.Trial(bench.program, bench.folder, name)
        sql = trial.write.format(t=trial.target)
        seconds, stopped = bench.must(sql).seconds, 0
        for _ in range(bench.rounds // len(faults.WRITES)):
            trial.renew()
            process = bench.start(sql)
            time.sleep(random.uniform(0.3, 1) * seconds)
            process.send_signal(signal.SIGINT)
            count, said = process.communicate()
            stopped += "interrupted" in said
            found = faults.state(bench.program, trial.target)
            holds = found == (trial.new if count else trial.old) and not faults.litter(trial.target)
            bench.judge(holds, f"{name}: exit {process.returncode}, {said!r}, {found}")
        print(f"  {name}: {stopped} interrupted")


def commits(bench):
    """8 writers, some of them killed, and 4 readers of one folder: whole commits only, and none is lost."""
    table, confirmed, numbers = bench.folder / "t", set(), iter(range(1, bench.rounds))
    add = f"COPY (SELECT {{}} AS n, value AS k FROM range(3)) TO '{table}' (PARTITION_BY (k), APPEND)"
    rewrite = f"COPY (FROM '{table}') TO '{table}' (PARTITION_BY (k), OVERWRITE)"
    bench.must(add.format(0))

    def write():
        for number in numbers:
            sql = add.format(number) if number % 20 else rewrite
            process = subprocess.Popen(faults.command(bench.program, sql), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            if random.random() < 0.2:
                time.sleep(random.uniform(0, 0.2))
                process.kill()
            if process.wait() == 0:
                confirmed.add(number)

    def read():
        owed = {number for number in confirmed.copy() if number % 20}
        sql = f"SELECT n, count(*) FROM '{table}' GROUP BY n"
        done = subprocess.run(faults.command(bench.program, sql), capture_output=True, text=True)
        counts = dict(map(int, line.split(",")) for line in done.stdout.split()[1:])
        holds = set(counts.values()) == {3} and owed <= counts.keys()
        bench.judge(holds, done.stderr or f"{len(owed - counts.keys())} lost, commits of {set(counts.values())} rows")

    def keep_reading():
        while not all(writer.done() for writer in writers):
            read()

    with ThreadPoolExecutor(12) as pool:
        writers = [pool.submit(write) for _ in range(8)]
        for work in writers + [pool.submit(keep_reading) for _ in range(4)]:
            work.result()
    read()
    print(f"  {len(confirmed)} commits confirmed, {sum(number % 20 == 0 for number in confirmed)} of them rewrites")


def files(bench):
    """100,000 files with 64 descriptors."""
    for number in range(100_000):
        folder = bench.folder / "t" / f"k={number // 100}"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{number}.csv").write_text(f"a,b\n{number},x\n")
    done = bench.run("SELECT count(*), sum(a) FROM 't'", limits=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64)))
    bench.judge(done.rows == "100000,4999950000", done, is_shown=True)


def threads(bench):
    """Sums of DOUBLE, variances, lists and LIMIT with 1, 2, 4 and 8 threads: one answer."""
    bench.must(f"COPY (SELECT *, sin(v) * 1e6 AS x FROM {rows(600_000)}) TO 't.csv'")
    for sql in [
        "SELECT sum(x), avg(x), stddev(x), corr(x, v) FROM 't.csv'",
        "SELECT k % 5, sum(x), avg(x), var_pop(x), regr_slope(x, v) FROM 't.csv' GROUP BY 1 ORDER BY 1",
        "SELECT v FROM 't.csv' WHERE v % 100000 = 99999 LIMIT 5",
        "SELECT list(v), first(t) FROM 't.csv' WHERE v % 10000 = 9999",
        "SELECT sum(DISTINCT x), avg(DISTINCT x) FROM 't.csv'",
        "SELECT k % 1000, count(*) FROM 't.csv' GROUP BY 1 ORDER BY 2 DESC LIMIT 3",
        "SET swath.repeatable = on; SELECT list(a.v) FROM 't.csv' a JOIN 't.csv' b USING (k) WHERE a.v % 10000 = 1",
    ]:
        answers = {bench.must(sql, "--threads", str(2 ** (n % 4))).rows for n in range(bench.rounds)}
        bench.judge(len(answers) == 1, f"{len(answers)} answers: {sql}")


TRIALS = {trial.__name__: trial for trial in (memory, large, full, sizes, hostile, stops, flips, changes, kills, errors, cancels, commits, files, threads)}
ROUNDS = {full: 500, stops: 1000, flips: 10_000, changes: 5000, kills: 2000, errors: 2000, cancels: 400, commits: 2000, threads: 100}


def main():
    about = "\n".join(f"  {name:8} {trial.__doc__}" for name, trial in TRIALS.items())
    parser = argparse.ArgumentParser(description=f"{__doc__}\n{about}", formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("trials", nargs="*", default=list(TRIALS))
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--rounds", type=int, help="of the trials that pick at random")
    parser.add_argument("--hostile", type=pathlib.Path, nargs="*", default=[], help="folders of broken files")
    parser.add_argument("--only", default="", help="the cases whose name has this in it")
    asked, wrong = parser.parse_args(), 0
    for name in asked.trials:
        print(f"{name}: {TRIALS[name].__doc__}", flush=True)
        with tempfile.TemporaryDirectory() as folder:
            bench = Bench(asked, folder, ROUNDS.get(TRIALS[name]))
            TRIALS[name](bench)
        print(f"  {bench.tried} tried, {bench.wrong} wrong", flush=True)
        wrong += bench.wrong
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()
