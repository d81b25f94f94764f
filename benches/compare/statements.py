"""The statements suite: scripts of small statements, timed as whole processes.

Everything that a script prints is compared, so all its result columns have names. The scripts have a
fixed length; the size of the suite is the number of rows of the Parquet table.
"""

import os
from collections.abc import Iterable

from generate import pick, write_table
from question import Question

ITEMS = "CREATE TABLE items (id INTEGER, name VARCHAR, price DECIMAL(10, 2), added DATE, stock INTEGER)"
ITEM_TOTALS = (
    "SELECT id % 100 AS bucket, count(*) AS n, max(name) AS name, sum(price) AS price, max(added) AS added,"
    " sum(stock) AS stock FROM items GROUP BY 1"
)
LOAD_ACCOUNTS = "CREATE TABLE accounts AS SELECT * FROM {accounts} WHERE id < 200000"
ACCOUNT_TOTALS = "SELECT branch, count(*) AS n, sum(balance) AS total FROM accounts GROUP BY branch"


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables. Each has its own format, so `form` is not used."""
    import duckdb

    accounts = f"""i AS id, 'owner ' || {pick(0, rows)} AS owner, {pick(1, 1000)} AS branch,
        {pick(2, 1000)} AS balance, DATE '2020-01-01' + (i * 2000 // {rows})::INT AS opened"""
    tables = {"accounts": write_table(folder, "accounts", accounts, rows), "csv": os.path.join(folder, "sample.csv")}
    duckdb.execute(f"COPY (FROM '{tables['accounts']}' WHERE id < 1000) TO '{tables['csv']}'")
    return tables


def script(name: str, *statements: str) -> Question:
    return Question(name, ";\n".join(statements))


def key(number: int, count: int = 200_000) -> int:
    """Scatters consecutive numbers over the keys from 0 to count - 1."""
    return number * 104_729 % count


def insert_items(numbers: Iterable[int]) -> str:
    rows = (
        f"({n}, 'item''s name {key(n)}', {key(n, 900)}.{n % 100:02}, '2024-{1 + n % 12:02}-{1 + n % 28:02}',"
        f" {key(n, 50) if n % 7 else 'NULL'})"
        for n in numbers
    )
    return f"INSERT INTO items VALUES {', '.join(rows)}"


def report_step(number: int) -> list[str]:
    return [
        f"CREATE TABLE step{number} AS SELECT id, price * stock AS worth FROM items WHERE id % 60 = {number}",
        f"CREATE VIEW large{number} AS SELECT * FROM step{number} WHERE worth > 1000",
        f"SELECT count(*) AS n, max(name) AS name, sum(worth) AS worth FROM large{number} JOIN items USING (id)",
        f"DROP VIEW large{number}",
        f"DROP TABLE step{number}",
    ]


def questions() -> list[Question]:
    return [
        script(
            "restore a dump",
            ITEMS,
            *(insert_items(range(start, start + 1000)) for start in range(0, 10_000, 1000)),
            ITEM_TOTALS,
        ),
        script("single-row inserts", ITEMS, *(insert_items([n]) for n in range(600)), ITEM_TOTALS),
        script("constant queries", *(f"SELECT {n} + 1 AS n, upper('step {n}') AS label" for n in range(600))),
        script(
            "mixed script",
            ITEMS,
            insert_items(range(1000)),
            *(statement for n in range(60) for statement in report_step(n)),
        ),
        script(
            "small updates",
            LOAD_ACCOUNTS,
            *(f"UPDATE accounts SET balance = balance + {n} WHERE id = {key(n)}" for n in range(150)),
            ACCOUNT_TOTALS,
        ),
        script(
            "point lookups in memory",
            LOAD_ACCOUNTS,
            *(f"SELECT * FROM accounts WHERE id = {key(n)}" for n in range(300)),
        ),
        script("point lookups in Parquet", *(f"SELECT * FROM {{accounts}} WHERE id = {key(n)}" for n in range(60))),
        script(
            "queries on a small CSV file",
            *(f"SELECT count(*) AS n, max(opened) AS opened FROM {{csv}} WHERE balance > {n * 200}" for n in range(3)),
        ),
    ]
