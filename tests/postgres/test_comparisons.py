"""Each type in each kind of comparison gives the result of PostgreSQL, or an error."""

import psycopg
import pytest
from support import error, literal, name, rows

# The order of their text is not that of the values. Where a type allows it, two of them are equal.
ORDERED = {
    "bool": ["true", "false", "yes"],
    "int2": [10, 9, -1, 9],
    "int4": [10, 9, -1, 9],
    "int8": [10, 9, -1, 9],
    "oid": [10, 9, 9],
    "float4": [10, 9.5, "-0", 0],
    "float8": [10, 9.5, "-0", 0],
    "numeric": ["523.06", "90.24", "1.0", "1.000", "-0.125"],
    "numeric(10,2)": ["523.06", "90.24", "90.240"],
    "money": ["1000", "90.24", "-5", "$1,000.00"],
    "date": ["2024-01-02", "10000-01-01", "0044-03-15 BC", "2024-01-02"],
    "time": ["10:00", "9:00", "09:00:00.0"],
    "timestamp": ["2024-01-02 9:00", "10000-01-01", "2024-01-02 09:00:00"],
    "timestamptz": ["2024-01-02 10:00+05", "2024-01-02 09:00+00", "2024-01-02 05:00+00"],
    "interval": ["10 days", "9 days", "1 mon", "30 days", "720 hours"],
    "uuid": ["F" * 32, "0" * 32, "f" * 32],
    "bytea": [r"\x80", r"\x7f00", r"\x80"],
    "text": ["b", "B", "é", "b"],
    "varchar": ["b", "b ", "a"],
    "char(4)": ["b", "b ", "a"],
    "name": ["b", "B", "b"],
    "size": ["small", "large", "medium", "small"],
    "amount": ["523.06", "90.24", "90.240"],
    "int4[]": ["{10}", "{9,1}", "{9}", "{9}"],
    "numeric[]": ["{10}", "{9.5}", "{9.50}"],
    "size[]": ["{small}", "{large}", "{medium}", "{small}"],
}
# Those that arrive as text. A comparison may be refused.
TEXTUAL = {
    "jsonb": ["10", "9", '{"a": 1.0}', '{"a": 1.00}'],
    "json": ["10", "9"],
    "citext": ["b", "B", "a", "C"],
    "inet": ["10.0.0.1", "9.0.0.1", "9.0.0.1/32"],
    "inet[]": ["{10.0.0.1}", "{9.0.0.1}", "{9.0.0.1/32}"],
    "cidr": ["10/8", "9.0.0.0/8", "10.0.0.0/8"],
    "macaddr": ["AA-00-00-00-00-00", "09:00:00:00:00:00", "aa:00:00:00:00:00"],
    "varbit": ["10", "011", "10"],
    '"char"': ["\\377", "a", "a"],
    "timetz": ["10:00+05", "09:00+00", "05:00+00"],
    "int4range": ["[10,11]", "[9,10)", "[10,12)", "empty"],
    "numrange": ["[10,11.0)", "[9,10)", "[10,11.00)"],
    "daterange": ["[2024-01-02,2024-01-02]", "(,2024-01-01)", "[2024-01-02,2024-01-03)"],
    "tstzrange": ["[2024-01-02 10:00+05,)", "(,)", "[2024-01-02 05:00+00,)"],
    "int4multirange": ["{[10,11]}", "{[9,10)}", "{[10,12)}"],
    "pg_lsn": ["10/0", "9/0", "09/00"],
    "xid8": [10, 9, 9],
    "tid": ["(10,1)", "(9,1)", "(9,1)"],
    "regclass": ["pg_type", "pg_class", "pg_catalog.pg_type"],
    "oidvector": ["10", "9", "9"],
    "tsvector": ["b a", "c", "a b"],
    "box": ["(0,0),(1,4)", "(0,0),(2,2)", "(0,0),(10,10)"],
    "circle": ["<(0,0),10>", "<(0,0),9>", "<(1,1),9>"],
    "pair": ["(10,1.0)", "(9,1)", "(10,1.00)"],
}
USER_TYPES = """
CREATE EXTENSION citext;
CREATE TYPE size AS ENUM ('small', 'large');
ALTER TYPE size ADD VALUE 'medium' BEFORE 'large';
CREATE TYPE pair AS (number int, weight numeric);
CREATE DOMAIN amount AS numeric;
"""
# Each gives ids or counts, which both systems show alike.
COMPARISONS = {
    "ORDER BY": "SELECT id FROM {table} ORDER BY v NULLS LAST, id",
    "ORDER BY in a window": "SELECT rank() OVER (ORDER BY v DESC NULLS FIRST) FROM {table} ORDER BY id",
    "max": "SELECT id FROM {table} WHERE v = (SELECT max(v) FROM {table}) ORDER BY id",
    "=": "SELECT id FROM {table} WHERE v = {value} ORDER BY id",
    "<": "SELECT id FROM {table} WHERE v < {value} ORDER BY id",
    "a join": "SELECT a.id, b.id AS other FROM {table} a JOIN {table} b ON a.v = b.v ORDER BY 1, 2",
    "GROUP BY": "SELECT min(id), count(*) FROM {table} GROUP BY v ORDER BY 1",
    "DISTINCT": "SELECT count(DISTINCT v) FROM {table}",
}
SUMMED = ["int2", "int4", "int8", "float4", "float8", "numeric", "numeric(10,2)", "money", "amount"]


def table(kind):
    return name(f"{kind}_values")


@pytest.fixture(scope="module")
def db(server):
    with server.create_database() as database:
        database.execute(USER_TYPES)
        database.execute(f"ALTER DATABASE {database.name} SET TimeZone = 'UTC'; SET TimeZone = 'UTC'")
        for kind, values in (ORDERED | TEXTUAL).items():
            items = ", ".join(f"({id}, {value})" for id, value in enumerate([*map(literal, values), "NULL"]))
            database.execute(f"CREATE TABLE {table(kind)} (id int, v {kind}); INSERT INTO {table(kind)} VALUES {items}")
        yield database


def on_the_server(db, query):
    """`None` if the type has no such comparison, or no such literal."""
    try:
        return db.execute(query).fetchall()
    except (psycopg.ProgrammingError, psycopg.DataError, psycopg.NotSupportedError):
        return None


@pytest.mark.parametrize("kind", ORDERED | TEXTUAL)
def test_a_comparison_gives_the_result_of_the_server_or_an_error(db, swath, kind):
    value = literal((ORDERED | TEXTUAL)[kind][0])
    ours = [query.format(table=f"pg.{table(kind)}", value=value) for query in COMPARISONS.values()]
    for (comparison, query), result in zip(COMPARISONS.items(), swath.run_each([db.attach], ours)):
        expected = on_the_server(db, query.format(table=table(kind), value=value))
        if "error" not in result:
            assert expected in [None, rows(result)], comparison
        elif kind in TEXTUAL:
            assert "`v`" in error(result) and result["hints"], comparison
        else:
            # Our literals of lists are written in another way.
            assert kind.endswith("[]") and comparison in ["=", "<"], error(result)


def test_a_sum_is_that_of_the_server_or_an_error(db, swath):
    kinds = [*ORDERED, *TEXTUAL]
    results = swath.run_each([db.attach], [f"SELECT sum(v) FROM pg.{table(kind)}" for kind in kinds])
    for kind, result in zip(kinds, results):
        if kind in SUMMED:
            assert rows(result) == db.execute(f"SELECT sum(v)::numeric::float8 FROM {table(kind)}").fetchall(), kind
        elif kind in TEXTUAL:
            assert "error" in result, kind


def test_a_copy_in_parquet_has_the_same_values(db, swath):
    kinds = [kind for kind in ORDERED | TEXTUAL if kind != "interval"]
    statements = []
    for number, kind in enumerate(kinds):
        statements += [
            f"COPY (FROM pg.{table(kind)}) TO '{number}.parquet'",
            f"SELECT v FROM pg.{table(kind)} ORDER BY id",
            f"SELECT v FROM '{number}.parquet' ORDER BY id",
        ]
    results = swath.run(db.attach, *statements)[1:]
    for kind, read, copied in zip(kinds, results[1::3], results[2::3], strict=True):
        assert rows(copied) == rows(read), kind


def test_the_hint_of_a_refusal_works(db, swath):
    refusal = swath.error(db.attach, "SELECT id FROM pg.inet_values ORDER BY v")
    assert 'as it is written: "v"::VARCHAR' in refusal
    assert swath.rows(db.attach, 'SELECT id FROM pg.inet_values ORDER BY "v"::VARCHAR, id') == [(0,), (1,), (2,), (3,)]
    hinted = refusal.split("to order it on the server: ")[1].replace("'database'", "'pg'").replace("...", "inet_values")
    assert swath.rows(db.attach, f"SELECT id FROM {hinted} ORDER BY position, id") == [(1,), (2,), (0,), (3,)]


def test_what_compares_like_the_server_is_not_refused(db, swath):
    db.execute("""CREATE TABLE visits AS SELECT '9.0.0.1'::inet AS address, 'Ann'::citext AS visitor,
        '{"page": "home"}'::jsonb AS event FROM generate_series(1, 2)""")
    queries = [
        "SELECT count(*) FROM pg.visits WHERE address = '9.0.0.1'",
        "SELECT count(*) FROM pg.visits WHERE visitor = 'Ann'",
        "SELECT count(*) FROM pg.visits WHERE lower(visitor) = 'ann'",
        "SELECT count(*) FROM pg.visits WHERE event->>'page' = 'home' AND address LIKE '9.%'",
        "SELECT count(*) FROM pg.visits WHERE event <> 'home' AND event = '{\"page\": \"home\"}'",
        "SELECT count(*) FROM pg.visits GROUP BY address, visitor, event",
        "SELECT count(*) FROM pg.visits GROUP BY event->>'page' ORDER BY event->>'page'",
    ]
    assert [rows(result) for result in swath.run_each([db.attach], queries)] == [[(2,)]] * len(queries)
    assert len(swath.rows(db.attach, "SUMMARIZE pg.visits")) == 3
