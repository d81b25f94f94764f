"""A filter selects the same rows on the server as in a local copy of the table."""

import pytest
from support import literal, rows, scans

WORDS = ["", "a", "A", "a ", "á", "a\u0301", "B", "it's", "\\", "\\'; DROP TABLE t; --", "%", "$1", "🦆"]
UUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
MOMENTS = [
    "0044-03-15 BC",
    "0001-01-01",
    "1969-12-31 23:59:59.999999",
    "2024-03-31 01:30:00",
    "2024-03-31",
    "12000-01-01",
]
FLOATS = ["0", "-0", "0.1", "NaN", "Infinity", "-Infinity"]
FLOAT_CONSTANTS = ["0", "0.1", "'NaN'::DOUBLE"]

EQUALITIES = ["v = {0}", "v <> {0}", "v IN ({0}, {1}, {2}, {3})", "v NOT IN ({0}, {1}, {2}, {3})"]
ORDERINGS = ["v < {0}", "v <= {0}", "v > {0}", "{0} <= v"]
COMPARISONS = EQUALITIES + ORDERINGS
COMBINATIONS = [
    "v IS NULL",
    "v IS NOT NULL",
    "v BETWEEN {0} AND {1}",
    "v NOT BETWEEN {0} AND {1}",
    "NOT (v = {0} OR id = 2)",
    "v = {0} OR v IS NULL",
    "v IS DISTINCT FROM {0}",
    "v IN ({0}, NULL)",
    "v NOT IN ({0}, {1}, {2}, {3}, NULL)",
]

# The type, its values, the comparisons that must be pushed, constants for which they must, and other constants.
CASES = {
    "bool": ("bool", ["true", "false"], [], [], ["true", "false"]),
    "int2": ("int2", [-32768, -1, 0, 1, 32767], COMPARISONS, ["-1", "1"], ["-32768", "40000", "0.5"]),
    "int4": ("int4", [-(2**31), 0, 1, 2**31 - 1], COMPARISONS, ["1", "0"], ["-2147483648", "2147483648", "'1'"]),
    "int8": (
        "int8",
        [-(2**63), 0, 2**53, 2**53 + 1, 2**63 - 1],
        COMPARISONS,
        ["9007199254740993"],
        ["-9223372036854775808", "9223372036854775808", "9007199254740992::DOUBLE"],
    ),
    "oid": ("oid", [0, 1, 2**32 - 1], [], [], ["-1", "4294967295"]),
    "decimal": (
        "numeric(12, 2)",
        ["-9999999999.99", "-0.01", 0, "0.1", 1],
        COMPARISONS,
        ["0.10", "-0.01"],
        ["0.095", "1", "0.1::DOUBLE"],
    ),
    "wide decimal": ("numeric(38, 0)", [10**38 - 1, 10**38 - 2, 0], [], [], ["'" + "9" * 37 + "8'::DECIMAL(38, 0)"]),
    "rounded decimal": ("numeric(3, -2)", [100, 200], [], [], ["149", "100"]),
    "numeric": ("numeric", ["1.0", "1.00", "10", "9"], COMPARISONS, ["1.00", "9.00"], ["'1.0'", "0.995"]),
    "float4": ("float4", FLOATS, [], [], FLOAT_CONSTANTS),
    "float8": ("float8", FLOATS, [], [], FLOAT_CONSTANTS),
    "date": (
        "date",
        MOMENTS,
        COMPARISONS,
        ["DATE '2024-03-31'", "'0001-01-01'"],
        ["DATE '0001-01-01' - 1", "DATE '9999-12-31' + 1", "TIMESTAMP '2024-03-31 01:30:00'"],
    ),
    "timestamp": (
        "timestamp",
        MOMENTS,
        COMPARISONS,
        ["TIMESTAMP '1969-12-31 23:59:59.999999'", "DATE '2024-03-31'"],
        ["TIMESTAMPTZ '2024-03-31 01:30:00+00'", "'1969-12-31 23:59:59.9999995'::TIMESTAMP_NS"],
    ),
    "timestamptz": (
        "timestamptz",
        [moment + " UTC" for moment in MOMENTS],
        COMPARISONS,
        ["TIMESTAMPTZ '2024-03-31 07:15:00+05:45'", "'2024-03-31 03:30:00'"],
        ["DATE '2024-03-31'", "TIMESTAMP '2024-03-31 01:00:00'"],
    ),
    "time": ("time", ["00:00", "12:00", "23:59:59.999999"], [], [], ["TIME '12:00:00'"]),
    "interval": ("interval", ["1 mon", "30 days", "720 hours", "1 day"], [], [], ["INTERVAL 30 DAY"]),
    "text": ("text", WORDS, EQUALITIES, [literal(word) for word in ["a", "", "\\", WORDS[9], "🦆"]], ["'a' || chr(0)"]),
    "varchar": ("varchar(30)", WORDS, EQUALITIES, ["'a '", "'it''s'"], []),
    "icu": ('text COLLATE "en-x-icu"', WORDS, EQUALITIES, ["'B'", "'á'"], []),
    "nondeterministic": ("text COLLATE loose", WORDS, EQUALITIES, ["'a'", "'á'"], []),
    "char": ("char(3)", ["", "a", "A", "abc"], [], [], ["'a'", "' a'"]),
    "name": ("name", ["a", "n" * 63], [], [], [literal("n" * 64)]),
    "enum": ("size", ["small", "large"], [], [], ["'small'", "'large'"]),
    "domain": ("positive", [1, 2], COMPARISONS, ["-1"], []),
    "uuid": ("uuid", [UUID, "0" * 32, "f" * 32], EQUALITIES[:2], [f"'{UUID}'"], [f"'{UUID.upper()}'::UUID"]),
    "bytea": ("bytea", ["", "a", r"\xff"], [], [], ["'a'::BLOB"]),
    "jsonb": ("jsonb", ["1", "2.0", "null"], [], [], ["'1'"]),
    "inet": ("inet", ["192.0.2.9", "192.0.2.10"], [], [], ["'192.0.2.9'"]),
    "composite": ("pair", ["(,)", "(1,)", "(1,2)"], [], [], ["'(,)'"]),
    "array": ("int[]", ["{}", "{1}", "{NULL}", "{1,2}"], [], [], ["[1]"]),
}
WITHOUT_ORDER = ["jsonb", "inet", "composite"]
ZONE = "SET TimeZone = 'Europe/Berlin'"


@pytest.fixture(scope="module")
def db(server):
    with server.create_database() as database:
        database.execute(f"""
            ALTER DATABASE {database.name} SET TimeZone = 'America/St_Johns';
            CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level1', deterministic = false);
            CREATE TYPE size AS ENUM ('small', 'large');
            CREATE TYPE pair AS (a int, b int);
            CREATE DOMAIN positive AS int CHECK (VALUE > 0);
            CREATE TABLE numbers AS SELECT i AS id, i % 2 = 0 AS even, 'n' || i AS word FROM generate_series(1, 100) i""")
        yield database


def union(table, conditions):
    return " UNION ALL ".join(f"SELECT {at} AS at, id FROM {table} WHERE {it}" for at, it in enumerate(conditions))


@pytest.mark.parametrize("case", CASES)
def test_pushdown_keeps_the_rows(db, swath, case):
    kind, values, pushed_tests, pushed_constants, other_constants = CASES[case]
    items = ", ".join(f"({id}, {value})" for id, value in enumerate([*map(literal, values), "NULL"]))
    db.execute(f"DROP TABLE IF EXISTS t; CREATE TABLE t (id int, v {kind}); INSERT INTO t VALUES {items}")

    def fill(tests, constants):
        """Each test with each constant in the first place, and the following ones in the others."""
        return [test.format(*(constants * 5)[at:]) for at in range(len(constants)) for test in tests]

    constants = pushed_constants + other_constants
    pushed = fill(pushed_tests, pushed_constants)
    conditions = fill(COMPARISONS, constants) + [test.format(*constants * 4) for test in COMBINATIONS]
    if case in WITHOUT_ORDER:
        conditions = fill([*EQUALITIES, "v IS NULL", "v IS NOT NULL"], constants)
    conditions = list(dict.fromkeys(pushed + conditions))
    # Each branch of a union has a connection.
    groups = [conditions[start : start + 20] for start in range(0, len(conditions), 20)]
    # In a select list, nothing can be pushed.
    local = "SELECT id, " + ", ".join(f"({it}) AS c{at}" for at, it in enumerate(conditions)) + " FROM copied"
    setup = [ZONE, db.attach, "CREATE TABLE copied AS FROM pg.t"]
    plan = "EXPLAIN " + union("pg.t", pushed or ["true"])
    plan, truth, *results = swath.run_each(setup, [plan, local, *[union("pg.t", group) for group in groups]])

    expected = {it: sorted(row[0] for row in rows(truth) if row[at + 1]) for at, it in enumerate(conditions)}
    found = {
        condition: sorted(id for branch, id in rows(result) if branch == at)
        for group, result in zip(groups, results)
        for at, condition in enumerate(group)
    }
    assert found == expected
    assert sum("; filter " in line for line in scans(plan)) == len(pushed), rows(plan)


def test_what_the_server_sends(db, swath):
    cases = {
        "FROM pg.numbers WHERE even": (50, 50),
        "FROM pg.numbers WHERE NOT even": (50, 50),
        "FROM pg.numbers WHERE id BETWEEN 3 AND 5 OR word = 'n9'": (4, 4),
        "FROM pg.numbers WHERE id IN (1, 2, 3, 4, 5, 200)": (5, 5),
        "FROM pg.numbers WHERE word IS NULL": (0, 0),
        "FROM pg.numbers WHERE id <= 20 AND word LIKE '%1'": (2, 20),
        "FROM pg.numbers WHERE id = 20 OR word LIKE '%1'": (11, 100),
        "FROM pg.numbers WHERE word > 'n98'": (1, 100),
        "FROM pg.numbers LIMIT 3": (3, 3),
        "FROM pg.numbers LIMIT 3 OFFSET 4": (3, 7),
        "FROM pg.numbers LIMIT 0": (0, 0),
        "FROM pg.numbers WHERE id > 98 LIMIT 5": (2, 2),
        "FROM pg.numbers WHERE word LIKE '%0' LIMIT 5": (5, 100),
        "FROM pg.numbers ORDER BY id DESC LIMIT 1": (1, 100),
        "FROM postgres_query('pg', 'TABLE numbers') WHERE id < 10 LIMIT 2": (2, 2),
    }
    results = swath.run_each([db.attach], list(cases))
    assert {query: (len(rows(result)), result["rows_read"]) for query, result in zip(cases, results)} == cases


def test_the_plan_shows_what_is_pushed(db, swath):
    plan = swath.run(db.attach, "EXPLAIN SELECT word FROM pg.numbers WHERE id > 7 LIMIT 2")[-1]
    assert scans(plan)[0].endswith(f"public.numbers of {db.shown} in 1 task; columns word; filter id > 7; limit 2")


def test_a_parameter_is_pushed_as_a_value(db, swath):
    for word, count in [("n7", 1), ("n7' OR 'a' = 'a", 0), ("\\' OR true --", 0)]:
        result = swath.run(db.attach, "FROM pg.numbers WHERE word = $word", flags=["-P", f"word={word}"])[-1]
        assert (len(rows(result)), result["rows_read"]) == (count, count)
