"""Threads that share the transaction of a connection."""

import asyncio
import warnings
from concurrent.futures import ThreadPoolExecutor

import swath


def test_a_write_in_the_transaction_of_another_thread_gets_a_note():
    insert = "INSERT INTO t VALUES (1)"
    with swath.connect() as connection, ThreadPoolExecutor(1) as pool, warnings.catch_warnings(record=True) as notes:
        warnings.simplefilter("always")
        connection.execute("CREATE TABLE t (a INT)")
        pool.submit(connection.execute, insert).result()
        connection.begin()
        connection.execute(insert)
        pool.submit(connection.execute, "FROM t").result()
        asyncio.run(asyncio.to_thread(connection.execute, insert))
        assert notes == []
        pool.submit(connection.cursor().execute, insert).result()
        assert [note.message.kind for note in notes] == ["shared_transaction"]
