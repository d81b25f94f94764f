"""The tables. The large ones exceed the row counts below which rules and operators do not engage."""

import dataclasses
import functools
import itertools
import re

import duckdb

from .model import LARGE, SMALL, TINY, Column, Relation, Size

TAGS = (
    "['', 'a', 'A', 'ab', 'b%', 'é', 'twelve bytes', 'thirteen byte', 'a long tag with a prefix 1',"
    " 'a long tag with a prefix 2', 'zebra', NULL]"
)
WIDE = "[-9223372036854775808, 9223372036854775807, -9223372036854775807, 0, -1, 4294967296, NULL]"
ODD = "(['nan', '-nan', 'inf', '-inf', '-0.0', '0.0', '1e300', NULL]::DOUBLE[])"
SPOT_X = f"CASE WHEN r(3) = 0 THEN {ODD}[r(8) + 1] ELSE r(20) / 8 END"
BYTES = r"(['', '\x00', '\xFF', 'more than twelve bytes']::BLOB[])"
# The fields that queries use like columns.
FIELDS = {"spot": [Column("spot.x", "odd", 15, "odd"), Column("spot.n", "int", 14, "store")]}

# The session time zones. Lord Howe moves its clocks by half an hour, and Santiago does so at midnight.
TIME_ZONES = ["UTC", "UTC", "America/New_York", "Europe/Berlin", "Australia/Lord_Howe", "America/Santiago"]
# Month ends, a leap day, the clock changes of these zones, and the days one month after some of them.
EDGES = (
    "(['2023-02-28', '2023-03-30', '2023-12-31', '2024-01-30', '2024-02-29', '2024-03-10', '2024-03-31',"
    " '2024-04-07', '2024-04-30', '2024-05-31', '2024-09-08', '2024-10-06', '2024-10-27', '2024-11-03',"
    " '2024-12-03', '2025-02-28']::TIMESTAMP[])"
)
NEAR_EDGE = f"{EDGES}[r(16) + 1] + to_minutes(r(432) * 10 - 1800)"


def in_runs(count: int, length: int) -> str:
    """A number below `count` that alternates between runs and random values, which Parquet stores as packed codes."""
    return f"CASE WHEN i // {length} % 3 = 0 THEN r({count}) ELSE i // {length} * 7 % {count} END"


def definitions(size: Size) -> dict[str, tuple[str, int, str | None, str]]:
    """By name: kind, distinct values, domain, and the value in row i of n. r(k) is a random number below k."""
    customers, items, codes = size.scale(13_000), size.scale(2_100), size.scale(2_500)
    return {
        "cust": ("int", min(customers, 2_000), "cust", f"CASE r(50) WHEN 0 THEN NULL WHEN 1 THEN 7 ELSE r({customers}) - 5 END"),
        "item": ("int", items, "item", f"nullif(r({items}), 3)::INTEGER"),
        "store": ("int", 12, "store", "nullif(r(13) - 2, 5)::SMALLINT"),
        "qty": ("int", 40, None, "nullif(r(41) - 10, 3)::INTEGER"),
        "day": ("date", 700, "day", "CASE WHEN r(99) > 0 THEN DATE '1969-06-01' + (i * 700 // n + r(9))::INTEGER END"),
        "ts": ("timestamp", 50_000, "ts", "TIMESTAMP '2024-01-25' + to_seconds(i * 50000 // n * 120 + r(3) * 60)"),
        "due": ("date", 60, "calendar", f"CASE WHEN r(40) > 0 THEN ({NEAR_EDGE})::DATE END"),
        "clock": ("timestamp", 5_000, "calendar", f"CASE WHEN r(40) > 0 THEN {NEAR_EDGE} END"),
        "moment": ("timestamptz", 5_000, "calendar", f"CASE WHEN r(40) > 0 THEN timezone('UTC', {NEAR_EDGE}) END"),
        "price": ("decimal", 5_000, "price", "(nullif(r(5000) - 500, 77) * 0.01)::DECIMAL(12, 2)"),
        "total": ("decimal", 900, None, "((r(900) - 450)::DECIMAL(9, 0) * 123456789012345678.125)::DECIMAL(28, 3)"),
        "weight": ("double", 800, "weight", "nullif(r(800) - 200, 9) / 4"),
        "wide": ("wide", 100, "wide", f"CASE WHEN r(4) = 0 THEN {WIDE}[r(7) + 1] ELSE (r(4000) - 2000) * 4503599627370497 END::BIGINT"),
        "serial": ("wide", 3_000, "serial", "(18446744073709551615 - r(3000)::HUGEINT * 6000000000000000)::UBIGINT"),
        "odd": ("odd", 100, "odd", f"CASE WHEN r(5) = 0 THEN {ODD}[r(8) + 1] ELSE (r(500) - 250) / 8 END"),
        "tag": ("text", 11, "tag", f"{TAGS}[r(12) + 1]"),
        "code": ("text", 2 * codes, "code", f"CASE WHEN r(30) > 0 THEN ['k', 'a longer key '][r(2) + 1] || r({codes}) END"),
        "zip": ("text", 300, "zip", "CASE WHEN r(8) > 0 THEN lpad((r(300) * 41)::VARCHAR, 5, '0') END"),
        "note": ("text", 200_000, None, "md5(r(1000000)::VARCHAR) || ' ' || r(100)"),
        "flag": ("bool", 2, None, "[true, false, false, NULL][r(4) + 1]"),
        "bytes": ("blob", 300, "bytes", f"CASE WHEN r(20) > 0 THEN {BYTES}[r(4) + 1] || unhex(hex(r(120))) END"),
        "spot": ("struct", 100, "spot", f"CASE WHEN r(20) > 0 THEN {{'x': {SPOT_X}, 'n': nullif(r(15), 4)}} END"),
        "parts": ("list", 40, "parts", f"CASE WHEN r(9) > 0 THEN [r(20), nullif(r(5), 0), r({items})][1:r(4)] END"),
        "buyer": ("nested", 1_000, None, "CASE WHEN r(9) > 0 THEN {'age': nullif(r(60), 7), 'home': CASE WHEN r(7) > 0 THEN {'city': 'c' || nullif(r(30), 3), 'area': r(900) / 4} END, 'visits': [r(5), r(9)][1:r(3)]} END"),
        "lines": ("nested", 1_000, None, "CASE WHEN r(9) > 0 THEN [{'sku': 'k' || r(50), 'units': nullif(r(9), 0), 'sizes': [r(4), NULL][1:r(3)]}, CASE WHEN r(5) > 0 THEN {'sku': 'a longer name ' || r(9), 'units': r(9), 'sizes': NULL} END][1:r(3)] END"),
        "labels": ("nested", 100, None, "CASE WHEN r(9) > 0 THEN MAP {'os': 'v' || nullif(r(6), 0), 'k' || r(3): 'x'} END"),
        "sensor": ("int", 5, None, f"({in_runs(5, 1_100)})::INTEGER"),
        "level": ("int", 300, None, f"CASE WHEN {in_runs(4, 450)} > 0 THEN {in_runs(300, 70)} END"),
        "state": ("text", 11, "tag", f"{TAGS}[{in_runs(12, 37)} + 1]"),
        "year": ("int", 3, "year", "2022 + r(3)"),
        "region": ("text", 4, "tag", "['a', 'ab', 'zebra', NULL][r(4) + 1]"),
    }  # fmt: skip


@dataclasses.dataclass(frozen=True)
class Table:
    """`key` is the unique column, with its value in `key_value`; `weight` says how often the table is used."""

    name: str
    rows: int
    weight: int
    key: Column
    key_value: str
    columns: str


ID = Column("id", "int", domain="id")
# The times of `rates` are multiples of 7 minutes apart, so they stay distinct when a clock change moves some.
RATE_TIME = f"{EDGES}[i % 16 + 1] + to_minutes((i // 16 * 7919 % 400 - 140) * 7)"
TABLES = [
    Table("sales", 150_000, 5, ID, "i", "cust item store qty day ts due price total weight wide odd tag code note flag parts"),
    Table("returns", 40_000, 3, ID, "i * 5 - n // 3", "cust item qty day clock price serial tag code flag bytes spot parts year region"),
    Table("events", 80_000, 3, ID, "(i * 7919) % n", "cust store qty ts moment price weight odd tag code"),
    Table("customers", 12_000, 3, Column("cust", "int", domain="cust"), "i - 2", "store day ts due clock moment price wide serial tag code zip note flag year"),
    Table("items", 2_000, 2, Column("item", "int", domain="item"), "i::INTEGER", "store qty price weight wide odd tag code zip bytes spot parts"),
    Table("rates", 6_400, 1, Column("clock", "timestamp", domain="calendar"), RATE_TIME, "store price odd"),
    Table("baskets", 40_000, 0, ID, "i", "qty buyer lines labels"),
    Table("readings", 100_000, 0, ID, "i", "sensor level state tag code qty day price odd"),
    Table("formatted", 30_000, 0, ID, "i", "price qty item"),
    Table("stores", 10, 1, Column("store", "int", domain="store"), "(i - 1)::SMALLINT", "qty day due tag flag year"),
]  # fmt: skip
BY_NAME = {size.prefix + table.name: (table, size) for table in TABLES for size in (LARGE, SMALL, TINY)}
HIVE_NULL = "__HIVE_DEFAULT_PARTITION__"


def named_in(sql: str) -> list[str]:
    return sorted(BY_NAME.keys() & re.findall(r"\w+", sql))


@functools.cache
def relation(name: str) -> Relation:
    table, size = BY_NAME[name]
    rows, known = size.scale(table.rows), definitions(size)
    key = dataclasses.replace(table.key, distinct=rows)
    columns = [Column(it, *known[it][:3]) for it in table.columns.split()]
    fields = [field for it in columns for field in FIELDS.get(it.sql, [])]
    return Relation(name, [key, *columns, *fields], rows, [key])


def create(duck: duckdb.DuckDBPyConnection, name: str, seed: int) -> None:
    """Creates a table in DuckDB. Its `rowid` is the order of the rows in the files."""
    table, size = BY_NAME[name]
    rows, known, salts = size.scale(table.rows), definitions(size), itertools.count()
    duck.execute("CREATE OR REPLACE TEMP MACRO below(i, salt, n) AS (hash(xor(hash(i), salt)) % n::UBIGINT)::BIGINT")
    values = [f"{table.key_value} AS {table.key.sql}", *(f"{known[it][3]} AS {it}" for it in table.columns.split())]
    select = re.sub(r"\br\(", lambda _: f"below(i, hash('{seed} {name} {next(salts)}'), ", ", ".join(values))
    order = f"year, coalesce(region, '{HIVE_NULL}'), i" if table.name == "returns" else "i"
    duck.execute(f"CREATE TABLE {name} AS SELECT {select} FROM range({rows}) t(i), (SELECT {rows} AS n) ORDER BY {order}")
    if table.name == "events":
        # These columns are missing from a file, or have no values in it.
        duck.execute(f"UPDATE {name} SET code = NULL WHERE rowid < {rows // 4}")
        duck.execute(f"UPDATE {name} SET qty = NULL, tag = NULL WHERE rowid >= {rows * 3 // 4}")
