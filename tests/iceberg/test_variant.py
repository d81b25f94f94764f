"""VARIANT columns that DuckDB writes, in Parquet files, Delta tables and Iceberg tables."""

import json

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from .conftest import CODECS
from .writer import Table, field

VALUES = {
    "{'a': 1, 'b': ['x', NULL]}": {"a": 1, "b": ["x", None]},
    "{'a': 'text', 'c': {'d': 1.50}}": {"a": "text", "c": {"d": 1.5}},
    "{'a': DATE '2024-01-31'}": {"a": "2024-01-31"},
    "'nan'::DOUBLE": "NaN",
    "1e300": 1e300,
    "'q\"é'": 'q"é',
}
ROWS = " UNION ALL ".join(f"SELECT {idx} AS id, ({sql})::VARIANT AS v" for idx, sql in enumerate(VALUES))


@pytest.fixture(params=[f"COMPRESSION {CODECS[1]}", "SHREDDING {v: 'STRUCT(a INTEGER, b VARCHAR[])'}"], ids=["a", "b"])
def file(swath, request):
    (swath.directory / "d").mkdir()
    path = swath.directory / "d" / "a.parquet"
    duckdb.execute(f"COPY (FROM ({ROWS}) ORDER BY id) TO '{path}' ({request.param})")
    return path


def check_values(swath, table, value="v"):
    (found,) = swath.tables([f"SELECT {value}::JSON AS v FROM {table} ORDER BY id"])
    assert list(map(json.loads, found["v"].to_pylist())) == list(VALUES.values())
    done = swath.run(f"SELECT to_json([{value}]) ->> '$[0].c.d', id FROM {table} WHERE {value} ->> 'a' = 'text'")
    assert done.stdout.splitlines()[1:] == ["1.5,1"] and "are read as JSON: dates" in done.stderr
    assert swath.lines(f"SELECT id FROM {table} WHERE {value}.a = 'text'") == ["1"]
    assert swath.lines(f"SELECT sum(id) FROM {table}", "--fatal-notes") == ["15"]


def without_annotation(path, is_nested):
    """The same columns as plain structs with field IDs, as Spark 4.0 writes them."""
    stored = pq.read_table(path, arrow_extensions_enabled=False)
    values = stored["v"].combine_chunks()
    own = pa.field("v", values.type, metadata={"PARQUET:field_id": "2"})
    if is_nested:
        values = pa.StructArray.from_arrays([values], fields=[own])
        own = pa.field("s", values.type, metadata={"PARQUET:field_id": "3"})
    schema = pa.schema([pa.field("id", pa.int32(), metadata={"PARQUET:field_id": "1"}), own])
    pq.write_table(pa.table([stored["id"], values], schema=schema), path, store_schema=False)


def test_parquet(swath, file):
    check_values(swath, "'d'")
    without_annotation(file, is_nested=False)
    assert swath.lines("SELECT typeof(v) LIKE 'STRUCT%' FROM 'd' LIMIT 1") == ["true"]


@pytest.mark.parametrize("shape", ["@", "[@]", "{'b': @, 'a': 1}"])
def test_equal_numbers_are_one_value(swath, shape):
    numbers = ["2", "2.00", "2::DOUBLE", "2::REAL", "'2'", "2.5"]
    rows = " UNION ALL ".join(f"SELECT ({shape.replace('@', it)})::VARIANT AS v" for it in numbers)
    duckdb.execute(f"COPY ({rows}) TO '{swath.directory / 'a.parquet'}'")
    for query in [
        "SELECT v FROM t GROUP BY v",
        "SELECT DISTINCT v FROM t",
        f"FROM t UNION SELECT ({shape.replace('@', '2')})::VARIANT",
        "FROM t QUALIFY row_number() OVER (PARTITION BY v) = 1",
        "SELECT DISTINCT v FROM t JOIN t u USING (v)",
    ]:
        assert swath.lines(f"WITH t AS (FROM 'a.parquet') SELECT count(*) FROM ({query})") == ["3"], query


@pytest.mark.parametrize("is_nested", [False, True])
def test_iceberg(swath, file, is_nested):
    without_annotation(file, is_nested)
    column = field(2, "v", "variant")
    table = Table(swath.directory / "t", [field(1, "id", "int"), field(3, "s", [column]) if is_nested else column])
    table.add(str(file), len(VALUES))
    table.commit()
    check_values(swath, "'t'", "s.v" if is_nested else "v")


def test_delta(swath, file):
    without_annotation(file, is_nested=False)
    columns = [
        {"name": name, "type": own, "nullable": True, "metadata": {}}
        for name, own in [("id", "integer"), ("v", "variant")]
    ]
    features = ["variantType", "variantShredding-preview"]
    statistics = {"numRecords": 6, "minValues": {"v": "0"}, "maxValues": {"v": "0"}}
    actions = {
        "protocol": {
            "minReaderVersion": 3,
            "minWriterVersion": 7,
            "readerFeatures": features,
            "writerFeatures": features,
        },
        "metaData": {
            "id": "t",
            "format": {"provider": "parquet", "options": {}},
            "schemaString": json.dumps({"type": "struct", "fields": columns}),
            "partitionColumns": [],
            "configuration": {},
        },
        "add": {
            "path": file.name,
            "partitionValues": {},
            "size": file.stat().st_size,
            "modificationTime": 0,
            "dataChange": True,
            "stats": json.dumps(statistics),
        },
    }
    (file.parent / "_delta_log").mkdir()
    (file.parent / f"_delta_log/{0:020}.json").write_text("\n".join(json.dumps(dict([it])) for it in actions.items()))
    check_values(swath, "'d'")
    assert swath.lines("SELECT id FROM 'd' WHERE v::VARCHAR = '1e+300' OR v::VARCHAR = '1e300'") == ["4"]
    for sql in ["DELETE FROM 'd' WHERE id = 1", "UPDATE 'd' SET id = 9", "INSERT INTO 'd' (id) VALUES (9)"]:
        assert "has the type `variant`" in swath.error(sql)


def test_a_change_keeps_the_values_exactly_or_is_refused(swath, file):
    def stored():
        return duckdb.sql(
            f"SELECT id, typeof(v), variant_typeof(v.a), v::VARCHAR FROM '{file.parent}/*.parquet' ORDER BY id"
        ).fetchall()

    before = stored()
    for sql in [
        "UPDATE 'd' SET v = '1'",
        "ALTER TABLE 'd' RENAME COLUMN id TO n",
        "MERGE INTO 'd' t USING (SELECT 9 AS id) s ON t.id = s.id WHEN NOT MATCHED THEN INSERT (id) VALUES (9)",
    ]:
        assert "`v`" in swath.error(sql), sql
    swath.lines("UPDATE 'd' SET id = id + 10 WHERE id = 5; DELETE FROM 'd' WHERE v.a = 'text'")
    expected = [before[0], *before[2:5], (15, *before[5][1:])]
    assert stored() == expected
    (file.parent / "copy.parquet").write_bytes(next(file.parent.glob("*.parquet")).read_bytes())
    assert swath.lines("OPTIMIZE 'd' FORCE")[0].startswith("2,1,")
    assert stored() == sorted(expected * 2)
