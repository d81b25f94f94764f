"""The data of the layouts suite: orders, stored as pyarrow, pandas, Polars and DuckDB write them.

Each layout is a function that fills a directory and returns the pattern of its files. Row counts are
multiples of `size`, and file counts are fixed. No two files have the same rows.
"""

import datetime
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

Layout = Callable[[Path, int], str]

START = datetime.datetime(2024, 1, 1)
COLUMNS = "id ts region product customer quantity amount"
REGIONS = ["north", "south", "east", "west", "central", "coast", "islands", "overseas"]


def orders(rows: int, files: int, columns: str = COLUMNS) -> Iterator[tuple[int, Any]]:
    """The number and the Arrow table of each file. `id` counts the rows, and `ts` rises through 365 days."""
    import numpy as np
    import pyarrow as pa

    random = np.random.default_rng(1)
    count = max(rows // files, 1)
    step = 365 * 86_400_000 // (count * files)
    regions, products = pa.array(REGIONS), pa.array([f"product {number}" for number in range(500)])
    values = {
        "id": lambda ids: ids,
        "ts": lambda ids: np.datetime64(START, "us") + (ids * step + random.integers(0, step, count)) * 1000,
        "region": lambda _: regions.take(random.integers(0, len(regions), count)),
        "product": lambda _: products.take(random.integers(0, len(products), count)),
        "customer": lambda _: random.integers(1, 200_000, count),
        "quantity": lambda _: random.integers(1, 100, count),
        "amount": lambda _: random.integers(100, 500_000, count) / 100,
    }
    for number in range(files):
        ids = np.arange(number * count, (number + 1) * count)
        yield number, pa.table({name: values[name](ids) for name in columns.split()})


def day(number: int) -> datetime.date:
    return START.date() + datetime.timedelta(number)


def with_parents(path: Path) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def duckdb_copy(table: Any, columns: str, path: Path, options: str) -> None:
    import duckdb

    duckdb.register("source", table)
    duckdb.execute(f"COPY (SELECT {columns} FROM source) TO '{path}' ({options})")


def hourly(directory: Path, size: int) -> str:
    import pyarrow.parquet as pq

    for number, table in orders(2 * size, 365 * 24):
        path = directory / f"day={day(number // 24)}/hour={number % 24}/part-0.parquet"
        pq.write_table(table, with_parents(path))
    return "*/*/*.parquet"


def daily(directory: Path, size: int) -> str:
    """Polars stores the keys in the files as well as in the paths."""
    import polars as pl

    for _, table in orders(3 * size, 1):
        frame = pl.DataFrame(table).with_columns(day=pl.col("ts").dt.date())
        frame.write_parquet(directory, partition_by=["day", "region"])
    return "*/*/*.parquet"


def features(directory: Path, size: int) -> str:
    import numpy as np
    import pandas as pd

    random = np.random.default_rng(2)
    names = [f"f{number}" for number in range(998)]
    for number, table in orders(size // 50, 80, "id region"):
        values = pd.DataFrame(random.integers(0, 10_000, (len(table), len(names))) / 100, columns=names)
        pd.concat([table.to_pandas(), values], axis=1).to_parquet(directory / f"batch-{number:03}.parquet")
    return "*.parquet"


def drift(directory: Path, size: int) -> str:
    """The older files have a narrower `quantity`, and the oldest lack `region`."""
    import polars as pl

    for number, table in orders(24 * size, 1200, "id region quantity amount"):
        frame = pl.DataFrame(table).cast({"quantity": pl.Int32 if number < 1000 else pl.Int64})
        frame.drop(["region"] if number < 800 else []).write_parquet(directory / f"{number:04}.parquet")
    return "*.parquet"


def categories(directory: Path, size: int) -> str:
    for number, table in orders(16 * size, 16, "region product quantity"):
        table.to_pandas(strings_to_categorical=True).to_parquet(directory / f"{number:02}.parquet")
    return "*.parquet"


def int96(directory: Path, size: int) -> str:
    import pyarrow.parquet as pq

    for number, table in orders(12 * size, 24, "ts region quantity"):
        pq.write_table(table, directory / f"part-{number:05}.snappy.parquet", flavor="spark", store_schema=False)
    return "*.parquet"


def decimals(directory: Path, size: int) -> str:
    for number, table in orders(8 * size, 8, "region amount"):
        columns = "region, amount::DECIMAL(9, 2)::DECIMAL(38, 18) AS amount"
        duckdb_copy(table, columns, directory / f"data_{number}.parquet", "FORMAT parquet")
    return "*.parquet"


def deltas(directory: Path, size: int) -> str:
    import pyarrow.parquet as pq

    encodings = dict.fromkeys(["ts", "customer", "quantity"], "DELTA_BINARY_PACKED") | {"region": "DELTA_BYTE_ARRAY"}
    for number, table in orders(8 * size, 8, " ".join(encodings)):
        path = directory / f"{number}.parquet"
        pq.write_table(table, path, use_dictionary=False, column_encoding=encodings, data_page_version="2.0")
    return "*.parquet"


def row_group(directory: Path, size: int) -> str:
    import pyarrow.parquet as pq

    for _, table in orders(12 * size, 1, "product quantity amount"):
        pq.write_table(table, directory / "orders.parquet", row_group_size=len(table))
    return "orders.parquet"


def exports(directory: Path, size: int) -> str:
    import polars as pl

    for number, table in orders(2 * size, 1500):
        pl.DataFrame(table).write_csv(directory / f"orders-{number:04}.csv")
    return "*.csv"


def totals(directory: Path, size: int) -> str:
    import polars as pl

    for number, table in orders(6 * size, 4, "region customer quantity amount"):
        frame, path = pl.DataFrame(table), directory / f"quarter-{number + 1}.csv"
        frame.write_csv(path, float_precision=2)
        with path.open("a") as file:
            print(f"Total,,{frame['quantity'].sum()},{frame['amount'].sum():.2f}", file=file)
    return "*.csv"


def quoted(directory: Path, size: int) -> str:
    import polars as pl

    for number, table in orders(3 * size, 6, "id region customer quantity amount"):
        pl.DataFrame(table).write_csv(directory / f"{number}.csv", quote_style="always", float_precision=2)
    return "*.csv"


def currency(directory: Path, size: int) -> str:
    for number, table in orders(2 * size, 4, "id region amount"):
        columns = "id, region, format('${:,.2f}', amount) AS amount"
        duckdb_copy(table, columns, directory / f"{number}.csv", "HEADER")
    return "*.csv"


def reviews(directory: Path, size: int) -> str:
    import random

    import pyarrow as pa
    from pyarrow import csv

    words = 'très "schön" größer, доставка быстрая 配送 が早い 15" café, the and parcel arrived 👍 ok.\n'.split(" ")
    chance = random.Random(3)
    sentences = pa.array([" ".join(chance.choices(words, k=chance.randint(5, 60))) for _ in range(20_000)])
    for number, table in orders(size // 2, 5, "id region customer"):
        review = sentences.take(table["customer"].to_numpy() % len(sentences))
        csv.write_csv(table.append_column("review", review), directory / f"{number}.csv")
    return "*.csv"


def logs(directory: Path, size: int) -> str:
    import gzip

    import polars as pl

    for number, table in orders(size * 3 // 5, 200):
        lines = pl.DataFrame(table).write_ndjson().encode()
        (directory / f"{number:03}.ndjson.gz").write_bytes(gzip.compress(lines, 6))
    return "*.ndjson.gz"


def stores(directory: Path, size: int) -> str:
    """The region and the day are only in the paths, which do not name them."""
    for number, table in orders(size, 365 * len(REGIONS), "id quantity amount"):
        days, region = divmod(number, len(REGIONS))
        table.to_pandas().to_csv(with_parents(directory / REGIONS[region] / f"{day(days)}.csv"), index=False)
    return "*/*.csv"


def write_layouts(layouts: list[Layout], folder: str, size: int) -> dict[str, str]:
    tables = {}
    for layout in layouts:
        directory = Path(folder, layout.__name__)
        directory.mkdir(exist_ok=True)
        tables[layout.__name__] = str(directory / layout(directory, size))
    return tables


def make(folder: str, size: int, form: str) -> dict[str, str]:
    parquet = [hourly, daily, features, drift, categories, int96, decimals, deltas, row_group]
    return write_layouts([*parquet, exports, totals, quoted, currency, reviews, logs, stores], folder, size)
