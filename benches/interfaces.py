#!/usr/bin/env python3
"""Times each feature through each interface, in CPU time beside DuckDB and Polars.

    python benches/interfaces.py SWATH [--only NAME,...] [--goal RATIO] [--worst RATIO]

A name is a job, such as `script/lookups`, or one of its halves. A ratio is swath's CPU time over that of the best peer,
each the least of a few alternating runs. The exit code is 1 if results disagree, if the geometric mean is above --goal,
or if a job is above --worst. A whole run takes 2 to 3 CPU-minutes. Run it on quiet cores: on busy ones, the CPU time
of small statements grows up to eightfold, and their ratios can double.

Run it with a Python that has duckdb, duckdb-cli, polars, pandas, pyarrow, deltalake and psycopg, and with the swath
package in PYTHONPATH. Jobs that lack something are listed as skipped:

- `rust` needs `rustc`, and the library in `build` beside SWATH. Its peer is DuckDB's Python package.
- Jobs with PostgreSQL need Debian's server. They listen on loopback, on --port and the next one.
- DuckDB 2.0 has no extensions on PyPI. `--extensions PYTHON`, or $EXTENSIONS_PYTHON, names a Python that has
  duckdb 1.5.5 and duckdb-extension-{excel,delta,postgres-scanner,sqlite-scanner} of that version.

Commands and scripts are whole processes, without swath's disk cache. A peer in Python has imported its packages
before the clock starts. For a server, only its own CPU time counts. An engine in parentheses is shown for reference.
Large results are compared by samples, counts or hashes, and those of DESCRIBE and SUMMARIZE by their column names.
"""

import argparse
import contextlib
import csv
import fcntl
import glob
import importlib
import importlib.util
import io
import json
import math
import os
import pty
import select
import shutil
import socket
import sqlite3
import struct
import subprocess
import sys
import tempfile
import termios
import time
import zipfile
from collections.abc import Callable, Iterable
from functools import cache, partial
from operator import methodcaller
from pathlib import Path
from typing import Any

# CPU seconds, and a function that gives the result in a form that all engines share.
Outcome = tuple[float, Callable[[], object]]
Run = Callable[[], Outcome]
# Takes the name of an engine, prepares a job, and returns the part that is timed.
Prepare = Callable[[str], Callable[[], Any]]

TIMEOUT_S = 300
RUNS_MAX = 12
# A job is not repeated once its runs have taken this long.
REPEAT_WITHIN_S = 1.0
PASSWORD = "benchmark"

JOBS: dict[str, dict[str, Run]] = {}
IN_PYTHON: dict[str, Prepare] = {}
FILES: dict[str, Callable[[str], object]] = {}
options = argparse.Namespace()
cleanup = contextlib.ExitStack()


class Missing(Exception):
    """A job needs something that is not installed."""


# Processes and their clocks.


def cpu_of(pid: int) -> float:
    """The CPU time of all threads of another process, from Linux's clock for it."""
    return time.clock_gettime((~pid << 3) | 2)


def start(command: list[str], **arguments: Any) -> subprocess.Popen[Any]:
    """Starts a process that runs until the benchmark ends."""
    process = subprocess.Popen(command, **arguments)
    cleanup.callback(process.wait)
    cleanup.callback(process.terminate)
    return process


def run_process(command: list[str], read: Callable[[str], object], piped: str | None = None) -> Outcome:
    """Runs a program to its end. `read` gets the path of its standard output."""
    feeder = subprocess.Popen(["cat", piped], stdout=subprocess.PIPE) if piped else None
    with open("out/stdout", "wb") as output, open("out/stderr", "wb") as errors:
        source = feeder.stdout if feeder else subprocess.DEVNULL
        process = subprocess.Popen(command, stdin=source, stdout=output, stderr=errors)
    handle = os.pidfd_open(process.pid)
    if not select.select([handle], [], [], TIMEOUT_S)[0]:
        process.kill()
    os.close(handle)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if feeder:
        feeder.communicate()
    assert process.returncode == 0, f"{Path(command[0]).name} failed: {Path('out/stderr').read_text()[-300:]}"
    return usage.ru_utime + usage.ru_stime, partial(read, "out/stdout")


def swath_command(*arguments: str) -> list[str]:
    return [options.swath, "--no-cache", "--quiet", *arguments]


def duckdb_command(*arguments: str) -> list[str]:
    """DuckDB's shell itself, without the Python script that starts it."""
    package = importlib.import_module("duckdb_cli")
    return [f"{package.__path__[0]}/duckdb", "-no-init", "-bail", *arguments]


def start_worker(engine: str) -> subprocess.Popen[str]:
    if engine == "swath" and not importlib.util.find_spec("swath"):
        raise Missing("the swath package in PYTHONPATH")
    python = options.extensions if engine == "duckdb-1.5" else sys.executable
    command = [python, options.script, "--worker", engine, str(options.port)]
    return start(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


lasting_worker = cache(start_worker)


def run_in_worker(name: str, engine: str, is_fresh: bool, read: Callable[[], object] | None = None) -> Outcome:
    """A peer of a command gets a fresh process, so that it also has to touch its memory for the first time."""
    worker = start_worker(engine) if is_fresh else lasting_worker(engine)
    assert worker.stdin and worker.stdout
    print(name, file=worker.stdin, flush=True)
    seconds, result = json.loads(worker.stdout.readline() or '[null, "the worker has ended"]')
    if is_fresh:
        worker.communicate()
    assert seconds is not None, f"{engine} failed: {result}"
    return seconds, read or (lambda: result)


def time_job(work: Callable[[], Any]) -> list[object]:
    started = time.process_time()
    result = work()
    return [time.process_time() - started, summarize(result)]


def serve_jobs(engine: str) -> None:
    """The main function of a worker."""
    for line in sys.stdin:
        try:
            reply = time_job(IN_PYTHON[line.strip()](engine))
        except Exception as error:
            reply = [None, repr(error)[:300]]
        print(json.dumps(reply), flush=True)


def connect(engine: str, extension: str = "") -> Any:
    if engine == "swath":
        return importlib.import_module("swath").connect(cache=False, progress=False)
    connection = importlib.import_module("duckdb").connect()
    connection.execute("SET enable_progress_bar = false")
    if extension:
        package = importlib.import_module(f"duckdb_extension_{extension}")
        connection.execute(f"LOAD '{glob.glob(f'{package.__path__[0]}/**/*.duckdb_extension', recursive=True)[0]}'")
    return connection


def connect_as_duckdb(engine: str) -> Any:
    """The tables of `swath.duckdb` are those of a catalog in memory."""
    if engine == "swath":
        return importlib.import_module("swath.duckdb").connect(cache=False, progress=False)
    return connect(engine)


# Results in a form that engines share.


def normalize(value: object) -> str:
    text = "" if value is None else str(value).removesuffix(" 00:00:00")
    try:
        return f"{float(text):.9g}"
    except ValueError:
        return text


def summarize(result: Any) -> object:
    """The number of rows of a list or a frame, and an even sample of them."""
    if result is None:
        return None
    step = max(1, len(result) // 2000)
    if hasattr(result, "itertuples"):
        sample = result[::step].itertuples(index=False)
    elif hasattr(result, "to_pylist"):
        sample = (row.values() for row in result.take(list(range(0, len(result), step))).to_pylist())
    else:
        sample = result[::step].rows() if hasattr(result, "rows") else result[::step]
    return [len(result), [[normalize(value) for value in row] for row in sample]]


def read_rows(path: str) -> object:
    return summarize(list(csv.reader(io.StringIO(Path(path).read_text()))))


def read_first_column(path: str) -> object:
    return [row[0] for row in csv.reader(io.StringIO(Path(path).read_text()))]


def count_marks(path: str) -> object:
    """How often some values occur in a large text, whatever its format."""
    text = Path(path).read_bytes()
    return [text.count(mark) for mark in (b"user-", b"north", b"2024-03-", b".25", b"999999")]


def hash_parquet(path: str) -> object:
    return connect("duckdb").execute(f"SELECT count(*), sum(hash(COLUMNS(*))) FROM '{path}'").fetchall()


def count_sheet_rows(path: str) -> object:
    return zipfile.ZipFile(path).read("xl/worksheets/sheet1.xml").count(b"</row>")


# Data, which is written when a job first needs it.


@cache
def data(name: str) -> str:
    if not os.path.exists(name):
        FILES[name](name)
    return name


def copy_of(query: str, settings: str = "") -> Callable[[str], object]:
    return lambda name: connect("duckdb").execute(f"COPY ({query}) TO '{name}' {settings}")


def write_delta(query: str, commit_count: int, name: str) -> None:
    """A table with one file for each value of `part` and commit, and a checkpoint 50 commits before its end."""
    import deltalake
    import pyarrow.compute
    import pyarrow.parquet

    table = connect("duckdb").sql(query).to_arrow_table()
    parts = (table.filter(pyarrow.compute.field("part") == number) for number in range(commit_count))
    deltalake.write_deltalake(name, next(parts))
    for version, part in enumerate(parts, 1):
        path = Path(name, f"part-{version:05}.parquet")
        pyarrow.parquet.write_table(part, path)
        added = {"path": path.name, "partitionValues": {}, "size": path.stat().st_size, "modificationTime": 0}
        added |= {"dataChange": True, "stats": json.dumps({"numRecords": len(part)})}
        Path(name, "_delta_log", f"{version:020}.json").write_text(json.dumps({"add": added}) + "\n")
        if version == commit_count - 50:
            deltalake.DeltaTable(name).create_checkpoint()


def write_sqlite(query: str, columns: str, name: str) -> None:
    rows = connect("duckdb").execute(query).fetchall()
    with contextlib.closing(sqlite3.connect(name)) as database, database:
        database.execute(f"CREATE TABLE source ({columns})")
        database.executemany(f"INSERT INTO source VALUES ({', '.join('?' * len(rows[0]))})", rows)


def write_inbox(name: str) -> None:
    os.mkdir(name)
    for file in [f"day{n:05}.csv" for n in range(5000)] + ["summary-of-the-year.csv"]:
        Path(name, file).write_text("n\n1\n")


def write_catalogs(statements: Iterable[str], name: str) -> None:
    """The same tables as a catalog of swath and as a database of DuckDB."""
    os.mkdir(name)
    Path(name, "create.sql").write_text("".join(f"{sql};\n" for sql in statements))
    run_process(swath_command("--catalog", f"{name}/swath", "-f", f"{name}/create.sql"), str)
    run_process(duckdb_command(f"{name}/duck.db", "-f", f"{name}/create.sql"), str)


# Servers.


def postgres_url(port: int) -> str:
    return f"postgresql://swath:{PASSWORD}@127.0.0.1:{port}/swath?sslmode=disable"


def wait_for_server(process: subprocess.Popen[Any], port: int) -> None:
    import psycopg

    for _ in range(600):
        assert process.poll() is None, f"the server on port {port} has ended"
        with contextlib.suppress(psycopg.OperationalError), psycopg.connect(postgres_url(port)):
            return
        time.sleep(0.1)
    raise AssertionError(f"the server on port {port} does not answer")


def check_free(port: int) -> None:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        probe.bind(("127.0.0.1", port))


@cache
def swath_server() -> tuple[int, int]:
    """Returns its port and its process."""
    check_free(options.port)
    os.makedirs("served", exist_ok=True)
    command = [options.swath, "serve", "served", "--listen", f"127.0.0.1:{options.port}", "--quiet", "--no-cache"]
    command += ["--allow-writes", "--allow-dir", "."]
    silent = dict(stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    server = start(command, env=os.environ | {"SWATH_PASSWORD": PASSWORD}, **silent)
    wait_for_server(server, options.port)
    return options.port, server.pid


@cache
def postgres_server() -> tuple[int, int]:
    programs, port = max(glob.glob("/usr/lib/postgresql/*/bin"), default=None), options.port + 1
    if not programs:
        raise Missing("PostgreSQL")
    check_free(port)
    home = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="swath-scratch-"))
    user = "postgres" if os.geteuid() == 0 else None
    Path(home, "password").write_text(PASSWORD)
    if user:
        shutil.chown(home, user)
    call = partial(subprocess.run, user=user, cwd=home, check=True, capture_output=True, text=True)
    flags = "-D data -U swath --pwfile=password --auth=scram-sha-256 --no-sync -E UTF8 --no-locale"
    call([f"{programs}/initdb", *flags.split()])
    call([f"{programs}/postgres", "--single", "-D", "data", "postgres"], input="CREATE DATABASE swath")
    flags = f"-D data -h 127.0.0.1 -p {port} -k {home} -F -c max_parallel_workers=0 -c autovacuum=off -c jit=off"
    server = start([f"{programs}/postgres", *flags.split()], user=user, cwd=home, stderr=subprocess.DEVNULL)
    wait_for_server(server, port)
    return port, server.pid


@cache
def postgres_table(file: str, columns: str) -> str:
    """Loads a CSV file into a table of the same name."""
    import psycopg

    name = Path(file).stem
    with psycopg.connect(postgres_url(postgres_server()[0]), autocommit=True) as connection:
        connection.execute(f"CREATE UNLOGGED TABLE {name} ({columns})")
        with connection.cursor().copy(f"COPY {name} FROM STDIN CSV HEADER") as copy:
            copy.write(Path(data(file)).read_bytes())
        connection.execute(f"VACUUM ANALYZE {name}")
    return name


def run_client(engine: str, prepare: Callable[[Any, str], Callable[[], Any]]) -> Outcome:
    import psycopg

    port, pid = swath_server() if engine == "swath" else postgres_server()
    with psycopg.connect(postgres_url(port), autocommit=True, prepare_threshold=None) as connection:
        work = prepare(connection, engine.strip("()"))
        pid = pid if engine == "swath" else connection.info.backend_pid
        started = cpu_of(pid)
        result = work()
        return cpu_of(pid) - started, partial(summarize, result)


# The shell.


def run_shell(command: list[str], prompt: bytes, typed: bytes, awaited: bytes) -> Outcome:
    """The CPU time until the prompt appears, or else from there until the answer to the typed keys does."""
    terminal, device = pty.openpty()
    fcntl.ioctl(device, termios.TIOCSWINSZ, struct.pack("4H", 40, 120, 0, 0))
    attach = partial(fcntl.ioctl, 0, termios.TIOCSCTTY, 0)
    arguments: dict[str, Any] = dict(stdin=device, stdout=device, stderr=device, preexec_fn=attach)
    process = subprocess.Popen(command, env=os.environ | {"TERM": "xterm-256color"}, start_new_session=True, **arguments)
    os.close(device)
    answers = {b"\x1b]10;?": b"\x1b]10;rgb:ffff/ffff/ffff\x07", b"\x1b]11;?": b"\x1b]11;rgb:0000/0000/0000\x07"}
    answers |= {b"\x1b[c": b"\x1b[?62c", b"\x1b[6n": b"\x1b[1;1R"}

    def wait_for(text: bytes) -> float:
        screen = b""
        while text not in screen:
            assert select.select([terminal], [], [], 30)[0], f"{text!r} did not appear in {screen[-200:]!r}"
            screen += (written := os.read(terminal, 1 << 16))
            os.write(terminal, b"".join(answer for question, answer in answers.items() if question in written))
        return cpu_of(process.pid)

    try:
        seconds = wait_for(prompt)
        if typed:
            os.write(terminal, typed)
            seconds = wait_for(awaited) - seconds
        return seconds, lambda: awaited
    finally:
        process.kill()
        process.wait()
        os.close(terminal)


# The Rust library.

RUST_MAIN = r"""
#![allow(unused)]
use swath::{Engine, Result, positional_params};

#[global_allocator]
static ALLOCATOR: swath::allocator::Allocator = swath::allocator::Allocator;

unsafe extern "C" {
    fn clock() -> std::ffi::c_long;
}

/// Prints the CPU microseconds of some work, and its result.
fn timed(work: impl FnOnce() -> Result<i64>) -> Result<()> {
    let started = unsafe { clock() };
    let result = work()?;
    println!("{} {result}", unsafe { clock() } - started);
    Ok(())
}

fn main() -> Result<()> {
    swath::allocator::configure();
    let arguments = Vec::from_iter(std::env::args());
    let engine = Engine::open()?;
    engine.query(&arguments[2])?;
    match arguments[1].as_str() {
        ARMS
        _ => unreachable!(),
    }
}
"""
RUST_ARMS: dict[str, str] = {}


@cache
def rust_program() -> str:
    if os.path.exists("program") and os.path.getmtime("program") > os.path.getmtime(options.swath):
        return "./program"
    built = Path(options.swath).parent
    libraries = sorted(built.glob("build/swath/*/out/libswath-*.rlib"), key=os.path.getmtime)
    if not libraries or not options.rustc:
        raise Missing("rustc, and the library beside the binary")
    arms = "\n".join(f'"{name}" => timed(|| {{ {body} }}),' for name, body in RUST_ARMS.items())
    Path("program.rs").write_text(RUST_MAIN.replace("ARMS", arms))
    command = [options.rustc, "--edition=2024", "-O", "program.rs", f"--extern=swath={libraries[-1]}"]
    command += [f"-L{it}" for it in built.glob("build/*/*/out")]
    done = subprocess.run(command, capture_output=True, text=True, env=options.environment)
    assert done.returncode == 0, done.stderr[-2000:]
    return "./program"


def run_rust(name: str, setup: str) -> Outcome:
    _, read = run_process([rust_program(), name, setup], lambda it: Path(it).read_text())
    microseconds, result = str(read()).split()
    return int(microseconds) / 1e6, partial(summarize, [[result]])


# The kinds of job.


def add(name: str, files: Iterable[str], runs: dict[str, Run]) -> None:
    def with_files(run: Run) -> Outcome:
        for file in files:
            data(file)
        shutil.rmtree("out", ignore_errors=True)
        os.mkdir("out")
        return run()

    JOBS.setdefault(name, {}).update({engine: partial(with_files, run) for engine, run in runs.items()})


def files_in(text: str) -> list[str]:
    return [name for name in FILES if f"'{name}'" in text or f"'{name}/" in text or name in text.split()]


def command(
    name: str,
    ours: list[str],
    theirs: list[str] | None,
    read: Callable[[str], object] = read_rows,
    piped: str = "",
    files: Iterable[str] = (),
) -> None:
    """A whole process of swath and of DuckDB's shell."""
    runs: dict[str, Run] = {"swath": lambda: run_process(swath_command(*ours), read, piped)}
    if theirs:
        runs["duckdb"] = lambda: run_process(duckdb_command(*theirs), read, piped)
    add(name, [*files, *files_in(" ".join([*ours, piped]))], runs)


OUR_ROWS, THEIR_ROWS = ["--format", "csv", "--no-header"], ["-csv", "-noheader", "-nullvalue", ""]


def query(name: str, sql: str, read: Callable[[str], object] = read_rows) -> None:
    command(name, [*OUR_ROWS, sql], [*THEIR_ROWS, "-c", sql], read)


def script(name: str, statements: Iterable[str]) -> None:
    text, file = "".join(f"{sql};\n" for sql in statements), name.replace("/", "-") + ".sql"
    FILES[file] = lambda _: ([data(it) for it in files_in(text)], Path(file).write_text(text))
    command(name, [*OUR_ROWS, "-f", file], [*THEIR_ROWS, "-f", file])


def polars_peer(name: str, work: Callable[[Any], Any], read: Callable[[], object] | None = None) -> None:
    """Polars as a further peer of a command."""

    def prepare(_: str) -> Callable[[], Any]:
        if "delta" in name:
            importlib.import_module("deltalake")
        return partial(work, importlib.import_module("polars"))

    IN_PYTHON[name] = prepare
    add(name, [], {"polars": partial(run_in_worker, name, "polars", True, read)})


def extension_peer(name: str, extension: str, sql: str, read: Callable[[], object] | None = None) -> None:
    """DuckDB 1.5 with an extension as a peer of a command."""

    def prepare(engine: str) -> Callable[[], Any]:
        connection = connect(engine, extension)
        return lambda: connection.execute(sql).fetchall()

    IN_PYTHON[f"{name}:extension"] = prepare
    if options.extensions:
        add(name, [], {"duckdb-1.5": partial(run_in_worker, f"{name}:extension", "duckdb-1.5", True, read)})


def python(
    name: str, work: Callable[..., Any], setup: str = "", opens: Callable[[str], Any] = connect, **frames: Any
) -> None:
    """`work` gets a connection that has run `setup`, and the frames."""

    def prepare(engine: str) -> Callable[[], Any]:
        for package in ("pandas", "polars", "pyarrow.compute"):
            importlib.import_module(package)
        connection = opens(engine)
        connection.execute(setup or "SELECT 1")
        return partial(work, connection, **{key: make() for key, make in frames.items()})

    IN_PYTHON[name] = prepare
    add(name, files_in(setup), {it: partial(run_in_worker, name, it, False) for it in ("swath", "duckdb")})


def python_start(name: str, code: str) -> None:
    """A whole Python process. `code` has the package as `engine`."""

    def run(engine: str) -> Outcome:
        if not importlib.util.find_spec(engine):
            raise Missing("the swath package in PYTHONPATH")
        return run_process([sys.executable, "-c", f"import {engine} as engine; {code}"], read_rows)

    add(name, files_in(code), {it: partial(run, it) for it in ("swath", "duckdb")})


def rust(name: str, setup: str, body: str, peer: Callable[[Any], int]) -> None:
    RUST_ARMS[name] = body
    python(name, lambda connection: [[peer(connection)]], setup)
    add(name, files_in(setup), {"swath": partial(run_rust, name, setup)})


def server(name: str, setup: str, sql: str, parameters: list[list[Any]], is_prepared: bool) -> None:
    """Round trips. The peer is DuckDB in its caller's process. `setup` must create only temporary tables."""

    def prepare(connection: Any, _: str) -> Callable[[], Any]:
        connection.execute(setup or "SELECT 1")
        send = partial(connection.execute, sql.replace("?", "%s"), prepare=is_prepared)
        return lambda: [row for values in parameters for row in send(values or None).fetchall()]

    python(name, lambda it: [row for values in parameters for row in it.execute(sql, values).fetchall()], setup)
    add(name, [], {it: partial(run_client, it, prepare) for it in ("swath", "(postgres)")})


def server_rows(name: str, file: str, columns: str, fetch: Callable[[Any, str], Any]) -> None:
    """Many rows from a table in memory. `fetch` gets a connection and the name of the table."""

    def prepare(connection: Any, engine: str) -> Callable[[], Any]:
        if engine == "postgres":
            return partial(fetch, connection, postgres_table(file, columns))
        connection.execute(f"CREATE TEMP TABLE sent ({columns}); INSERT INTO sent FROM '{os.path.abspath(file)}'")
        return partial(fetch, connection, "sent")

    add(name, [file], {it: partial(run_client, it, prepare) for it in ("swath", "postgres")})


def fetch_raw(is_binary: bool, connection: Any, table: str) -> list[list[object]]:
    """Receives all rows, and converts only those with a round number in the first column."""
    cursor = connection.cursor(binary=is_binary).execute(f"SELECT * FROM {table}")
    raw_value, rows = cursor.pgresult.get_value, []
    for position in range(cursor.rowcount):
        if raw_value(position, 0).endswith((b"000", b"\0")):
            cursor.scroll(position, "absolute")
            rows.append(cursor.fetchone())
    return [[cursor.rowcount], *sorted(rows)]


def source(name: str, extension: str, table: str, ready: Callable[[], object]) -> None:
    """Copies the table of another database to a Parquet file. The time of a server does not count."""
    sql = f"COPY ({table}) TO 'out/copy.parquet' (COMPRESSION snappy)"
    read = partial(hash_parquet, "out/copy.parquet")
    add(name, files_in(table), {"swath": lambda: (ready(), run_process(swath_command(sql), lambda _: read()))[1]})
    extension_peer(name, extension, sql, read)


def shell(name: str, files: list[str], typed: bytes = b"", awaited: bytes = b"") -> None:
    def ours() -> Outcome:
        return run_shell([options.swath, "--no-cache", "--no-rc"], b"> ", typed, awaited)

    def theirs() -> Outcome:
        return run_shell(duckdb_command("-cmd", ".prompt ready> ...>"), b"ready>", typed, awaited)

    add(name, files, {"swath": ours, "duckdb": theirs})


# The jobs.

COLUMNS = "id BIGINT, name TEXT, region TEXT, amount FLOAT8, quantity INT, day DATE"


def orders(count: int, more: str = "") -> str:
    return f"""SELECT i AS id, 'user-' || i * 7919 % 50021 AS name,
        ['north', 'south', 'east', 'west', 'central'][1 + i * 31 % 5] AS region,
        (i * 104729 % 40009)::DOUBLE / 4 AS amount, (1 + i * 13 % 9)::INT AS quantity,
        DATE '2024-01-01' + (i * 17 % 366)::INT AS day {more} FROM range({count}) numbers(i)"""


def define_files() -> None:
    for name, count in (("tiny", 200), ("small", 20_000), ("large", 1_000_000)):
        for extension in ("csv", "parquet", "jsonl"):
            FILES[f"{name}.{extension}"] = copy_of(orders(count))
    changed = f"SELECT * REPLACE (amount + (id % 100 = 0)::INT AS amount) FROM ({orders(1_000_000)})"
    FILES["changed.parquet"] = copy_of(changed)
    FILES["sheet.parquet"] = copy_of(orders(100_000))
    FILES["users.csv"] = copy_of("SELECT 'user-' || i AS name, 'plan ' || i % 4 AS plan FROM range(5000) t(i)")
    FILES["sales"] = copy_of(orders(60_000, ", month(day) AS month"), "(FORMAT parquet, PARTITION_BY (month, region))")
    for kind in ("csv", "parquet"):
        FILES[f"many-{kind}"] = copy_of(orders(50_000, ", i // 50 AS part"), f"(FORMAT {kind}, PARTITION_BY (part))")
    FILES["lake"] = partial(write_delta, orders(50_000, ", i // 100 AS part"), 500)
    columns = "id INTEGER, name TEXT, region TEXT, amount REAL, quantity INTEGER"
    FILES["large.sqlite"] = partial(write_sqlite, f"SELECT * EXCLUDE (day) FROM ({orders(500_000)})", columns)
    tables = [f"CREATE TABLE t{n} AS {orders(1000)}" for n in range(100)]
    views = [f"CREATE VIEW v{n} AS SELECT region, sum(amount) AS total FROM t{n} GROUP BY ALL" for n in range(100)]
    FILES["catalog"] = partial(write_catalogs, tables + views)
    FILES["inbox"] = write_inbox


TOTALS = "SELECT region, count(*), sum(amount) FROM {} GROUP BY region ORDER BY region"
REPORT = """WITH monthly AS (SELECT plan, month, sum(amount) AS total FROM {} JOIN {} USING (name)
    WHERE region <> 'central' AND quantity > {} GROUP BY ALL)
    SELECT plan, month, total, total - lag(total) OVER (PARTITION BY plan ORDER BY month) AS growth FROM monthly
    ORDER BY plan, month LIMIT 20"""


def polars_totals(pl: Any, rows: Any) -> Any:
    return rows.group_by("region").agg(pl.len(), pl.sum("amount")).sort("region").collect()


def define_commands() -> None:
    query("command/start", "SELECT 42")
    for extension in ("csv", "parquet", "jsonl"):
        query(f"command/tiny-{extension}", TOTALS.format(f"'tiny.{extension}'"))
    query("command/partitions", TOTALS.format("'sales/*/*/*.parquet' WHERE month = 3"))
    query("command/report", REPORT.format("'sales/*/*/*.parquet'", "'users.csv'", 2))
    query("command/1000-csv", TOTALS.format("'many-csv/*/*.csv'"))
    polars_peer("command/1000-csv", lambda pl: polars_totals(pl, pl.scan_csv("many-csv/*/*.csv")))
    query("command/1000-parquet", TOTALS.format("'many-parquet/*/*.parquet'"))
    polars_peer("command/1000-parquet", lambda pl: polars_totals(pl, pl.scan_parquet("many-parquet/*/*.parquet")))

    everything = "FROM 'large.parquet'"
    for form, settings in (("csv", "FORMAT csv"), ("jsonl", "FORMAT json"), ("json", "FORMAT json, ARRAY")):
        copy = f"COPY ({everything}) TO '/dev/stdout' ({settings})"
        command(f"command/print-{form}", ["--format", form, everything], ["-c", copy], count_marks)
    read_text = partial(count_marks, "out/text")
    polars_peer("command/print-csv", lambda pl: pl.scan_parquet("large.parquet").sink_csv("out/text"), read_text)
    polars_peer("command/print-jsonl", lambda pl: pl.scan_parquet("large.parquet").sink_ndjson("out/text"), read_text)
    polars_peer("command/print-json", lambda pl: pl.read_parquet("large.parquet").write_json("out/text"), read_text)
    for form, flag in (("table", "-column"), ("markdown", "-markdown")):
        command(f"command/print-{form}", ["--format", form, everything], [flag, "-c", everything], count_marks)

    read_copy = partial(hash_parquet, "out/copy.parquet")
    copy = "COPY (FROM '{}') TO 'out/copy.parquet' (COMPRESSION zstd)"
    ours = ["-o", "out/copy.parquet", everything]
    command("command/save-parquet", ours, ["-c", copy.format("large.parquet")], lambda _: read_copy())
    save = methodcaller("sink_parquet", "out/copy.parquet")
    polars_peer("command/save-parquet", lambda pl: save(pl.scan_parquet("large.parquet")), read_copy)
    ours = ["convert", "large.csv", "out/copy.parquet"]
    command("command/convert", ours, ["-c", copy.format("large.csv")], lambda _: read_copy())
    polars_peer("command/convert", lambda pl: save(pl.scan_csv("large.csv", try_parse_dates=True)), read_copy)
    read_sheet = partial(count_sheet_rows, "out/book.xlsx")
    command("command/save-xlsx", ["-o", "out/book.xlsx", "FROM 'sheet.parquet'"], None, lambda _: read_sheet())
    copy = "COPY (FROM 'sheet.parquet') TO 'out/book.xlsx' (HEADER true)"
    extension_peer("command/save-xlsx", "excel", copy, read_sheet)

    ours, theirs = [*OUR_ROWS, TOTALS.format("stdin")], [*THEIR_ROWS, "-c", TOTALS.format("read_csv('/dev/stdin')")]
    command("command/pipe-tiny", ours, theirs, piped="tiny.csv")
    command("command/pipe-large", ours, theirs, piped="large.csv")
    for name, file in (("describe-csv", "'large.csv'"), ("describe-1000", "'many-parquet/*/*.parquet'")):
        query(f"command/{name}", f"DESCRIBE FROM {file}", read_first_column)
    for size in ("tiny", "large"):
        query(f"command/summarize-{size}", f"SUMMARIZE FROM '{size}.parquet'", read_first_column)
    validate = "SELECT count(COLUMNS(*)) FROM read_csv('large.csv', store_rejects = true)"
    command("command/check", ["check", "large.csv"], ["-c", validate], lambda _: "no problem")
    differs = " OR ".join(f"a.{it} IS DISTINCT FROM b.{it}" for it in ("name", "region", "amount", "quantity", "day"))
    join = f"""SELECT 'changed', id, 'amount', a.amount, b.amount
        FROM 'large.parquet' a FULL JOIN 'changed.parquet' b USING (id) WHERE {differs}"""
    ours = [*OUR_ROWS, "diff", "large.parquet", "changed.parquet", "--key", "id"]
    command("command/diff", ours, [*THEIR_ROWS, "-c", join], lambda it: sorted(Path(it).read_text().splitlines()))

    command("command/delta-500", [*OUR_ROWS, TOTALS.format("'lake'")], None)
    polars_peer("command/delta-500", lambda pl: polars_totals(pl, pl.scan_delta("lake")))
    extension_peer("command/delta-500", "delta", TOTALS.format("delta_scan('lake')"))
    for name, sql in (("read", "FROM v7 ORDER BY 1"), ("insert", "INSERT INTO t1 FROM t2 LIMIT 9; SELECT 1")):
        ours = ["--catalog", "catalog/swath", *OUR_ROWS, sql]
        theirs = ["catalog/duck.db", *THEIR_ROWS, "-c", sql]
        command(f"command/catalog-{name}", ours, theirs, files=["catalog"])

    table = f"FROM postgres_scan('{postgres_url(options.port + 1)}', 'public', 'large')"
    source("source/postgres", "postgres_scanner", table, partial(postgres_table, "large.csv", COLUMNS))
    source("source/sqlite", "sqlite_scanner", "FROM sqlite_scan('large.sqlite', 'source')", lambda: None)

    shell("shell/prompt", [])
    shell("shell/complete", ["inbox"], b"FROM 'inbox/su\t", b"of-the-year")


def keys(count: int, limit: int = 20_000) -> list[int]:
    return [n * 7919 % limit for n in range(count)]


SMALL = "CREATE TABLE t AS FROM 'small.parquet'"
LARGE = "CREATE TABLE t AS FROM 'large.parquet'"
LOOKUP = "SELECT name, amount FROM t WHERE id = {}"
SUM = "SELECT count(*), sum(amount) FROM t"
EMPTY = "CREATE TABLE t (id BIGINT {}, name TEXT, amount DOUBLE)"


def define_scripts() -> None:
    script("script/constants", (f"SELECT {n} + 1, upper('a{n}')" for n in range(1000)))
    script("script/lookups", [SMALL, *map(LOOKUP.format, keys(500))])
    script("script/prepared", [SMALL, f"PREPARE p AS {LOOKUP.format('$1')}", *(f"EXECUTE p({n})" for n in keys(500))])
    script("script/lookups-large", [LARGE, *map(LOOKUP.format, keys(300, 1_000_000))])
    script("script/file-lookups", (LOOKUP.format(n).replace("FROM t", "FROM 'small.parquet'") for n in keys(200)))
    script("script/totals", [SMALL, *(TOTALS.format(f"t WHERE id < {n}") for n in keys(200))])
    tables = ["CREATE TABLE t AS SELECT *, month(day) AS month FROM 'small.parquet'"]
    tables.append("CREATE TABLE u AS FROM 'users.csv'")
    script("script/reports", [*tables, *(REPORT.format("t", "u", n % 8) for n in range(50))])
    inserts = [f"INSERT INTO t VALUES ({n}, 'user-{n}', {n}.25)" for n in range(500)]
    script("script/inserts", [EMPTY.format(""), *inserts, SUM])
    script("script/keyed-inserts", [EMPTY.format("PRIMARY KEY"), *inserts, SUM])
    upsert = "INSERT INTO t VALUES ({}, 'new', 1.5) ON CONFLICT (id) DO UPDATE SET amount = t.amount + excluded.amount"
    script("script/upserts", [EMPTY.format("PRIMARY KEY"), *map(upsert.format, keys(200, 50)), SUM])
    script("script/updates", [SMALL, *(f"UPDATE t SET amount = amount + 1 WHERE id = {n}" for n in keys(300)), SUM])
    script("script/deletes", [SMALL, *(f"DELETE FROM t WHERE id = {n}" for n in keys(300)), SUM])
    by_name = "SELECT id, day FROM t WHERE name = 'user-{}' AND quantity > 2 ORDER BY id LIMIT 5"
    script("script/text-lookups", [SMALL, *map(by_name.format, keys(300))])
    joined = "SELECT id, plan FROM t JOIN u USING (name) WHERE id BETWEEN {0} AND {0} + 20 ORDER BY id"
    script("script/joined-lookups", [*tables, *map(joined.format, keys(200))])
    listed = (f"SELECT id, name FROM t WHERE id IN ({n}, {n + 7}, {n + 900}, {n * 2}) ORDER BY id" for n in keys(200))
    script("script/listed-lookups", [SMALL, *listed])
    view = "CREATE VIEW v AS SELECT id, upper(name) AS name, amount * quantity AS amount FROM t"
    script("script/view-lookups", [SMALL, view, *(LOOKUP.format(n).replace("FROM t", "FROM v") for n in keys(300))])
    transfer = "BEGIN; UPDATE t SET amount = amount - 1 WHERE id = {0}; DELETE FROM t WHERE id = {0} + 1; COMMIT"
    script("script/transactions", [SMALL, *map(transfer.format, keys(150)), SUM])
    rows = (", ".join(f"({n}, 'user-{n}', {n}.25)" for n in range(at, at + 500)) for at in range(0, 20_000, 500))
    script("script/dump", [EMPTY.format(""), *(f"INSERT INTO t VALUES {it}" for it in rows), SUM])


@cache
def frame(library: str, size: str) -> Any:
    if library == "pandas":
        return importlib.import_module("pyarrow.parquet").read_table(f"{size}.parquet").to_pandas(date_as_object=False)
    if library == "pyarrow":
        return importlib.import_module("pyarrow.parquet").read_table(f"{size}.parquet")
    return importlib.import_module("polars").read_parquet(f"{size}.parquet")


def scan_frame(count: int, connection: Any, rows: Any) -> Any:
    for _ in range(count):
        result = connection.execute(TOTALS.format("rows")).fetchall()
    return result


def look_up(connection: Any) -> list[Any]:
    return [connection.execute(LOOKUP.format("?"), [n]).fetchone() for n in keys(300)]


def insert_each(connection: Any) -> Any:
    for n in range(300):
        connection.execute("INSERT INTO t VALUES (?, ?, ?)", [n, f"user-{n}", n / 4])
    return connection.execute(SUM).fetchall()


def update_many(connection: Any) -> Any:
    connection.executemany("UPDATE t SET name = ?, amount = ? WHERE id = ?", [(f"n{n}", n / 2, n) for n in keys(300)])
    return connection.execute(SUM).fetchall()


def insert_many(connection: Any) -> Any:
    connection.executemany("INSERT INTO t VALUES (?, ?, ?)", [(n, f"user-{n}", n / 4) for n in range(1000)])
    return connection.execute(SUM).fetchall()


def list_pages(connection: Any) -> list[Any]:
    sql = "SELECT id, name FROM t WHERE region = ? AND id > ? ORDER BY id LIMIT 10"
    return [row for n in keys(200) for row in connection.execute(sql, ["north", n]).fetchall()]


def keep_counts(connection: Any) -> Any:
    sql = "INSERT INTO t VALUES (?, ?, 1) ON CONFLICT (id) DO UPDATE SET amount = amount + 1, name = excluded.name"
    for n in keys(200, 40):
        connection.execute(sql, [n, f"user-{n}"])
    return connection.execute(SUM).fetchall()


def call_function(kind: str, count: int, connection: Any) -> Any:
    compute = importlib.import_module("pyarrow.compute")
    function = (lambda value: value * 2) if kind == "native" else (lambda values: compute.multiply(values, 2))
    connection.create_function("twice", function, ["BIGINT"], "BIGINT", type=kind)
    return connection.execute(f"SELECT sum(twice(id)) FROM t WHERE id < {count}").fetchall()


def open_connections(connection: Any) -> Any:
    package = importlib.import_module(type(connection).__module__.strip("_").split(".")[0])
    for _ in range(20):
        with package.connect() as other:
            result = other.execute("SELECT 42").fetchall()
    return result


def define_python() -> None:
    python_start("python/import", "print(engine.execute('SELECT 42').fetchone()[0])")
    python("python/connect", open_connections)
    python("python/lookups", look_up, SMALL)
    python("python/inserts", insert_each, EMPTY.format(""))
    python("python/executemany", insert_many, EMPTY.format(""))
    python("python/updatemany", update_many, SMALL)
    python("python/catalog-lookups", look_up, SMALL, connect_as_duckdb)
    python("python/pages", list_pages, SMALL)
    python("python/upserts", keep_counts, EMPTY.format("PRIMARY KEY"))
    python("python/small-df", lambda it: [it.sql(f"FROM t LIMIT {n}").df() for n in range(1, 101)][-1], SMALL)
    python("python/fetchall", lambda it: it.execute("SELECT * EXCLUDE (day) FROM t").fetchall(), LARGE)
    typed = "SELECT day, day + INTERVAL 90 MINUTE, amount::DECIMAL(12, 2) FROM t WHERE id < 300000"
    python("python/fetchall-dates", lambda it: it.execute(typed).fetchall(), LARGE)
    python("python/fetchone", lambda it: list(iter(it.execute("FROM t WHERE id < 200000").fetchone, None)), LARGE)
    python("python/df", lambda it: it.sql("FROM t").df(), LARGE)
    python("python/arrow", lambda it: it.sql("FROM t").to_arrow_table(), LARGE)
    python("python/pl", lambda it: it.sql("FROM t").pl(), LARGE)
    python("python/read-parquet", lambda it: it.read_parquet("large.parquet").df(), "FROM 'large.parquet' LIMIT 0")
    for library in ("pandas", "polars", "pyarrow"):
        for size, count in (("tiny", 50), ("large", 1)):
            rows = partial(frame, library, size)
            python(f"python/{library}-{size}", partial(scan_frame, count), f"FROM '{size}.parquet' LIMIT 0", rows=rows)
    python("python/function", partial(call_function, "native", 200_000), LARGE)
    python("python/arrow-function", partial(call_function, "arrow", 1_000_000), LARGE)


def define_rust() -> None:
    body = """let mut sum = 0;
        for n in 0..300_i64 {
            let sql = "SELECT quantity FROM t WHERE id = ?";
            sum += engine.query_with(sql, &positional_params![n * 7919 % 20000])?.scalar::<i64>()?;
        }
        Ok(sum)"""
    sql = "SELECT quantity FROM t WHERE id = ?"
    rust("rust/lookups", SMALL, body, lambda it: sum(it.execute(sql, [n]).fetchone()[0] for n in keys(300)))
    body = """let answer = engine.query("SELECT id, name, amount FROM t")?;
        Ok(answer.deserialize::<(i64, String, f64)>()?.len() as i64)"""
    rust("rust/typed-rows", LARGE, body, lambda it: len(it.execute("SELECT id, name, amount FROM t").fetchall()))
    body = """engine.insert("t", (0..200_000_i64).map(|n| (n, format!("user-{n}"), n as f64 / 4.0)))?;
        engine.query("SELECT count(*) FROM t")?.scalar::<i64>()"""

    def append(connection: Any) -> int:
        import pyarrow

        ids = range(200_000)
        rows = pyarrow.table({"id": ids, "name": [f"user-{n}" for n in ids], "amount": [n / 4 for n in ids]})
        connection.register("rows", rows)
        return connection.execute("INSERT INTO t FROM rows").fetchone()[0]

    rust("rust/insert", EMPTY.format(""), body, append)


def define_server() -> None:
    table = "CREATE TEMP TABLE t AS SELECT i AS id, 'user-' || i AS name, i * 0.25 AS amount"
    table += " FROM generate_series(0, 4999) numbers(i)"
    server("server/round-trips", "", "SELECT 42", [[]] * 500, False)
    server("server/prepared", table, LOOKUP.format("?"), [[n] for n in keys(300, 5000)], True)
    for name, is_binary in (("text", False), ("binary", True)):
        server_rows(f"server/rows-{name}", "large.csv", COLUMNS, partial(fetch_raw, is_binary))


def define_jobs() -> None:
    for define in (define_files, define_commands, define_scripts, define_python, define_rust, define_server):
        define()


# Measuring.


def measure(runs: dict[str, Run]) -> dict[str, float]:
    """The least CPU time of each engine. Fails if their results differ."""
    if len(runs) < 2:
        raise Missing("--extensions")
    least: dict[str, float] = {}
    spent = 0.0
    for engine, run in runs.items():
        try:
            least[engine], read = run()
        except Missing:
            if engine.startswith("("):
                continue
            raise
        spent += least[engine]
        result = read()
        if engine == "swath":
            expected = result
        assert result == expected, f"swath gives {str(expected)[:150]}, but {engine} {str(result)[:150]}"
    for number in range(1, RUNS_MAX):
        if spent > REPEAT_WITHIN_S * (2 if number == 1 else 1):
            break
        # A peer that cannot be the best one is not run again.
        best = min(seconds for engine, seconds in least.items() if engine != "swath" and engine[0] != "(")
        for engine in [it for it in least if it == "swath" or least[it] < 2 * best][:: (-1) ** number]:
            before = sum(os.times()[2:4])
            seconds = runs[engine]()[0]
            least[engine] = min(least[engine], seconds)
            spent += max(seconds, sum(os.times()[2:4]) - before)
    return least


def report(names: list[str]) -> bool:
    """Prints a row for each job, and returns whether the goals are met."""
    ratios, failed = {}, []
    for name in names:
        try:
            times = measure(JOBS[name])
        except Missing as missing:
            print(f"{name:26} skipped: it needs {missing}", flush=True)
            continue
        except Exception as error:
            print(f"{name:26} FAILED: {error}", flush=True)
            failed.append(name)
            continue
        best = min(seconds for engine, seconds in times.items() if engine != "swath" and engine[0] != "(")
        ratios[name] = times["swath"] / best
        shown = "  ".join(f"{engine} {seconds * 1000:.1f} ms" for engine, seconds in times.items())
        print(f"{name:26} {ratios[name]:5.2f}  {shown}", flush=True)
    if not ratios:
        print("no job was measured")
        return False
    mean = math.exp(sum(map(math.log, ratios.values())) / len(ratios))
    worst = max(ratios, key=ratios.__getitem__)
    counts = f"{len(ratios)} jobs, {len(names) - len(ratios) - len(failed)} skipped, {len(failed)} failed"
    print(f"{counts}: geometric mean {mean:.2f}, worst {ratios[worst]:.2f} ({worst})")
    return not failed and mean <= options.goal and ratios[worst] <= options.worst


def selects(wanted: str, name: str) -> bool:
    return wanted in (name, *name.split("/"))


def main(define: Callable[[], None]) -> None:
    if sys.argv[1:2] == ["--worker"]:
        options.port, options.extensions = int(sys.argv[3]), None
        define()
        return serve_jobs(sys.argv[2])
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("swath", type=os.path.abspath)
    parser.add_argument("--only", type=lambda text: text.split(","), help="jobs or interfaces")
    parser.add_argument("--goal", type=float, default=0.5, help="the highest geometric mean (0.5)")
    parser.add_argument("--worst", type=float, default=math.inf, help="the highest ratio of a job")
    parser.add_argument("--extensions", type=os.path.abspath, default=os.environ.get("EXTENSIONS_PYTHON"))
    parser.add_argument("--port", type=int, default=24700)
    parser.add_argument("--keep", metavar="DIR", help="keeps the data, the scripts and the Rust program for profiling")
    parser.parse_args(namespace=options)
    options.script = os.path.abspath(sys.argv[0])
    options.rustc = shutil.which("rustc")
    # rustup needs the real home directory.
    options.environment = dict(os.environ)
    define()
    if unknown := [it for it in options.only or [] if not any(selects(it, name) for name in JOBS)]:
        sys.exit(f"no such job: {', '.join(unknown)}")
    names = [name for name in JOBS if not options.only or any(selects(it, name) for it in options.only)]
    with cleanup:
        directory = options.keep or cleanup.enter_context(tempfile.TemporaryDirectory(prefix="swath-scratch-"))
        os.makedirs(f"{directory}/out", exist_ok=True)
        paths = os.environ.get("PYTHONPATH", "").split(os.pathsep)
        os.environ["PYTHONPATH"] = os.pathsep.join(os.path.abspath(it) for it in paths if it)
        os.chdir(directory)
        for name in ("HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"):
            os.environ[name] = os.getcwd()
        is_met = report(names)
    sys.exit(0 if is_met else 1)


if __name__ == "__main__":
    main(define_jobs)
