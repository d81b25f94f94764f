"""Tools that find tables through the system catalog."""

import ibis
from harlequin_postgres import HarlequinPostgresAdapter

TABLES = ["cheap", "items", "pairs", "queries", "sales"]


def test_ibis(writable):
    backend = ibis.connect(writable.url)
    assert backend.list_catalogs() == ["swath"]
    assert "public" in backend.list_databases()
    assert backend.table("items").schema() == ibis.schema(
        {"id": "!int32", "price": "decimal(10, 2)", "tags": "array<string>"}
    )
    assert backend.table("pairs")["value"].sum().execute() == 55
    assert backend.list_tables() == TABLES
    backend.disconnect()


def test_harlequin(writable):
    connection = HarlequinPostgresAdapter(conn_str=[writable.url]).connect()
    assert "date_trunc" in [completion.label for completion in connection.get_completions()]
    assert connection.execute("SELECT id FROM cheap").fetchall() == [(1,)]
    [database] = connection.get_catalog().items
    [schema] = database.fetch_children()
    tables = {table.label: table for table in schema.fetch_children()}
    assert (database.label, schema.label, sorted(tables)) == ("swath", "public", TABLES)
    assert [column.label for column in tables["items"].fetch_children()] == ["id", "price", "tags"]
    connection.close()
