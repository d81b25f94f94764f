"""Applies random statements to each kind of table and to a DuckDB table, and compares the rows after each.

Some run in transactions, which commit, roll back or fail. The deltalake package reads every committed
state of a Delta table, and makes some of the changes. A failure is reduced to a short script for an
empty directory that has a subdirectory `raw`.
"""

import argparse
import collections
import json
import pathlib
import subprocess
import sys
import tempfile
import time
import warnings

import deltalake
import duckdb
import pyarrow
import pyarrow.parquet

from .steps import KINDS, Generator, Kind, Step


class Mismatch(Exception):
    """Its arguments are the check that failed, and the details."""


def compare(check: str, found: pyarrow.Table, expected: pyarrow.Table) -> None:
    def count_rows(table: pyarrow.Table) -> collections.Counter[str]:
        table = table.rename_columns([name.lower() for name in table.column_names])
        return collections.Counter(json.dumps(row, default=str, sort_keys=True) for row in table.to_pylist())

    own, other = count_rows(found), count_rows(expected)
    if own != other:
        sides = {"unexpected": own - other, "missing": other - own}
        raise Mismatch(check, "\n".join(f"{rows.total()} {name}: {min(rows)}" for name, rows in sides.items() if rows))


def read_with_deltalake(path: pathlib.Path) -> pyarrow.Table:
    builder = deltalake.QueryBuilder().register("t", deltalake.DeltaTable(path))
    return pyarrow.table(builder.execute("SELECT * FROM t").read_all())


class Trial:
    """One table and its model."""

    def __init__(self, program: pathlib.Path, kind: Kind, macro: str, directory: pathlib.Path) -> None:
        self.program, self.kind, self.directory = program, kind, directory
        self.name = "'t'" if kind.is_files else "t"
        self.model = duckdb.connect(config={"threads": 1}).execute(f"SET TimeZone = 'UTC'; {macro}")
        self.log = [f"{macro};"]
        # What each process runs first. An error ends a process, so a table in memory is built again.
        self.setup = [f"{macro};"]
        self.pending: list[str] = []
        self.expected: dict[str, pyarrow.Table] = {}
        self.types: dict[str, pyarrow.DataType] = {}
        # The Delta versions that can be restored, with the number of their step.
        self.versions: list[tuple[int, int]] = []
        self.is_in_transaction = False
        (directory / "raw").mkdir()

    def apply(self, number: int, step: Step) -> None:
        if step.control:
            # A statement that fails ends its process, and so its transaction.
            if self.is_in_transaction == (step.control == "BEGIN"):
                return
            self.is_in_transaction = step.control == "BEGIN"
            step = Step(step.control, step.control)
        if step.undo_count:
            if len(self.versions) < 2:
                return
            version, earlier = self.versions[-step.undo_count - 1 :][0]
            step = Step(f"RESTORE @t TO VERSION AS OF {version}", f"CREATE OR REPLACE TABLE t AS FROM after{earlier}")
        sql = f"-- deltalake: {step.peer}" if step.peer else step.sql.replace("@t", self.name) + ";"
        self.log.append(sql)
        try:
            model = step.sql if step.model is None else step.model or "SELECT 1"
            result = self.model.execute(model.replace("@t", "t")).to_arrow_table()
        except (duckdb.ConstraintException, duckdb.InvalidInputException):
            self.log[-1] += " -- must fail"
            self.flush(refused=sql)
            if self.is_in_transaction:
                self.is_in_transaction = False
                self.model.execute("ROLLBACK")
                self.setup += ["ROLLBACK;"] * (self.kind.storage == "memory")
        else:
            if step.peer:
                eval(step.peer, {"table": deltalake.DeltaTable(self.directory / "t")})
            elif step.model is None:
                self.expect(f"result-{number}", sql, result)
            else:
                self.pending.append(sql)
        rows = self.model.execute(f"CREATE TABLE after{number} AS FROM t; FROM t").to_arrow_table()
        self.expect(f"rows-{number}", f"FROM {self.name};", rows)
        if step.ends_history:
            self.versions = []
        if self.is_in_transaction:
            return
        if self.kind.storage != "memory":
            self.flush()
        if self.kind.storage == "delta":
            compare("rows that deltalake reads", read_with_deltalake(self.directory / "t"), rows)
            self.versions.append((deltalake.DeltaTable(self.directory / "t").version(), number))

    def expect(self, name: str, sql: str, result: pyarrow.Table) -> None:
        # A count is not redirected, so it follows its name on stdout.
        command = f".print {name}" if result.column_names == ["Count"] else f".once {name}.parquet"
        self.pending.append(f"{command}\n{sql}")
        self.expected[name] = result

    def flush(self, refused: str = "") -> None:
        """Runs the pending statements, and then one that must fail."""
        if not self.pending and not refused:
            return
        (self.directory / "script.sql").write_text("\n".join([*self.setup, *self.pending, refused]))
        command = [str(self.program), "--notes", "json", "--timeout", "120s", "--batch-rows", "64", "-f", "script.sql"]
        command += ["--format", "jsonl"]
        command += ["--catalog", "catalog"] * (self.kind.storage == "catalog")
        done = subprocess.run(
            command, cwd=self.directory, env={"HOME": str(self.directory)}, capture_output=True, check=False
        )
        error = done.stderr.decode(errors="replace").strip()[-1000:]
        if done.returncode and not (refused and '_violation"' in error):
            raise Mismatch(f"exit code {done.returncode}", error)
        printed = done.stdout.decode().splitlines()
        for name, expected in self.expected.items():
            if name in printed:
                found = pyarrow.Table.from_pylist([json.loads(printed[printed.index(name) + 1])])
            else:
                found = pyarrow.parquet.read_table(self.directory / f"{name}.parquet")
            compare(name.partition("-")[0], found, expected)
            for field in found.schema if name.startswith("rows") and self.kind.is_files else []:
                # Directory names have no type.
                if field.name != "k" and self.types.setdefault(field.name, field.type) != field.type:
                    raise Mismatch("types", f"{field} was {self.types[field.name]}")
        if refused and not done.returncode:
            raise Mismatch("no error", refused)
        if self.kind.storage == "memory":
            self.setup += [text.rpartition("\n")[2] for text in self.pending if not text.startswith(".once rows")]
        self.pending, self.expected = [], {}


def find_failure(program: pathlib.Path, kind: Kind, macro: str, steps: list[Step]) -> tuple[str, str, int] | None:
    """The check that fails, a reproduction, and the number of steps that ran."""
    with tempfile.TemporaryDirectory() as directory:
        trial = Trial(program, kind, macro, pathlib.Path(directory))
        try:
            for number, step in enumerate(steps):
                trial.apply(number, step)
            trial.flush()
        # deltalake raises plain exceptions.
        except Exception as error:
            check, details = error.args if isinstance(error, Mismatch) else (type(error).__name__, str(error))
            return check, "\n".join([*trial.log, details]), number + 1
    return None


def check_sequence(arguments: argparse.Namespace, seed: int, kind: Kind) -> bool:
    generator, program = Generator(seed, kind), arguments.swath.resolve()
    macro = generator.macro()
    columns = duckdb.connect().execute(f"{macro}; DESCRIBE FROM gen(0, 1, 1, 0)").fetchall()
    steps = [generator.create(", ".join(f"{name} {sql_type}" for name, sql_type, *_ in columns))]
    steps += generator.steps(arguments.steps)
    if not (failure := find_failure(program, kind, macro, steps)):
        return True
    steps, deadline = steps[: failure[2]], time.monotonic() + arguments.reduce_seconds
    for length in (16, 4, 1):
        for end in range(len(steps) - (length > 1), 1, -length):
            fewer = steps[: max(end - length, 1)] + steps[end:]
            if (
                time.monotonic() < deadline
                and (other := find_failure(program, kind, macro, fewer))
                and other[0] == failure[0]
            ):
                steps, failure = fewer, other
    print(
        f"failed ({failure[0]}): --seed {seed} --seeds 1 --steps {arguments.steps} --only {kind}\n{failure[1]}\n",
        flush=True,
    )
    return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("swath", type=pathlib.Path, help="the program")
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--seeds", type=int, default=25, help="sequences for each kind of table")
    parser.add_argument("--steps", type=int, default=40, help="statements in each sequence")
    parser.add_argument("--only", nargs="+", choices=[str(kind) for kind in KINDS])
    parser.add_argument("--reduce-seconds", type=float, default=20, help="time for shortening each failure")
    arguments = parser.parse_args()
    warnings.filterwarnings("ignore", "Arrow output on a DB-API result")
    kinds = [kind for kind in KINDS if not arguments.only or str(kind) in arguments.only]
    seeds = range(arguments.seed, arguments.seed + arguments.seeds)
    passed = [check_sequence(arguments, seed, kind) for seed in seeds for kind in kinds]
    print(f"{sum(passed)} of {len(passed)} sequences of {arguments.steps} statements agree")
    sys.exit(not all(passed))


if __name__ == "__main__":
    main()
