"""Keys and identity columns, as tools look them up."""

import psycopg
import pytest
import sqlalchemy as sa

TABLES = """CREATE SCHEMA s;
    CREATE TABLE s.orders (note text, day date, id serial, PRIMARY KEY (id, day), CONSTRAINT "One" UNIQUE (note))"""


@pytest.fixture
def keyed(writable):
    with writable.connect() as connection:
        connection.execute(TABLES)
    return writable


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_sqlalchemy_reflects_keys_and_draws_ids(keyed, driver):
    engine = sa.create_engine(keyed.url.replace("postgresql", f"postgresql+{driver}"))
    inspector = sa.inspect(engine)
    key = inspector.get_pk_constraint("orders", "s")
    assert (key["name"], key["constrained_columns"]) == ("orders_pkey", ["id", "day"])
    unique = inspector.get_unique_constraints("orders", "s")
    assert [(each["name"], each["column_names"]) for each in unique] == [("One", ["note"])]
    assert [each["name"] for each in inspector.get_indexes("orders", "s")] == ["One"]
    assert inspector.get_foreign_keys("orders", "s") == inspector.get_check_constraints("orders", "s") == []
    assert inspector.get_pk_constraint("items")["constrained_columns"] == []
    pets = sa.Table("pets", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), sa.Column("name", sa.Text))
    with engine.begin() as connection:
        pets.create(connection)
        assert connection.execute(pets.insert().returning(pets.c.id), [{"name": "a"}, {"name": "b"}]).all() == [(1,), (2,)]
    engine.dispose()


def test_catalog_queries_find_keys_or_fail(keyed):
    with keyed.connect() as connection:
        notices = []
        connection.add_notice_handler(lambda notice: notices.append(notice.message_primary))
        columns = """SELECT a.attname, i.indkey[0], pg_get_indexdef(i.indexrelid) FROM pg_index i
            JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY(i.indkey)
            WHERE i.indrelid = 's.orders'::regclass AND NOT i.indisprimary"""
        index = 'CREATE UNIQUE INDEX "One" ON s.orders USING btree (note)'
        assert (connection.execute(columns).fetchall(), notices) == ([("note", 1, index)], [])
        options = "SELECT o & 1 FROM pg_index i, unnest(i.indkey, i.indoption) WITH ORDINALITY u(k, o, n)"
        assert connection.execute(options).fetchall() == [(0,)] * 3
        foreign = "SELECT pg_describe_object(0, oid, 0) FROM pg_constraint WHERE convalidated AND contype = 'f'"
        assert connection.execute(foreign).fetchall() == []
        unsupported = "SELECT pg_indexam_has_property(indexrelid, '') FROM pg_index"
        with pytest.raises(psycopg.errors.UndefinedFunction):
            connection.execute(unsupported)
        connection.execute("DROP TABLE s.orders")
        assert connection.execute(unsupported).fetchall() == []
        tableoids = "SELECT c.tableoid, n.tableoid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace"
        assert connection.execute(tableoids).fetchone() == (1259, 2615)


def test_json_is_sent_as_json(server):
    query = "SELECT '[1]'::JSON, '[1]', %s::INT"
    with server.connect() as connection:
        for binary in (False, True):
            assert connection.execute(query, [1], binary=binary).fetchone() == ([1], "[1]", 1)
