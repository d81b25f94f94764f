"""Every built-in type and its array arrives exactly, as its text, or as an error that names the column."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from support import error, literal, name, rows

TEXTS = ["", " a ", "NULL", 'it\'s "q" \\ {,}', "line\nbreak\ttab", "ünï 日本 🦆", "long " * 3000]
JSONS = ["null", '{"b": 1,  "a": [1.10, "é"], "b": 2}', "1e400", '""', "[]"]
MICROS = "(extract(epoch FROM v) * 1000000)::int8"
# Whole days and the rest, because the epoch of a late timestamp is rounded.
TIMESTAMP_MICROS = """((v::timestamp)::date - '1970-01-01')::int8 * 86400000000
    + (extract(epoch FROM v::time) * 1000000)::int8"""
TIMESTAMPS = [
    "4714-11-24 00:00:00 BC",
    "0001-12-31 23:59:59.999999 BC",
    "1969-12-31 23:59:59.999999",
    "2000-01-01",
    "9999-12-31 23:59:59.999999",
    "262142-12-30 23:59:59.999999",
]
INTERVAL_PARTS = """(extract(year FROM v) * 12 + extract(month FROM v))::int8 || ' ' || extract(day FROM v) || ' '
    || (extract(hour FROM v) * 3600000000 + extract(minute FROM v) * 60000000 + extract(microseconds FROM v))::int8"""
AS_TEXT = "format('%s', v)"

# For each type that we have: our name, the SQL of the value that `plain` must give, and values.
NATIVE = {
    "bool": ("BOOLEAN", "v", ["true", "false"]),
    "int2": ("SMALLINT", "v", [-(2**15), 0, 2**15 - 1]),
    "int4": ("INTEGER", "v", [-(2**31), 0, 2**31 - 1]),
    "int8": ("BIGINT", "v", [-(2**63), 0, 2**63 - 1]),
    "oid": ("BIGINT", "v", [0, 2**32 - 1]),
    "float4": ("REAL", "v::float8", ["-3.4028235e38", "1e-45", "0.1", "-0", "NaN", "Infinity", "-Infinity"]),
    "float8": ("DOUBLE", "v", ["1.7976931348623157e308", "5e-324", "0.1", "-0", "NaN", "Infinity", "-Infinity"]),
    "numeric": ("DECIMAL(38,2)", "v::numeric(38,2)", ["0", "1.10", "-5.500", "9" * 36]),
    "any_number": ("DECIMAL(38,2)", "v::numeric(38,2)", ["1.10"]),
    "numeric(39,0)": ("DECIMAL(38,0)", "v", [10**38 - 1]),
    "numeric(1,0)": ("DECIMAL(1,0)", "v", [-9, 0, 9]),
    "numeric(12,2)": ("DECIMAL(12,2)", "v", ["-9999999999.99", "0", "0.01", "10000", "100000000.10"]),
    "numeric(38,0)": ("DECIMAL(38,0)", "v", [10**38 - 1, 1 - 10**38, 10**37, 0]),
    "numeric(38,19)": ("DECIMAL(38,19)", "v", ["9" * 19 + "." + "9" * 19, "-1e-19", "1"]),
    "numeric(38,37)": ("DECIMAL(38,37)", "v", ["9." + "9" * 37, "-1e-37"]),
    "numeric(38,38)": ("DECIMAL(38,38)", "v", ["0." + "9" * 38, "-1e-38", "0"]),
    "numeric(3,-2)": ("DECIMAL(5,0)", "v::numeric(5,0)", [99900, -100, 0]),
    "numeric(2,5)": ("DECIMAL(5,5)", "v", ["0.00099", "-0.00001"]),
    "date": (
        "DATE",
        "v - '1970-01-01'",
        ["4714-11-24 BC", "0001-12-31 BC", "1582-10-10", "1969-12-31", "2000-02-29", "10000-01-01", "262142-12-31"],
    ),
    "time": ("TIME", MICROS, ["00:00:00", "12:34:56.789", "23:59:59.999999"]),
    "timestamp": ("TIMESTAMP", TIMESTAMP_MICROS, TIMESTAMPS),
    "timestamp(0)": ("TIMESTAMP", TIMESTAMP_MICROS, ["2024-01-01 00:00:00.6"]),
    "timestamptz": ("TIMESTAMPTZ", TIMESTAMP_MICROS, [*TIMESTAMPS, "2024-03-31 02:30:00+05:45"]),
    "interval": (
        "INTERVAL",
        INTERVAL_PARTS,
        ["0", "1 mon -2 days 00:00:00.000001", "178000000 years", "-2147483648 days", "-2562047 hours"],
    ),
    "uuid": ("VARCHAR", AS_TEXT, ["0" * 32, "F" * 32, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"]),
    "json": ("VARCHAR", AS_TEXT, JSONS),
    "jsonb": ("VARCHAR", AS_TEXT, JSONS),
    "bytea": ("BLOB", "v", ["", r"\x00", r"\x" + bytes(range(256)).hex()]),
    "text": ("VARCHAR", AS_TEXT, TEXTS),
    "varchar": ("VARCHAR", AS_TEXT, TEXTS),
    # Like the cast, we remove the padding.
    "bpchar": ("VARCHAR", "v::text", TEXTS),
    "char(4)": ("VARCHAR", "v::text", ["", "é", "abcd"]),
    "name": ("VARCHAR", AS_TEXT, ["", "é", "n" * 63]),
    "mood": ("VARCHAR", AS_TEXT, ["sad", "it's ok", ""]),
    "money": ("DECIMAL(38,2)", "v::numeric", ["-92233720368547758.08", "92233720368547758.07"]),
    "positive": ("INTEGER", "v", [1, 2**31 - 1]),
    "small_positive": ("INTEGER", "v", [1, 9]),
}
RANGES = {
    "int4": ["[-2147483648,2147483647)"],
    "int8": ["[-9223372036854775808,0]"],
    "num": ["(0.10,1e30]"],
    "date": ["[2024-01-02,infinity)"],
    "ts": ['["2024-01-02 03:04:05.678",)'],
    "tstz": ['(,"2024-01-02 03:04:05+02"]'],
}
# Types that arrive as their text. Those without values accept no input.
TEXTUAL = {
    "aclitem": ["admin=r*w/admin"],
    "bit": ["0", "1"],
    "varbit": ["", "10" * 100],
    "box": ["(1,2),(-3.5,1e300)"],
    "circle": ["<(0.1,0.30000000000000004),5>"],
    "line": ["{1,-1,0}"],
    "lseg": ["[(0,0),(1,1)]"],
    "path": ["[(0,0),(1,1)]", "((0,0),(1,1))"],
    "point": ["(NaN,-Infinity)", "(5e-324,0)"],
    "polygon": ["((0,0),(1,1),(1,0))"],
    '"char"': ["", "a", "\\377"],
    "cid": [0, 2**32 - 1],
    "xid": [0, 2**32 - 1],
    "xid8": [0, 2**64 - 1],
    "tid": ["(0,0)", "(4294967295,65535)"],
    "cidr": ["0.0.0.0/0", "2001:db8::/32"],
    "inet": ["192.0.2.1", "192.0.2.1/24", "::1"],
    "macaddr": ["ff:ff:ff:ff:ff:ff"],
    "macaddr8": ["00:00:00:00:00:00:00:01"],
    "timetz": ["00:00:00+15:59", "24:00:00-15:59"],
    "int2vector": ["", "1 -32768"],
    "oidvector": ["", "1 4294967295"],
    "jsonpath": ['$.a[*] ? (@ == "x")'],
    "pg_lsn": ["0/0", "FFFFFFFF/FFFFFFFF"],
    "pg_snapshot": ["10:20:10,14"],
    "txid_snapshot": ["10:20:"],
    "refcursor": ["", "a cursor"],
    "regclass": ["pg_class"],
    "regcollation": ['"C"'],
    "regconfig": ["english"],
    "regdictionary": ["simple"],
    "regnamespace": ["public"],
    "regoper": ["||/"],
    "regoperator": ["+(int4,int4)"],
    "regproc": ["now"],
    "regprocedure": ["abs(int4)"],
    "regrole": ["admin"],
    "regtype": ["int4"],
    "tsquery": ["a & !b:*"],
    "tsvector": ["", "a:1A b:2"],
    "xml": ["", "<a b='c'>é</a>"],
    **{f"{kind}range": ["empty", "(,)", *values] for kind, values in RANGES.items()},
    **{f"{kind}multirange": ["{}", "{" + values[0] + "}"] for kind, values in RANGES.items()},
    "gtsvector": [],
    "pg_brin_bloom_summary": [],
    "pg_brin_minmax_multi_summary": [],
    "pg_dependencies": [],
    "pg_mcv_list": [],
    "pg_ndistinct": [],
    "pg_node_tree": [],
    "pair": ["(,)", '(1,"a ""b"", c")', '(,"")'],
}
USER_TYPES = """
CREATE TYPE mood AS ENUM ('sad', 'it''s ok', '');
CREATE TYPE pair AS (number int, label text);
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE DOMAIN small_positive AS positive CHECK (VALUE < 10);
CREATE DOMAIN any_number AS numeric;
"""


@pytest.fixture(scope="module")
def db(server):
    """For each type, a table of its values and NULL. If it has an array, also a table of those."""
    with server.create_database() as database:
        database.execute(USER_TYPES + "SET TimeZone = 'UTC'")
        database.execute(f"ALTER DATABASE {database.name} SET TimeZone = 'UTC'")
        for kind, values in ({kind: entry[2] for kind, entry in NATIVE.items()} | TEXTUAL).items():
            items = ", ".join(f"({id}, {value})" for id, value in enumerate([*map(literal, values), "NULL"]))
            database.execute(f"CREATE TABLE {name(kind + ' values')} (id int, v {kind})")
            database.execute(f"INSERT INTO {name(kind + ' values')} VALUES {items}")
            if has_array(database, kind):
                elements = ", ".join(f"{value}::{kind}" for value in [*map(literal, values), "NULL"])
                database.execute(f"CREATE TABLE {name(kind + ' arrays')} (id int, v {kind}[])")
                database.execute(
                    f"INSERT INTO {name(kind + ' arrays')} VALUES (0, ARRAY[{elements}]), (1, '{{}}'), (2, NULL)"
                )
        yield database


def has_array(db, kind):
    return db.column(f"SELECT typarray <> 0 FROM pg_type WHERE oid = {literal(kind)}::regtype")[0]


def expected_values(db, table, expression):
    return db.column(f"SELECT CASE WHEN num_nulls(v) = 0 THEN {expression} END FROM {name(table)} ORDER BY id")


def plain(scalar):
    """An Arrow value in Python. Times are counts since 1970, because `datetime` has too few years."""
    if not scalar.is_valid:
        return None
    if pa.types.is_list(scalar.type):
        return [plain(item) for item in scalar.values]
    if pa.types.is_interval(scalar.type):
        return f"{scalar.value.months} {scalar.value.days} {scalar.value.nanoseconds // 1000}"
    if pa.types.is_temporal(scalar.type):
        return scalar.value
    return str(scalar.as_py()) if isinstance(scalar, pa.ExtensionScalar) else scalar.as_py()


def test_every_built_in_type_has_values(db):
    built_in = db.column("""SELECT typname FROM pg_type
        WHERE typnamespace = 'pg_catalog'::regnamespace AND typtype IN ('b', 'r', 'm')
          AND oid NOT IN (SELECT typarray FROM pg_type)""")
    assert set(built_in) - {kind.strip('"') for kind in NATIVE | TEXTUAL} == set()


@pytest.mark.parametrize("kind", NATIVE)
def test_a_type_that_we_have_is_exact(db, swath, kind):
    our_name, expression, _ = NATIVE[kind]
    tables = {"values": f"pg.{name(kind + ' values')}", "arrays": f"pg.{name(kind + ' arrays')}"}
    copies = [f"COPY (SELECT v FROM {table} ORDER BY id) TO '{file}.arrow'" for file, table in tables.items()]
    types = swath.rows(
        db.attach, *copies, f"DESCRIBE SELECT a.v, b.v AS w FROM {tables['values']} a, {tables['arrays']} b"
    )
    assert [row[1] for row in types] == [our_name, our_name + "[]"]
    values = expected_values(db, kind + " values", expression)
    for file, expected in [("values", values), ("arrays", [values, [], None])]:
        column = pa.ipc.open_file(swath.directory / f"{file}.arrow").read_all()["v"]
        # Unlike ==, this tells 0.0 from -0.0 and finds NaN equal to itself.
        assert repr([plain(scalar) for scalar in column]) == repr(expected)


def test_a_domain_keeps_the_precision_of_its_numeric(db, swath):
    db.execute("CREATE DOMAIN price AS numeric(6, 2); CREATE TABLE prices AS SELECT 9999.99::price AS v")
    result = swath.run(db.attach, "FROM pg.prices")[-1]
    assert (result["columns"][0]["type"], rows(result)) == ("DECIMAL(6,2)", [(9999.99,)])


def test_json_and_uuid_keep_their_types_in_parquet(db, swath):
    db.execute("CREATE TABLE annotated AS SELECT '1'::json AS a, '1'::jsonb AS b, gen_random_uuid() AS c")
    swath.rows(db.attach, "COPY (FROM pg.annotated) TO 'out.parquet'")
    schema = pq.ParquetFile(swath.directory / "out.parquet").schema
    assert [column.logical_type.type for column in schema] == ["JSON", "JSON", "UUID"]


def test_other_types_arrive_as_their_text(db, swath):
    tables = [f"{kind} values" for kind in TEXTUAL] + [f"{kind} arrays" for kind in TEXTUAL if has_array(db, kind)]
    results = swath.run_each([db.attach], [f"SELECT v FROM pg.{name(table)} ORDER BY id" for table in tables])
    for table, result in zip(tables, results):
        texts = expected_values(db, table.replace(" arrays", " values"), AS_TEXT)
        expected = ("VARCHAR[]", [texts, [], None]) if table.endswith(" arrays") else ("VARCHAR", texts)
        assert (result["columns"][0]["type"], [value for (value,) in rows(result)]) == expected, table


def test_the_system_catalog_can_be_read(db, swath):
    """It has values of the types that accept no input."""
    db.execute("""CREATE TABLE sampled AS SELECT i % 3 AS a, i % 6 AS b FROM generate_series(1, 100) i;
        CREATE STATISTICS correlated ON a, b FROM sampled; ANALYZE sampled""")
    for table, column in [
        ("pg_statistic_ext_data", "stxdndistinct"),
        ("pg_statistic_ext_data", "stxddependencies"),
        ("pg_statistic_ext_data", "stxdmcv"),
        ("pg_proc", "proargdefaults"),
        ("pg_stats", "most_common_vals"),
    ]:
        source = f"pg_catalog.{table} WHERE {column} IS NOT NULL"
        found = swath.rows(db.attach, f"SELECT {column} FROM pg.{source}")
        assert sorted(value for (value,) in found) == sorted(db.column(f"SELECT format('%s', {column}) FROM {source}"))


def test_a_value_that_we_cannot_hold_is_an_error_with_a_way_out(db, swath):
    values = [
        *[f"'{sign}infinity'::{kind}" for sign in ["", "-"] for kind in ["date", "timestamp", "timestamptz"]],
        "'262143-01-01'::date",
        "'5874897-12-31'::date",
        "'262143-01-01'::timestamp",
        "'294276-12-31 23:59:59.999999'::timestamp",
        "'NaN'::numeric(10, 2)",
        "'-Infinity'::numeric",
        "1e-39::numeric",
        "1e36::numeric",
        "1e38::numeric(39, 0)",
        "1e1000::numeric",
        "'24:00:00'::time",
        "'2562048 hours'::interval",
        "'{{1,2},{3,4}}'::int[]",
        "'[0:1]={1,2}'::int[]",
        "'{infinity}'::date[]",
    ]
    for number, value in enumerate(values):
        db.execute(f'CREATE TABLE odd{number} AS SELECT 1 AS id, {value} AS "The value"')
    failed = swath.run_each([db.attach], [f"FROM pg.odd{number}" for number in range(len(values))])
    queries = []
    for number, result in enumerate(failed):
        assert f"`The value` of public.odd{number} from {db.shown}" in error(result), values[number]
        hinted = error(result).split("to read it as text: ")[1]
        queries.append("FROM " + hinted.replace("'database'", "'pg'").replace("...", f"odd{number}"))
    for value, result in zip(values, swath.run_each([db.attach], queries)):
        assert rows(result) == db.execute(f"SELECT ({value})::text").fetchall()
    assert swath.rows(db.attach, "SELECT id FROM pg.odd0") == [(1,)]


def test_an_unbounded_numeric_gets_the_places_that_its_values_need(db, swath):
    db.execute("""CREATE TABLE rates AS SELECT i AS id, (CASE WHEN i = 20000 THEN 0.00012500 ELSE i END)::numeric AS v,
        ARRAY[i / 8.0] AS eighths FROM generate_series(1, 20000) i""")
    for query, types, expected in [
        ("SELECT min(v), max(v) FROM pg.rates", ["DECIMAL(38,6)"] * 2, [(0.000125, 19999)]),
        ("SELECT v FROM pg.rates WHERE id % 10000 = 0", ["DECIMAL(38,6)"], [(10000,), (0.000125,)]),
        ("SELECT eighths[1] FROM pg.rates WHERE id = 3", ["DECIMAL(38,3)"], [(0.375,)]),
    ]:
        result = swath.run(db.attach, query)[-1]
        assert ([column["type"] for column in result["columns"]], rows(result)) == (types, expected)


def test_the_settings_of_the_server_do_not_change_a_value(server, swath):
    with server.create_database() as db:
        db.execute("""CREATE TYPE mixed AS (d date, i interval, f float8, b bytea);
            CREATE TABLE t AS SELECT ('2024-01-02', '1 day', 0.30000000000000004, 'a')::mixed AS v,
                timestamptz '2024-01-02 00:00:00+00' AS moment, 'é\\' AS word""")
        for setting in [
            "DateStyle = 'SQL, DMY'",
            "IntervalStyle = 'iso_8601'",
            "extra_float_digits = -5",
            "bytea_output = 'escape'",
            "TimeZone = 'Asia/Kathmandu'",
            "client_encoding = 'LATIN1'",
            "standard_conforming_strings = off",
        ]:
            db.execute(f"ALTER DATABASE {db.name} SET {setting}")
        query = "SELECT v, epoch(moment), word FROM pg.t WHERE word = 'é\\' AND moment = '2024-01-02 00:00:00+00'"
        assert swath.rows(db.attach, query) == [
            ('(2024-01-02,"1 day",0.30000000000000004,"\\\\x61")', 1704153600, "é\\")
        ]


def test_a_database_in_another_encoding(server, swath):
    with server.create_database("ENCODING 'LATIN1' TEMPLATE template0") as db:
        db.execute("""CREATE TABLE "é" AS SELECT 'ü' AS "ñ" """)
        found = swath.run_each([db.attach], [f"""FROM pg."é" WHERE "ñ" {test}""" for test in ["= 'ü'", "<> '日本'"]])
        assert [rows(result) for result in found] == [[("ü",)], [("ü",)]]
