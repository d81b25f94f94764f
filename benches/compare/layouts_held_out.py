"""Jobs on further layouts that show whether tuning for `layouts` carries over. Do not read or tune for them."""

import glob
import gzip
from pathlib import Path
from typing import Any

from layouts import SUMS, job, sums
from layouts_data import COLUMNS, day, duckdb_copy, orders, write_layouts
from question import Question


def headerless(directory: Path, size: int) -> str:
    import polars as pl

    for number, table in orders(size, 64):
        text = pl.DataFrame(table).write_csv(include_header=False).encode()
        (directory / f"part-{number:05}.csv.gz").write_bytes(gzip.compress(text, 3))
    return "*.csv.gz"


def european(directory: Path, size: int) -> str:
    import polars as pl

    for number, table in orders(2 * size, 52):
        pl.DataFrame(table).write_csv(
            directory / f"week-{number:02}.csv",
            separator=";",
            decimal_comma=True,
            float_precision=2,
            datetime_format="%d.%m.%Y",
            line_terminator="\r\n",
            include_bom=True,
        )
    return "*.csv"


def growing(directory: Path, size: int) -> str:
    from pyarrow import csv

    for number, table in orders(size, 365):
        missing = ["product", "quantity"][number // 122 :]
        csv.write_csv(table.drop_columns(missing), directory / f"{day(number)}.csv")
    return "*.csv"


def survey(directory: Path, size: int) -> str:
    import numpy as np
    import polars as pl

    random = np.random.default_rng(4)
    for number, table in orders(size // 8, 25, "id region"):
        scores = pl.DataFrame({f"q{question}": random.integers(0, 101, len(table)) for question in range(400)})
        pl.DataFrame(table).hstack(scores).write_csv(directory / f"wave-{number:02}.tsv", separator="\t")
    return "*.tsv"


def messages(directory: Path, size: int) -> str:
    for number, table in orders(size // 2, 2000):
        table.to_pandas().to_json(directory / f"{number:04}.jsonl", orient="records", lines=True, date_format="iso")
    return "*.jsonl"


def streamed(directory: Path, size: int) -> str:
    import pyarrow.parquet as pq

    for number, table in orders(4 * size, 20):
        pq.write_table(table, directory / f"{number:02}.parquet", row_group_size=1000)
    return "*.parquet"


def by_product(directory: Path, size: int) -> str:
    for _, table in orders(2 * size, 1):
        options = "FORMAT parquet, PARTITION_BY (quarter, sku), OVERWRITE"
        duckdb_copy(table, "* EXCLUDE product, quarter(ts) AS quarter, product[9:]::BIGINT AS sku", directory, options)
    return "*/*/*.parquet"


def products(directory: Path, size: int) -> str:
    import pandas as pd

    brands = [f"brand {sku % 25}" for sku in range(500)]
    pd.DataFrame({"sku": range(500), "brand": brands}).to_csv(directory / "products.csv", index=False)
    return "products.csv"


def four_writers(directory: Path, size: int) -> str:
    import polars as pl
    import pyarrow.parquet as pq

    for number, table in orders(8 * size, 400, "id region quantity amount"):
        path = directory / f"{number:03}.parquet"
        if number < 100:
            table.to_pandas().to_parquet(path)
        elif number < 200:
            pq.write_table(table, path, compression="lz4", use_dictionary=False)
        elif number < 300:
            pl.DataFrame(table).write_parquet(path)
        else:
            duckdb_copy(table, "*", path, "FORMAT parquet, PARQUET_VERSION v2, COMPRESSION zstd")
    return "*.parquet"


def indexed(directory: Path, size: int) -> str:
    for number, table in orders(3 * size, 1500):
        frame = table.to_pandas(categories=["region"]).astype({"ts": "datetime64[ns]", "quantity": "Int16"})
        frame.set_index("ts").to_parquet(directory / f"{number:04}.parquet")
    return "*.parquet"


def make(folder: str, size: int, form: str) -> dict[str, str]:
    text = [headerless, european, growing, survey, messages, products]
    return write_layouts([*text, streamed, by_product, four_writers, indexed], folder, size)


def questions() -> list[Question]:
    def of_brand(pl: Any, by_product: str, products: str) -> Any:
        skus = pl.read_csv(products).filter(brand="brand 7")["sku"].to_list()
        return sums(pl, pl.scan_parquet(by_product, hive_partitioning=True).filter(pl.col("sku").is_in(skus)))

    names = COLUMNS.split()
    return [
        job(
            "held-out 1",
            SUMS.format(f"read_csv({{headerless}}, header = false, names = {names})"),
            lambda pl, headerless: sums(pl, pl.scan_csv(headerless, has_header=False, new_columns=names)),
        ),
        job(
            "held-out 2",
            "SELECT month(ts), count(*), sum(amount) FROM {european} GROUP BY 1",
            lambda pl, european: pl.scan_csv(european, separator=";", decimal_comma=True)
            .group_by(pl.col("ts").str.to_date("%d.%m.%Y").dt.month())
            .agg(pl.len(), pl.sum("amount")),
            """SELECT month(ts), count(*), sum(amount)
               FROM read_csv({european}, delim = ';', decimal_separator = ',', dateformat = '%d.%m.%Y') GROUP BY 1""",
        ),
        job(
            "held-out 3",
            SUMS.format("read_csv({growing}, union_by_name = true)"),
            lambda pl, growing: sums(pl, pl.concat(map(pl.scan_csv, sorted(glob.glob(growing))), how="diagonal")),
        ),
        job(
            "held-out 4",
            "SELECT region, avg(q12), avg(q340) FROM {survey} GROUP BY region",
            lambda pl, survey: pl.scan_csv(survey, separator="\t").group_by("region").agg(pl.mean("q12", "q340")),
        ),
        job("held-out 5", SUMS.format("{messages}"), lambda pl, messages: sums(pl, pl.scan_ndjson(messages))),
        job(
            "held-out 6",
            SUMS.format("{streamed} WHERE customer < 50000"),
            lambda pl, streamed: sums(pl, pl.scan_parquet(streamed).filter(pl.col("customer") < 50_000)),
        ),
        job("held-out 7", SUMS.format("{by_product} JOIN {products} USING (sku) WHERE brand = 'brand 7'"), of_brand),
        job(
            "held-out 8",
            SUMS.format("{four_writers}"),
            lambda pl, four_writers: sums(pl, pl.scan_parquet(four_writers)),
        ),
        job(
            "held-out 9",
            "SELECT ts, id, quantity, amount FROM {indexed} WHERE region = 'west' ORDER BY ts DESC LIMIT 20",
            lambda pl, indexed: pl.scan_parquet(indexed)
            .filter(region="west")
            .select("ts", "id", "quantity", "amount")
            .top_k(20, by="ts"),
        ),
    ]
