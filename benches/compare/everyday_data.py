"""The data of the everyday suite: web shop events, and the small tables that they are joined with.

Every value is a hash of the row number, so the files are the same on every run.
"""

import os

PARTS = 10
DAYS = 90


def pick(salt: int, count: int) -> str:
    """SQL for a number from 0 to count - 1."""
    return f"(hash(i * 16 + {salt}) % {count})::BIGINT"


def events(rows: int, start: int, end: int) -> str:
    """A query for the events with ids in a range. Timestamps are distinct and rise with the id."""
    users, step = max(rows // 10, 1), DAYS * 86_400_000_000 // rows
    kinds = "['view', 'click', 'search', 'cart', 'buy', 'refund', 'login', 'logout', 'share', 'rate']"
    return f"""
        SELECT id, ts, user_id, kind, amount, discount, shop, country,
               'user' || user_id || '@mail' || user_id % 50 || '.example' AS email, url, tags
        FROM (SELECT i AS id,
                TIMESTAMP '2024-01-01' + to_microseconds(i * {step} + {pick(0, step)}) AS ts,
                {pick(1, users)} AS user_id,
                {kinds}[1 + {pick(2, 10)}] AS kind,
                {pick(3, 100_000)} / 100 AS amount,
                CASE WHEN {pick(4, 10)} < 3 THEN {pick(5, 50)} END AS discount,
                floor(pow({pick(6, 1_000_000)} / 1e6, 6) * 100_000)::BIGINT AS shop,
                'c' || {pick(7, 100)} AS country,
                'https://shop' || {pick(8, 200)} || '.example/item/' || {pick(9, 100_000)}
                    || '?ref=' || {pick(10, 20)} AS url,
                ['t' || {pick(11, 30)}, 't' || {pick(12, 300)}, 't' || {pick(13, 3000)}]
                    [1:1 + {pick(14, 3)}] AS tags
              FROM range({start}, {end}) AS numbers(i))"""


def make_events(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes only the events, always as Parquet."""
    import duckdb

    directory = os.path.join(folder, "events")
    os.makedirs(directory, exist_ok=True)
    for part in range(PARTS):
        query = events(rows, rows * part // PARTS, rows * (part + 1) // PARTS)
        duckdb.execute(f"COPY ({query}) TO '{directory}/part-{part}.parquet'")
    return {"events": os.path.join(directory, "*.parquet")}


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables. Each has its own format, so `form` is not used."""
    import duckdb

    connection = duckdb.connect()

    def write(query: str, name: str, options: str) -> str:
        path = os.path.join(folder, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        connection.execute(f"COPY ({query}) TO '{path}' ({options})")
        return path

    parts = make_events(folder, rows, form)["events"]
    nested = (
        "SELECT id, ts, user_id, kind, amount, struct_pack(url, country) AS request, tags"
        f" FROM '{parts}'"
    )
    hourly = f"""SELECT kind, TIMESTAMP '2023-06-01' + to_hours(i) AS ts,
                        1 + (hash(i, kind) % 1000) / 1000 AS rate
                 FROM range(8640) AS hours(i), (SELECT DISTINCT kind FROM '{parts}')
                 ORDER BY ts, kind"""
    bands = "SELECT i AS band, i::DOUBLE AS low, (i + 1)::DOUBLE AS high FROM range(1000) AS t(i)"
    promotions = f"""SELECT i AS promotion, 'c' || i % 100 AS country, starts,
                            starts + to_hours(1 + {pick(1, 24)}) AS ends
                     FROM (SELECT i, TIMESTAMP '2024-01-01' + to_minutes({pick(0, DAYS * 1440)})
                           AS starts FROM range(10000) AS t(i))"""
    users = f"""SELECT i AS user_id, 'plan' || {pick(1, 5)} AS plan, 18 + {pick(2, 60)} AS age
                FROM range({rows // 100}, {rows * 11 // 100}) AS t(i)"""
    daily = f"SELECT ts::DATE AS day, shop % 40 AS store, id, kind, amount FROM '{parts}'"
    hive = write(f"{daily} ORDER BY day, store", "hive", "FORMAT parquet, PARTITION_BY (day, store)")
    return {
        "events": parts,
        "ndjson": write(f"{nested} WHERE id % 5 < 2", "events.ndjson", "FORMAT json"),
        "gzipped": write(f"{nested} WHERE id % 10 = 0", "events.ndjson.gz", "FORMAT json"),
        "array": write(f"{nested} WHERE id % 10 = 1", "events.json", "FORMAT json, ARRAY true"),
        "hive": os.path.join(hive, "*", "*", "*.parquet"),
        "rates": write(hourly, "rates.parquet", "FORMAT parquet"),
        "bands": write(bands, "bands.parquet", "FORMAT parquet"),
        "promotions": write(promotions, "promotions.parquet", "FORMAT parquet"),
        "users": write(users, "users.parquet", "FORMAT parquet"),
    }
