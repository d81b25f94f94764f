"""The queries and datasets of the `memory`, `s3` and `cluster` suites.

Large results are reduced to a row count and a sum. Joins compare columns of different tables, so
that an engine cannot reduce those columns before the join.
"""

import datetime
import os
import tempfile
from typing import Any

from everyday import BY_USER, job
from question import Question

OUTPUT = os.path.join(tempfile.gettempdir(), "swath-sorted-output")

# The generator, size and format of each dataset of a suite.
TPCH = ("tpch", 3, "parquet")
SHARED = [("everyday", 5_000_000, "parquet"), ("h2o", 10_000_000, "csv")]
DATASETS = {
    "memory": [TPCH, ("events", 15_000_000, "parquet")],
    "s3": [("tpch", 1, "parquet"), *SHARED],
    "cluster": [TPCH, *SHARED],
}


def sort() -> Question:
    """The rows are written to a local file, whose check depends on their order."""
    path = os.path.join(OUTPUT, "sorted.parquet")
    return Question(
        "sort",
        "COPY (SELECT id, email, amount FROM {events} ORDER BY email, id)"
        f" TO '{path}' (COMPRESSION snappy)",
        polars=lambda pl, events: events.select("id", "email", "amount")
        .sort("email", "id")
        .sink_parquet(path, compression="snappy", lazy=True),
        output=OUTPUT,
        check="SELECT count(*), sum(id * file_row_number), sum(length(email)), sum(amount)"
        f" FROM read_parquet('{path}', file_row_number = true)",
    )


def skewed_join() -> Question:
    """Almost half of the rows of the smaller input have the same key."""

    def frames(pl: Any, events: Any) -> Any:
        parent = pl.when(pl.col("shop") < 1000).then(0).otherwise(pl.col("id") + 1)
        half = events.filter(pl.col("id") % 2 == 0).select("url", parent=parent)
        joined = events.join(half, left_on="id", right_on="parent")
        return joined.select(v=pl.col("url") < pl.col("url_right"))

    sql = """SELECT (a.url < b.url)::INT AS v FROM {events} AS a
             JOIN (SELECT url, CASE WHEN shop < 1000 THEN 0 ELSE id + 1 END AS parent
                   FROM {events} WHERE id % 2 = 0) AS b ON a.id = b.parent"""
    return job("skewed-join", sql, frames)


def three_table_join() -> Question:
    def frames(pl: Any, lineitem: Any, orders: Any, customer: Any) -> Any:
        buyers = customer.filter(pl.col("c_mktsegment") == "MACHINERY")
        bought = orders.join(buyers, left_on="o_custkey", right_on="c_custkey")
        items = lineitem.join(bought, left_on="l_orderkey", right_on="o_orderkey")
        late = items.filter(pl.col("l_shipdate") > pl.col("o_orderdate") + pl.duration(days=60))
        return late.group_by("c_nationkey").agg(pl.len(), pl.col("l_quantity").sum())

    sql = """SELECT c_nationkey, count(*), sum(l_quantity) FROM {lineitem}
             JOIN {orders} ON l_orderkey = o_orderkey JOIN {customer} ON o_custkey = c_custkey
             WHERE c_mktsegment = 'MACHINERY' AND l_shipdate > o_orderdate + 60 GROUP BY ALL"""
    return Question("three-table-join", sql, polars=frames)


SIX_TABLE_JOIN = Question(
    "six-table-join",
    """SELECT n_name, count(*), sum(l_extendedprice - ps_supplycost * l_quantity),
              sum((o_comment < ps_comment)::INT), sum((c_address < s_address)::INT)
       FROM {lineitem} JOIN {orders} ON l_orderkey = o_orderkey
       JOIN {partsupp} ON l_partkey = ps_partkey AND l_suppkey = ps_suppkey
       JOIN {customer} ON o_custkey = c_custkey JOIN {supplier} ON l_suppkey = s_suppkey
       JOIN {nation} ON s_nationkey = n_nationkey GROUP BY ALL""",
)
OUTER_JOIN = job(
    "outer-join",
    """SELECT coalesce((l_comment < o_comment)::INT, 2) AS v FROM {orders}
       LEFT JOIN {lineitem} ON l_orderkey = o_orderkey AND l_quantity > 25""",
    None,
)
GROUP_STRINGS = job(
    "group-strings", "SELECT max(amount) AS v FROM {events} GROUP BY email, country", None
)
TWO_DISTINCT = Question(
    "two-distinct",
    "SELECT country, count(DISTINCT email), count(DISTINCT shop) FROM {events} GROUP BY ALL",
)
MEDIAN = job(
    "median",
    "SELECT median(amount) AS v FROM {events} GROUP BY user_id",
    lambda pl, events: events.group_by("user_id").agg(v=pl.col("amount").median()),
)
WINDOW = job(
    "window",
    f"""SELECT sum(shop) OVER w + (lag(kind) OVER w = kind)::INT AS v
        FROM {{events}} WINDOW w AS ({BY_USER})""",
    None,
)
AGGREGATE = Question(
    "aggregate",
    "SELECT kind, count(*), avg(amount), sum(discount) FROM {events} GROUP BY ALL",
    polars=lambda pl, events: events.group_by("kind").agg(
        pl.len(), pl.col("amount").mean(), pl.col("discount").sum()
    ),
)
LOOKUP = job(
    "lookup",
    "SELECT length(url) + shop AS v FROM {events} WHERE user_id = 42",
    lambda pl, events: events.filter(pl.col("user_id") == 42).select(
        v=pl.col("url").str.len_chars() + pl.col("shop")
    ),
)
PARTITIONS = job(
    "partitions",
    "SELECT max(amount) AS v FROM {hive} WHERE day >= DATE '2024-03-29' GROUP BY store",
    lambda pl, hive: hive.filter(pl.col("day") >= datetime.date(2024, 3, 29))
    .group_by("store")
    .agg(v=pl.col("amount").max()),
)
CSV = Question(
    "csv",
    "SELECT id1, count(*), sum(v1) FROM {t} GROUP BY ALL",
    polars=lambda pl, t: t.group_by("id1").agg(pl.len(), pl.col("v1").sum()),
)
JSON = Question(
    "json",
    "SELECT kind, count(*), sum(user_id) FROM {ndjson} GROUP BY ALL",
    polars=lambda pl, ndjson: ndjson.group_by("kind").agg(pl.len(), pl.col("user_id").sum()),
)

COMMON = [MEDIAN, sort(), skewed_join()]
LARGE_STATE = [GROUP_STRINGS, TWO_DISTINCT, WINDOW, *COMMON]
QUESTIONS = {
    "memory": [*LARGE_STATE, OUTER_JOIN, SIX_TABLE_JOIN],
    "s3": [AGGREGATE, LOOKUP, PARTITIONS, CSV, JSON, *COMMON, three_table_join()],
    "cluster": [AGGREGATE, CSV, *LARGE_STATE, three_table_join()],
}
