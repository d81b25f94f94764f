"""Jobs that were written after the operators had been tuned on those of `everyday`.

They show whether the tuning carries over, so they are reported separately. Do not tune for them.
"""

from typing import Any

from everyday import BY_USER, export, grouped, job, window
from question import Question


def windows() -> list[Question]:
    def sessions(pl: Any, events: Any) -> Any:
        gap = pl.col("ts").diff().over("user_id", order_by="ts")
        return events.select(v=(gap > pl.duration(days=7)).cast(pl.Int64))

    return [
        job(
            "session starts",
            f"SELECT (ts - lag(ts) OVER ({BY_USER}) > INTERVAL 7 DAYS)::INT AS v FROM {{events}}",
            sessions,
        ),
        window(
            "dense rank by two keys",
            "dense_rank() OVER (PARTITION BY kind, country ORDER BY amount DESC)",
            lambda pl: pl.col("amount").rank("dense", descending=True).over("kind", "country").cast(pl.Int64),
        ),
        job(
            "top three per shop",
            "SELECT amount AS v FROM {events} QUALIFY row_number() OVER (PARTITION BY shop ORDER BY amount DESC) <= 3",
            lambda pl, events: events.group_by("shop").agg(v=pl.col("amount").top_k(3)).explode("v"),
        ),
    ]


def aggregates() -> list[Question]:
    return [
        grouped(
            "quantile and deviation",
            "country, kind",
            "quantile_cont(amount, 0.95) + stddev(amount)",
            lambda pl: pl.col("amount").quantile(0.95, "linear") + pl.col("amount").std(),
        ),
        grouped("distinct strings", "country", "count(DISTINCT email)", lambda pl: pl.col("email").n_unique()),
        job(
            "distinct pairs",
            "SELECT shop AS v FROM (SELECT DISTINCT shop, kind FROM {events})",
            lambda pl, events: events.select("shop", "kind").unique().select(v="shop"),
        ),
        job(
            "weekly buckets with CASE",
            "SELECT avg(CASE WHEN discount IS NULL THEN amount ELSE amount - discount END) AS v"
            " FROM {events} GROUP BY date_trunc('week', ts), kind",
            lambda pl, events: events.group_by(pl.col("ts").dt.truncate("1w"), "kind").agg(
                v=(pl.col("amount") - pl.col("discount").fill_null(0)).mean()
            ),
        ),
    ]


def joins() -> list[Question]:
    def cohorts(pl: Any, events: Any) -> Any:
        first = events.group_by("user_id").agg(since=pl.col("ts").min())
        return events.join(first, on="user_id").group_by(pl.col("since").dt.date(), "kind").len("v")

    return [
        job(
            "left join and group",
            "SELECT sum(amount) AS v FROM {events} LEFT JOIN {users} USING (user_id) GROUP BY plan, age",
            lambda pl, events, users: events.join(users, on="user_id", how="left")
            .group_by("plan", "age")
            .agg(v=pl.col("amount").sum()),
        ),
        job(
            "semi join on strings",
            "SELECT amount AS v FROM {events} WHERE email IN (SELECT email FROM {events} WHERE amount > 995)",
            lambda pl, events: events.join(events.filter(pl.col("amount") > 995), on="email", how="semi").select(
                v="amount"
            ),
        ),
        job(
            "cohorts",
            "SELECT count(*) AS v FROM {events} JOIN (SELECT user_id, min(ts) AS since FROM {events}"
            " GROUP BY user_id) firsts USING (user_id) GROUP BY since::DATE, kind",
            cohorts,
        ),
    ]


def files() -> list[Question]:
    return [
        job(
            "list contains",
            "SELECT amount AS v FROM {events} WHERE list_contains(tags, 't7')",
            lambda pl, events: events.filter(pl.col("tags").list.contains("t7")).select(v="amount"),
        ),
        job(
            "filtered JSON",
            "SELECT max(amount) AS v FROM {ndjson} WHERE kind IN ('buy', 'cart') GROUP BY user_id",
            lambda pl, ndjson: ndjson.filter(pl.col("kind").is_in(["buy", "cart"]))
            .group_by("user_id")
            .agg(v=pl.col("amount").max()),
        ),
        export(
            "sorted extract",
            "SELECT * EXCLUDE (tags) FROM {events} WHERE kind = 'buy' ORDER BY email, ts",
            "out.parquet",
            "COMPRESSION zstd",
            lambda pl, path, events: events.drop("tags")
            .filter(pl.col("kind") == "buy")
            .sort("email", "ts")
            .sink_parquet(path, compression="zstd", lazy=True),
        ),
    ]


def questions() -> list[Question]:
    return [*windows(), *aggregates(), *joins(), *files()]
