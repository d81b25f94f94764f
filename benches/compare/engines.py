"""The engines of the comparison: each takes a statement over named tables and returns times and rows.

Every engine runs in its own process. Before the clock starts, it opens its connection, applies its
thread setting and runs `SELECT 1`. swath reports its own times (`--timer`), and `--no-cache` keeps it
from using what it learned in an earlier run.
"""

import contextlib
import csv
import glob
import importlib.util
import io
import multiprocessing
import os
import re
import select
import subprocess
import tempfile
import time
from dataclasses import dataclass, field

from question import Question

WARM_UP = Question("warm-up", "SELECT 1", polars=lambda polars: polars.LazyFrame().select(1))


@dataclass
class Run:
    """One statement, run."""

    seconds: float
    rows: list
    # Bytes that the process held at most, beyond what it held before the statement.
    peak: int
    # Bytes that it held before the statement.
    idle: int = 0
    # What swath printed to stderr.
    notes: str = ""
    # Further measurements, by column heading.
    counters: dict = field(default_factory=dict)


class Swath:
    """The program under test: a process for each statement, or for all runs of a statement."""

    def __init__(self, name, program, threads, timeout=None, flags=()):
        self.name, self.program, self.threads = name, program, threads
        self.timeout, self.flags, self.environment = timeout, flags, {}
        *_, self.idle = process([program, "SELECT 1"])

    def run(self, question, tables, mode, times=1):
        sql = question.sql.format(**{name: f"'{path}'" for name, path in tables.items()})
        threads = ["--threads", str(self.threads)] if self.threads else []
        command = [self.program, "--format", "csv", *self.flags, *threads]
        if mode == "process":
            return [run_script(command, sql, self.timeout, self.environment)]
        command += ["--timer", "--no-cache", WARM_UP.sql, ";\n".join([sql] * times)]
        _, out, err, peak = process(command, self.timeout, self.environment)
        # The warm-up prints a header, a row and a time.
        rows = list(csv.reader(io.StringIO(out)))[2:]
        own = [float(text) for text in re.findall(r"Time: ([0-9.]+) s", err)][1:]
        each = len(rows) // times
        # A query may come after statements that define its views; their time counts too.
        step = len(own) // times
        own = [sum(own[start : start + step]) for start in range(0, len(own), step)]
        return [Run(taken, rows[1:each], peak - self.idle, self.idle, err) for taken in own]

    def stop(self):
        pass


class DuckdbShell:
    """DuckDB's shell as a whole process."""

    name = "duckdb shell"

    def __init__(self, threads=None, timeout=None):
        self.threads, self.timeout = threads, timeout

    def run(self, question, tables, mode, times=1):
        sql = named(question, "duckdb", tables, lambda path: f"'{files(path)}'")
        return [run_script(duckdb_command(self.threads), sql, self.timeout)]

    def stop(self):
        pass


def duckdb_command(threads):
    """DuckDB's shell, printing CSV. The `duckdb` command of duckdb-cli would add the start of Python."""
    package = importlib.util.find_spec("duckdb_cli")
    program = os.path.join(os.path.dirname(package.origin), "duckdb") if package else "duckdb"
    setting = ["-cmd", f"SET threads = {threads}"] if threads else []
    return [program, "-no-init", "-bail", "-csv", "-nullvalue", "", *setting]


def run_script(command, sql, timeout=None, environment=None):
    """Times a whole process. It reads the SQL from a file, because Linux limits an argument to 128 KiB."""
    with tempfile.NamedTemporaryFile("w", suffix=".sql") as script:
        print(f"{sql};", file=script, flush=True)
        seconds, out, err, peak = process([*command, "-f", script.name], timeout, environment)
    return Run(seconds, list(csv.reader(io.StringIO(out)))[1:], peak, notes=err)


def process(command, timeout=None, environment=None):
    """Wall time, output and greatest resident size of a process that must succeed."""
    with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as err:
        env = os.environ | (environment or {})
        started = time.perf_counter()
        child = subprocess.Popen(command, stdout=out, stderr=err, stdin=subprocess.DEVNULL, env=env)
        if timeout and not exits_within(child.pid, timeout):
            child.kill()
            child.wait()
            raise RuntimeError(f"timed out after {timeout:g} s")
        _, status, used = os.wait4(child.pid, 0)
        seconds = time.perf_counter() - started
        child.returncode = os.waitstatus_to_exitcode(status)
        out.seek(0)
        err.seek(0)
        if child.returncode:
            raise RuntimeError(f"exit code {child.returncode}: {err.read()}")
        return seconds, out.read(), err.read(), used.ru_maxrss * 1024


def exits_within(pid, seconds):
    """Waits without reaping the process, which would discard its resource usage."""
    handle = os.pidfd_open(pid)
    try:
        return bool(select.select([handle], [], [], seconds)[0])
    finally:
        os.close(handle)


class Peer:
    """An engine with a Python package, in a process of its own: one for all, or one for each run."""

    def __init__(self, name, answer, questions, threads, timeout=None):
        self.name, self.answer, self.questions, self.threads = name, answer, questions, threads
        self.timeout, self.environment = timeout, {}
        self.process = None

    def start(self):
        self.here, there = multiprocessing.Pipe()
        # A fork inherits the questions, which hold functions and so cannot be sent.
        self.process = multiprocessing.get_context("fork").Process(
            target=serve,
            args=(there, self.name, self.answer, self.questions, self.threads, self.environment),
            daemon=True,
        )
        self.process.start()
        there.close()
        self.receive(None)

    def receive(self, timeout):
        """The next reply of the process, which reports a failure as a string."""
        try:
            reply = self.here.recv() if self.here.poll(timeout) else f"timed out after {timeout:g} s"
        except EOFError:
            reply = "the process died"
        if isinstance(reply, str):
            self.process.kill()
            self.process.join()
            self.process = None
            raise RuntimeError(reply)
        return reply

    def run(self, question, tables, mode, times=1):
        if mode != "session":
            self.stop()
        if self.process is None:
            self.start()
        runs = []
        for _ in range(times):
            self.here.send((self.questions.index(question), tables))
            runs.append(self.receive(self.timeout))
        return runs

    def stop(self):
        if self.process is not None:
            self.here.send(None)
            self.process.join()
            self.process = None


def resident(greatest=False):
    """Bytes of this process in memory, now or at most."""
    with open("/proc/self/status") as status:
        text = status.read()
    return 1024 * int(re.search(rf"{'VmHWM' if greatest else 'VmRSS'}:\s+(\d+)", text).group(1))


def serve(pipe, name, answer, questions, threads, environment):
    os.environ.update(environment)
    if threads:
        os.environ["POLARS_MAX_THREADS"] = str(threads)
    session = {}
    try:
        answer(WARM_UP, {}, threads, session)
    except Exception as error:
        pipe.send(f"cannot start {name}: {error}")
        return
    pipe.send(None)
    while (work := pipe.recv()) is not None:
        idx, tables = work
        question = questions[idx]
        try:
            before = resident()
            started = time.perf_counter()
            rows = answer(question, tables, threads, session)
            elapsed = time.perf_counter() - started
            pipe.send(Run(elapsed, rows, resident(greatest=True) - before, before))
        except Exception as error:  # noqa: BLE001  (whatever a peer does, the run goes on)
            pipe.send(f"{type(error).__name__}: {error}")


def named(question, dialect, tables, quote):
    return question.in_dialect(dialect).format(
        **{name: quote(path) for name, path in tables.items()}
    )


def duckdb(question, tables, threads, session, setup=()):
    import duckdb

    if "connection" not in session:
        # Downloading an extension would count as query time.
        session["connection"] = duckdb.connect(config={"autoinstall_known_extensions": False})
        for statement in setup:
            session["connection"].execute(statement)
        if threads:
            session["connection"].execute(f"SET threads = {threads}")
    connection = session["connection"]
    sql = named(question, "duckdb", tables, lambda path: f"'{files(path)}'")
    return connection.execute(sql).fetchall()


def chdb(question, tables, threads, session):
    import chdb

    if "connection" not in session:
        # `chdb.query` would open a new connection for each statement.
        session["connection"] = chdb.connect(":memory:")
        if threads:
            session["connection"].query(f"SET max_threads = {threads}")

    def quote(path):
        form = "Parquet" if is_parquet(path) else "CSVWithNames"
        return f"file('{files(path)}', '{form}')"

    sql = named(question, "chdb", tables, quote)
    settings = " SETTINGS format_csv_delimiter = ';'" if question.delimiter == ";" else ""
    text = str(session["connection"].query(sql + settings, "CSV"))
    # The setting is for what it writes as well.
    return list(csv.reader(io.StringIO(text), delimiter=question.delimiter))


def datafusion(question, tables, threads, session):
    import datafusion

    if "context" not in session:
        # Names are found as the files spell them.
        config = datafusion.SessionConfig({"datafusion.sql_parser.enable_ident_normalization": "false"})
        if threads:
            config = config.with_target_partitions(threads)
        session["context"] = datafusion.SessionContext(config)
    context = session["context"]
    # Registering a table infers its schema, which every engine does within the time of its statement.
    for name, path in question.uses(tables).items():
        if context.table_exist(name):
            continue
        if is_parquet(path):
            context.register_parquet(name, path)
        else:
            context.register_csv(name, path, delimiter=question.delimiter)
    sql = named(question, "datafusion", {name: name for name in tables}, lambda name: name)
    batches = context.sql(sql).collect()
    return [tuple(row.values()) for batch in batches for row in batch.to_pylist()]


def polars(question, tables, threads, session, **options):
    import polars

    if question.polars is None:
        raise NotImplementedError("not written for Polars")
    if question is WARM_UP:
        # Polars imports these when it first reads a workbook, which would count as query time.
        with contextlib.suppress(ImportError):
            import fastexcel  # noqa: F401
            import pyarrow  # noqa: F401

    def scan(path):
        if question.polars_takes_paths:
            return path
        if is_parquet(path):
            return polars.scan_parquet(files(path), hive_partitioning="/*/" in path or None, **options)
        if path.endswith(".xlsx"):
            return polars.read_excel(path).lazy()
        if ".ndjson" in path:
            return polars.scan_ndjson(path, **options)
        if path.endswith(".json"):
            return polars.read_json(path).lazy()
        return polars.scan_csv(
            files(path), separator=question.delimiter, try_parse_dates=True, **options
        )

    frames = {name: scan(path) for name, path in question.uses(tables).items()}
    return question.polars(polars, **frames).collect(engine="streaming").rows()


def is_parquet(path):
    if os.path.isdir(path):
        return any(name.endswith(".parquet") for name in os.listdir(path))
    return path.endswith(".parquet")


def files(path):
    """A pattern that the peers understand."""
    if not os.path.isdir(path):
        return path
    return f"{path}/*.parquet" if is_parquet(path) else f"{path}/*.csv"


def files_of(tables):
    for path in tables.values():
        yield from glob.glob(os.path.join(path, "*") if os.path.isdir(path) else path)


def builds(arguments, flags=()):
    """The build of swath under test, and the earlier one if there is one."""
    programs = {"swath": arguments.swath, "before": arguments.before}
    return [
        Swath(name, program, arguments.threads, arguments.timeout, flags)
        for name, program in programs.items()
        if program
    ]


def peers(arguments, questions, answers):
    """The peers among `answers` that the command line selects."""
    return [
        Peer(name, answer, questions, arguments.threads, arguments.timeout)
        for name, answer in answers.items()
        if name in arguments.peers
    ]


PEERS = {"duckdb": duckdb, "chdb": chdb, "polars": polars, "datafusion": datafusion}
