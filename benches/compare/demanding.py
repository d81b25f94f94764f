"""The demanding suite: star joins by name, distinct values, quantiles, top rows by key and wide tables."""

import os
import tempfile
from dataclasses import replace
from typing import Any

from generate import pick, write_table
from jobs import SAME, query
from question import Question

OUTPUT = os.path.join(tempfile.gettempdir(), "swath-demanding-output")
PLACES = 1000
PRODUCTS = 13
STEPS = ["view", "search", "cart", "checkout", "pay", "refund"]
WIDE_COLUMNS = 500
FRACTIONS = [0.25, 0.5, 0.9, 0.99]


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables as Parquet, so `form` is not used."""
    users = rows // 25
    email = "'user' || {0} || '@mail' || {0} % 70 || '.example'"
    events = f"""i AS id, TIMESTAMP '2025-01-01' + to_microseconds(i * {365 * 86_400_000_000 // rows}) AS ts,
        ts::DATE AS day, {pick(0, users)} AS user_id, {email.format("user_id")} AS email,
        printf('10.%d.%d.%d', {pick(1, 8)}, {pick(2, 256)}, {pick(3, 256)}) AS address,
        'location number ' || {pick(4, PLACES)} AS place, 'product ' || {pick(5, PRODUCTS)} AS product,
        {STEPS}[1 + {pick(6, len(STEPS))}] AS step, {pick(7, 10_000_000)} / 100 AS amount,
        {{'system': 'os ' || {pick(8, 6)}, 'browser': 'browser ' || {pick(9, 9)}}} AS device,
        {{'country': 'country ' || {pick(10, 60)}, 'zone': {pick(11, 24)}}} AS origin"""
    # Small ranks are much more frequent than large ones.
    rank = f"floor(pow({rows}, {pick(0, 1_000_000)} / 1000000))::BIGINT"
    visits = f"""{pick(1, rows // 3)} AS user_id,
        CASE WHEN {pick(2, 3)} = 0 THEN 'how to find ' || md5({rank}::VARCHAR)[:8 + {rank} % 20] ELSE '' END AS phrase,
        'https://www.shop' || {rank} % 900 || '.example/catalog/' || md5({rank}::VARCHAR) || '?page=' || {pick(3, 3)} AS url"""
    prices = f"""'product ' || i // 2 AS product, DATE '2025-01-01' + (i % 2 * 180)::INT AS first_day,
        first_day + (179 + i % 2 * 20)::INT AS last_day, 1 + {pick(0, 90)} AS price"""
    wide = ", ".join(f"{pick(number, 100_000)} / 10 AS c{number}" for number in range(WIDE_COLUMNS))
    places = f"'location number ' || i AS place, 'city ' || {pick(0, 80)} AS city"
    return {
        "events": write_table(folder, "events", events, rows),
        "visits": write_table(folder, "visits", visits, rows * 2),
        "users": write_table(folder, "users", f"{email.format('i')} AS email, i % 5 AS tier", users, parts=1),
        "places": write_table(folder, "places", places, PLACES, parts=1),
        "prices": write_table(folder, "prices", prices, 2 * PRODUCTS, parts=1),
        "wide": write_table(folder, "wide", wide, rows // 100),
    }


def star_joins() -> list[Question]:
    return [
        query(
            "star join by name",
            """SELECT city, count(*), sum(total) FROM (
                   SELECT day, city, sum(amount) AS total FROM {events} JOIN {places} USING (place) GROUP BY day, city)
               GROUP BY city""",
        ),
        query(
            "star join by name and dates",
            """SELECT e.product, count(*), sum(e.amount * p.price) FROM {events} AS e
               JOIN {prices} AS p ON e.product = p.product AND e.day BETWEEN p.first_day AND p.last_day GROUP BY 1""",
        ),
    ]


def distinct_values() -> list[Question]:
    funnel = ", ".join(f"count(DISTINCT CASE WHEN step = '{step}' THEN user_id END)" for step in STEPS)
    flat = "day, user_id, email, address, place, product, step, amount"
    return [
        query("distinct phrases", "SELECT count(DISTINCT phrase) FROM {visits}", chdb=SAME),
        query(
            "distinct users of each phrase",
            """SELECT phrase, count(DISTINCT user_id) AS users FROM {visits} WHERE phrase <> ''
               GROUP BY phrase ORDER BY users DESC, phrase LIMIT 10""",
            chdb=SAME,
        ),
        query(
            "distinct rows",
            f"""SELECT count(*), max(email), max(address), max(place), max(product), max(step), sum(amount), max(day),
                       sum(user_id) FROM (SELECT DISTINCT {flat} FROM {{events}})""",
        ),
        query(
            "two distinct counts by day",
            "SELECT day, count(DISTINCT user_id), count(DISTINCT address) FROM {events} GROUP BY day",
            lambda pl, events: events.group_by("day").agg(pl.n_unique("user_id", "address")),
        ),
        query(
            "two distinct counts in three groups",
            "SELECT id % 3, count(DISTINCT email), count(DISTINCT address) FROM {events} GROUP BY 1",
        ),
        query("funnel", f"SELECT month(day), {funnel} FROM {{events}} GROUP BY 1", chdb=SAME),
        query(
            "distinct count in grouping sets",
            """SELECT count(*), sum(users), sum(total) FROM (
                   SELECT count(DISTINCT user_id) AS users, sum(amount) AS total FROM {events}
                   GROUP BY GROUPING SETS ((product, step), (product), (step), (day), ()))""",
            chdb=SAME,
        ),
        query(
            "frequent URLs",
            "SELECT url, count(*) AS hits FROM {visits} GROUP BY url ORDER BY hits DESC, url LIMIT 10",
            chdb=SAME,
        ),
    ]


def top_rows() -> list[Question]:
    def largest(pl: Any, events: Any, users: Any) -> Any:
        top = events.group_by("email").agg(pl.col("amount").top_k(3)).explode("amount")
        return users.join(top, on="email").group_by("tier").agg(pl.len(), pl.sum("amount"))

    path = os.path.join(OUTPUT, "latest.parquet")
    columns = ["id", "ts", "day", "user_id", "email", "address", "place", "product", "step", "amount"]
    latest = query(
        "latest rows, exported",
        f"""COPY (SELECT {", ".join(columns)} FROM {{events}}
                  QUALIFY row_number() OVER (PARTITION BY user_id ORDER BY ts DESC) = 1)
            TO '{path}' (FORMAT parquet, COMPRESSION zstd)""",
        lambda pl, events: events.select(columns)
        .filter(pl.col("ts") == pl.col("ts").max().over("user_id"))
        .sink_parquet(path, lazy=True),
    )
    return [
        query(
            "largest rows by LATERAL",
            """SELECT tier, count(*), sum(amount) FROM {users} AS u,
                   LATERAL (SELECT amount FROM {events} AS e WHERE e.email = u.email ORDER BY amount DESC LIMIT 3)
               GROUP BY tier""",
            largest,
        ),
        replace(latest, output=OUTPUT, check=f"SELECT count(*), sum(id), sum(length(address)) FROM '{path}'"),
    ]


def questions() -> list[Question]:
    quantiles = ", ".join(f"quantile_cont(amount, {fraction})" for fraction in FRACTIONS)
    return [
        *star_joins(),
        *distinct_values(),
        *top_rows(),
        query(
            "four quantiles",
            f"SELECT product, {quantiles} FROM {{events}} GROUP BY product",
            lambda pl, events: events.group_by("product").agg(
                pl.quantile("amount", fraction, "linear").alias(str(fraction)) for fraction in FRACTIONS
            ),
        ),
        query(
            "two aggregates of each column",
            "SELECT avg(COLUMNS(*)), max(COLUMNS(*)) FROM {wide}",
            lambda pl, wide: wide.select(pl.all().mean(), pl.all().max().name.prefix("max ")),
        ),
        query(
            "group by struct fields",
            "SELECT device.system, device.browser, origin.country, count(*), sum(amount) FROM {events} GROUP BY ALL",
        ),
    ]
