"""Runs the statements of a page in one session of each engine, confined to a temporary directory."""

import contextlib
import dataclasses
import json
import pathlib
import re
import subprocess
import tempfile
import threading

import duckdb
import pyarrow

from .pages import Statement

# Benchmarks in the blog generate billions of rows. What exceeds these limits in DuckDB does not count.
DUCKDB_SECONDS_MAX = 2
ROWS_MAX = 100_000
SWATH_TIMEOUT = "20s"


@dataclasses.dataclass
class Example:
    """A statement that DuckDB runs. `expected` is its result, or the table that it changed, which `check` reads."""

    statement: Statement
    check: str | None
    expected: pyarrow.Table | None
    types: str


def run_duckdb(statements: list[Statement]) -> list[Example]:
    examples = []
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), duckdb.connect() as duck:
        duck.execute(
            "SET autoinstall_known_extensions = false; SET autoload_known_extensions = false;"
            "SET threads = 1; SET memory_limit = '1GB'; SET TimeZone = 'UTC';"
            f"SET home_directory = '{directory}'; SET allowed_directories = ['{directory}'];"
            "SET enable_external_access = false"
        )
        for statement in statements:
            timer = threading.Timer(DUCKDB_SECONDS_MAX, duck.interrupt)
            timer.start()
            with contextlib.suppress(duckdb.Error, pyarrow.ArrowException, OSError):
                examples.append(run_example(duck, statement))
            timer.cancel()
    return examples


def run_example(duck: duckdb.DuckDBPyConnection, statement: Statement) -> Example:
    try:
        duck.execute(statement.sql)
    except duckdb.CatalogException:
        # The independent examples of a page often create tables of the same name.
        sql = re.sub(r"(?im)^CREATE TABLE\b", "CREATE OR REPLACE TABLE", statement.sql)
        statement = Statement(statement.line, sql)
        duck.execute(statement.sql)
    check = None
    if statement.changed_table and not statement.matches(r"\bRETURNING\b|\bRENAME TO\b"):
        check = f"SELECT * FROM {statement.changed_table} LIMIT {ROWS_MAX + 1}"
        duck.execute(check)
    elif not statement.is_read_only:
        has_result = [column[0] for column in duck.description or []] not in ([], ["Success"], ["Count"])
        if not has_result or statement.matches(r"^EXPLAIN\b"):
            return Example(statement, None, None, "")
    types = ", ".join(str(column[1]) for column in duck.description)
    reader: pyarrow.RecordBatchReader = duck.to_arrow_reader(ROWS_MAX + 1)
    batch = next(iter(reader), None)
    result = pyarrow.Table.from_batches([] if batch is None else [batch], reader.schema)
    return Example(statement, check, result, types) if result.num_rows <= ROWS_MAX else Example(statement, None, None, types)


def run_swath(program: pathlib.Path, examples: list[Example]) -> list[pyarrow.Table | str | None]:
    """For each example a result, an error message, or None if it succeeds without a result.

    An error ends the process, so the next one first repeats the changes that have succeeded.
    """
    answers: list[pyarrow.Table | str | None] = []
    while len(answers) < len(examples):
        done = zip(examples, answers)
        setup = [e.statement.sql for e, answer in done if not isinstance(answer, str) and not e.statement.is_read_only]
        answers += run_process(program, setup, examples[len(answers) :])
    return answers


def run_process(program: pathlib.Path, setup: list[str], examples: list[Example]) -> list[pyarrow.Table | str | None]:
    """The answers up to and including the first error."""
    with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryDirectory() as results:
        script = list(setup)
        for number, example in enumerate(examples):
            output = f".once {results}/{number}.arrow"
            script += [example.statement.sql, output, example.check] if example.check else [output, example.statement.sql]
            # The file of this query shows that the example has succeeded.
            script += [f".once {results}/{number}.csv", "SELECT 1"]
        command = [str(program), "--no-cache", "--notes", "json", "--timeout", SWATH_TIMEOUT]
        command += ["--allow-dir", directory, "--allow-dir", results]
        command += [f"--command={sql}" for sql in script]
        # Nothing is inherited, so that no statement finds the catalog or credentials of the user.
        environment = {"HOME": directory, "TMPDIR": results, "TZ": "UTC"}
        done = subprocess.run(
            command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, check=False
        )
        answers: list[pyarrow.Table | str | None] = []
        for number in range(len(examples)):
            path = pathlib.Path(results, f"{number}.arrow")
            if not path.with_suffix(".csv").exists():
                last = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
                error = json.loads(last).get("error") if last.startswith("{") else last
                return [*answers, error or f"exit code {done.returncode}"]
            answers.append(pyarrow.ipc.open_file(path.read_bytes()).read_all() if path.exists() else None)
        return answers
