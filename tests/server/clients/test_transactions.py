"""Transaction blocks, as drivers use them."""

import threading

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
