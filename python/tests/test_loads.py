"""The result of a load says what became of each file."""

from datetime import datetime, timezone

import pytest

import swath


def test_a_load_and_its_dry_run_list_their_files(con, tmp_path):
    (tmp_path / "in").mkdir()
    (tmp_path / "in/a.csv").write_text("id\n1\n2\n")
    (tmp_path / "in/b.csv").write_text("id\nfifty\n")
    con.sql("CREATE TABLE t (id INT)")
    load = f"COPY INTO t FROM '{tmp_path.as_posix()}/in'"

    with pytest.warns(swath.Note, match="dry run"):
        planned = con.sql(f"{load} (DRY_RUN)")
    assert planned.loaded_files == planned.fetchall()
    assert [(file.state, file.rows) for file in planned.loaded_files] == [("error", None), ("loaded", 2)]

    before = datetime.now(timezone.utc)
    with pytest.warns(swath.Note, match="set aside"):
        bad, good = con.sql(f"{load} (ON_ERROR 'skip_file')").loaded_files
    assert bad.state == "set_aside" and "fifty" in bad.reason
    assert good.file.endswith("a.csv") and good.time >= before
    assert con.sql("FROM loads(t) WHERE state = 'loaded'").fetchall() == [good]
    assert con.sql("FROM t").loaded_files == []


def test_a_function_of_the_program_may_be_called_loads(con):
    con.create_function("loads", len, ["VARCHAR"], "BIGINT")
    assert con.sql("SELECT loads('abc')").fetchall() == [(3,)]
