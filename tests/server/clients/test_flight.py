"""Flight SQL calls that ADBC does not make."""

import pyarrow
import pytest
from conftest import PASSWORD
from pyarrow import flight
from test_limits import eventually, try_connect


def field(number, text):
    """A Protobuf field of fewer than 128 bytes."""
    return bytes([number << 3 | 2, len(text)]) + text


def command(name, body=b""):
    url = f"type.googleapis.com/arrow.flight.protocol.sql.Command{name}"
    return flight.FlightDescriptor.for_command(field(1, url.encode()) + field(2, body))


def query(sql):
    return command("StatementQuery", field(1, sql.encode()))


def log_in(client):
    return flight.FlightCallOptions(headers=[client.authenticate_basic_token("swath", PASSWORD)])


def fetch(client, descriptor, token):
    ticket = client.get_flight_info(descriptor, token).endpoints[0].ticket
    return client.do_get(ticket, token).read_all()


def test_get_schema_agrees_with_the_result(server):
    listings = ["Catalogs", "DbSchemas", "Tables", "TableTypes", "SqlInfo", "XdbcTypeInfo"]
    listings += ["PrimaryKeys", "ExportedKeys", "ImportedKeys", "CrossReference"]
    with flight.connect(server.flight_url) as client:
        token = log_in(client)
        for one in [query("FROM pairs"), *(command(f"Get{name}") for name in listings)]:
            assert client.get_schema(one, token).schema == fetch(client, one, token).schema
        client.get_schema(query("CREATE TEMP VIEW v AS SELECT 1"), token)
        with pytest.raises(pyarrow.ArrowException, match="does not exist"):
            client.get_schema(query("FROM v"), token)


def test_listed_types_and_actions_exist(server):
    with flight.connect(server.flight_url) as client:
        token = log_in(client)
        for name in fetch(client, command("GetXdbcTypeInfo"), token)["type_name"]:
            fetch(client, query(f"SELECT NULL::{name}"), token)
        strings = fetch(client, command("GetXdbcTypeInfo", bytes([8, 12])), token)
        assert strings["type_name"].to_pylist() == ["VARCHAR"]
        actions = {action.type for action in client.list_actions(token)}
        assert {"CancelFlightInfo", "CloseSession"} <= actions
        assert "BeginTransaction" in actions


def test_a_session_survives_a_reconnect_without_holding_a_connection(serve):
    server = serve("--max-connections", 1)
    with flight.connect(server.flight_url) as client:
        token = log_in(client)
        client.get_flight_info(query("CREATE TEMP VIEW v AS SELECT 1"), token)
    del client
    eventually(lambda: try_connect(server)).close()

    with flight.connect(server.flight_url) as again:

        def resume():
            try:
                return fetch(again, query("FROM v"), token).num_rows
            except pyarrow.ArrowException as error:
                assert "too many connections" in str(error)
                return None

        assert eventually(resume) == 1
        list(again.do_action("CloseSession", token))
        with pytest.raises(flight.FlightUnauthenticatedError):
            fetch(again, query("FROM v"), token)


def test_hidden_files_are_not_served(serve, directory):
    (directory / ".env").write_text("secret")
    with flight.connect(serve().flight_url) as client:
        token = log_in(client)
        assert fetch(client, query("FROM read_text('.*')"), token).num_rows == 0
        with pytest.raises(flight.FlightUnauthorizedError, match="hidden"):
            fetch(client, query("FROM read_text('.env')"), token)


def test_listings_have_schemas_and_primary_keys(writable):
    with writable.connect() as connection:
        connection.execute("CREATE SCHEMA s; CREATE TABLE s.u (a INT, b INT, PRIMARY KEY (b, a)); CREATE VIEW s.v AS FROM s.u")
    with flight.connect(writable.flight_url) as client:
        token = log_in(client)
        assert fetch(client, command("GetDbSchemas"), token)["db_schema_name"].to_pylist() == ["public", "s"]
        assert fetch(client, command("GetTables", field(2, b"s")), token)["table_name"].to_pylist() == ["u", "v"]
        keys = fetch(client, command("GetPrimaryKeys", field(3, b"u")), token).to_pylist()
        assert [(key["column_name"], key["key_sequence"]) for key in keys] == [("b", 1), ("a", 2)]
        assert not len(fetch(client, command("GetPrimaryKeys", field(2, b"public") + field(3, b"u")), token))
