"""The layouts suite: simple queries whose cost depends on how the table is stored.

A peer gets the options and filters that it needs for the right result, and no option that would slow it down.
"""

import datetime
import glob
from typing import Any

from everyday import Frames
from question import Question

SUMS = "SELECT region, count(*), sum(quantity), sum(amount) FROM {} GROUP BY region"


def job(name: str, sql: str, polars: Frames, duckdb: str | None = None) -> Question:
    dialects = {"duckdb": duckdb or sql, "chdb": None, "datafusion": None}
    return Question(name, sql, dialects, polars, polars_takes_paths=True)


def sums(pl: Any, frame: Any) -> Any:
    """`SUMS` in Polars."""
    return frame.group_by("region").agg(pl.len(), pl.sum("quantity", "amount"))


def parquet_jobs() -> list[Question]:
    def one_week(pl: Any, hourly: str) -> Any:
        week = pl.col("day").is_between(datetime.date(2024, 6, 3), datetime.date(2024, 6, 9))
        return sums(pl, pl.scan_parquet(hourly, hive_partitioning=True).filter(week))

    def latest(pl: Any, daily: str) -> Any:
        frame = pl.scan_parquet(daily, hive_partitioning=True)
        # A constant lets Polars skip the other partitions.
        return sums(pl, frame.filter(day=frame.select(pl.max("day")).collect().item()))

    def id_range(pl: Any, drift: str) -> Any:
        schema = pl.read_parquet_schema(max(glob.glob(drift)))
        casts = pl.ScanCastOptions(integer_cast="upcast")
        frame = pl.scan_parquet(drift, schema=schema, missing_columns="insert", cast_options=casts)
        return sums(pl, frame.filter(pl.col("id").is_between(15_000_000, 18_000_000)))

    return [
        job("small Parquet files", SUMS.format("{hourly}"), lambda pl, hourly: sums(pl, pl.scan_parquet(hourly))),
        job(
            "few of many partitions", SUMS.format("{hourly} WHERE day BETWEEN '2024-06-03' AND '2024-06-09'"), one_week
        ),
        job("latest partition", SUMS.format("{daily} WHERE day = (SELECT max(day) FROM {daily})"), latest),
        job(
            "3 of 1,000 columns",
            "SELECT region, avg(f17), max(f803) FROM {features} GROUP BY region",
            lambda pl, features: pl.scan_parquet(features).group_by("region").agg(pl.mean("f17"), pl.max("f803")),
        ),
        job("LIMIT on wide files", "FROM {features} LIMIT 10", lambda pl, features: pl.scan_parquet(features).head(10)),
        job(
            "schema drift",
            SUMS.format("read_parquet({drift}, union_by_name = true) WHERE id BETWEEN 15000000 AND 18000000"),
            id_range,
        ),
        job(
            "categoricals",
            "SELECT product, count(*), sum(quantity) FROM {categories} WHERE region <> 'overseas' GROUP BY product",
            lambda pl, categories: pl.scan_parquet(categories)
            .filter(pl.col("region") != "overseas")
            .group_by("product")
            .agg(pl.len(), pl.sum("quantity")),
        ),
        job(
            "INT96",
            "SELECT ts::DATE, count(*), sum(quantity) FROM {int96} WHERE region = 'west' GROUP BY 1",
            lambda pl, int96: pl.scan_parquet(int96)
            .filter(region="west")
            .group_by(pl.col("ts").dt.date())
            .agg(pl.len(), pl.sum("quantity")),
        ),
        job(
            "wide decimals",
            "SELECT region, sum(amount), max(amount) FROM {decimals} GROUP BY region",
            lambda pl, decimals: pl.scan_parquet(decimals)
            .group_by("region")
            .agg(pl.sum("amount"), top=pl.max("amount")),
        ),
        job(
            "delta encodings",
            "SELECT region, max(ts), sum(quantity) FROM {deltas} WHERE customer > 20000 GROUP BY region",
            lambda pl, deltas: pl.scan_parquet(deltas)
            .filter(pl.col("customer") > 20_000)
            .group_by("region")
            .agg(pl.max("ts"), pl.sum("quantity")),
        ),
        job(
            "one row group",
            "SELECT product, count(*), avg(quantity * amount) FROM {row_group} GROUP BY product",
            lambda pl, row_group: pl.scan_parquet(row_group)
            .group_by("product")
            .agg(pl.len(), (pl.col("quantity") * pl.col("amount")).mean()),
        ),
    ]


def text_jobs() -> list[Question]:
    def second_half(pl: Any, stores: str) -> Any:
        path = pl.col("path").str
        frame = pl.scan_csv(stores, include_file_paths="path").filter(path.slice(-14, 10) >= "2024-07-01")
        return sums(pl, frame.with_columns(region=path.split("/").list.get(-2)))

    return [
        job("small CSV files", SUMS.format("{exports}"), lambda pl, exports: sums(pl, pl.scan_csv(exports))),
        job(
            "total rows",
            SUMS.format("{totals}"),
            lambda pl, totals: sums(pl, pl.scan_csv(totals).filter(pl.col("region") != "Total")),
            SUMS.format("{totals} WHERE region <> 'Total'"),
        ),
        job(
            "quoted numbers",
            SUMS.format("{quoted}"),
            lambda pl, quoted: sums(
                pl, pl.scan_csv(quoted, schema_overrides={"quantity": pl.Int64, "amount": pl.Float64})
            ),
        ),
        job(
            "formatted numbers",
            "SELECT region, sum(amount) FROM {currency} GROUP BY region",
            lambda pl, currency: pl.scan_csv(currency)
            .with_columns(pl.col("amount").str.strip_prefix("$").str.replace_all(",", "", literal=True).cast(float))
            .group_by("region")
            .agg(pl.sum("amount")),
            "SELECT region, sum(replace(amount[2:], ',', '')::DOUBLE) FROM {currency} GROUP BY region",
        ),
        job(
            "escaped text",
            """SELECT region, count(*), avg(length(review)) FROM {reviews}
               WHERE review LIKE '%très "schön"%' GROUP BY region""",
            lambda pl, reviews: pl.scan_csv(reviews)
            .filter(pl.col("review").str.contains('très "schön"', literal=True))
            .group_by("region")
            .agg(pl.len(), pl.col("review").str.len_chars().mean()),
        ),
        job("gzip NDJSON", SUMS.format("{logs}"), lambda pl, logs: sums(pl, pl.scan_ndjson(logs))),
        job(
            "path keys",
            SUMS.format("read_csv({stores}, path_keys => '{{region}}/{{day}}.csv') WHERE day >= '2024-07-01'"),
            second_half,
            """SELECT split_part(filename, '/', -2), count(*), sum(quantity), sum(amount)
               FROM read_csv({stores}, filename = true) WHERE parse_filename(filename, true) >= '2024-07-01' GROUP BY 1""",
        ),
    ]


def questions() -> list[Question]:
    return parquet_jobs() + text_jobs()
