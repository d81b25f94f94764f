"""The ordinary suite: five everyday jobs in which a peer was twice as fast, and three others of their kinds.

Unlike those of the demanding suite, its keys are sparse and its rows are in no order.
"""

import os
import tempfile
from dataclasses import replace
from typing import Any

from generate import pick, write_table
from jobs import query
from question import Question

OUTPUT = os.path.join(tempfile.gettempdir(), "swath-ordinary-output")
WIDE_COLUMNS = 500
ACCOUNTS = 20_000


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables as Parquet, so `form` is not used."""
    users = rows // 10
    email = "md5({0}::VARCHAR)[:6 + {0} % 7] || '.' || {0} || '@mail' || {0} % 40 || '.example'"
    events = f"""DATE '2025-03-01' + {pick(0, 90)}::INT AS day, {pick(1, users)} AS person,
        (hash(person) >> 1)::BIGINT AS uid, {email.format("person")} AS email, {pick(2, 10_000_000)} / 100 AS amount,
        ['web', 'shop', 'phone'][1 + {pick(3, 3)}] AS channel"""
    wide = ", ".join(
        f"{pick(number, 1_000_000_000)}{' / 1000' if number % 2 else ''} AS c{number}" for number in range(WIDE_COLUMNS)
    )
    ledger = f"""i AS id, {pick(0, ACCOUNTS)} AS account, ['EUR', 'USD', 'GBP', 'CHF'][1 + {pick(1, 4)}] AS currency,
        ({pick(2, 10_000_000)} / 100)::DECIMAL(18, 2) AS amount, ({pick(3, 1000)} / 100)::DECIMAL(9, 2) AS fee,
        ({pick(4, 20_000)} / 10000)::DECIMAL(12, 4) AS rate, DATE '2025-01-01' + {pick(5, 365)}::INT AS booked"""
    changes = f"""'acct-' || md5({pick(0, rows // 10)}::VARCHAR)[:16] AS account_id,
        TIMESTAMP '2025-01-01' + to_seconds({pick(1, 30_000_000)}) AS changed, i AS sequence,
        ['insert', 'update', 'update', 'delete'][1 + {pick(2, 4)}] AS operation, 'Customer ' || {pick(3, rows)} AS name,
        'city ' || {pick(4, 900)} AS city, {pick(5, 10_000_000)} / 100 AS balance, {pick(6, 5)}::INT AS tier,
        {pick(7, 2)} = 0 AS is_active, DATE '2015-01-01' + {pick(8, 3650)}::INT AS opened"""
    return {
        "events": write_table(folder, "events", events, rows),
        "users": write_table(folder, "users", f"{email.format('i')} AS email, {pick(0, 100)} AS score", users, parts=1),
        "wide": write_table(folder, "wide", wide, rows // 25, parts=1),
        "ledger": write_table(folder, "ledger", ledger, rows),
        "changes": write_table(folder, "changes", changes, rows * 2 // 5),
    }


def largest_rows() -> Question:
    def largest(pl: Any, events: Any, users: Any) -> Any:
        pairs = users.filter(pl.col("score") < 20).join(events.select("email", "amount"), on="email")
        top = pairs.group_by("email", "score").agg(pl.col("amount").top_k(3).sum())
        return top.group_by("score").agg(pl.sum("amount"))

    sql = """SELECT score, sum(amount) FROM {users} AS u,
                 LATERAL (SELECT amount FROM {events} AS e WHERE e.email = u.email ORDER BY amount DESC LIMIT 3)
             WHERE u.score < 20 GROUP BY score"""
    return query("largest rows of some users", sql, largest)


def updates() -> Question:
    statements = [
        "CREATE TABLE t AS FROM {ledger}",
        *(f"UPDATE t SET amount = -amount WHERE account = {number * 1777}" for number in range(10)),
        "UPDATE t SET fee = fee + 1 WHERE currency = 'CHF'",
        "DELETE FROM t WHERE booked < DATE '2025-01-15'",
        "SELECT count(*), sum(amount), sum(fee), sum(rate) FROM t",
    ]
    return query("updates of a table in memory", ";\n".join(statements))


def latest_rows() -> Question:
    def latest(pl: Any, changes: Any) -> Any:
        rows = changes.sort("changed", "sequence", descending=True).unique("account_id", keep="first")
        return rows.filter(pl.col("operation") != "delete").sink_parquet(path, lazy=True)

    path = os.path.join(OUTPUT, "latest.parquet")
    sql = f"""COPY (SELECT * EXCLUDE (n) FROM (
                  SELECT *, row_number() OVER (PARTITION BY account_id ORDER BY changed DESC, sequence DESC) AS n
                  FROM {{changes}}) WHERE n = 1 AND operation <> 'delete')
              TO '{path}' (FORMAT parquet, COMPRESSION zstd)"""
    check = f"SELECT count(*), sum(sequence), sum(length(name)), sum(tier) FROM '{path}'"
    return replace(query("latest rows, exported", sql, latest), output=OUTPUT, check=check)


def questions() -> list[Question]:
    return [
        largest_rows(),
        query(
            "two aggregates of each column",
            "SELECT avg(COLUMNS(*)), max(COLUMNS(*)) FROM {wide}",
            lambda pl, wide: wide.select(pl.all().mean(), pl.all().max().name.prefix("max ")),
        ),
        query(
            "two distinct counts by day",
            "SELECT day, count(DISTINCT uid), count(DISTINCT email) FROM {events} GROUP BY day",
            lambda pl, events: events.group_by("day").agg(pl.n_unique("uid", "email")),
        ),
        updates(),
        latest_rows(),
        query(
            "distinct counts of all rows",
            "SELECT count(DISTINCT account_id), count(DISTINCT name), count(DISTINCT city) FROM {changes}",
            lambda pl, changes: changes.select(pl.n_unique("account_id", "name", "city")),
        ),
        query(
            "median of each channel",
            "SELECT channel, median(amount), count(DISTINCT uid) FROM {events} GROUP BY channel",
            lambda pl, events: events.group_by("channel").agg(pl.median("amount"), pl.n_unique("uid")),
        ),
        query(
            "join by address",
            "SELECT score, count(*), sum(amount) FROM {events} JOIN {users} USING (email) GROUP BY score",
            lambda pl, events, users: events.join(users, on="email").group_by("score").agg(pl.len(), pl.sum("amount")),
        ),
    ]
