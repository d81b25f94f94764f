"""The strict driver, with the DB-API compliance suite."""

import datetime
from decimal import Decimal

import dbapi20
import pytest

from swath import dbapi

NOON = datetime.datetime(2024, 5, 1, 12)


@pytest.mark.filterwarnings("ignore::swath.Note")
class TestCompliance(dbapi20.DatabaseAPI20Test):
    driver = dbapi
    connect_kw_args = {"threads": 1}

    # The suite leaves these two tests to each driver.
    def test_nextset(self):
        with self._connect() as connection:
            assert not hasattr(connection.cursor(), "nextset")

    def test_setoutputsize(self):
        with self._connect() as connection:
            cursor = connection.cursor()
            cursor.setoutputsize(1)
            assert cursor.execute("SELECT 'not cut'").fetchall() == [("not cut",)]


@pytest.mark.parametrize(
    ("kind", "values"),
    [
        ("INTEGER", [None, None]),
        ("INTEGER", ["1", None, "2"]),
        ("BIGINT", [2**53 + 1, 1.0]),
        ("DECIMAL(38, 0)", [1, 10**37]),
        ("DECIMAL(38, 2)", [Decimal("1e30"), Decimal("0.1234567890123456789")]),
        ("VARCHAR", [Decimal("1.50"), Decimal("100.25"), None]),
        ("VARCHAR", [1, 2.5, "007", True]),
        ("VARCHAR", [1, 2.5]),
        ("BLOB", [b"\xff", None, b""]),
        ("TIMESTAMPTZ", [NOON, NOON.replace(tzinfo=datetime.timezone.max)]),
        ("TIMESTAMP", [NOON, datetime.datetime.min, None]),
        ("INTERVAL", [datetime.timedelta(-1, 2), None]),
        ("INTEGER[]", [[1], [], None]),
    ],
)
def test_a_batch_inserts_the_same_values_as_single_rows(con, kind, values):
    con.sql(f"CREATE TABLE single (i INTEGER, v {kind}); CREATE TABLE batch AS FROM single")
    con.executemany("INSERT INTO single VALUES (?, ?)", enumerate(values))
    cursor = dbapi.Connection(con).cursor().executemany("INSERT INTO batch VALUES (?, ?)", enumerate(values))
    assert cursor.rowcount == len(values)
    assert con.sql("FROM batch").fetchall() == con.sql("FROM single").fetchall()


def test_rollback_fails_only_on_the_handle_that_wrote(con):
    writer, reader = dbapi.Connection(con), dbapi.Connection(con)
    with pytest.raises(dbapi.ProgrammingError):
        writer.cursor().execute("CREATE TABLE t (a INTEGER); SELECT missing")
    reader.cursor().execute("FROM t")
    reader.rollback()
    with pytest.raises(dbapi.NotSupportedError):
        writer.rollback()
