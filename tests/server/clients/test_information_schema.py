import pytest


@pytest.fixture
def rows(writable):
    with writable.connect() as connection:
        connection.execute(
            "CREATE SCHEMA s; CREATE VIEW s.v AS SELECT 1 AS one;"
            "CREATE TABLE s.items (a BIGINT PRIMARY KEY, b TEXT DEFAULT 'x', c DATE, UNIQUE (c, b));"
            "CREATE TEMP TABLE staged AS SELECT 1.5::DOUBLE AS x"
        )
        yield lambda sql: connection.execute(sql).fetchall()


@pytest.mark.parametrize("name", ["swath", "other"])
def test_the_database_has_one_name(server, name):
    with server.connect(dbname=name) as connection:
        for sql in [
            "SELECT current_database()",
            "SELECT catalog_name FROM information_schema.schemata",
            "SELECT table_catalog FROM information_schema.tables",
            f'SELECT table_catalog FROM "{name}".INFORMATION_SCHEMA.columns',
            "SELECT routine_catalog FROM information_schema.routines",
        ]:
            assert set(connection.execute(sql)) == {(name,)}, sql


def test_columns(rows):
    assert rows(
        "SELECT ordinal_position, data_type, udt_name, numeric_precision, numeric_scale,"
        " column_default FROM information_schema.columns WHERE table_name IN ('items', 'staged')"
        " ORDER BY table_schema, table_name, 1"
    ) == [
        (1, "integer", "int4", 32, 0, None),
        (2, "numeric", "numeric", 10, 2, None),
        (3, "ARRAY", "_text", None, None, None),
        (1, "double precision", "float8", 53, None, None),
        (1, "bigint", "int8", 64, 0, None),
        (2, "text", "text", None, None, "'x'"),
        (3, "date", "date", None, None, None),
    ]


def test_keys(rows):
    assert rows(
        "SELECT constraint_name, constraint_type, column_name"
        " FROM information_schema.table_constraints"
        " JOIN information_schema.key_column_usage USING (constraint_name)"
        " ORDER BY 1, ordinal_position"
    ) == [
        ("items_c_b_key", "UNIQUE", "c"),
        ("items_c_b_key", "UNIQUE", "b"),
        ("items_pkey", "PRIMARY KEY", "a"),
    ]


def test_schemas_and_the_search_path(rows):
    listed = "SELECT table_name, table_type FROM information_schema.tables WHERE table_schema = 's'"
    assert sorted(rows(listed)) == [("items", "BASE TABLE"), ("v", "VIEW")]
    visible = (
        "SELECT relnamespace::regnamespace, oid = 'items'::regclass, oid = 's.items'::regclass"
        " FROM pg_class WHERE relname = 'items' AND pg_table_is_visible(oid)"
    )
    assert rows(visible) == [("public", True, False)]
    rows("SELECT set_config('search_path', 's, public', false)")
    assert rows(visible) == [("s", True, True)]
    assert rows("SELECT current_schemas(false)") == [(["s", "public"],)]


def test_the_views_of_the_engine_remain(rows):
    for source in [
        "datafusion.information_schema.columns WHERE",
        "information_schema.columns WHERE table_catalog = 'datafusion' AND",
    ]:
        assert rows(f"SELECT data_type FROM {source} table_name = 'staged'") == [("Float64",)]
    assert rows("SELECT name FROM information_schema.df_settings")
    [(definition,)] = rows("SELECT definition FROM information_schema.views WHERE table_name = 'v'")
    assert definition.startswith("CREATE VIEW")


def test_columns_of_subqueries_are_named_for_their_functions(rows):
    assert rows(
        "WITH ranked AS (SELECT row_number() OVER () FROM pg_database)"
        " SELECT row_number, count FROM ranked, (SELECT count(*) FROM pg_database) counted"
    ) == [(1, 1)]
