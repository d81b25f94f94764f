#!/usr/bin/env python3
"""Writes `.cargo/hot-functions.txt`: the functions that ordinary statements call, for the linker to put together.

    python benches/hot_functions.py

It needs valgrind and rustc, and the swath package in PYTHONPATH with a release build of its module that has symbols. Run
it before a release: a function that is new or renamed since stays where it is. The steps go from the most common work
to rarer work, and a function is placed with the first step that calls it.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

CARGO = Path(__file__).resolve().parent.parent / ".cargo"

DATA = """
CREATE TABLE stores AS SELECT i::INT AS store, 'Store number ' || i AS label, ['CA', 'NY', 'TX'][i % 3 + 1] AS state
    FROM range(300) r(i);
CREATE TABLE sales AS SELECT i AS id, (i * 31 % 300)::INT AS store, 'customer-' || i * 7 % 40000 AS customer,
    DATE '2020-01-01' + (i // 200)::INT AS day, TIMESTAMP '2020-01-01' + INTERVAL (i) MINUTE AS at,
    nullif(i % 9, 0)::INT AS units, (i % 9973 / 7)::DECIMAL(12, 2) AS price, i % 997 / 3 AS weight,
    ['web', 'phone', 'counter'][i % 3 + 1] AS channel, i % 4 = 0 AS is_paid FROM range(300000) r(i);
COPY stores TO 'stores.csv';
COPY stores TO 'stores.parquet';
COPY (FROM sales LIMIT 2000) TO 'few.csv';
COPY (FROM sales LIMIT 2000) TO 'few.jsonl';
COPY (FROM sales LIMIT 2000) TO 'few.parquet';
COPY (FROM sales LIMIT 2000) TO 'parts/' (FORMAT parquet, PARTITION_BY (channel));
COPY (FROM sales LIMIT 2000) TO 'delta/' (FORMAT delta);
COPY sales TO 'sales.parquet' (ROW_GROUP_SIZE 50000);
COPY sales TO 'snappy.parquet' (COMPRESSION snappy);
"""

FIRST_LOOK = """
FROM '{0}' LIMIT 10;
SELECT count(*) FROM '{0}';
SELECT customer, price FROM '{0}' WHERE id = 77;
SELECT channel, count(*), sum(weight), avg(units) FROM '{0}' WHERE units > 2 GROUP BY channel ORDER BY channel;
DESCRIBE '{0}';
"""

CHANGES = """
CREATE TABLE t AS FROM 'sales.parquet' LIMIT 30000;
CREATE TABLE k (id BIGINT PRIMARY KEY, name TEXT, total DOUBLE);
CREATE VIEW v AS SELECT id, lower(customer) AS customer, weight * units AS load FROM t;
SELECT 1 + 2, upper('a');
FROM v WHERE id = 5;
SELECT id, day FROM t WHERE customer = 'customer-7' AND units > 1 ORDER BY id LIMIT 3;
SELECT channel, count(*), sum(weight) FROM t WHERE id BETWEEN 5 AND 900 GROUP BY ALL ORDER BY ALL;
INSERT INTO k VALUES (1, 'a', 1.5), (2, 'b', 2);
INSERT INTO k VALUES (2, 'c', 1) ON CONFLICT (id) DO UPDATE SET total = k.total + excluded.total;
SELECT name, customer FROM k JOIN t USING (id) ORDER BY id;
BEGIN; UPDATE t SET weight = weight * 2 WHERE id = 9; DELETE FROM t WHERE id = 10; COMMIT;
PREPARE p AS SELECT customer FROM t WHERE id = $1; EXECUTE p(4);
"""

PROGRAM = """
import swath
connection = swath.connect()
connection.execute("CREATE TABLE t (id BIGINT, name TEXT, total DOUBLE)")
connection.executemany("INSERT INTO t VALUES (?, ?, ?)", [(n, "a", 0.5) for n in range(100)])
for n in range(2):
    connection.execute("INSERT INTO t VALUES (?, ?, ?)", [n, "b", 1.5])
    connection.execute("UPDATE t SET name = ?, total = ? WHERE id = ?", ["c", 2.5, n])
    connection.execute("FROM t WHERE id = ?", [n]).fetchall()
"""

REPORTS = """
CREATE VIEW sales AS FROM 'sales.parquet';
CREATE VIEW stores AS FROM 'stores.parquet';
SELECT state, year(day), sum(price * units), avg(price), min(at), max(customer) FROM sales JOIN stores USING (store)
    WHERE day BETWEEN '2020-03-01' AND DATE '2022-01-01' + INTERVAL 1 MONTH AND channel IN ('web', 'phone')
    GROUP BY ALL ORDER BY 3 DESC LIMIT 10;
SELECT customer, count(*) AS n, count(DISTINCT store) FROM 'snappy.parquet' WHERE customer LIKE '%1%' AND units <> 3
    GROUP BY customer HAVING count(*) > 1 ORDER BY n DESC, customer LIMIT 10;
WITH totals AS (SELECT store, date_trunc('month', at) AS month, sum(price) AS total FROM sales GROUP BY 1, 2)
    SELECT label, month, total - lag(total) OVER w, rank() OVER w, sum(total) OVER (PARTITION BY store)
    FROM totals LEFT JOIN stores USING (store) WHERE total > (SELECT avg(total) FROM totals)
    WINDOW w AS (PARTITION BY store ORDER BY month) ORDER BY 1, 2 LIMIT 100;
SELECT state, channel, sum(CASE WHEN is_paid THEN price ELSE 0 END) / count(*), round(avg(coalesce(units, 0)), 2)
    FROM sales s, stores t WHERE s.store = t.store AND (state = 'CA' OR weight > 100)
    GROUP BY ROLLUP (state, channel) ORDER BY 1, 2;
SELECT count(DISTINCT customer), median(weight), stddev(weight) FROM sales a
    WHERE EXISTS (FROM stores b WHERE b.store = a.store AND substr(label, 14) > '2')
    AND id NOT IN (SELECT id FROM 'few.parquet' WHERE units IS NULL);
SELECT DISTINCT customer || channel, day::VARCHAR FROM sales WHERE id < 500
    UNION ALL SELECT label, state FROM 'stores.csv' ORDER BY 1;
SELECT a.id, b.price FROM sales a JOIN sales b ON a.id = b.id AND a.customer = b.customer JOIN stores c ON c.store = b.store
    WHERE a.price < 2 QUALIFY row_number() OVER (PARTITION BY a.store ORDER BY a.at DESC) = 1;
"""

RARER = """
SUMMARIZE 'few.csv';
SELECT channel, sum(units) FROM 'delta/' GROUP BY 1;
COPY (FROM 'few.csv') TO 'copy.parquet';
COPY (FROM 'few.parquet') TO 'copy.csv';
"""

STORED = "CREATE TABLE t AS FROM 'few.csv'; INSERT INTO t (id) VALUES (1); SELECT count(*), sum(units) FROM t"


def command(sql: str, *flags: str) -> list[str]:
    return ["-m", "swath", "--no-cache", *flags, "-c", sql]


STEPS = [
    command("SELECT 42", "--format", "csv"),
    command("SELECT 42", "--format", "table"),
    *(command(FIRST_LOOK.format(location)) for location in ("few.parquet", "few.csv")),
    command(CHANGES),
    ["-c", PROGRAM],
    command(REPORTS),
    command(FIRST_LOOK.format("parts/") + FIRST_LOOK.format("few.jsonl") + RARER),
    command(STORED, "--catalog", "catalog"),
]


def list_called(step: list[str], directory: str) -> list[str]:
    """The symbols of the functions of the module that a step calls, sorted."""
    profile = Path(directory, "profile")
    flags = ["--tool=callgrind", "--quiet", "--demangle=no", "--compress-strings=no", "--separate-recs=1"]
    valgrind = ["valgrind", *flags, f"--callgrind-out-file={profile}"]
    subprocess.run([*valgrind, sys.executable, *step], cwd=directory, check=True, stdout=subprocess.DEVNULL)
    objects = profile.read_text().split("\nob=")
    own = (part for part in objects if "_swath" in part.partition("\n")[0])
    return sorted({symbol for part in own for symbol in re.findall(r"^fn=(.+)", part, re.MULTILINE)})


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="swath-scratch-") as directory:
        subprocess.run([sys.executable, *command(DATA)], cwd=directory, check=True, stdout=subprocess.DEVNULL)
        symbols = "\n".join(symbol for step in STEPS for symbol in list_called(step, directory))
        link = Path(directory, "link")
        subprocess.run(["rustc", "--edition=2024", CARGO / "link.rs", "-o", link], check=True)
        fingerprints = subprocess.check_output([link, "fingerprints"], input=symbols, text=True)
    (CARGO / "hot-functions.txt").write_text("".join(dict.fromkeys(fingerprints.splitlines(keepends=True))))


if __name__ == "__main__":
    main()
