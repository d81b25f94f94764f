import asyncio
import json

import asyncpg
import pytest
from conftest import ENDLESS, GET_VALUE
from values import NESTED, VALUES, expected, select


def run(server, body):
    async def connect_and_run():
        connection = await asyncpg.connect(server.url)
        try:
            return await body(connection)
        finally:
            await connection.close()

    return asyncio.run(connect_and_run())


def test_get_value(server):
    rows = run(server, lambda connection: connection.fetch(GET_VALUE, 3))
    assert [row["value"] for row in rows] == [2, 5, 8]


def test_values(server):
    row = list(run(server, lambda connection: connection.fetchrow(select(VALUES + NESTED))))
    assert row[: len(VALUES)] == expected(VALUES)
    assert [json.loads(text) for text in row[len(VALUES) :]] == expected(NESTED)


def test_parameters_are_described(server):
    async def body(connection):
        for sql, value in VALUES:
            if value is not None:
                assert await connection.fetchval(f"SELECT {sql} = $1", value), sql
        fetch = connection.fetchval
        assert await fetch("SELECT count(*) FROM pairs WHERE id = ANY($1)", [1, 3]) == 6
        assert await fetch("SELECT count(*) FROM pairs WHERE id BETWEEN $1 AND $2", 2, 3) == 7
        assert await fetch("SELECT count(*) FROM pairs WHERE id IN ($1, $2)", 2, 9) == 4
        assert await fetch("SELECT $1::INTEGER + $2", 1, 2) == 3
        assert await fetch("SELECT upper($1)", "a") == "A"
        assert await fetch("SELECT $1::BIGINT[]", [1, None]) == [1, None]

    run(server, body)


def test_a_cursor_fetches_in_parts(server):
    async def body(connection):
        async with connection.transaction():
            cursor = await connection.cursor("SELECT i FROM range(1000000000000000) t(i)")
            await cursor.forward(9000)
            assert [row["i"] for row in await cursor.fetch(2)] == [9000, 9001]
            rows = connection.cursor("SELECT i FROM range(100) t(i)", prefetch=25)
            assert [row["i"] async for row in rows] == list(range(100))

    run(server, body)


def test_a_timeout_cancels_the_statement(server):
    async def body(connection):
        with pytest.raises(asyncio.TimeoutError):
            await connection.fetch(ENDLESS, timeout=0.5)
        assert await connection.fetchval("SELECT 1") == 1

    run(server, body)


def test_a_result_never_differs_from_its_description(serve, directory):
    path = directory / "changing.csv"
    path.write_text("x\n1\n")

    async def body(connection):
        statement = await connection.prepare("SELECT x FROM changing")
        assert await statement.fetchval() == await connection.fetchval("FROM changing") == 1
        path.write_text("x\n1.5e0\n")
        with pytest.raises(asyncpg.InvalidCachedStatementError):
            await statement.fetchval()
        # The driver prepares a statement from its cache again.
        assert await connection.fetchval("FROM changing") == 1.5

    run(serve(), body)


def test_a_pool_resets_its_connections(server):
    async def use_pool():
        async with asyncpg.create_pool(server.url, min_size=1, max_size=4) as pool:
            return await asyncio.gather(*(pool.fetchval("SELECT $1::INT", n) for n in range(12)))

    assert asyncio.run(use_pool()) == list(range(12))


def test_parameters_take_the_type_of_the_values_beside_them(serve, tmp_path):
    server = serve("--allow-writes", "--catalog", tmp_path / "catalog")
    cases = {
        "SELECT id FROM t WHERE v = coalesce($1, v)": ["int4"],
        "SELECT id FROM t WHERE day < greatest($1, day)": ["date"],
        "SELECT CASE WHEN $1 THEN v ELSE $2 END FROM t": ["bool", "int4"],
        "SELECT id FROM t WHERE $1 OR v > 0": ["bool"],
        "SELECT id FROM t WHERE $1": ["bool"],
        "SELECT nullif(v, $1) FROM t": ["int4"],
        "SELECT substr(name, $1) FROM t": ["int8"],
        "SELECT v FROM t UNION ALL SELECT $1": ["int4"],
        "SELECT ARRAY[v, $1] FROM t": ["int4"],
        "UPDATE t SET v = coalesce($1, v), day = coalesce($2, day) WHERE id = $3": ["int4", "date", "int4"],
        "INSERT INTO t (id, day) SELECT $1, $2": ["int4", "date"],
        "INSERT INTO t (id, v) VALUES ($1, coalesce($2, 0))": ["int4", "int8"],
        "INSERT INTO t (id) VALUES ($1) ON CONFLICT (id) DO UPDATE SET v = $2": ["int4", "int4"],
        "INSERT INTO t (id) VALUES ($1) ON CONFLICT (id) DO UPDATE SET v = t.v + $2": ["int4", "int4"],
        "MERGE INTO t USING (SELECT 1 AS id) s ON t.id = s.id WHEN MATCHED THEN UPDATE SET day = $1": ["date"],
    }

    async def describe():
        connection = await asyncpg.connect(server.url)
        await connection.execute("CREATE TABLE t (id SERIAL PRIMARY KEY, v INTEGER, day DATE, name TEXT)")
        found = {sql: [kind.name for kind in (await connection.prepare(sql)).get_parameters()] for sql in cases}
        assert await connection.fetchval("SELECT setval(pg_get_serial_sequence('t', 'id'), 5)") == 5
        assert await connection.fetchval("SELECT setval('t_id_seq', $1)", 7) == 7
        await connection.close()
        return found

    assert asyncio.run(describe()) == cases
