"""Writes a table of DuckDB as files. Each writer returns the query that reads them in swath."""

import itertools
import pathlib
import random
from collections.abc import Callable, Collection

import deltalake
import duckdb
import pyarrow.parquet

from . import tables

Duck = duckdb.DuckDBPyConnection

# The files of `events` differ in the order, the types and the presence of their columns.
DRIFT = [
    "* EXCLUDE (code) REPLACE (cust::INTEGER AS cust, ts::TIMESTAMP_MS AS ts)",
    "* REPLACE (price::DECIMAL(9, 2) AS price, weight::FLOAT AS weight)",
    "code, tag, odd, weight, price, moment, ts, qty, store::TINYINT AS store, cust, id::INTEGER AS id",
    "* EXCLUDE (qty)",
]
DICTIONARIES = {"returns": ("tag", "bytes"), "events": ("tag",), "items": ("code", "zip"), "stores": ("tag",)}


def parts(duck: Duck, name: str) -> list[tuple[str, str]]:
    """The files of a table, in order: the path without an extension, and the condition on its rows."""
    table, rows = tables.BY_NAME[name][0], int(tables.relation(name).rows)
    if table.name == "returns":
        region = f"coalesce(region, '{tables.HIVE_NULL}')"
        keys = duck.execute(f"SELECT DISTINCT year, {region} FROM {name} ORDER BY ALL").fetchall()
        return [(f"year={y}/region={r}/0", f"year = {y} AND {region} = '{r}'") for y, r in keys]
    bounds = {
        "sales": [0, rows // 3, rows // 3 + 5, rows * 5 // 8, rows],
        "events": [0, rows // 4, rows // 2, rows * 3 // 4, rows],
        "customers": [0, rows // 2, rows // 2, rows],
    }.get(table.name, [0, rows])
    ranges = enumerate(itertools.pairwise(bounds))
    return [(str(number), f"rowid >= {start} AND rowid < {end}") for number, (start, end) in ranges]


def stored_columns(name: str) -> str:
    return "* EXCLUDE (year, region)" if name.endswith("returns") else "*"


def with_dictionaries(rows: pyarrow.Table, names: Collection[str]) -> pyarrow.Table:
    """The Arrow schema in a Parquet file makes swath read these columns as dictionaries."""
    columns = {name: rows[name].dictionary_encode() if name in names else rows[name] for name in rows.column_names}
    return pyarrow.table(columns)


def write_parquet(duck: Duck, rng: random.Random, name: str, directory: pathlib.Path) -> str:
    table, size = tables.BY_NAME[name]
    for number, (stem, condition) in enumerate(parts(duck, name)):
        path = directory / f"{stem}.parquet"
        path.parent.mkdir(parents=True, exist_ok=True)
        columns = DRIFT[number] if name.endswith("events") else stored_columns(name)
        query = f"SELECT {columns} FROM {name} WHERE {condition} ORDER BY rowid"
        if name.endswith("customers"):
            # DuckDB's writer adds Bloom filters and distinct counts.
            duck.execute(f"COPY ({query}) TO '{path}' (ROW_GROUP_SIZE 4096)")
            continue
        # Only some files of `events` have a dictionary.
        dictionaries = DICTIONARIES.get(table.name, ()) if table.name != "events" or number % 2 else ()
        pyarrow.parquet.write_table(
            with_dictionaries(duck.sql(query).to_arrow_table(), dictionaries),
            path,
            row_group_size=size.scale(rng.choice([2_000, 7_001, 30_000, 1_000_000])),
            data_page_size=rng.choice([2_000, 1 << 20]),
            data_page_version=rng.choice(["1.0", "2.0"]),
            compression=rng.choice(["snappy", "snappy", "zstd", "none"]),
            use_dictionary=rng.random() < 0.8 or table.name == "readings",
            dictionary_pagesize_limit=rng.choice([10_000, 1 << 20]),
            # Rules that need estimates would never fire if any table could lack statistics.
            write_statistics=not name.endswith("events") or rng.random() < 0.7,
            write_page_index=rng.random() < 0.5,
            store_decimal_as_integer=rng.random() < 0.5,
        )
    return f"FROM 'parquet/{name}/**/*.parquet'"


def write_csv(duck: Duck, rng: random.Random, name: str, directory: pathlib.Path) -> str:
    """The types are declared, because inferred ones would change the meaning of the queries."""
    delimiter = rng.choice(",;|")
    for stem, condition in parts(duck, name):
        path = directory / f"{stem}.csv"
        path.parent.mkdir(parents=True, exist_ok=True)
        query = f"SELECT {stored_columns(name)} FROM {name} WHERE {condition} ORDER BY rowid"
        duck.execute(f"COPY ({query}) TO '{path}' (DELIMITER '{delimiter}')")
    types = {column: kind for column, kind, *_ in duck.execute(f"DESCRIBE {name}").fetchall()}
    casts = {column: kind for column, kind in types.items() if kind.endswith("[]") or kind.startswith(("STRUCT", "MAP", "BLOB"))}
    declared = types | dict.fromkeys(casts, "VARCHAR")
    columns = ", ".join(f"{column}::{casts[column]} AS {column}" if column in casts else column for column in types)
    return f"SELECT {columns} FROM read_csv('csv/{name}/**/*.csv', types => {declared})"


def write_formatted(duck: Duck, _: random.Random, name: str, directory: pathlib.Path) -> str:
    """The numbers have a currency sign or thousands separators, and their types are inferred."""
    directory.mkdir(parents=True)
    columns = "id, format('${:,.2f}', abs(price)::DOUBLE * 41) AS price, '€' || abs(qty) * 4 AS fee, format('{:,}', item * id * id * 37 % 3000000) AS units"
    duck.execute(f"COPY (SELECT {columns} FROM {name} ORDER BY rowid) TO '{directory}/0.csv'")
    return f"FROM 'formatted/{name}/0.csv'"


def write_delta(duck: Duck, _: random.Random, name: str, directory: pathlib.Path) -> str:
    """The table has a commit for each part, after a first version whose rows are deleted."""
    # Delta Lake has no unsigned types.
    is_unsigned = "serial" in tables.BY_NAME[name][0].columns
    columns = "* REPLACE (serial::DECIMAL(20, 0) AS serial)" if is_unsigned else "*"
    keys = ["year", "region"] if name.endswith("returns") else None
    conditions = ["true"] if keys else [condition for _, condition in parts(duck, name)]
    for number, condition in enumerate(["rowid < 7", *conditions]):
        rows = duck.sql(f"SELECT {columns} FROM {name} WHERE {condition}").to_arrow_table()
        deltalake.write_deltalake(directory, rows, partition_by=keys, mode="overwrite" if number == 1 else "append")
    columns = "* REPLACE (serial::UBIGINT AS serial)" if is_unsigned else "*"
    return f"SELECT {columns} FROM 'delta/{name}'"


WRITERS: dict[str, Callable[[Duck, random.Random, str, pathlib.Path], str]] = {
    "parquet": write_parquet,
    "csv": write_csv,
    "formatted": write_formatted,
    "delta": write_delta,
}
