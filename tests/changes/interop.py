"""Checks that the `deltalake` package reads what swath writes, and the reverse.

After each write by either side, both must read the expected rows. Unlike model.py, this has extreme
values of each type, also as partition keys, and tables that deltalake creates with optional features.
"""

import argparse
import datetime as dt
import string
import subprocess
import tempfile
from decimal import Decimal
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
from deltalake import DeltaTable, write_deltalake

from .model import read_with_deltalake
from .writers import require

# The values of each column in two rows. A third row has NULL everywhere.
COLUMNS: dict[str, tuple[Any, list[Any]]] = {
    "tiny": (pa.int8(), [-128, 127]),
    "big": (pa.int64(), [-(2**63), 2**63 - 1]),
    "single": (pa.float32(), [-0.5, 1.5]),
    "twice": (pa.float64(), [0.1, 1e20]),
    "money": (pa.decimal128(12, 2), [Decimal("0.05"), Decimal("1234567890.12")]),
    "flag": (pa.bool_(), [False, True]),
    "word": (pa.string(), ["a b/%20=é+#?", "z" * 40]),
    "born": (pa.date32(), [dt.date(1969, 12, 31), dt.date(2024, 2, 29)]),
    "wall": (pa.timestamp("us"), [dt.datetime(1969, 1, 1), dt.datetime(2024, 1, 1, 1, 2, 3, 4)]),
    "instant": (
        pa.timestamp("us", "UTC"),
        [dt.datetime(2024, 1, 1, 0, 0, 0, micros, dt.UTC) for micros in (0, 999)],
    ),
    "bytes": (pa.binary(), [b"", b"\xff"]),
    "items": (pa.list_(pa.int32()), [[], [1, None]]),
    "point": (pa.struct({"x": pa.int32(), "y": pa.string()}), [{"x": 1}, {"y": "a"}]),
    "tags": (pa.map_(pa.string(), pa.int32()), [[], [("a", 1)]]),
}
SCALARS = list(COLUMNS)[:10]


def make_rows(first_id: int) -> pa.Table:
    columns = {name: pa.array([*values, None], kind) for name, (kind, values) in COLUMNS.items()}
    return pa.table({"id": range(first_id, first_id + 3), **columns})


class Table:
    def __init__(self, swath: Path, directory: Path) -> None:
        directory.mkdir()
        self.swath = swath
        self.path = directory / "table"
        self.scratch = directory / "rows.parquet"
        self.expected: list[pa.Table] = []

    def run_swath(self, sql: str) -> None:
        subprocess.run(
            [self.swath, "--quiet", sql], env={"HOME": str(self.path.parent)}, check=True, stdout=subprocess.DEVNULL
        )

    def next_rows(self, replaces: bool) -> pa.Table:
        rows = make_rows(self.expected[-1]["id"][-1].as_py() + 1 if self.expected else 0)
        self.expected = [rows] if replaces else [*self.expected, rows]
        return rows

    def write_with_swath(self, mode: str, key: str | None = None) -> None:
        pq.write_table(self.next_rows(mode in ("OVERWRITE", "REPLACE_PARTITIONS")), self.scratch)
        keys = f", PARTITION_BY ({key})" if key else ""
        copy = f"COPY (FROM '{self.scratch}') TO '{self.path}' (FORMAT delta, {mode}{keys})"
        insert = f"INSERT INTO '{self.path}' FROM '{self.scratch}'"
        self.run_swath(insert if mode == "INSERT" else copy)
        self.check(f"swath {mode}")

    def write_with_deltalake(self, **options: Any) -> None:
        write_deltalake(self.path, self.next_rows(False), mode="append", **options)
        self.check("deltalake append")

    def check(self, step: str) -> None:
        self.run_swath(f"COPY (FROM '{self.path}') TO '{self.scratch}'")
        expected = pa.concat_tables(self.expected).to_pylist()
        for reader, result in [("swath", pq.read_table(self.scratch)), ("deltalake", read_with_deltalake(self.path))]:
            rows = result.to_pylist()
            is_equal = len(rows) == len(expected) and all(row in rows for row in expected)
            require(is_equal, f"{self.path} after {step}: {reader} read\n{rows}\nnot\n{expected}")

    def check_skipping(self) -> None:
        """No statistic may make deltalake skip a file that has the value."""
        for name in SCALARS:
            for value in make_rows(0)[name].to_pylist()[:2]:
                rows = DeltaTable(self.path).to_pyarrow_table(filters=[(name, "=", value)])
                require(rows.num_rows == len(self.expected), f"{name} = {value!r} finds {rows.num_rows} rows")


def check_maintenance(swath: Path, directory: Path) -> None:
    """deltalake must be able to remove our files, whatever characters their partitions have."""
    table = Table(swath, directory)
    keys = [f"a{character}b" for character in string.punctuation + " \té東"]

    def rows(number: int) -> pa.Table:
        return pa.table({"n": [number] * len(keys), "k": keys})

    def insert(number: int) -> None:
        pq.write_table(rows(number), table.scratch)
        options = "FORMAT delta, APPEND, PARTITION_BY (k)"
        table.run_swath(f"COPY (FROM '{table.scratch}') TO '{table.path}' ({options})")

    def check(step: str, numbers: list[int]) -> None:
        DeltaTable(table.path).vacuum(0, dry_run=False, enforce_retention_duration=False, full=True)
        table.expected = [rows(number) for number in numbers]
        table.check(step)
        files = list(table.path.glob("k=*/*.parquet"))
        require(len(files) == len(DeltaTable(table.path).file_uris()), f"VACUUM left removed files after {step}")

    for number in range(3):
        insert(number)
    DeltaTable(table.path).delete("n = 0")
    check("delete", [1, 2])
    DeltaTable(table.path).update({"n": "n + 10"}, predicate="n = 1")
    check("update", [2, 11])
    DeltaTable(table.path).optimize.compact()
    check("optimize", [2, 11])
    insert(3)
    write_deltalake(table.path, rows(4), mode="overwrite")
    check("overwrite", [4])


def check_all(swath: Path, root: Path) -> None:
    check_maintenance(swath, root / "maintenance")

    table = Table(swath, root / "checkpoints")
    for mode in ["ERROR", "OVERWRITE", *["APPEND", "INSERT"] * 5]:
        table.write_with_swath(mode)
    for version in range(10):
        (table.path / "_delta_log" / f"{version:020}.json").unlink()
    table.check_skipping()
    table.write_with_deltalake()
    DeltaTable(table.path).optimize.compact()
    DeltaTable(table.path).create_checkpoint()
    table.write_with_swath("INSERT")

    for key in SCALARS:
        table = Table(swath, root / key)
        table.write_with_swath("ERROR", key)
        table.write_with_deltalake()
        table.write_with_swath("REPLACE_PARTITIONS")
        table.write_with_swath("OVERWRITE")

    for name, value in [
        ("delta.appendOnly", "false"),
        ("delta.columnMapping.mode", "name"),
        ("delta.enableChangeDataFeed", "true"),
        ("delta.enableDeletionVectors", "true"),
    ]:
        table = Table(swath, root / name)
        table.write_with_deltalake(partition_by=["word"], configuration={name: value})
        for mode in ["INSERT", "APPEND", "REPLACE_PARTITIONS", "OVERWRITE"]:
            table.write_with_swath(mode)
    print("deltalake and swath agree")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("swath", type=Path, help="the program")
    with tempfile.TemporaryDirectory() as temporary:
        check_all(parser.parse_args().swath.resolve(), Path(temporary))
