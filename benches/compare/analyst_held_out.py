"""Jobs on the data of `analyst` that are written only after tuning on that suite.

They show whether the tuning carries over, so they are reported separately. Do not tune for them.
"""

from typing import Any

from analyst import summary
from analyst_data import MEASURES
from everyday import export, job
from question import Question


def tables_and_files() -> list[Question]:
    return [
        Question(
            "deviations of 100 columns",
            "SELECT stddev(COLUMNS('^m3')) FROM {survey} WHERE m000 > 20",
            polars=lambda pl, survey: survey.filter(pl.col("m000") > 20).select(pl.col(MEASURES[300:400]).std()),
        ),
        job(
            "three of 500 CSV columns",
            "SELECT corr(m010, m491) AS v FROM {survey_csv} GROUP BY segment",
            lambda pl, survey_csv: survey_csv.group_by("segment").agg(v=pl.corr("m010", "m491")),
        ),
        Question(
            "top-N of a workbook",
            "SELECT id, url, amount FROM {workbook} ORDER BY amount DESC, id DESC LIMIT 10",
            polars=lambda pl, workbook: workbook.top_k(10, by=["amount", "id"]).select("id", "url", "amount"),
        ),
        export(
            "export a join",
            "FROM {sales} JOIN {stores} USING (store) WHERE discount IS NOT NULL",
            "out.parquet",
            "COMPRESSION snappy",
            lambda pl, path, sales, stores: sales.join(stores, on="store")
            .filter(pl.col("discount").is_not_null())
            .sink_parquet(path, compression="snappy", lazy=True),
        ),
    ]


def scalars() -> list[Question]:
    def local(pl: Any) -> Any:
        return pl.col("ts").dt.replace_time_zone("UTC").dt.convert_time_zone("Australia/Sydney")

    return [
        summary(
            "decimal price bands",
            "quantity",
            "sum(price + 4.95) FILTER (price < 50), sum(price) FILTER (price >= 50), max(price - tax)",
            lambda pl: [
                (pl.col("price") + pl.lit("4.95").cast(pl.Decimal(3, 2))).filter(pl.col("price") < 50).sum(),
                pl.col("price").filter(pl.col("price") >= 50).sum(),
                (pl.col("price") - pl.col("tax")).max(),
            ],
        ),
        job(
            "local weeks",
            "SELECT avg(amount) AS v FROM {sales}"
            " GROUP BY date_trunc('week', ts AT TIME ZONE 'UTC' AT TIME ZONE 'Australia/Sydney')",
            lambda pl, sales: sales.group_by(local(pl).dt.replace_time_zone(None).dt.truncate("1w")).agg(
                v=pl.mean("amount")
            ),
        ),
        job(
            "days since a parsed date",
            "SELECT DATE '2026-01-01' - strptime(left(seen, 10), '%m/%d/%Y')::DATE AS v FROM {raw}",
            lambda pl, raw: raw.select(
                v=(pl.date(2026, 1, 1) - pl.col("seen").str.head(10).str.to_date("%m/%d/%Y")).dt.total_days()
            ),
        ),
        Question(
            "validate strings",
            "SELECT regexp_matches(paid, '^[$][0-9]+[.][0-9][0-9]$')::INT, (company <> trim(company))::INT, count(*)"
            " FROM {raw} GROUP BY ALL",
            polars=lambda pl, raw: raw.group_by(
                pl.col("paid").str.contains("^[$][0-9]+[.][0-9][0-9]$").cast(pl.Int32),
                (pl.col("company") != pl.col("company").str.strip_chars(" ")).cast(pl.Int32),
            ).len(),
        ),
    ]


def reports() -> list[Question]:
    return [
        job(
            "variation by item",
            "SELECT stddev_pop(amount) / avg(amount) AS v FROM {sales} GROUP BY url",
            lambda pl, sales: sales.group_by("url").agg(v=pl.std("amount", ddof=0) / pl.mean("amount")),
        ),
        job(
            "daily active customers",
            "SELECT count(DISTINCT customer) AS v FROM {sales} GROUP BY ts::DATE",
            lambda pl, sales: sales.group_by(pl.col("ts").dt.date()).agg(v=pl.n_unique("customer")),
        ),
        job(
            "best category of each store",
            "SELECT sum(quantity) AS v FROM {sales} GROUP BY store, category"
            " QUALIFY rank() OVER (PARTITION BY store ORDER BY sum(quantity) DESC) = 1",
            lambda pl, sales: sales.group_by("store", "category")
            .agg(v=pl.sum("quantity"))
            .filter(pl.col("v") == pl.max("v").over("store")),
        ),
        job(
            "customers without a large discount",
            "SELECT amount AS v FROM {sales} s"
            " WHERE NOT EXISTS (FROM {sales} x WHERE x.customer = s.customer AND x.discount > 0.25)",
            lambda pl, sales: sales.join(sales.filter(pl.col("discount") > 0.25), on="customer", how="anti").select(
                v="amount"
            ),
        ),
    ]


def questions() -> list[Question]:
    return [*tables_and_files(), *scalars(), *reports()]
