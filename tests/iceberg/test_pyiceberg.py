"""Random histories that pyiceberg and chDB write. swath must give pyiceberg's rows at every snapshot."""

import datetime
import decimal
import operator
import random
import shutil

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from pyiceberg import expressions, transforms, types
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.io.pyarrow import schema_to_pyarrow
from pyiceberg.schema import Schema
from pyiceberg.table import StaticTable

from .conftest import SEEDS, bag

EPOCH = datetime.datetime(1970, 1, 1)
WORDS = ["", "a", "ab", "abc", "b", "b c", "é", "éa", "z%20", "x/y=z", "\U0010ffff", "a" * 20, "a" * 20 + "b"]
TIME_TRANSFORMS = ["identity", "bucket[3]", "year", "month", "day"]
# Each primitive type with its random values, and the transforms that pyiceberg can write for it.
PRIMITIVES = {
    "int": (lambda r: r.randint(-12, 12), ["identity", "bucket[4]", "truncate[5]"]),
    "long": (lambda r: r.choice([r.randint(-12, 12), 2**40]), ["identity", "bucket[3]", "truncate[10]"]),
    "string": (lambda r: r.choice(WORDS), ["identity", "bucket[4]", "truncate[1]", "truncate[2]"]),
    "float": (lambda r: r.choice([0.0, 1.5, -2.25, float("inf")]), []),
    "double": (lambda r: r.choice([0.0, 0.1, -1e300, float("nan")]), []),
    "boolean": (lambda r: r.random() < 0.5, ["identity"]),
    "decimal(9, 2)": (lambda r: decimal.Decimal(r.randint(-4, 4) * 64).scaleb(-2), ["bucket[3]", "truncate[50]"]),
    "date": (lambda r: (EPOCH + datetime.timedelta(r.choice([-400, -1, 0, 30, 31, 19000]))).date(), TIME_TRANSFORMS),
    "time": (lambda r: datetime.time(r.randint(0, 2), 0, 0, r.choice([0, 1])), []),
    "timestamp": (lambda r: moment(r), [*TIME_TRANSFORMS, "hour"]),
    "timestamptz": (lambda r: moment(r).replace(tzinfo=datetime.UTC), [*TIME_TRANSFORMS, "hour"]),
    "binary": (lambda r: r.choice([b"", b"\x00", b"\xff", b"\xff\xff", b"ab"]), ["bucket[3]"]),
}
PRIMITIVES["decimal(20, 2)"] = PRIMITIVES["decimal(9, 2)"]
PROMOTIONS = {"int": "long", "float": "double", "decimal(9, 2)": "decimal(20, 2)"}
COMPARISONS = {"=": operator.eq, "<>": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt}


def moment(r):
    days, micros = (r.choice([-366, 0, 1, 31, 19000]), r.choice([-1, 0, 1, 3_600_000_000]))
    return EPOCH + datetime.timedelta(days, microseconds=micros)


def parse_type(name):
    return types.NestedField(1, "x", name).field_type


def random_type(r, depth=0):
    kind = r.random() if depth < 2 else 1
    if kind < 0.15:
        names = r.sample("abc", r.randint(1, 3))
        return types.StructType(*(types.NestedField(new_id(r), name, random_type(r, depth + 1)) for name in names))
    if kind < 0.22:
        return types.ListType(new_id(r), random_type(r, depth + 1), element_required=False)
    if kind < 0.27:
        return types.MapType(new_id(r), types.StringType(), new_id(r), random_type(r, depth + 1), False)
    return parse_type(r.choice(list(PRIMITIVES)))


def new_id(r):
    """pyiceberg assigns the real ones."""
    return r.randrange(1 << 30)


def random_value(r, kind):
    if r.random() < 0.15:
        return None
    if isinstance(kind, types.StructType):
        return {field.name: random_value(r, field.field_type) for field in kind.fields}
    if isinstance(kind, types.ListType):
        return [random_value(r, kind.element_type) for _ in range(r.randint(0, 2))]
    if isinstance(kind, types.MapType):
        return [(key, random_value(r, kind.value_type)) for key in r.sample("klm", r.randint(0, 2))]
    return PRIMITIVES[str(kind)][0](r)


def paths(kind, prefix=()):
    """The columns and the struct fields, with their types."""
    for field in kind.fields:
        yield (*prefix, field.name), field
        if isinstance(field.field_type, types.StructType):
            yield from paths(field.field_type, (*prefix, field.name))


def literal(value):
    if isinstance(value, bytes):
        return f"unhex('{value.hex()}')"
    if isinstance(value, datetime.datetime):
        return f"{'TIMESTAMPTZ' if value.tzinfo else 'TIMESTAMP'} '{value}'"
    if isinstance(value, datetime.date | datetime.time):
        return f"{type(value).__name__} '{value}'"
    return f"'{value}'" if isinstance(value, str) else str(value)


def random_filter(r, schema):
    """A condition on a primitive field, as SQL and as a function of a row."""
    usable = [it for it in paths(schema) if it[1].field_type.is_primitive and str(it[1].field_type) != "double"]
    path, field = r.choice([it for it in usable if str(it[1].field_type) != "float"])
    name, make = "t." + ".".join(path), PRIMITIVES[str(field.field_type)][0]

    def get(row):
        for part in path:
            row = None if row is None else row[part]
        return row

    values, kind = ([make(r), make(r)], r.choice([*COMPARISONS, "=", "IN", "IS NULL", "IS NOT NULL"]))
    if kind == "IN":
        return (f"{name} IN ({', '.join(map(literal, values))})", lambda row: get(row) in values)
    if kind in COMPARISONS:
        holds = COMPARISONS[kind]
        return (f"{name} {kind} {literal(values[0])}", lambda row: get(row) is not None and holds(get(row), values[0]))
    return f"{name} {kind}", lambda row: (get(row) is None) == (kind == "IS NULL")


class History:
    def __init__(self, directory, seed):
        self.random = r = random.Random(seed)
        self.directory, self.next_id = directory, 0
        fields = [types.NestedField(new_id(r), name, random_type(r)) for name in "abcd"]
        schema = Schema(types.NestedField(1, "id", types.LongType()), *fields)
        version = {
            "format-version": r.choice("122"),
            "write.avro.compression-codec": r.choice(["gzip", "zstd", "null"]),
        }
        (version["commit.manifest-merge.enabled"], version["commit.manifest.min-count-to-merge"]) = (
            str(seed % 2 == 0),
            "2",
        )
        self.table = open_catalog(directory).create_table("db.t", schema, properties=version)

    def new_rows(self):
        schema = self.table.schema()
        rows = [random_value(self.random, schema.as_struct()) or {} for _ in range(self.random.randint(1, 9))]
        for row in rows:
            row["id"], self.next_id = self.next_id, self.next_id + 1
        return pa.Table.from_pylist(rows, schema_to_pyarrow(schema, include_field_ids=False))

    def some_ids(self):
        return expressions.In("id", self.random.sample(range(self.next_id + 3), 3))

    def append(self):
        self.table.append(self.new_rows())

    def delete(self):
        self.table.delete(self.some_ids())

    def overwrite(self):
        self.table.overwrite(self.new_rows(), self.some_ids())

    def change_schema(self):
        r, schema = self.random, self.table.schema()
        path, field = r.choice([it for it in paths(schema) if it[0] != ("id",)] or [(("id",), None)])
        siblings = [other for other, _ in paths(schema) if other[:-1] == path[:-1]]
        # The names are few, so that new fields get those of dropped ones.
        free = [name for name in "abcdefghijklmnop" if (*path[:-1], name) not in siblings][:2]
        sources = {part.source_id for spec in self.table.specs().values() for part in spec.fields}
        action = r.choice(["add", "add", "rename", "rename", "drop", "promote", "move"]) if field else "add"
        with self.table.update_schema() as update:
            if action == "add":
                update.add_column((*path[:-1], r.choice(free)), random_type(r))
            elif action == "rename":
                update.rename_column(path, r.choice(free))
            elif action == "move":
                update.move_first(path)
            elif action == "promote" and str(field.field_type) in PROMOTIONS:
                update.update_column(path, parse_type(PROMOTIONS[str(field.field_type)]))
            elif len(siblings) > 2 and field.field_id not in sources and field.field_type.is_primitive:
                update.delete_column(path)

    def change_partitioning(self):
        r, current = self.random, self.table.spec().fields
        used = {part.source_id for part in current}
        fields = [it for it in self.table.schema().fields if it.field_type.is_primitive and it.field_id not in used]
        choices = [(it.name, name) for it in fields for name in PRIMITIVES[str(it.field_type)][1]]
        live = [part for part in current if str(part.transform) != "void"]
        with self.table.update_spec() as update:
            if live and (len(live) > 1 or r.random() < 0.3):
                update.remove_field(r.choice(live).name)
            elif choices:
                source, name = r.choice(choices)
                update.add_field(source, transforms.parse_transform(name), f"part{r.randrange(1 << 30)}")


def open_catalog(directory):
    catalog = SqlCatalog("test", uri=f"sqlite:///{directory}/catalog.db", warehouse=f"file://{directory}/warehouse")
    catalog.create_namespace("db")
    return catalog


@pytest.mark.filterwarnings("ignore:Delete operation did not match")
@pytest.mark.parametrize("seed", SEEDS)
def test_every_snapshot_of_a_random_history(swath, seed):
    history, states = History(swath.directory, seed), {}
    r, table = history.random, history.table
    writes = [history.append, history.append, history.delete, history.overwrite]
    changes = [history.change_schema, history.change_schema, history.change_partitioning]
    for step in [history.change_partitioning, history.append, *r.choices(writes + changes, k=18)]:
        step()
    for snapshot in table.snapshots():
        scan = table.scan(snapshot_id=snapshot.snapshot_id)
        states[f"AT (VERSION => {snapshot.snapshot_id})"] = (scan.projection(), scan.to_arrow().to_pylist())
    states[""] = (table.schema(), table.scan().to_arrow().to_pylist())
    shutil.move(swath.directory / "warehouse", swath.directory / "moved")
    cases = []
    for at, (schema, rows) in states.items():
        cases.append((f"FROM 'moved/db/t' {at}", rows))
        for sql, holds in (random_filter(r, schema) for _ in range(2 if at else 25)):
            cases.append((f"FROM 'moved/db/t' {at} AS t WHERE {sql}", list(filter(holds, rows))))
    for (query, rows), found in zip(cases, swath.tables([query for query, _ in cases]), strict=True):
        assert bag(normalize(found.to_pylist())) == bag(normalize(rows)), query


def normalize(value):
    """Instants in one class of time zone."""
    if isinstance(value, dict):
        return {key: normalize(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [normalize(item) for item in value]
    return value.astimezone(datetime.UTC) if getattr(value, "tzinfo", None) else value


@pytest.mark.parametrize("partition", ["", "PARTITION BY k"])
def test_position_deletes_of_chdb(swath, partition, monkeypatch):
    from chdb import session

    # chDB opens only files below the working directory.
    monkeypatch.chdir(swath.directory)
    root = swath.directory / "t"
    with session.Session() as database:
        database.query("SET allow_insert_into_iceberg = 1")
        database.query(f"CREATE TABLE t (id Int64, k Int32, s String) ENGINE = IcebergLocal('{root}/') {partition}")
        for start, condition in [(0, "id % 7 = 0"), (100, "id % 5 = 1"), (200, "k = 2 AND id > 50")]:
            database.query(f"INSERT INTO t SELECT number, number % 3, toString(number) FROM numbers({start}, 100)")
            database.query(f"ALTER TABLE t DELETE WHERE {condition}")
        expected = str(database.query("SELECT id, k FROM t ORDER BY id", "CSV")).split()
    assert 100 < len(expected) < 300
    assert swath.lines("SELECT id, k FROM 't' ORDER BY id") == expected
    assert swath.lines("SELECT id, k FROM 't' WHERE k = 1 ORDER BY id") == [it for it in expected if it[-1] == "1"]
    latest = max(root.glob("metadata/v*.metadata.json"), key=lambda path: int(path.name[1:].split(".")[0]))
    table = StaticTable.from_metadata(str(latest))
    ids = [snapshot.snapshot_id for snapshot in table.snapshots()]
    for number, found in zip(ids, swath.tables([f"FROM 't' AT (VERSION => {it})" for it in ids]), strict=True):
        assert bag(found.to_pylist()) == bag(table.scan(snapshot_id=number).to_arrow().to_pylist())


@pytest.mark.parametrize(
    ("transform", "condition", "holds"),
    [
        ("day", "ts >= '2024-01-31' AND ts < '2024-02-01'", lambda n: n == 30),
        ("day", "ts::DATE = '2024-01-31'", lambda n: n == 30),
        ("hour", "ts = '2024-01-03 12:00'", lambda n: n == 2),
        ("month", "ts < '2024-02-01'", lambda n: n < 31),
        ("year", "ts >= '2025-01-01'", lambda n: False),
        ("identity", "n % 20 = 3", lambda n: n % 20 == 3),
        ("bucket[16]", "n IN (3, 4)", lambda n: n in (3, 4)),
        ("truncate[10]", "n BETWEEN 10 AND 19", lambda n: n // 10 == 1),
    ],
)
def test_only_the_files_of_matching_partitions_are_opened(swath, transform, condition, holds):
    start = datetime.datetime(2024, 1, 1, 12)
    rows = pa.table({"n": range(40), "ts": [start + datetime.timedelta(n) for n in range(40)]})
    no_bounds = {"write.metadata.metrics.default": "none"}
    table = open_catalog(swath.directory).create_table("db.t", rows.schema, properties=no_bounds)
    with table.update_spec() as update:
        update.add_field(condition[:2].strip(), transforms.parse_transform(transform))
    table.append(rows.slice(0, 20))
    table.append(rows.slice(20))
    for path in swath.directory.glob("warehouse/db/t/data/**/*.parquet"):
        numbers = pq.ParquetFile(path).read()["n"].to_pylist()
        buckets = transforms.BucketTransform(16).transform(types.LongType())
        shares_bucket = transform == "bucket[16]" and buckets(numbers[0]) in (buckets(3), buckets(4))
        if not any(map(holds, numbers)) and not shares_bucket:
            path.unlink()
    if condition.startswith("ts >= '2024"):
        (first,) = table.snapshots()[0].manifests(table.io)
        table.io.delete(first.manifest_path)
    found = swath.lines(f"SELECT n FROM 'warehouse/db/t' WHERE {condition} ORDER BY n")
    assert found == [str(n) for n in range(40) if holds(n)]
    assert "is missing" in swath.error("FROM 'warehouse/db/t'")


def test_branches_tags_and_imported_files(swath):
    table = open_catalog(swath.directory).create_table("db.t", pa.schema({"a": pa.int64()}))
    pq.write_table(pa.table({"a": [1]}), swath.directory / "plain.parquet")
    table.add_files([str(swath.directory / "plain.parquet")])
    first = table.current_snapshot().snapshot_id
    table.manage_snapshots().create_tag(first, "v1").create_branch(first, "audit").commit()
    table.update_schema().rename_column("a", "b").commit()
    table.append(pa.table({"b": [2]}), branch="audit")
    table.append(pa.table({"b": [3]}))
    for version, rows in [("v1", "a 1"), ("audit", "b 1 2"), ("main", "b 1 3")]:
        done = swath.run(f"FROM 'warehouse/db/t' VERSION AS OF '{version}' ORDER BY 1")
        assert done.stdout.split() == rows.split() and "has no version hint" in done.stderr
    assert "no branch or tag named `v2`" in swath.error("FROM 'warehouse/db/t' AT (VERSION => 'v2')")
    assert swath.lines("SELECT refs FROM history('warehouse/db/t')") == ["main", "audit", "v1"]
    hint = done.stderr.split("to name it: ")[1].strip()
    assert swath.lines(f"FROM {hint} ORDER BY 1", "--fatal-notes") == ["1", "3"]


def test_a_column_that_the_name_mapping_omits_is_null_also_in_filters(swath):
    rows = pa.table({"a": [1, 2], "b": [3, 4]})
    table = open_catalog(swath.directory).create_table("db.t", rows.schema)
    pq.write_table(rows, swath.directory / "plain.parquet")
    table.add_files([str(swath.directory / "plain.parquet")])
    sql = "SELECT count(*), count(b) FROM 'warehouse/db/t' WHERE "
    assert [swath.lines(sql + it) for it in ["b IS NULL", "b = 3"]] == [["0,0"], ["1,1"]]
    table.transaction().set_properties(
        {"schema.name-mapping.default": '[{"field-id": 1, "names": ["a"]}]'}
    ).commit_transaction()
    assert [swath.lines(sql + it) for it in ["b IS NULL", "b = 3"]] == [["2,0"], ["0,0"]]


def test_partition_fields_with_names_and_types_that_strict_avro_rejects(swath):
    prices = pa.array([decimal.Decimal("1.50"), decimal.Decimal("-2.25")], pa.decimal128(9, 2))
    rows = pa.table({"año": [2025, 2026], "日": [1, 2], "1 a.b": [3, 4], "low": prices, "high": prices[::-1]})
    table = open_catalog(swath.directory).create_table("db.t", rows.schema)
    with table.update_spec() as spec:
        for name in rows.column_names:
            spec.add_identity(name)
    table.append(rows)
    for condition in ["año = 2026", '"日" = 2', '"1 a.b" = 4', "low < 0", "high = 1.5"]:
        assert swath.lines(f"FROM '{table.location()}' WHERE {condition}") == ["2026,2,4,-2.25,1.50"]
