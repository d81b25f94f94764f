"""Finding a table, defaults, refusals, damaged files, and the rest of swath on an Iceberg table."""

import datetime
import functools
import gzip
import http.server
import itertools
import json
import operator
import os
import pathlib
import random
import socket
import subprocess
import threading
import time

import fastavro
import pytest
from pyiceberg.transforms import BucketTransform
from pyiceberg.types import TimeType

from .conftest import CODECS, PROGRAM, SEEDS
from .writer import Table, field, numbers

SUM = "SELECT count(*), sum(id) FROM"


def test_each_spelling_reads_the_same_rows(swath):
    numbers(swath.directory / "t", location="s3://elsewhere/old")
    file = "t/metadata/v3.metadata.json"
    view = "CREATE VIEW v AS FROM 't';"
    for table in ["'t'", "'t/'", "read_parquet('t')", "iceberg_scan('t')", f"iceberg_scan('{file}')", "v"]:
        assert swath.lines(f"{view} {SUM} {table}", "--fatal-notes") == ["6,23"], table
    for table in [
        "'t' AT (VERSION => 2)",
        "v VERSION AS OF 2",
        f"'{file}' AT (VERSION => 2)",
        "'t' AT (TIMESTAMP => '1970-01-03 23:59')",
        "iceberg_scan('t', snapshot_from_id = 2, allow_moved_paths = true)",
        "iceberg_scan('t/metadata/v2.metadata.json')",
    ]:
        assert swath.lines(f"{view} {SUM} {table}") == ["8,36"], table
    as_json = swath.run(f"SELECT \"format-version\" FROM '{file}'", "--fatal-notes")
    assert as_json.stdout.split() == ["format-version", "3"]
    for location in [file, "t/metadata/*.metadata.json", "t/metadata/v*.json"]:
        note = swath.run(f"SELECT count(*) FROM '{location}'").stderr
        assert swath.lines(f"SELECT count(*) {note.split('Iceberg table: ')[1].splitlines()[0]}") == ["6"], location
    assert "iceberg_scan" not in swath.run(f"SELECT count(*) FROM read_json('{file}')").stderr
    assert [line[:12] for line in swath.lines("DESCRIBE HISTORY 't' LIMIT 2")] == ["3,1970-01-04", "2,1970-01-03"]
    assert swath.lines("SELECT parse_filename(filename), file_row_number FROM 't' WHERE id = 8") == ["2.parquet,3"]
    assert swath.lines("SELECT count(*) FROM files('t')") == ["2"]
    for table, message in [
        ("'t' AT (VERSION => 9)", "snapshot 9 does not exist"),
        ("'t' AT (TIMESTAMP => '1970-01-01')", "no version as old"),
        ("delta_scan('t')", "not a Delta Lake table"),
        ("iceberg_scan('t/data')", "not an Iceberg table"),
        ("'t/data/*.parquet'", "FROM iceberg_scan("),
    ]:
        assert message in swath.error(f"FROM {table}"), table


def test_the_current_metadata_is_never_guessed_silently(swath):
    metadata = numbers(swath.directory / "t").root / "metadata"
    (metadata / "version-hint.text").write_text("1\n")
    latest = (metadata / "v3.metadata.json").read_bytes()
    (metadata / "v3.metadata.json").unlink()
    (metadata / "v3.gz.metadata.json").write_bytes(gzip.compress(latest))
    assert swath.lines(f"{SUM} 't'", "--fatal-notes") == ["6,23"]
    (metadata / "version-hint.text").unlink()
    done = swath.run(f"{SUM} 't'")
    assert "6,23" in done.stdout and "has no version hint" in done.stderr
    (metadata / "00003-5f2c1b1e-7c1d-4c59-9d53-0a4c1f0e8b11.metadata.json").write_bytes(latest)
    assert "cannot tell which" in swath.error("FROM 't'")


@pytest.mark.parametrize("is_copy", [False, True])
@pytest.mark.parametrize(
    ("history", "hint", "expected"),
    [
        ("a:v1 a:v2 a:v3", "2", None),
        ("a:00001-x a:00002-x", "00002-x", None),
        ("a:00009-x b:v1", "1", None),
        ("a:v1 a:00002-x", "1", "newer metadata"),
        ("a:v7 a:00000-x", "7", "newer metadata"),
        ("a:v1 a:v3", "1", "newer metadata"),
        ("a:00001-x a:00002-x", "00001-x", "newer metadata"),
        ("a:v7 a:00000-x", None, "newer metadata"),
        ("a:v7 b:00000-x", "7", "different tables"),
        ("a:00007-x a:00008-x b:00002-y b:00003-y", None, "different tables"),
        ("a:00001-x a:00002-x a:00003-x b:00002-y", None, "different tables"),
    ],
)
def test_the_chosen_metadata_is_checked_against_the_other_files(swath, history, hint, expected, is_copy):
    table, logs = Table(swath.directory / "t", [field(1, "id", "long")]), {"a": [], "b": []}
    for moment, (uuid, stem) in enumerate(it.split(":") for it in history.split()):
        path = table.root / f"metadata/{stem}.metadata.json"
        more = {"table-uuid": uuid, "last-updated-ms": moment, "metadata-log": logs[uuid]}
        path.write_text(json.dumps(table.metadata() | more))
        os.utime(path, (0, 0 if is_copy else moment))
        logs[uuid].append({"metadata-file": str(path)})
    if hint:
        (table.root / "metadata/version-hint.text").write_text(hint)
    done = swath.run("FROM iceberg_scan('t')", "--fatal-notes")
    assert (done.returncode == 0) == (expected is None), done.stderr
    assert expected is None or (expected in done.stderr and f"{path.name}')" in done.stderr), done.stderr


@pytest.mark.parametrize("codec", ["null", "bzip2", "xz"])
def test_manifests_with_other_compressions_and_many_blocks(swath, codec):
    for path in numbers(swath.directory / "t").root.glob("metadata/*.avro"):
        with path.open("rb") as file:
            reader = fastavro.reader(file)
            rows = list(reader)
        with path.open("wb") as file:
            writer = fastavro.write.Writer(file, reader.writer_schema, codec=codec)
            for row in rows:
                writer.write(row)
                writer.dump()
                # An empty block.
                writer.dump()
    done = swath.run(f"{SUM} 't'")
    assert "6,23" in done.stdout, done


@pytest.mark.parametrize("codec", CODECS)
def test_fields_that_were_added_have_their_defaults(swath, codec):
    def columns(point, item, *more):
        items = {"type": "list", "element-id": 5, "element": {"type": "struct", "fields": item}}
        return [field(1, "id", "int"), field(2, "point", point), field(4, "items", items), *more]

    x, y, default = field(3, "x", "int"), field(6, "y", "int"), "initial-default"
    table = Table(swath.directory / "t", columns([x], [y]), compression=codec)
    table.write([{"id": 1, "point": {"x": 1}, "items": [{"y": 2}, None]}, {"id": 2}])
    table.commit().schemas.append(
        columns(
            [field(7, "label", "string", **{default: "a"}), x],
            [y, field(8, "z", "long", **{default: 5})],
            field(9, "added", "int", **{default: 7}),
            field(10, "pair", [field(11, "n", "int", **{default: 8})], **{default: {}}),
        )
    )
    table.write([{"id": 3, "point": {"x": 3}, "items": [{"y": 4}]}])
    table.commit()
    query = "SELECT id, point.label, items[1].z, items[2] IS NULL, added, pair.n FROM 't'"
    assert swath.lines(f"{query} ORDER BY id") == ["1,a,5,true,7,8", "2,,,true,7,8", "3,,,true,,"]
    assert swath.lines("SELECT id FROM 't' WHERE point.label = 'a' AND added = 7") == ["1"]
    assert swath.lines("SELECT min(added), count(added), count(point.label) FROM 't'") == ["7,2,1"]


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda it: it.more.update({"format-version": 4}), "feature: format version 4"),
        (lambda it: it.files[0].update(file_format="ORC"), "feature: files in the format ORC"),
        (lambda it: it.files[-1].update(file_format="AVRO"), "feature: files in the format AVRO"),
        (lambda it: it.files[0].update(key_metadata=b"key"), "feature: encryption"),
        (lambda it: it.schemas.append([field(9, "g", "geometry")]), "feature: the type geometry of column `g`"),
        (lambda it: it.files.append(it.files[0]), "twice"),
        (lambda it: it.files[-1].update(equality_ids=[1]), "lacks its key `id`"),
        (lambda it: it.write_vector(it.files[1]["file_path"], [0]), "two deletion vectors"),
        (lambda it: it.write_vector(it.files[0]["file_path"], [5]), "row 5 is deleted, but does not exist"),
    ],
)
def test_what_cannot_be_read_is_refused_by_name(swath, change, message):
    table = numbers(swath.directory / "t")
    change(table)
    table.commit()
    assert message in swath.error("FROM 't'")


def test_transforms_that_pyiceberg_cannot_write_prune_correctly(swath):
    table = Table(swath.directory / "t", [field(1, "t", "time"), field(2, "b", "binary")])
    table.partition_by((1, "bucket[5]"), (2, "truncate[2]"))
    values, paths = [b"", b"a", b"ab", b"abc", b"ac", b"a\xff\xff", b"\xff\xff\x01"], []
    for hour, value in enumerate(values):
        bucket = BucketTransform(5).transform(TimeType())(hour * 3_600_000_000)
        entry = table.write([{"t": datetime.time(hour), "b": value}], partition=(bucket, value[:2]))
        paths.append(pathlib.Path(entry["file_path"]))
    table.commit()
    comparisons = {"=": operator.eq, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
    counts = {f"t = TIME '0{hour}:00:00'": 1 for hour in range(len(values))}
    for value, (sign, compare) in itertools.product(values, comparisons.items()):
        counts[f"b {sign} from_hex('{value.hex()}')"] = sum(compare(it, value) for it in values)
    results = swath.tables([f"FROM 't' WHERE {condition}" for condition in counts])
    assert dict(zip(counts, map(len, results), strict=True)) == counts
    # A file that is pruned is not opened.
    paths[0].unlink()
    assert "is missing" in swath.error("FROM 't' WHERE t = TIME '00:00:00'")
    for condition in ["t = '01:00:00'", "b = 'abc'::BLOB"]:
        assert swath.lines(f"SELECT count(*) FROM 't' WHERE {condition}") == ["1"]


def test_every_write_is_refused(swath):
    root = numbers(swath.directory / "t").root
    (swath.directory / "new.csv").write_text("id,k\n1,1\n")
    before = {path: path.read_bytes() for path in root.glob("*/*")}
    for sql in [
        "INSERT INTO 't' VALUES (1, 1)",
        "UPDATE 't' SET k = 0",
        "DELETE FROM 't'",
        "TRUNCATE 't'",
        "MERGE INTO 't' AS t USING 'new.csv' AS s ON t.id = s.id WHEN MATCHED THEN DELETE",
        "ALTER TABLE 't' ADD COLUMN c INTEGER",
        "COPY 't' FROM 'new.csv'",
        "COPY INTO 't' FROM 'new.csv'",
        "COPY (FROM 'new.csv') TO 't' (APPEND)",
        "COPY (FROM 'new.csv') TO 't' (FORMAT delta, OVERWRITE)",
        "CREATE OR REPLACE TABLE 't' AS FROM 'new.csv'",
        "CREATE VIEW v AS FROM iceberg_scan('t'); DELETE FROM v",
        "OPTIMIZE 't'",
        "VACUUM 't'",
        "RESTORE 't' TO VERSION AS OF 1",
    ]:
        assert "Iceberg" in swath.error(sql), sql
    assert {path: path.read_bytes() for path in root.glob("*/*")} == before
    assert sorted(path.name for path in root.iterdir()) == ["data", "metadata"]


@pytest.mark.parametrize("seed", SEEDS)
def test_damaged_files_are_errors_and_no_panics(swath, seed):
    r, table = random.Random(seed), numbers(swath.directory / "t")
    used = [path for path in table.root.glob("metadata/*.avro") if int(path.stem) > 10]
    used += [table.root / "metadata/v3.metadata.json", *table.root.glob("data/*.puffin")]
    for path in r.choices(used, k=8):
        intact = path.read_bytes()
        at = r.randrange(len(intact))
        path.write_bytes(intact[:at] + bytes([r.randrange(256)]) + intact[at + 1 :])
        swath.run(f"{SUM} 't'")
        path.write_bytes(intact[: min(at, 20) if path.suffix == ".puffin" else r.choice([at, len(intact) - 1])])
        done = swath.run(f"{SUM} 't'")
        # An Avro file that ends with its header is a valid empty one.
        is_empty = path.suffix == ".avro" and path.read_bytes().endswith(intact[-16:])
        assert "invalid Iceberg table" in done.stderr or is_empty, (path, at, done)
        path.write_bytes(intact)
    metadata = table.metadata()
    for key in r.sample(sorted(metadata), 3):
        (table.root / "metadata/v3.metadata.json").write_text(json.dumps(metadata | {key: r.choice([7, [7], {}])}))
        assert "Iceberg" in swath.error(f"{SUM} 't'"), key


def test_the_sandbox_applies_to_the_files_that_a_table_names(swath):
    outside = numbers(swath.directory / "outside")
    inside = Table(swath.directory / "inside", outside.schemas[0])
    for path in [outside.files[0]["file_path"], f"{inside.location}/../outside/data/1.parquet", "s3://b/a.parquet"]:
        inside.files = []
        inside.add(path, 5)
        inside.commit()
        assert "outside the allowed directories" in swath.error("FROM 'inside'", "--allow-dir", "inside")


def test_caches_and_views_follow_the_commits(swath):
    table = numbers(swath.directory / "t")
    swath.lines("CREATE MATERIALIZED VIEW m AS SELECT count(*) AS n, sum(id) AS total FROM 't'", "--catalog", "db")
    for expected, key in [("6,23", 0), ("4,18", 1), ("2,11", 3)]:
        for _ in range(2):
            assert swath.lines(f"{SUM} 't'", "--reuse") == swath.lines("FROM m", "--catalog", "db") == [expected]
        table.delete_keys([{"k": key}], [field(2, "k", "int")], [2])
        table.commit()


def test_a_table_is_converted_and_spills(swath):
    numbers(swath.directory / "t")
    swath.lines("COPY (FROM 't') TO 'delta' (FORMAT delta, PARTITION_BY (k))")
    assert swath.lines(f"{SUM} delta_scan('delta')") == ["6,23"]
    query = "SELECT a.k, sum(b.id) FROM 't' a JOIN 't' b USING (k) GROUP BY 1 ORDER BY 1"
    assert swath.lines(f"SET swath.frugal = true; {query}") == ["0,10", "1,14", "3,22"]


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@pytest.fixture
def start(swath):
    """Starts a subcommand that serves, and waits until it says that it is ready."""
    started = []

    def start_process(*arguments, ready):
        log = swath.directory / "process.log"
        with log.open("w") as file:
            environment = swath.environment | {"SWATH_PASSWORD": "secret"}
            started.append(
                subprocess.Popen([PROGRAM, *arguments], cwd=swath.directory, env=environment, stdout=file, stderr=file)
            )
        while ready not in log.read_text():
            assert started[-1].poll() is None, log.read_text()
            time.sleep(0.1)
        return log

    yield start_process
    for process in started:
        process.terminate()
        process.wait()


def test_a_cluster_applies_deletes_and_defaults(swath, start):
    table, port = numbers(swath.directory / "t"), free_port()
    table.schemas.append([field(1, "renamed", "long"), field(3, "added", "int", **{"initial-default": 2})])
    table.save()
    start("cluster", "up", "--executors", "1", "--port", str(port), "--jobs", "jobs", ready="Ctrl-C")
    address = f"df://127.0.0.1:{port}"
    done = swath.run("SELECT added, sum(renamed) FROM 't' GROUP BY 1", "--cluster", address)
    assert (done.stdout.split()[1:], done.stderr) == (["2,23"], "")
    attach = "ATTACH '' AS lake (TYPE iceberg, ENDPOINT 'http://127.0.0.1:1', TOKEN 'hunter2')"
    command = [PROGRAM, "submit", "--cluster", address, attach]
    done = subprocess.run(command, env=swath.environment, capture_output=True, text=True, check=False)
    assert "ICEBERG_TOKEN" in done.stderr and "hunter2" not in done.stderr


def test_a_transaction_of_a_server_reads_one_snapshot(swath, start):
    import psycopg

    table, port = numbers(swath.directory / "t"), free_port()
    log = start("serve", "--listen", f"127.0.0.1:{port}", ready=str(port))
    with psycopg.connect(f"postgresql://swath:secret@127.0.0.1:{port}/swath") as connection:
        connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        assert connection.execute(f"{SUM} t").fetchall() == [(6, 23)]
        table.write([{"id": 100}])
        table.commit()
        assert connection.execute(f"{SUM} t").fetchall() == [(6, 23)]
        connection.commit()
        assert connection.execute(f"{SUM} t").fetchall() == [(7, 123)]
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            connection.execute("ATTACH '' AS lake (TYPE iceberg, ENDPOINT 'http://127.0.0.1:1', TOKEN 'hunter2')")
    assert "ATTACH" in log.read_text() and "hunter2" not in log.read_text()


def test_a_web_server_needs_no_range_requests(swath):
    numbers(swath.directory / "t")
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=swath.directory)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            assert swath.lines(f"{SUM} iceberg_scan('http://127.0.0.1:{server.server_port}/t')") == ["6,23"]
        finally:
            server.shutdown()
