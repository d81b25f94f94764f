"""A write whose note is raised as an error changes nothing."""

import warnings

import pytest

import swath

TABLES = {
    "t": "CREATE TABLE t AS SELECT 1::INTEGER AS a",
    "m": "CREATE TEMP TABLE m AS SELECT 1::INTEGER AS a",
    "'lake'": "COPY (SELECT 1::INTEGER AS a) TO 'lake/'",
    "'delta'": "COPY (SELECT 1::INTEGER AS a) TO 'delta/' (FORMAT delta)",
}
ROWS = "FROM read_csv('rows.csv', types => {'a': 'INTEGER'}, on_error => 'null')"


@pytest.fixture
def con(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "rows.csv").write_text("a,b\n2,2\nx,3\n")
    with swath.connect("catalog") as connection, warnings.catch_warnings():
        warnings.simplefilter("error", swath.Note)
        yield connection


@pytest.mark.parametrize("table", TABLES)
def test_a_raised_note_stops_the_write(con, table):
    con.sql(TABLES[table])
    for write in (
        f"INSERT INTO {table} SELECT a {ROWS}",
        f"UPDATE {table} SET a = (SELECT max(a) {ROWS})",
        f"PREPARE p AS DELETE FROM {table} WHERE a < (SELECT max(a) {ROWS}); EXECUTE p",
        f"COPY (SELECT a {ROWS}) TO {table} (OVERWRITE)" if "'" in table else f"CREATE OR REPLACE TABLE {table} AS {ROWS}",
    ):
        with pytest.raises(swath.Note):
            con.sql(write)
        assert con.sql(f"FROM {table}").fetchall() == [(1,)], write


@pytest.mark.parametrize("condition", [{"message": "another"}, {"module": "another"}, {"category": FutureWarning}])
def test_a_filter_for_other_warnings_does_not(con, condition):
    warnings.simplefilter("ignore")
    warnings.filterwarnings("error", **condition)
    assert con.sql(f"CREATE TABLE t AS {ROWS}; FROM t").shape == (2, 2)


def test_a_note_after_the_commit_is_only_shown(con):
    with warnings.catch_warnings(record=True) as shown:
        con.sql(f"BEGIN; {'; '.join(TABLES.values())}; COMMIT")
    assert [each.message.kind for each in shown] == ["committed"]


def test_a_remark_on_a_difference_is_only_shown(con):
    with warnings.catch_warnings(record=True) as shown:
        con.sql("CREATE TABLE joined AS SELECT listagg('a') AS x")
    assert [note.message.kind for note in shown] == ["difference"]
    assert con.sql("FROM joined").fetchall() == [("a",)]
