"""The SQLAlchemy dialect, in what SQLAlchemy's own suite does not cover."""

import pathlib
import re
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pandas as pd
import pytest
import sqlalchemy as sa
from sqlalchemy import orm

import swath

pytestmark = pytest.mark.filterwarnings("error")

# The tests run without an installed wheel.
PROJECT = (pathlib.Path(__file__).parents[1] / "pyproject.toml").read_text(encoding="utf-8")
sa.dialects.registry.register(*re.search(r'"sqlalchemy.dialects"\]\n(\w+) = "(.*):(.*)"', PROJECT).groups())


@pytest.fixture(params=["memory", "catalog"])
def engine(request, tmp_path):
    engine = sa.create_engine("swath://" if request.param == "memory" else f"swath:///{tmp_path}/db?threads=2")
    yield engine
    engine.dispose()


def run(engine, sql):
    with engine.begin() as connection:
        result = connection.exec_driver_sql(sql)
        return result.all() if result.returns_rows else None


def test_examples():
    page = pathlib.Path("docs/reference/python.md").read_text(encoding="utf-8")
    exec("".join(re.findall(r"^```python\n(.*?)^```", page, re.DOTALL | re.MULTILINE)), {"__name__": __name__})


def test_sqlalchemy_is_optional(run_python):
    assert run_python("import swath.dbapi; print(swath.dbapi.apilevel)", without=("sqlalchemy",)) == "2.0"


@pytest.mark.parametrize("url", ["swath://dir", "swath://?thread=1", "swath://?threads=many"])
def test_invalid_url(url):
    with pytest.raises(sa.exc.ArgumentError):
        sa.create_engine(url)


def test_pandas_round_trip(engine):
    times = pd.to_datetime(["2024-05-01 12:00:00.123456", None])
    frame = pd.DataFrame({"Id": [1, 2**62], "a.b ?": [0.1, None], "select": ["it's", None], "at": times})
    frame["zoned"] = times.tz_localize("UTC")
    # The table has the name of the variable.
    for mode in ("fail", "append", "replace"):
        assert frame.to_sql("frame", engine, index=False, if_exists=mode) == 2
    pd.testing.assert_frame_equal(pd.read_sql_table("frame", engine), frame)


def test_reflection(engine):
    run(
        engine,
        """CREATE SCHEMA s; CREATE SEQUENCE s.q; CREATE VIEW s.v AS SELECT 1 AS one;
        CREATE TABLE s."T (x" (id INTEGER PRIMARY KEY DEFAULT nextval('s.q'), "CHECK" VARCHAR DEFAULT 'a'', (b',
            l INTEGER[] DEFAULT [1, 2], p STRUCT(a INTEGER, b DATE), n TIMESTAMP_NS,
            CONSTRAINT "U" UNIQUE ("CHECK", id), CHECK (id IN (1, 2)));
        COMMENT ON COLUMN s."T (x".l IS 'DEFAULT, x'; COMMENT ON TABLE s."T (x" IS 'note'""",
    )
    inspector = sa.inspect(engine)
    assert (inspector.get_table_names("s"), inspector.get_view_names("s")) == (["T (x"], ["v"])
    assert [(c["name"], c["type"].compile(engine.dialect), c["default"]) for c in inspector.get_columns("t (X", "s")] == [
        ("id", "INTEGER", "nextval('s.q')"),
        ("CHECK", "VARCHAR", "'a'', (b'"),
        ("l", "INTEGER[]", "[1, 2]"),
        ("p", "STRUCT(a INTEGER, b DATE)", None),
        ("n", "TIMESTAMP", None),
    ]
    assert inspector.get_pk_constraint("T (x", "s")["constrained_columns"] == ["id"]
    assert inspector.get_unique_constraints("T (x", "s") == [{"name": "U", "column_names": ["CHECK", "id"]}]
    assert inspector.get_check_constraints("T (x", "s") == [{"name": None, "sqltext": "id IN (1, 2)"}]
    sa.Table("T (x", sa.MetaData(), schema="s", autoload_with=engine).drop(engine)
    assert inspector.get_sequence_names("s") == ["q"]


def test_objects_get_their_own_keys(engine):
    class Pet(orm.declarative_base()):
        __tablename__ = "Pets"
        id = sa.Column(sa.Integer, primary_key=True)
        name = sa.Column(sa.String, unique=True)

    Pet.metadata.create_all(engine)
    pets = [Pet(name=str(number)) for number in range(1100)]
    with orm.Session(engine, expire_on_commit=False) as session:
        session.add_all(pets)
        session.commit()
        assert run(engine, "FROM pets ORDER BY id") == [(pet.id, pet.name) for pet in pets]
        pets[0].name = "Rex"
        session.delete(pets[1])
        session.commit()
        session.add(Pet(name="Rex"))
        with pytest.raises(sa.exc.IntegrityError):
            session.commit()
    sa.Table("Pets", sa.MetaData(), autoload_with=engine).drop(engine)
    assert sa.inspect(engine).get_sequence_names() == []


def test_numeric_division_keeps_its_digits(engine):
    table = sa.Table("t", sa.MetaData(), sa.Column("n", sa.Numeric(20, 2)), sa.Column("f", sa.Float))
    n, f, value = *table.c, Decimal("12345678901234567.89")
    with engine.begin() as connection:
        table.create(connection)
        connection.execute(table.insert().values(n=value, f=0.5))
        row = connection.execute(sa.select(n / 1, n / Decimal("0.5") / 4, n // 1, n / 4 * 2, f / 2)).one()
        assert row == (value, value / 2, value // 1, value / 2, 0.25)
        assert connection.scalar(table.update().values(n=n / 3).returning(n)) == value / 3


COUNT, INSERT = sa.text("SELECT count(*) FROM t"), sa.text("INSERT INTO t VALUES (1)")


def test_others_see_changes_only_after_the_commit(engine):
    run(engine, "CREATE TABLE t (a INTEGER)")
    with engine.connect() as writer, engine.connect() as reader:
        reader.connection.driver_connection.create_function("twice", lambda a: 2 * a, [int], int)
        writer.execute(INSERT)
        writer.exec_driver_sql("CREATE TABLE u (a INTEGER)")
        with pytest.raises(KeyError), writer.begin_nested():
            writer.exec_driver_sql("INSERT INTO t VALUES (?)", [(2,), (3,)])
            raise KeyError
        assert (writer.scalar(COUNT), reader.scalar(COUNT), reader.scalar(sa.text("SELECT twice(2)"))) == (1, 0, 4)
        assert sa.inspect(engine).get_table_names() == ["t"]
        with pytest.raises(sa.exc.OperationalError, match="write in progress"):
            reader.execute(INSERT)
        reader.rollback()
        writer.commit()
        assert reader.scalar(COUNT) == 1


def test_a_variable_is_set_from_committed_rows(engine):
    run(engine, "CREATE SCHEMA s; CREATE TABLE s.t AS SELECT 1 AS a; CREATE MACRO m() AS (FROM s.t)")
    run(engine, "CREATE SEQUENCE q")
    with engine.begin() as writer, engine.connect() as reader:
        writer.exec_driver_sql("UPDATE s.t SET a = 2")
        for value in ("(FROM s.t)", "(FROM query('FROM s.t'))", "m()", "CAST('1 day' AS INTERVAL)"):
            reader.exec_driver_sql(f'SET VARIABLE "a Z" = {value}')
            assert reader.exec_driver_sql(f"SELECT getvariable('a z') = {value}").scalar()
        reader.exec_driver_sql("SET VARIABLE x = 10; SET VARIABLE y = getvariable('x') + m()")
        assert reader.exec_driver_sql("SELECT getvariable('x') + getvariable('y')").scalar() == 21
        script = "SET timezone = 'UTC'; SET VARIABLE z = (FROM s.t); SELECT getvariable('z')"
        assert reader.exec_driver_sql(script).scalar() == 1
        for script in ("PREPARE p AS FROM s.t; EXECUTE p", "SELECT nextval('q')"):
            with pytest.raises(sa.exc.OperationalError, match="write in progress"):
                reader.exec_driver_sql(script)
        assert writer.exec_driver_sql("SET VARIABLE z = (FROM s.t); SELECT getvariable('z')").scalar() == 2


def test_a_block_that_is_not_committed_is_lost_with_a_warning(engine, tmp_path):
    run(engine, "CREATE TABLE t (a INTEGER CHECK (a > 0)); INSERT INTO t VALUES (1)")
    run(engine, f"COPY t TO '{tmp_path}/d/'")
    with pytest.warns(swath.Note, match="was rolled back") as notes, engine.connect() as connection:
        connection.execute(INSERT)
        connection.exec_driver_sql(f"DELETE FROM '{tmp_path}/d' WHERE true")
    assert [note.filename for note in notes] == [__file__]
    for invalid in (0, object()):
        with pytest.raises((sa.exc.IntegrityError, sa.exc.ProgrammingError, pd.errors.DatabaseError)):
            pd.DataFrame({"a": [invalid]}).to_sql("t", engine, index=False, if_exists="delete_rows")
    with pytest.raises(sa.exc.OperationalError, match="cannot commit"), engine.begin() as connection:
        connection.execute(INSERT)
        with pytest.raises(sa.exc.IntegrityError):
            connection.exec_driver_sql("INSERT INTO t VALUES (0)")
    with engine.connect() as connection:
        connection.execute(INSERT)
        connection.rollback()
    assert run(engine, f"FROM t UNION ALL FROM '{tmp_path}/d'") == [(1,), (1,)]


@pytest.mark.parametrize("level", ["READ COMMITTED", "SERIALIZABLE"])
def test_threads_lose_no_update(engine, level):
    run(engine, "CREATE TABLE t AS SELECT 0 AS a")

    def increment(_):
        try:
            with engine.execution_options(isolation_level=level).begin() as connection:
                value = connection.scalar(sa.text("FROM t"))
                connection.exec_driver_sql("UPDATE t SET a = ?", (value + 1,))
        except sa.exc.OperationalError as error:
            assert (level, error.orig.sqlstate) == ("READ COMMITTED", "40001")
            return 0
        return 1

    with ThreadPoolExecutor(4) as pool:
        commits = sum(pool.map(increment, range(40)))
    assert commits and run(engine, "FROM t") == [(commits,)]


def test_objects_in_a_schema_lose_no_update(engine):
    class Account(orm.declarative_base()):
        __table__ = sa.Table("t", sa.MetaData(), sa.Column("id", primary_key=True), sa.Column("v"), schema="s1")

    run(engine, "CREATE SCHEMA s1; CREATE TABLE s1.t AS SELECT 1 AS id, 100 AS v")
    with orm.Session(engine) as first, orm.Session(engine) as second:
        one, other = first.get(Account, 1), second.get(Account, 1)
        one.v += 1
        first.commit()
        other.v += 10
        with pytest.raises(sa.exc.OperationalError, match="has changed `t`"):
            second.commit()
    assert run(engine, "SELECT v FROM s1.t") == [(101,)]


def test_a_commit_counts_although_its_script_fails(engine):
    run(engine, "CREATE TABLE t AS SELECT 1 AS a")
    with engine.connect() as reader, engine.connect() as writer:
        reader.exec_driver_sql("FROM t").close()
        with pytest.raises(sa.exc.DBAPIError, match="failed"):
            writer.exec_driver_sql("UPDATE t SET a = 2; COMMIT; SELECT error('failed')").all()
        with pytest.raises(sa.exc.OperationalError, match="has changed"):
            reader.exec_driver_sql("UPDATE t SET a = 3")


LAKE = "COPY (SELECT 1 AS u) TO 'lake/'; COMMIT; COPY (SELECT 1 AS u) TO 'lake2/'; CREATE VIEW v AS FROM 'lake'"


def interleave(read, other_write, write, setup="SELECT 1"):
    """Another connection commits a write between the read and the write of a transaction."""
    engine = sa.create_engine("swath://")
    run(engine, "CREATE SCHEMA s1; CREATE SCHEMA s2")
    for name in ("t", "u", "s1.t", "s2.t", 's1."T (x"'):
        run(engine, f"CREATE TABLE {name} (id INTEGER PRIMARY KEY, u INTEGER)")
    run(engine, setup)
    try:
        with engine.begin() as connection:
            connection.exec_driver_sql(read).close()
            run(engine, other_write)
            connection.exec_driver_sql(write)
    finally:
        engine.dispose()


@pytest.mark.parametrize(
    "steps",
    [
        ("FROM public.t", "UPDATE t SET u = 1", "DELETE FROM memory.main.t"),
        ("FROM t", "UPDATE PUBLIC.T SET u = 1", "DELETE FROM t"),
        ("FROM t", "TRUNCATE TABLE t", "UPDATE t SET u = 1"),
        ("FROM t", "UPDATE t SET u = 1", "truncate t"),
        ("FROM t", "UPDATE s1.t SET u = 1", "DELETE FROM t", "USE s1"),
        ("FROM s2.t", "UPDATE t SET u = 1", "DELETE FROM s2.t", "SET search_path = 's2,s1'"),
        ('FROM u, s1."T (x"', 'UPDATE /* it\'s */ "s1" . "T (x" SET u = 1', 'DELETE FROM s1."T (x"'),
        ("FROM s1.t", "WITH x AS (SELECT ')') UPDATE s1.t SET u = 1", "INSERT OR REPLACE INTO s1.t FROM u"),
        ("FROM t", "INSERT INTO t FROM u ON CONFLICT (id) DO UPDATE SET u = 1", "DELETE FROM t"),
        ("FROM s1.t", "MERGE INTO s1.t USING u ON true WHEN MATCHED THEN DELETE", "DELETE FROM s1.t"),
        ("FROM t", "UPDATE (t) SET u = 1", "DELETE FROM t"),
        ("SET timezone = 'UTC'; FROM t", "UPDATE t SET u = 1", "DELETE FROM t"),
        ("SET VARIABLE z = (SELECT max(u) FROM s1.t)", "UPDATE s1.t SET u = 1", "DELETE FROM s1.t"),
        ("FROM t", "CREATE OR REPLACE TABLE t AS FROM u", "DELETE FROM t"),
        ("FROM v", "UPDATE t SET u = 1", "DELETE FROM t", "CREATE VIEW v AS FROM t"),
        ("FROM v", "UPDATE t SET u = 1", "DELETE FROM t", "CREATE MATERIALIZED VIEW v AS FROM t; FROM v"),
        ("SELECT m()", "UPDATE t SET u = 1", "DELETE FROM t", "CREATE MACRO m() AS (SELECT max(u) FROM t)"),
        ("FROM query_table('t')", "ALTER TABLE t DROP u", "DROP TABLE t"),
        ("EXECUTE r", "EXECUTE w", "EXECUTE w", "PREPARE r AS FROM query('FROM t'); PREPARE w AS DELETE FROM t"),
        ("FROM './lake/*.parquet'", "UPDATE v SET u = 2", "UPDATE 'lake/' SET u = 3", LAKE),
        ("FROM v", "COPY (SELECT 2 AS u) TO 'lake/' (OVERWRITE)", "UPDATE v SET u = 3", LAKE),
        ("COMMIT; FROM t", "UPDATE t SET u = 1", "DELETE FROM t"),
        ("DELETE FROM u; ROLLBACK; SET VARIABLE z = (SELECT max(u) FROM t)", "UPDATE t SET u = 1", "DELETE FROM t"),
    ],
)
def test_a_conflict_is_found_under_any_name(steps, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(sa.exc.OperationalError, match="has changed"):
        interleave(*steps)


@pytest.mark.parametrize(
    "steps",
    [
        ("FROM s1.t", "UPDATE s2.t SET u = 1", "DELETE FROM s1.t"),
        ("FROM t", "UPDATE s1.t SET u = 1", "DELETE FROM t"),
        ("FROM s1.t", "UPDATE t SET u = 1", "DELETE FROM t"),
        ("SELECT t.u, 'public.u' FROM t", "UPDATE u SET u = 1", "DELETE FROM u"),
        ("FROM s1.t", "INSERT INTO s1.t FROM u ON CONFLICT DO NOTHING", "DELETE FROM s1.t"),
        ("FROM u", "UPDATE t SET u = (SELECT max(u) FROM u)", "UPDATE u SET u = 1"),
        ("FROM u", "WITH x AS (FROM u) DELETE FROM t USING x", "UPDATE u SET u = 1"),
        ("FROM u", "INSERT OR REPLACE INTO t FROM u", "UPDATE u SET u = 1"),
        ("PREPARE p AS FROM t; FROM u", "UPDATE t SET u = 1", "DELETE FROM t"),
        ("FROM u", "CREATE OR REPLACE TABLE t AS FROM u", "DELETE FROM u"),
        ("DESCRIBE t", "UPDATE t SET u = 1", "DELETE FROM t"),
        ("FROM v", "UPDATE 'lake2' SET u = 2", "UPDATE 'lake2' SET u = 3", LAKE),
        ("FROM v", "COPY (SELECT 2 AS u) TO 'lake/' (APPEND)", "UPDATE v SET u = 3", LAKE),
        ("FROM t; COMMIT; FROM u", "UPDATE t SET u = 1", "DELETE FROM t"),
        ("UPDATE t SET u = 1; COMMIT; FROM t", "UPDATE u SET u = 1", "DELETE FROM t"),
    ],
)
def test_a_table_whose_rows_were_not_replaced_is_no_conflict(steps, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    interleave(*steps)


def test_a_named_database_in_memory_has_no_transactions():
    engine = sa.create_engine("swath:///:memory:engine")
    run(engine, "CREATE TABLE t AS SELECT 1")
    with pytest.raises(sa.exc.NotSupportedError, match="share one session"):
        run(engine.execution_options(isolation_level="READ COMMITTED"), "DELETE FROM t")
    with swath.connect(":memory:engine") as other:
        assert other.sql("FROM t").fetchall() == run(engine, "FROM t") == [(1,)]
    engine.dispose()


def test_without_transactions_a_rollback_reports_the_writes_that_stay():
    engine = sa.create_engine("swath://", isolation_level="READ UNCOMMITTED")
    run(engine, "CREATE TABLE t (a INTEGER)")
    insert = sa.text("INSERT INTO t VALUES (1)")
    with pytest.warns(swath.Note, match="not rolled back") as notes:
        with engine.connect() as connection:
            connection.execute(insert)
        with pytest.raises(KeyError), engine.begin() as connection:
            connection.execute(insert)
            raise KeyError
    assert [note.filename for note in notes] == [__file__] * 2
    with engine.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
        connection.execute(insert)
    assert run(engine, "SELECT count(*) FROM t") == [(3,)]
