#!/usr/bin/env python3
"""Asks another engine the questions of the slt files and compares its answers with the ones written there.

    python3 fuzz/agree.py [--peer DuckDB|DataFusion|PostgreSQL] [--dsn DSN] [FILE...]

An answer that is another one there on purpose says so: a comment above the question names the engine and the
reason. What it has no answer to is counted, and is no difference. Run from the project's root.
Needs: pip install duckdb pytz, or datafusion, or psycopg and the DSN of a database that may be emptied.
"""

import argparse
import ctypes
import datetime
import os
import pathlib
import re
import sys
import threading
from decimal import Decimal

FILES = "testdata/slt/**/*.slt"
SECONDS = {"mons": 30 * 86400, "days": 86400, "hours": 3600, "mins": 60, "secs": 1}
INTERVAL = "".join(rf"(?: (-?\d+(?:\.\d+)?) {unit}\b)?" for unit in SECONDS)
TIMEOUT_SECONDS = 2
CHANGED_TABLE = r"(?im)^(?:INSERT INTO|UPDATE|DELETE FROM|MERGE INTO) (?:\w+\.)*(\w+)"


def records(text, peer):
    """The records of an slt file that are for this peer: (comment, head, sql, expected rows)."""
    comment = []
    for block in re.split(r"\n\n+", text):
        lines = block.split("\n")
        skipped = False
        while lines and lines[0].startswith(("#", "skipif ", "onlyif ")):
            line = lines.pop(0)
            if line.startswith("#"):
                comment.append(line)
            else:
                skipped |= line.startswith("skipif") == (line.split()[1].lower() == peer.lower())
        if not lines or not lines[0]:
            continue
        head, *body = lines
        sql, _, expected = "\n".join(body).partition("\n----")
        if not skipped:
            yield "\n".join(comment), head, sql, [row for row in expected.split("\n") if row]
        comment = []


def length(*counts):
    """An interval by its length, as SQL compares it: Python is not told of its months and days by every peer."""
    seconds = sum(Decimal(count or 0) * unit for count, unit in zip(counts, SECONDS.values()))
    return f"{'-' * (seconds < 0)}PT{abs(seconds).normalize():f}S"


def shown(value):
    """A value as it is compared: numbers by their size, texts by their words."""
    if value is None:
        return "NULL"
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, float) and value != value:
        return "NaN"
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, datetime.datetime) and value.tzinfo:
        return value.isoformat().replace("+00:00", "Z")
    if isinstance(value, datetime.timedelta):
        return length(0, value.days, 0, 0, value.seconds + Decimal(value.microseconds) / 10**6)
    if hasattr(value, "months"):
        return length(value.months, value.days, 0, 0, Decimal(value.nanoseconds) / 10**9)
    if isinstance(value, list) and value and all(type(item) is tuple for item in value):
        value = dict(value)
    if isinstance(value, tuple):
        value = {f"c{position}": item for position, item in enumerate(value)}
    if isinstance(value, list):
        return "[" + ", ".join(shown(item) for item in value) + "]"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key}: {shown(item)}" for key, item in value.items()) + "}"
    return str(value)


def comparable(row):
    """Numbers and intervals of a row without the ways of writing them."""
    def plain(match):
        number = float(match.group())
        return f"{number:.10g}"

    row = re.sub(r"(\d\d:\d\d:\d\d(?:\.\d+)?[-+]\d\d)(?![:\d])", r"\1:00", row).replace("[", "[ ")
    words = re.sub(INTERVAL, lambda match: match.group() and " " + length(*match.groups()), " " + row)
    words = words.replace("[ ", "[")
    words = re.sub(r"(?<![\w.:-])-?\d+(\.\d+)?([eE][-+]?\d+)?(?![\w.:-])", plain, words.strip())
    words = re.sub(r"(\d\d:\d\d:\d\d)(?:(\.\d*[1-9])0*|\.0+)", r"\1\2", words)
    return re.sub(r"\s+", " ", words.replace("T00:00:00", " 00:00:00"))


def shortest_real(value):
    """A REAL with the fewest digits that identify it. Python widens it to a double, which adds digits."""
    candidates = (float(f"{value:.{digits}g}") for digits in range(1, 10))
    return next((short for short in candidates if ctypes.c_float(short).value == value), value)


def duckdb(_):
    os.environ["TZ"] = "UTC"
    import duckdb

    connection = duckdb.connect()

    def rows(sql):
        timer = threading.Timer(TIMEOUT_SECONDS, connection.interrupt)
        timer.start()
        try:
            found = connection.execute(sql).fetchall()
        finally:
            timer.cancel()
            timer.join()
        reals = [str(column[1]) == "FLOAT" for column in connection.description or []]
        return [[shortest_real(value) if real and value else value for real, value in zip(reals, row)] for row in found]

    return rows


def datafusion(_):
    from datafusion import SessionContext

    context = SessionContext()

    def rows(sql):
        batches = context.sql(sql).collect()
        return [row for batch in batches for row in zip(*(column.to_pylist() for column in batch.columns))]

    return rows


def postgresql(dsn):
    import psycopg

    connection = psycopg.connect(dsn, autocommit=True)
    connection.execute("DROP SCHEMA public CASCADE")
    connection.execute("CREATE SCHEMA public")

    def rows(sql):
        cursor = connection.execute(sql)
        return cursor.fetchall() if cursor.description else []

    return rows


PEERS = {"DuckDB": duckdb, "DataFusion": datafusion, "PostgreSQL": postgresql}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--peer", choices=PEERS, default="DuckDB")
    parser.add_argument("--dsn", default="")
    parser.add_argument("files", nargs="*")
    asked = parser.parse_args()
    names = asked.files or sorted(str(path) for path in pathlib.Path(".").glob(FILES))
    same, refused, explained, different = 0, 0, 0, 0
    for name in names:
        answer = PEERS[asked.peer](asked.dsn)
        stale = set()  # tables that lack a change, because the peer refused it
        for comment, head, sql, expected in records(pathlib.Path(name).read_text(), asked.peer):
            kind, *rest = head.split()
            if rest and rest[0] == "error":
                continue
            try:
                found = [" ".join(shown(value) for value in row) for row in answer(sql)]
            except BaseException as error:  # whatever it is, it is no answer
                if isinstance(error, KeyboardInterrupt):
                    raise
                refused += kind == "query"
                stale.update(re.findall(CHANGED_TABLE, sql.lower()))
                continue
            if kind != "query":
                continue
            found, wanted = [[comparable(row) for row in rows] for rows in (found, expected)]
            if "rowsort" in rest:
                found, wanted = sorted(found), sorted(wanted)
            if found == wanted:
                same += 1
            elif asked.peer in comment:
                explained += 1
            elif stale.intersection(re.findall(r"\w+", sql.lower())):
                refused += 1
            else:
                different += 1
                print(f"-- {name}\n{sql}\n   here:   {wanted}\n   there:  {found}\n")
    print(f"{asked.peer}: {same} answers agree, {explained} differ for the reason given, {different} differ; "
          f"it has none to {refused}")
    return min(different, 1)


if __name__ == "__main__":
    sys.exit(main())
