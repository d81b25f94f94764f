"""Transaction blocks, as drivers use them."""

import threading
from contextlib import nullcontext, suppress

import adbc_driver_manager
import pytest
from psycopg import errors, pq


def ids(connection):
    return [row[0] for row in connection.execute("SELECT id FROM items ORDER BY id")]


def test_others_see_changes_only_after_the_commit(writable):
    with writable.connect(autocommit=False) as writer, writable.connect() as reader:
        writer.execute("DELETE FROM items")
        writer.rollback()
        writer.execute("INSERT INTO items (id) VALUES (2)")
        with pytest.raises(errors.NotNullViolation), writer.transaction():
            writer.execute("INSERT INTO items (id) VALUES (3)")
            writer.execute("INSERT INTO items (id) VALUES (NULL)")
        with writer.cursor().copy("COPY items (id) FROM STDIN") as copy:
            copy.write("4\n")
        assert (ids(writer), ids(reader)) == ([1, 2, 4], [1])
        writer.commit()
        assert ids(reader) == [1, 2, 4]


@pytest.mark.parametrize("mistake", ["DELTE FROM items", "FROM missing", "DELETE FROM missing"])
def test_an_error_aborts_the_block(writable, mistake):
    with writable.connect() as connection:
        connection.execute("BEGIN; DELETE FROM items")
        with pytest.raises(errors.ProgrammingError):
            connection.execute(mistake)
        assert connection.info.transaction_status == pq.TransactionStatus.INERROR
        with pytest.raises(errors.InFailedSqlTransaction):
            ids(connection)
        assert connection.execute("COMMIT").statusmessage == "ROLLBACK"
        assert ids(connection) == [1]


def test_a_user_who_cannot_write_continues_after_an_error(server):
    with server.connect(autocommit=False) as connection:
        with pytest.raises(errors.UndefinedTable):
            connection.execute("FROM missing")
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


def test_a_closed_connection_loses_its_block(writable):
    connection = writable.connect(autocommit=False)
    connection.execute("DELETE FROM items")
    connection.close()
    assert ids(writable.connect()) == [1]
    writable.stop()
    assert "rolled back a transaction that was never committed" in writable.log()


def test_concurrent_transfers_keep_the_sum(writable):
    def transfer(source):
        with writable.connect(autocommit=False) as connection:
            done = 0
            while done < 5:
                connection.execute("UPDATE accounts SET n = n - 1 WHERE id = %s", [source])
                connection.execute("UPDATE accounts SET n = n + 1 WHERE id = 3")
                try:
                    connection.commit()
                    done += 1
                except errors.SerializationFailure:
                    pass

    with writable.connect() as reader:
        reader.execute("CREATE TABLE accounts AS SELECT id, 10 AS n FROM range(4) t(id)")
        threads = [threading.Thread(target=transfer, args=[source]) for source in range(3)]
        for thread in threads:
            thread.start()
        while any(thread.is_alive() for thread in threads):
            assert reader.execute("SELECT sum(n) FROM accounts").fetchone() == (40,)
        balances = reader.execute("SELECT n FROM accounts ORDER BY id").fetchall()
        assert balances == [(5,), (5,), (5,), (25,)]


@pytest.mark.parametrize("kind", ["parquet", "delta"])
def test_a_block_reads_and_undoes_its_changes_of_files(writable, kind):
    with writable.connect(autocommit=False) as writer, writable.connect() as reader:
        reader.execute(f"COPY (SELECT 1 AS a) TO 'lake/' (FORMAT {kind})")
        for end, expected in [(writer.rollback, [(1,)]), (writer.commit, [(2,), (3,)])]:
            writer.execute("INSERT INTO 'lake' VALUES (2)")
            writer.execute("UPDATE 'lake' SET a = a + 1")
            assert writer.execute("FROM 'lake' ORDER BY a").fetchall() == [(2,), (3,)]
            assert reader.execute("FROM 'lake'").fetchall() == [(1,)]
            end()
            assert reader.execute("FROM 'lake' ORDER BY a").fetchall() == expected


def test_the_reported_level_is_the_one_given(writable):
    with writable.connect() as reader, writable.connect() as writer:
        for start, level in [
            ("BEGIN", "read committed"),
            ("BEGIN ISOLATION LEVEL READ UNCOMMITTED", "read committed"),
            ("BEGIN ISOLATION LEVEL REPEATABLE READ; RESET ALL", "repeatable read"),
            ("BEGIN ISOLATION LEVEL SERIALIZABLE; COMMIT AND CHAIN", "serializable"),
            ("BEGIN; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "serializable"),
            ("BEGIN; SET transaction_isolation = 'repeatable read'", "repeatable read"),
            ("SET swath.max_scan_bytes = '1GB'; BEGIN ISOLATION LEVEL REPEATABLE READ", "repeatable read"),
            ("BEGIN; SET default_transaction_isolation = 'serializable'", "read committed"),
            ("SET default_transaction_isolation = 'serializable'; BEGIN", "serializable"),
            ("SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL REPEATABLE READ; BEGIN", "repeatable read"),
        ]:
            reader.execute(start)
            before = ids(reader)
            writer.execute("INSERT INTO items (id) VALUES (2)")
            assert (ids(reader) != before) == (level == "read committed"), start
            for query in ("SHOW transaction_isolation", "SELECT current_setting('transaction_isolation') FROM items"):
                assert reader.execute(query).fetchone() == (level,), start
            reader.execute("ROLLBACK; RESET ALL")
        for level in ("REPEATABLE READ", "SERIALIZABLE"):
            with pytest.raises(errors.ActiveSqlTransaction):
                reader.execute(f"BEGIN; SELECT 1; SET TRANSACTION ISOLATION LEVEL {level}")
            reader.execute("ROLLBACK")


def test_a_request_is_one_transaction(serve, tmp_path):
    server = serve("--allow-writes", "--catalog", tmp_path / "catalog")
    one, two = "INSERT INTO items VALUES (1)", "INSERT INTO items VALUES (2)"
    with server.connect() as writer, server.connect() as reader:
        for statements, kept in [
            ([one, two], [1, 2]),
            ([one, one], []),
            ([one, "FROM missing", two], []),
            ([one, "COMMIT", two, two], [1]),
            ([one, "BEGIN", two, "ROLLBACK"], []),
            ([one, "SAVEPOINT s"], []),
            (["BEGIN", one, "COMMIT", two, two], [1]),
            ([one, "SET TimeZone = 'UTC'", "COPY items TO 'items.csv'", two], [1, 2]),
        ]:
            for is_pipeline in (False, True):
                writer.execute("CREATE OR REPLACE TABLE items (id INTEGER PRIMARY KEY)")
                with suppress(errors.Error), writer.pipeline() if is_pipeline else nullcontext():
                    for sql in statements if is_pipeline else [";".join(statements)]:
                        writer.execute(sql, prepare=False)
                assert writer.info.transaction_status == pq.TransactionStatus.IDLE
                assert ids(reader) == kept, statements


def test_adbc_commits_and_rolls_back(serve, tmp_path):
    server = serve("--allow-writes", "--catalog", tmp_path / "catalog")
    with server.connect() as reader, server.flight(autocommit=False) as writer, writer.cursor() as cursor:
        reader.execute("CREATE TABLE items (id INTEGER PRIMARY KEY)")
        for end, expected in [(writer.rollback, []), (writer.commit, [1, 2])]:
            cursor.executemany("INSERT INTO items VALUES (?)", [(1,), (2,)])
            assert ids(reader) == []
            end()
            assert ids(reader) == expected
        state = "SELECT state FROM pg_stat_activity WHERE protocol = 'flight'"
        assert reader.execute(state).fetchall() == [("idle in transaction",)]
        with pytest.raises(adbc_driver_manager.Error, match="25001"):
            cursor.execute("COMMIT")
        with pytest.raises(adbc_driver_manager.Error, match="23505"):
            cursor.executemany("INSERT INTO items VALUES (?)", [(3,), (1,)])
        with pytest.raises(adbc_driver_manager.Error, match="cannot commit"):
            writer.commit()
        with pytest.raises(adbc_driver_manager.Error, match="has ended"):
            cursor.executemany("INSERT INTO items VALUES (?)", [(4,)])
        assert ids(reader) == [1, 2]


def test_executemany_commits_whole_with_autocommit(writable):
    with writable.connect() as reader, writable.flight() as flight:
        for connection, placeholder in [(reader, "%s"), (flight, "?")]:
            with connection.cursor() as cursor, pytest.raises((errors.Error, adbc_driver_manager.Error)):
                cursor.executemany(f"INSERT INTO items (id) VALUES ({placeholder})", [(2,), (None,), (3,)])
            assert ids(reader) == [1]


def test_maintenance_waits_for_the_commit_of_a_message(writable):
    with writable.connect() as connection:
        connection.execute("COPY (SELECT 1 AS a) TO 'lake' (FORMAT delta)")
        with pytest.raises(errors.ActiveSqlTransaction):
            connection.execute("INSERT INTO 'lake' VALUES (2); OPTIMIZE 'lake'")
        connection.execute("INSERT INTO 'lake' VALUES (3); COMMIT; OPTIMIZE 'lake'; VACUUM 'lake'")
        assert connection.execute("FROM 'lake' ORDER BY a").fetchall() == [(1,), (3,)]


def test_a_read_only_server_has_the_transactions_of_drivers(server):
    with server.connect() as connection:
        connection.execute("SET TimeZone = 'UTC'; CREATE TEMP VIEW v AS FROM pairs; FROM v")
        assert connection.execute("SELECT count(*) FROM v").fetchall() == [(10,)]
    with server.flight(autocommit=False) as connection, connection.cursor() as cursor:
        with pytest.raises(adbc_driver_manager.Error, match="missing"):
            cursor.execute("FROM missing")
        assert cursor.execute("SELECT count(*) FROM pairs").fetchall() == [(10,)]
        connection.commit()
