"""The everyday suite: jobs that people run on directories of files, and no published suite times.

Large results are reduced to a row count and sums, by the same query in every engine. A job that
writes files is checked by reading them with DuckDB.
"""

import datetime
import os
import tempfile
from collections.abc import Callable
from typing import Any

from question import Question

# A function from the polars module and the tables that a query names to a lazy frame.
Frames = Callable[..., Any]

OUTPUT = os.path.join(tempfile.gettempdir(), "swath-everyday-output")
BY_USER = "PARTITION BY user_id ORDER BY ts"


def job(name: str, sql: str, polars: Frames | None) -> Question:
    """A query whose result is reduced to its row count and the sum of its column `v`."""

    def reduced(pl: Any, **tables: Any) -> Any:
        assert polars is not None
        return polars(pl, **tables).select(pl.len(), pl.col("v").sum())

    digest = f"SELECT count(*) AS n, sum(v) AS v FROM ({sql}) AS result"
    return Question(name, digest, polars=reduced if polars else None)


def export(name: str, sql: str, file: str, options: str, polars: Frames) -> Question:
    """A query that is written to a file, or with PARTITION_BY to a directory of Parquet files."""
    path = os.path.join(OUTPUT, file)
    written = f"{path}/*/*.parquet" if "PARTITION_BY" in options else path
    check = (
        "SELECT count(*), sum(id), sum(amount), count(discount), sum(length(url)), max(ts)::TIMESTAMP"
        f" FROM '{written}'"
    )
    return Question(
        name,
        f"COPY ({sql}) TO '{path}' ({options})",
        polars=lambda pl, **tables: polars(pl, path, **tables),
        output=OUTPUT,
        check=check,
    )


def window(name: str, sql: str, value: Frames) -> Question:
    return job(name, f"SELECT {sql} AS v FROM {{events}}", lambda pl, events: events.select(v=value(pl)))


def grouped(name: str, keys: str, sql: str, value: Frames) -> Question:
    return job(
        name,
        f"SELECT {sql} AS v FROM {{events}} GROUP BY {keys}",
        lambda pl, events: events.group_by(keys.split(", ")).agg(v=value(pl)),
    )


def joins() -> list[Question]:
    return [
        job(
            "asof join",
            "SELECT e.amount * r.rate AS v FROM {events} e ASOF JOIN {rates} r"
            " ON e.kind = r.kind AND e.ts >= r.ts",
            lambda pl, events, rates: events.sort("ts")
            .join_asof(rates.sort("ts"), on="ts", by="kind", check_sortedness=False)
            .select(v=pl.col("amount") * pl.col("rate")),
        ),
        job(
            "asof self join",
            "SELECT b.amount - c.amount AS v FROM (FROM {events} WHERE kind = 'buy') b"
            " ASOF LEFT JOIN (FROM {events} WHERE kind = 'click') c"
            " ON b.user_id = c.user_id AND b.ts >= c.ts",
            lambda pl, events: events.filter(pl.col("kind") == "buy")
            .sort("ts")
            .join_asof(
                events.filter(pl.col("kind") == "click").sort("ts"),
                on="ts",
                by="user_id",
                check_sortedness=False,
            )
            .select(v=pl.col("amount") - pl.col("amount_right")),
        ),
        job(
            "range join",
            "SELECT band * count(*) AS v FROM {events} JOIN {bands}"
            " ON amount >= low AND amount < high GROUP BY band",
            lambda pl, events, bands: events.join_where(
                bands, pl.col("amount") >= pl.col("low"), pl.col("amount") < pl.col("high")
            )
            .group_by("band")
            .len()
            .select(v=pl.col("band") * pl.col("len")),
        ),
        job(
            "range join with a key",
            "SELECT amount AS v FROM {events} e JOIN {promotions} p"
            " ON e.country = p.country AND ts BETWEEN starts AND ends",
            None,
        ),
        job(
            "full join",
            "SELECT coalesce(amount, 0) + coalesce(age, 0) AS v FROM {events} e"
            " FULL JOIN {users} u ON e.user_id = u.user_id",
            lambda pl, events, users: events.join(users, on="user_id", how="full").select(
                v=pl.col("amount").fill_null(0) + pl.col("age").fill_null(0)
            ),
        ),
        job(
            "anti join",
            "SELECT age AS v FROM {users} u WHERE NOT EXISTS"
            " (SELECT 1 FROM {events} e WHERE e.user_id = u.user_id AND kind = 'buy')",
            lambda pl, events, users: users.join(
                events.filter(pl.col("kind") == "buy"), on="user_id", how="anti"
            ).select(v="age"),
        ),
        job(
            "gap filling",
            "SELECT coalesce(total, -1) AS v FROM generate_series(TIMESTAMP '2024-01-01',"
            " TIMESTAMP '2024-03-31', INTERVAL 1 MINUTE) AS minutes(m) LEFT JOIN"
            " (SELECT date_trunc('minute', ts) AS bucket, sum(amount) AS total FROM {events}"
            " WHERE kind = 'refund' GROUP BY bucket) totals ON m = bucket",
            lambda pl, events: pl.select(
                m=pl.datetime_range(datetime.datetime(2024, 1, 1), datetime.datetime(2024, 3, 31), "1m")
            )
            .lazy()
            .join(
                events.filter(pl.col("kind") == "refund")
                .group_by(m=pl.col("ts").dt.truncate("1m"))
                .agg(pl.col("amount").sum()),
                on="m",
                how="left",
            )
            .select(v=pl.col("amount").fill_null(-1)),
        ),
    ]


def windows() -> list[Question]:
    def by_user(value: Frames) -> Frames:
        return lambda pl: value(pl.col("amount")).over("user_id", order_by="ts")

    return [
        job(
            "latest row per user",
            "SELECT amount AS v FROM {events}"
            " QUALIFY row_number() OVER (PARTITION BY user_id ORDER BY ts DESC) = 1",
            lambda pl, events: events.group_by("user_id").agg(v=pl.col("amount").max_by("ts")),
        ),
        window("running sum", f"sum(amount) OVER ({BY_USER})", by_user(lambda x: x.cum_sum())),
        window("lag", f"lag(amount) OVER ({BY_USER})", by_user(lambda x: x.shift(1))),
        window(
            "moving average",
            f"avg(amount) OVER ({BY_USER} ROWS 6 PRECEDING)",
            by_user(lambda x: x.rolling_mean(7, min_samples=1)),
        ),
        window(
            "moving maximum by time",
            "max(amount) OVER (PARTITION BY country ORDER BY ts"
            " RANGE BETWEEN INTERVAL 1 HOUR PRECEDING AND CURRENT ROW)",
            lambda pl: pl.col("amount").rolling_max_by("ts", "1h", closed="both").over("country"),
        ),
        window(
            "rank in skewed partitions",
            "rank() OVER (PARTITION BY shop ORDER BY amount)",
            lambda pl: pl.col("amount").rank("min").over("shop").cast(pl.Int64),
        ),
        window(
            "share of a string key",
            "amount / (1 + sum(amount) OVER (PARTITION BY email))",
            lambda pl: pl.col("amount") / (1 + pl.col("amount").sum().over("email")),
        ),
        window(
            "forward fill",
            f"last_value(discount IGNORE NULLS) OVER ({BY_USER})",
            lambda pl: pl.col("discount").forward_fill().over("user_id", order_by="ts"),
        ),
        window(
            "running sum of all rows",
            "sum(discount) OVER (ORDER BY ts)",
            lambda pl: pl.col("discount").sort_by("ts").cum_sum().forward_fill(),
        ),
    ]


def aggregates() -> list[Question]:
    def rollup(pl: Any, events: Any) -> Any:
        keys = ["kind", "country", "shop"]
        finest = events.group_by(keys).agg(v=pl.col("amount").sum())
        coarser = [finest.group_by(keys[:count]).agg(pl.col("v").sum()) for count in (1, 2)]
        levels = [finest, *coarser, finest.select(pl.col("v").sum())]
        return pl.concat([level.select("v") for level in levels])

    def pivot(pl: Any, events: Any) -> Any:
        wide = events.group_by("country").agg(
            pl.col("amount").filter(pl.col("kind") == kind).sum().alias(kind) for kind in kinds
        )
        return wide.select(v=pl.sum_horizontal(kinds))

    kinds = ["view", "click", "search", "cart", "buy", "refund", "login", "logout", "share", "rate"]
    all_kinds = " + ".join(f'"{kind}"' for kind in kinds)
    return [
        grouped(
            "ordered string_agg",
            "user_id",
            "strpos(string_agg(kind, ',' ORDER BY ts), 'buy')",
            lambda pl: (pl.col("kind").sort_by("ts").str.join(",").str.find("buy") + 1).fill_null(0),
        ),
        grouped(
            "ordered list",
            "user_id",
            "list(amount ORDER BY ts DESC)[2]",
            lambda pl: pl.col("amount").sort_by("ts", descending=True).slice(1, 1).first(),
        ),
        grouped("arg_max", "user_id", "arg_max(amount, ts)", lambda pl: pl.col("amount").max_by("ts")),
        grouped(
            "ordered first",
            "email",
            "length(first(url ORDER BY ts))",
            lambda pl: pl.col("url").min_by("ts").str.len_chars(),
        ),
        grouped("median", "user_id", "median(amount)", lambda pl: pl.col("amount").median()),
        grouped(
            "filters and NULLs",
            "shop",
            "count(*) FILTER (WHERE kind = 'buy') + count(discount)"
            " + coalesce(sum(amount) FILTER (WHERE discount > 10), 0)",
            lambda pl: (pl.col("kind") == "buy").sum()
            + pl.col("discount").count()
            + pl.col("amount").filter(pl.col("discount") > 10).sum(),
        ),
        job(
            "distinct users per day",
            "SELECT count(DISTINCT user_id) AS v FROM {events} GROUP BY ts::DATE",
            lambda pl, events: events.group_by(pl.col("ts").dt.date()).agg(v=pl.col("user_id").n_unique()),
        ),
        job("rollup", "SELECT sum(amount) AS v FROM {events} GROUP BY ROLLUP (kind, country, shop)", rollup),
        job(
            "pivot",
            f"SELECT {all_kinds} AS v FROM (PIVOT {{events}} ON kind USING sum(amount) GROUP BY country)",
            pivot,
        ),
    ]


def expressions() -> list[Question]:
    return [
        job(
            "regexp_extract",
            "SELECT count(*) AS v FROM {events} GROUP BY regexp_extract(url, '//([^/]+)/', 1)",
            lambda pl, events: events.group_by(pl.col("url").str.extract("//([^/]+)/")).len("v"),
        ),
        job(
            "string functions",
            "SELECT count(*) AS v FROM {events} WHERE url LIKE '%ref=1%'"
            " GROUP BY upper(split_part(email, '@', 2))",
            lambda pl, events: events.filter(pl.col("url").str.contains("ref=1", literal=True))
            .group_by(pl.col("email").str.split("@").list.get(1).str.to_uppercase())
            .len("v"),
        ),
        job(
            "date functions",
            "SELECT sum(amount) AS v FROM {events} GROUP BY strftime(ts, '%Y-%m'), isodow(ts), hour(ts)",
            lambda pl, events: events.group_by(
                month=pl.col("ts").dt.strftime("%Y-%m"),
                day=pl.col("ts").dt.weekday(),
                hour=pl.col("ts").dt.hour(),
            ).agg(v=pl.col("amount").sum()),
        ),
        job(
            "unnest",
            "SELECT count(*) AS v FROM (SELECT unnest(tags) AS tag FROM {events}) GROUP BY tag",
            lambda pl, events: events.select("tags").explode("tags").group_by("tags").len("v"),
        ),
        job(
            "sample",
            "SELECT (length(url) > 0)::INT AS v FROM {events} USING SAMPLE 10000 ROWS",
            lambda pl, events: events.select(v=pl.col("url").sample(10_000).str.len_bytes() > 0),
        ),
    ]


def files() -> list[Question]:
    def by_kind(table: str) -> Question:
        return job(
            f"group {table} JSON",
            f"SELECT sum(amount) AS v FROM {{{table}}} GROUP BY kind",
            lambda pl, **tables: tables[table].group_by("kind").agg(v=pl.col("amount").sum()),
        )

    flat = "SELECT * EXCLUDE (tags) FROM {events}"
    return [
        *(by_kind(table) for table in ["ndjson", "gzipped", "array"]),
        job(
            "nested JSON",
            "SELECT sum(len(tags)) AS v FROM {ndjson} GROUP BY request.country",
            lambda pl, ndjson: ndjson.group_by(pl.col("request").struct.field("country")).agg(
                v=pl.col("tags").list.len().sum()
            ),
        ),
        job(
            "one day of 3,600 files",
            "SELECT sum(amount) AS v FROM {hive} WHERE day = DATE '2024-02-14' GROUP BY kind",
            lambda pl, hive: hive.filter(pl.col("day") == datetime.date(2024, 2, 14))
            .group_by("kind")
            .agg(v=pl.col("amount").sum()),
        ),
        export(
            "Parquet to CSV",
            flat,
            "out.csv",
            "FORMAT csv",
            lambda pl, path, events: events.drop("tags").sink_csv(path, lazy=True),
        ),
        export(
            "Parquet to JSON",
            "FROM {events}",
            "out.jsonl",
            "FORMAT jsonl",
            lambda pl, path, events: events.sink_ndjson(path, lazy=True),
        ),
        export(
            "write 100 partitions",
            flat,
            "out",
            "FORMAT parquet, COMPRESSION zstd, PARTITION_BY (country)",
            lambda pl, path, events: events.drop("tags").sink_parquet(
                pl.PartitionBy(path, key="country", include_key=False), mkdir=True, lazy=True
            ),
        ),
    ]


def questions() -> list[Question]:
    return [*joins(), *windows(), *aggregates(), *expressions(), *files()]
