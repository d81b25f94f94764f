import json
import threading

import adbc_driver_manager
import adbc_driver_postgresql.dbapi
import pyarrow as pa
import pyarrow.flight
import pytest
from conftest import ENDLESS, GET_VALUE, PASSWORD
from values import VALUES, expected, select

DRIVERS = {
    "postgresql": lambda server: adbc_driver_postgresql.dbapi.connect(server.url, autocommit=True),
    "flight": lambda server: server.flight(),
}


@pytest.fixture(params=DRIVERS)
def connect(request):
    return DRIVERS[request.param]


def fetch(connection, sql, parameters=None):
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return cursor.fetch_arrow_table()


def test_get_value(server, connect):
    with connect(server) as connection:
        assert fetch(connection, GET_VALUE, (3,))["value"].to_pylist() == [2, 5, 8]


def test_a_large_result_arrives_whole(server, connect):
    with connect(server) as connection:
        query = "SELECT i, repeat('x', i % 2000) AS s FROM range(30000) t(i) ORDER BY i"
        table = fetch(connection, query)
    assert table["i"].to_pylist() == list(range(30000))
    assert [len(text) for text in table["s"].to_pylist()] == [i % 2000 for i in range(30000)]


def test_values(server, connect):
    # Arrow has its own type for intervals, and the PostgreSQL driver gives decimals as strings.
    other = ("INTERVAL", "DECIMAL", "UBIGINT", "1.25")
    values = [value for value in VALUES if not any(word in value[0] for word in other)]
    with connect(server) as connection:
        assert list(fetch(connection, select(values)).to_pylist()[0].values()) == expected(values)


def test_tables_are_listed(writable, connect):
    with connect(writable) as connection:
        objects = connection.adbc_get_objects().read_all().to_pylist()
        schemas = [schema for catalog in objects for schema in catalog["catalog_db_schemas"]]
        (public,) = [schema for schema in schemas if schema["db_schema_name"] == "public"]
        tables = {table["table_name"]: table for table in public["db_schema_tables"]}
        assert sorted(tables) == ["cheap", "items", "pairs", "queries", "sales"]
        assert tables["cheap"]["table_type"].lower() == "view"
        names = [column["column_name"] for column in tables["items"]["table_columns"]]
        assert names == ["id", "price", "tags"]
        assert connection.adbc_get_table_schema("pairs").types == [pa.int64(), pa.int64()]
        assert connection.adbc_get_info()["vendor_name"] in ("swath", "PostgreSQL")


def test_writes(writable, connect):
    with connect(writable) as connection, connection.cursor() as cursor:
        cursor.executemany("INSERT INTO items (id) VALUES ($1)", [(2,), (3,)])
        assert cursor.rowcount == 2
        cursor.execute("DELETE FROM items WHERE id = 1")
        assert fetch(connection, "SELECT id FROM items ORDER BY id")["id"].to_pylist() == [2, 3]


def test_errors(server, connect):
    with connect(server) as connection:
        with pytest.raises(adbc_driver_manager.Error, match="valeu"):
            fetch(connection, "SELECT valeu FROM pairs")
        with pytest.raises((adbc_driver_manager.Error, OSError, pa.ArrowException), match="zero"):
            fetch(connection, "SELECT 1 % (100000 - i) FROM range(200000) t(i)")
        assert fetch(connection, "SELECT 1 AS x")["x"].to_pylist() == [1]


def test_cancel(server, connect):
    done = threading.Event()
    with connect(server) as connection, connection.cursor() as cursor:

        def cancel_until_done():
            while not done.wait(0.5):
                cursor.adbc_cancel()

        thread = threading.Thread(target=cancel_until_done)
        thread.start()
        try:
            with pytest.raises((adbc_driver_manager.Error, OSError), match="(?i)cancel"):
                cursor.execute(ENDLESS)
                cursor.fetchall()
        finally:
            done.set()
            thread.join()


def test_a_late_value_never_arrives_in_the_wrong_type(serve, directory, connect):
    numbers = "".join(f"{number}\n" for number in range(400_000))
    (directory / "late.csv").write_text(f"x\n{numbers}1.5e0\n{numbers}")
    with connect(serve()) as connection:
        query = "SELECT min(x) FILTER (x > 1) AS x FROM late"
        try:
            table = fetch(connection, query)
        except adbc_driver_manager.Error as error:
            assert "has changed since it was described" in str(error)
            table = fetch(connection, query)
    assert table["x"].to_pylist() == [1.5]


def test_flight_keeps_arrow_types_and_sends_notes(serve, directory):
    (directory / "notes.csv").write_text("a,b\n1,2\nNA,3\n")
    with serve().flight() as connection:
        query = "SELECT 1.50::DECIMAL(38, 2) AS d, {a: ['x']} AS s, 1::UBIGINT AS u WHERE false"
        assert fetch(connection, query).schema.types == [
            pa.decimal128(38, 2),
            pa.struct([("a", pa.list_(pa.string()))]),
            pa.uint64(),
        ]
        metadata = fetch(connection, "SELECT sum(a) FROM notes").schema.metadata
        assert "NA" in json.loads(metadata[b"swath.notes"])[0]


def test_flight_needs_a_valid_token(server):
    with pyarrow.flight.connect(server.flight_url) as client:
        header = client.authenticate_basic_token("swath", PASSWORD)
        options = pyarrow.flight.FlightCallOptions(headers=[header])
        assert client.list_actions(options)
        for headers in [[], [(b"authorization", b"Bearer guess")]]:
            with pytest.raises(pyarrow.flight.FlightUnauthenticatedError):
                client.list_actions(pyarrow.flight.FlightCallOptions(headers=headers))
        list(client.do_action("CloseSession", options))
        with pytest.raises(pyarrow.flight.FlightUnauthenticatedError):
            client.list_actions(options)
