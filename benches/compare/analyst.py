"""The analyst suite: wide tables, workbooks, decimals, cleaning, statistics, reports and exports."""

from typing import Any

from analyst_data import MEASURES
from everyday import Frames, export, job
from question import Question


def summary(name: str, key: str, sql: str, values: Frames) -> Question:
    """Aggregates of the sales by a key with few values. The whole result is compared."""
    return Question(
        name,
        f"SELECT {key}, {sql} FROM {{sales}} GROUP BY {key}",
        polars=lambda pl, sales: sales.group_by(key).agg(
            value.alias(f"v{number}") for number, value in enumerate(values(pl))
        ),
    )


def wide_tables() -> list[Question]:
    return [
        Question(
            "500 columns by group",
            f"SELECT segment, {', '.join(f'sum({name})' for name in MEASURES)} FROM {{survey}} GROUP BY segment",
            polars=lambda pl, survey: survey.group_by("segment").agg(pl.col(MEASURES).sum()),
        ),
        Question(
            "500 columns top-N",
            "FROM {survey} ORDER BY m001 DESC, id DESC LIMIT 10",
            polars=lambda pl, survey: survey.top_k(10, by=["m001", "id"]),
        ),
        Question(
            "500 columns of CSV",
            "SELECT count(COLUMNS(*)), max(COLUMNS(*)) FROM {survey_csv}",
            polars=lambda pl, survey_csv: survey_csv.select(pl.all().count(), pl.all().max().name.suffix("_max")),
        ),
        job(
            "unpivot 100 columns",
            "SELECT avg(answer) AS v FROM (UNPIVOT {survey} ON COLUMNS('^m0') INTO NAME question VALUE answer)"
            " GROUP BY question",
            lambda pl, survey: survey.unpivot(MEASURES[:100]).group_by("variable").agg(v=pl.col("value").mean()),
        ),
    ]


def decimals() -> list[Question]:
    def gross(pl: Any) -> Any:
        # Polars rounds a product to the larger scale of its operands, where SQL adds the scales.
        price = pl.col("price").cast(pl.Decimal(38, 6))
        return price * (1 - pl.col("discount").fill_null(0)) * (1 + pl.col("tax"))

    return [
        summary(
            "decimal arithmetic",
            "category",
            "sum(price * (1 - coalesce(discount, 0)) * (1 + tax)), sum(price * quantity)",
            lambda pl: [gross(pl).sum(), (pl.col("price") * pl.col("quantity")).sum()],
        ),
        job(
            "decimal rounding",
            "SELECT sum(round(price * tax, 2)) AS v FROM {sales} WHERE price > 9.99 GROUP BY store",
            lambda pl, sales: sales.filter(pl.col("price") > 9.99)
            .group_by("store")
            .agg(v=(pl.col("price").cast(pl.Decimal(38, 4)) * pl.col("tax")).round(2, "half_away_from_zero").sum()),
        ),
    ]


def cleaning() -> list[Question]:
    return [
        Question(
            "parse dates",
            "SELECT year(try_strptime(born, '%d %b %Y')), count(*) FROM {raw} GROUP BY 1",
            polars=lambda pl, raw: raw.group_by(pl.col("born").str.to_date("%d %b %Y", strict=False).dt.year()).len(),
        ),
        Question(
            "parse timestamps",
            "SELECT date_trunc('month', strptime(seen, '%m/%d/%Y %H:%M:%S')), count(*) FROM {raw} GROUP BY 1",
            polars=lambda pl, raw: raw.group_by(
                pl.col("seen").str.to_datetime("%m/%d/%Y %H:%M:%S").dt.truncate("1mo")
            ).len(),
        ),
        job(
            "parse amounts",
            "SELECT TRY_CAST(replace(ltrim(paid, '$'), ',', '') AS DECIMAL(12, 2)) AS v FROM {raw}",
            lambda pl, raw: raw.select(
                v=pl.col("paid")
                .str.strip_chars_start("$")
                .str.replace_all(",", "", literal=True)
                .cast(pl.Decimal(12, 2), strict=False)
            ),
        ),
        Question(
            "normalize names",
            "SELECT count(DISTINCT lower(trim(company))) FROM {raw}",
            polars=lambda pl, raw: raw.select(pl.col("company").str.strip_chars(" ").str.to_lowercase().n_unique()),
        ),
        Question(
            "time zones",
            "SELECT hour(ts AT TIME ZONE 'UTC' AT TIME ZONE 'America/New_York'), count(*), sum(quantity)"
            " FROM {sales} GROUP BY 1",
            polars=lambda pl, sales: sales.group_by(
                pl.col("ts").dt.replace_time_zone("UTC").dt.convert_time_zone("America/New_York").dt.hour()
            ).agg(pl.len(), pl.col("quantity").sum()),
        ),
        Question(
            "date arithmetic",
            "SELECT last_day(ts + INTERVAL 3 MONTHS), sum(quantity) FROM {sales} WHERE isodow(ts) < 6 GROUP BY 1",
            polars=lambda pl, sales: sales.filter(pl.col("ts").dt.weekday() < 6)
            .group_by(pl.col("ts").dt.offset_by("3mo").dt.date().dt.month_end())
            .agg(pl.col("quantity").sum()),
        ),
    ]


def statistics() -> list[Question]:
    return [
        summary(
            "moments",
            "category",
            "stddev(amount), skewness(amount), kurtosis(amount)",
            lambda pl: [pl.std("amount"), pl.col("amount").skew(bias=False), pl.col("amount").kurtosis(bias=False)],
        ),
        summary(
            "regression",
            "category",
            "corr(amount, quantity), regr_slope(amount, quantity)",
            lambda pl: [pl.corr("amount", "quantity"), pl.cov("amount", "quantity") / pl.var("quantity")],
        ),
        job(
            "interquartile range",
            "SELECT quantile_cont(amount, 0.75) - quantile_cont(amount, 0.25) AS v FROM {sales} GROUP BY store",
            lambda pl, sales: sales.group_by("store").agg(
                v=pl.quantile("amount", 0.75, "linear") - pl.quantile("amount", 0.25, "linear")
            ),
        ),
        job(
            "outliers",
            "SELECT amount AS v FROM {sales} WINDOW w AS (PARTITION BY store)"
            " QUALIFY amount > avg(amount) OVER w + 2 * stddev(amount) OVER w",
            lambda pl, sales: sales.filter(
                pl.col("amount") > (pl.mean("amount") + 2 * pl.std("amount")).over("store")
            ).select(v="amount"),
        ),
    ]


def reports() -> list[Question]:
    def churned(pl: Any, sales: Any) -> Any:
        before, after = (sales.filter(pl.col("ts").dt.year() == year).select(v="customer") for year in (2023, 2024))
        return before.unique().join(after, on="v", how="anti")

    return [
        job(
            "monthly growth",
            "SELECT total / lag(total) OVER (PARTITION BY region ORDER BY period) AS v FROM"
            " (SELECT region, date_trunc('month', ts) AS period, sum(amount) AS total"
            " FROM {sales} JOIN {stores} USING (store) GROUP BY ALL)",
            lambda pl, sales, stores: sales.join(stores, on="store")
            .group_by("region", period=pl.col("ts").dt.truncate("1mo"))
            .agg(total=pl.sum("amount"))
            .select(v=pl.col("total") / pl.col("total").shift().over("region", order_by="period")),
        ),
        summary(
            "distinct counts",
            "category",
            "count(DISTINCT customer), count(DISTINCT url)",
            lambda pl: [pl.n_unique("customer"), pl.n_unique("url")],
        ),
        job(
            "duplicates",
            "SELECT count(*) AS v FROM {sales} GROUP BY customer, category, quantity HAVING count(*) > 1",
            lambda pl, sales: sales.group_by("customer", "category", "quantity").len("v").filter(pl.col("v") > 1),
        ),
        job(
            "churned customers",
            "SELECT customer AS v FROM {sales} WHERE year(ts) = 2023"
            " EXCEPT SELECT customer FROM {sales} WHERE year(ts) = 2024",
            churned,
        ),
    ]


def files() -> list[Question]:
    return [
        job(
            "join a workbook",
            "SELECT avg(amount) AS v FROM {workbook} JOIN {stores} USING (store) GROUP BY region",
            lambda pl, workbook, stores: workbook.join(stores, on="store").group_by("region").agg(v=pl.mean("amount")),
        ),
        Question(
            "workbook",
            "SELECT category, count(*), sum(quantity), max(amount), min(day) FROM {workbook} GROUP BY category",
            polars=lambda pl, workbook: workbook.group_by("category").agg(
                pl.len(), pl.sum("quantity"), pl.max("amount"), pl.min("day")
            ),
        ),
        export(
            "export CSV",
            "FROM {sales} WHERE quantity > 10",
            "out.csv",
            "FORMAT csv",
            lambda pl, path, sales: sales.filter(pl.col("quantity") > 10).sink_csv(path, lazy=True),
        ),
        export(
            "export Parquet",
            "FROM {sales}",
            "out.parquet",
            "COMPRESSION zstd",
            lambda pl, path, sales: sales.sink_parquet(path, compression="zstd", lazy=True),
        ),
    ]


def questions() -> list[Question]:
    return [*wide_tables(), *decimals(), *cleaning(), *statistics(), *reports(), *files()]
