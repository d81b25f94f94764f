"""The table `samples`, on which functions are called. It has two columns of each type.

The values are few and awkward. The seed decides which of them meet in a row.
"""

import dataclasses
import pathlib
import random

import duckdb
import pyarrow.parquet

from .storage import with_dictionaries

NAME = "samples"
ROWS = 60
ENUM = "ENUM('zebra', 'a', 'ab')"
PAIR = "STRUCT(a BIGINT, b VARCHAR)"

# For each type: the name of its columns, and its values other than NULL as strings to cast.
TYPES = {
    "BOOLEAN": ("bool", ["true", "false"]),
    "TINYINT": ("i8", ["0", "1", "-1", "2", "5", "12", "127", "-128"]),
    "SMALLINT": ("i16", ["0", "1", "-2", "3", "10", "300", "32767"]),
    "INTEGER": ("i32", ["0", "1", "-1", "2", "3", "-3", "7", "12", "65", "2024", "-2147483648"]),
    "BIGINT": ("i64", ["0", "1", "-1", "2", "4", "-7", "1536", "1700000000", "9007199254740993", "-9223372036854775807"]),
    "UTINYINT": ("u8", ["0", "1", "2", "9", "255"]),
    "UBIGINT": ("u64", ["0", "1", "3", "4294967296", "18446744073709551615"]),
    "DECIMAL(9,2)": ("dec", ["0", "1", "-1", "0.5", "2.5", "-2.5", "0.05", "12.35", "9999999.99"]),
    "DECIMAL(28,3)": ("wide", ["0", "1", "-0.125", "2.5", "3.456", "-1250", "123456789012345678.125"]),
    "FLOAT": ("f32", ["0", "1", "-1.5", "0.25", "2.5", "100", "nan", "inf"]),
    "DOUBLE": ("f64", ["0", "-0.0", "1", "-1", "0.5", "2.5", "-3.5", "0.125", "1234.75", "nan", "inf", "-inf"]),
    "VARCHAR": ("text", ["", "a", "A", "ab", "ba", " a b ", "12", "-1.5", "a,b,,c", "b%_", "Crème é", "日本語", "it's a longer string 42"]),
    "BLOB": ("blob", ["", "a", "ab", "\\x00", "\\xC3\\xA9", "\\xFF\\x01", "more than twelve bytes"]),
    "DATE": ("date", ["1970-01-01", "1969-12-31", "2000-01-01", "2021-01-03", "2024-01-31", "2024-02-29", "2024-03-10", "2024-12-30"]),
    "TIME": ("time", ["00:00:00", "02:30:00", "12:00:00.5", "23:59:59.999999"]),
    "TIMESTAMP": ("ts", ["1970-01-01", "1969-12-31 23:59:59.5", "2021-01-03 12:00:00", "2024-01-31 23:59:59.999999", "2024-02-29", "2024-03-10 02:30:00"]),
    "TIMESTAMP_MS": ("ms", ["1969-12-31 23:59:59.5", "2024-02-29", "2024-12-30 10:47:30.125"]),
    "TIMESTAMPTZ": ("tz", ["1985-01-01 00:00:00+00", "2021-01-03 23:30:00+00", "2024-02-29 00:00:00+00", "2024-03-31 01:00:00.25+00", "2024-07-01 03:00:00+00"]),
    "INTERVAL": ("span", ["0 seconds", "1 day", "24 hours", "25 hours", "1 month", "30 days", "-90 minutes", "1 year 2 months 3 days 4.5 seconds"]),
    "UUID": ("uuid", ["00000000-0000-4000-8000-000000000000", "018e41ba-3b50-7000-8000-00000000000a", "f47ac10b-58cc-4372-a567-0e02b2c3d479"]),
    "JSON": ("json", ["null", "1", '"a"', "true", "[]", "{}", '[1,null,"é"]', '{"a":1,"b":null}', '{"b":{"a":2.5},"a":[1,[2],{"b":"x"}]}']),
    ENUM: ("enum", ["zebra", "a", "ab"]),
    "BOOLEAN[]": ("bools", ["[]", "[true]", "[false, NULL]", "[true, false, true]"]),
    "INTEGER[]": ("i32s", ["[]", "[1]", "[2, 1]", "[3, 1, 2]", "[-1, NULL]"]),
    "BIGINT[]": ("i64s", ["[]", "[NULL]", "[1]", "[1, 2]", "[2, NULL, 2]", "[3, 1, 2]", "[4, -7, 0, 4, 1536]"]),
    "DECIMAL(9,2)[]": ("decs", ["[]", "[1]", "[2.5, NULL, -1]", "[0.05, 12.35, 0.05, 1]"]),
    "DOUBLE[]": ("f64s", ["[]", "[0.0]", "[-0.0]", "[1, 2.5]", "[0.5, NULL]", "[nan, 1]", "[1, -3.5, 0.125]", "[2.5, 1, 2.5, 8]"]),
    "DOUBLE[3]": ("vector", ["[1, 0, 0]", "[0.5, 2, -1]", "[3, 4, 12]"]),
    "VARCHAR[]": ("texts", ["[]", "[a]", "[a, b]", "[b, NULL, a]", "[ab, A, ab, é]"]),
    "DATE[]": ("dates", ["[]", "[2024-02-29]", "[2024-01-31, NULL, 1970-01-01]"]),
    "BIGINT[][]": ("matrix", ["[]", "[[]]", "[[1], [1, 2]]", "[[2, NULL], NULL, [1]]"]),
    PAIR: ("pair", ["{a: 1, b: a}", "{a: 1, b: NULL}", "{a: NULL, b: ab}", "{a: 2, b: A}", "{a: NULL, b: NULL}"]),
    "STRUCT(b VARCHAR, c DOUBLE)": ("point", ["{b: a, c: 0.0}", "{b: a, c: -0.0}", "{b: ab, c: nan}", "{b: NULL, c: 2.5}"]),
    f"{PAIR}[]": ("pairs", ["[]", "[{a: 1, b: a}]", "[{a: 2, b: NULL}, {a: 1, b: a}]", "[{a: NULL, b: ab}, NULL]"]),
    "MAP(VARCHAR, BIGINT)": ("map", ["{}", "{a=1}", "{b=NULL, a=2}", "{ab=1, A=1}"]),
}  # fmt: skip
# These types are stored as others, and cast in each query.
STORED_AS = {"INTERVAL": "VARCHAR", "UUID": "VARCHAR", "JSON": "VARCHAR", ENUM: "VARCHAR", "DOUBLE[3]": "DOUBLE[]"}
DICTIONARY_COLUMNS = ("text_2", "blob_2", "enum_2")


@dataclasses.dataclass(frozen=True)
class Expression:
    """`type` is DuckDB's. In the `skipped` rows DuckDB fails, or swath differs for a known reason.

    `probes` has a query for each call, over empty columns of the types of its arguments.
    """

    sql: str
    type: str
    skipped: frozenset[int] = frozenset()
    probes: tuple[str, ...] = ()
    is_constant: bool = False


def column(type_name: str, number: int) -> Expression:
    name = f"{TYPES[type_name][0]}_{number}"
    return Expression(f"{name}::{type_name}" if type_name in STORED_AS else name, type_name)


def literal(value: str | None, type_name: str) -> str:
    text = "NULL" if value is None else "'" + value.replace("'", "''") + "'"
    return text if type_name == "VARCHAR" and value is not None else f"{text}::{type_name}"


def literals(seed: int) -> dict[str, list[str]]:
    """The values of each column, as SQL."""
    rng, columns = random.Random(f"{seed} {NAME}"), {}
    for type_name, (name, values) in TYPES.items():
        stored = STORED_AS.get(type_name, type_name)
        cycle = [literal(value, stored) for value in [*values, None]] * ROWS
        for number in (1, 2):
            columns[f"{name}_{number}"] = rng.sample(cycle[:ROWS], ROWS)
    return columns


def create(duck: duckdb.DuckDBPyConnection, seed: int) -> None:
    columns = ", ".join(f"unnest([{', '.join(values)}]) AS {name}" for name, values in literals(seed).items())
    duck.execute(f"CREATE TABLE {NAME} AS SELECT unnest(range({ROWS})) AS id, {columns}")


def write(duck: duckdb.DuckDBPyConnection, directory: pathlib.Path) -> str:
    """Writes the table as Parquet, and returns the query that reads it in swath."""
    rows = duck.sql(f"FROM {NAME}").to_arrow_table()
    directory.mkdir(parents=True)
    pyarrow.parquet.write_table(with_dictionaries(rows, DICTIONARY_COLUMNS), directory / "0.parquet", row_group_size=ROWS // 2)
    return f"FROM 'parquet/{NAME}/0.parquet'"
