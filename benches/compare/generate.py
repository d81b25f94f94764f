"""Generates Parquet tables whose values are hashes of the row number."""

import os

PARTS = 4


def pick(salt: int, count: int, row: str = "i") -> str:
    """SQL for a number from 0 to count - 1. Salts below 1,024 give independent columns."""
    return f"(hash(({row}) * 1024 + {salt}) % {max(count, 1)})::BIGINT"


def write_table(folder: str, name: str, columns: str, rows: int, parts: int = PARTS) -> str:
    """Writes expressions of the row number `i` as Parquet files, and returns their pattern."""
    import duckdb

    directory = os.path.join(folder, name)
    os.makedirs(directory, exist_ok=True)
    for part in range(parts):
        numbers = f"range({rows * part // parts}, {rows * (part + 1) // parts}) AS numbers(i)"
        duckdb.execute(f"COPY (SELECT {columns} FROM {numbers}) TO '{directory}/part-{part}.parquet'")
    return os.path.join(directory, "*.parquet")
