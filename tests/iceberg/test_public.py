"""The test tables of duckdb-iceberg and the VARIANT files of parquet-testing, against their own results."""

import base64
import csv
import decimal
import io
import json
import re
import shutil
import uuid

from .conftest import corpus

# Functions and options of DuckDB's extension that swath does not have.
NOT_SCANS = re.compile(r"(?i)iceberg_(metadata|snapshots|\w+_stats|table_prop)|duckdb_logs|explain|version_name_format")
SETUP = re.compile(r"(?i)set timezone|set variable|create (or replace )?view|create table oracle")
# DuckDB casts an expected value to the type of its column, which is FLOAT for these.
AS_FLOAT = {"3.141592653589793": "3.1415927", "2.718281828459045": "2.7182817"}


def read_records(path):
    """The queries of a sqllogictest file with their rows, each after the statements that it needs."""
    text = re.sub(r"(\{WORKING_DIRECTORY\}|__WORKING_DIRECTORY__)/|my_datalake\.default\.", "", path.read_text())
    setup = []
    for record in re.split(r"\n\s*\n", re.sub(r"(?m)^#.*\n", "", text)):
        head, _, body = record.strip("\n").partition("\n")
        sql, _, rows = body.partition("\n----")
        sql = sql.strip().rstrip(";")
        if head.startswith("statement ok") and SETUP.match(sql):
            setup.append(sql)
        elif head.startswith("query") and "----" in body and not NOT_SCANS.search(sql) and "${" not in sql:
            yield (";\n".join([*setup, sql]), [row.split("\t") for row in rows.strip("\n").splitlines()])


def name_metadata_files(sql, root):
    """DuckDB's `version` is that of a metadata file."""

    def replace(call):
        directory = root / call[1] / "metadata"
        names = [f"v{call[2]}.metadata.json", f"{call[2]}.metadata.json"]
        return f"'{call[1]}/metadata/{next((it for it in names if (directory / it).exists()), names[0])}'"

    sql = re.sub(r"(?i),\s*allow_moved_paths\s*=\s*true(?=\s*,\s*version)", "", sql)
    return re.sub(r"(?i)'([^']*)'\s*,\s*version\s*=\s*'?([^',)]*)'?", replace, sql)


def print_blob(value):
    return "".join(chr(byte) if 32 <= byte < 127 else f"\\x{byte:02X}" for byte in value)


def normalize(value):
    """A value without the differences between the two programs in how it is printed."""
    value = {"NULL": "", "(empty)": "", **AS_FLOAT}.get(value, value)
    if value.startswith(("{", "[")):
        value = re.sub(r"\bNULL\b|'", "", value).replace("=", ": ")
        # A UUID inside a nested value is a BLOB in swath.
        value = re.sub(r"\w{8}(-\w{4}){3}-\w{12}", lambda it: print_blob(uuid.UUID(it[0]).bytes), value)
    value = re.sub(r"(?<=\d)T(?=\d\d:)", " ", value)
    value = re.sub(r"(?<=[+-]\d\d):00\b", "", re.sub(r"(?<=\d)Z\b", "+00", value))
    try:
        return f"{decimal.Decimal({'true': 1, 'false': 0}.get(value, value)).normalize(decimal.Context(60)):f}"
    except decimal.InvalidOperation:
        return value


def test_the_tables_of_duckdb_iceberg(swath):
    root, failures, tables, count = corpus("duckdb-iceberg"), [], set(), 0
    shutil.copytree(root / "data", swath.directory / "data")
    # Two tables have a snapshot ID that is not a long, which swath rejects.
    for file in swath.directory.glob("data/**/vfinal.metadata.json"):
        file.write_text(re.sub(r"(?<=: 987654321012345678)9\b", "", file.read_text()))
    for path in sorted(root.glob("test/sql/local/**/*.test")):
        for sql, expected in read_records(path):
            used = set(re.findall(r"data/persistent/\w+", sql))
            if not used or re.search(r"(?i)data/generated|\{TEST_DIR\}|\bdescribe\b", sql):
                continue
            done = swath.run(name_metadata_files(sql, root))
            found = [list(map(normalize, row or [""])) for row in csv.reader(io.StringIO(done.stdout))][1:]
            if done.returncode != 0 or sorted(found) != sorted(list(map(normalize, row)) for row in expected):
                failures.append(f"{path.name}: {sql}\n{expected}\n{found}\n{done.stderr}")
            tables, count = tables | used, count + 1
    print(f"{count} queries on {len(tables)} tables")
    assert count > 50 and not failures, "\n".join(failures)


def parse_variant(text):
    """The JSON of a value as Iceberg's Java library prints it, and the rest of the text."""
    if text.startswith("null"):
        return None, text[4:]
    if found := re.match(r"Variant\(metadata=VariantMetadata\(dict=\{[^}]*\}\), value=", text):
        value, rest = parse_variant(text[found.end() :])
        return value, rest[1:]
    if found := re.match(r"Variant\(type=(\w+), value=([^)]*)\)", text):
        kind, value = found.groups()
        if kind == "BINARY":
            value = base64.b64encode(bytes.fromhex(value)).decode()
        elif not kind.startswith(("STRING", "DATE", "TIME", "UUID")):
            value = json.loads(value, parse_float=decimal.Decimal)
        return value, text[found.end() :]
    opening = re.match(r"VariantObject\(fields=\{|VariantArray\(\[|\[", text)
    items, text = [], text[opening.end() :]
    while text[0] not in "]}":
        key, text = text.split(": ", 1) if opening[0].endswith("{") else (None, text)
        value, text = parse_variant(text)
        items.append(value if key is None else (key, value))
        text = text.removeprefix(", ")
    return (dict(items) if opening[0].endswith("{") else items), text[1 if opening[0] == "[" else 2 :]


def test_the_variant_files_of_parquet_testing(swath):
    root, queries, expected = corpus("parquet-testing/shredded_variant"), [], []
    for case in json.loads((root / "cases.json").read_text()):
        # The others are invalid on purpose.
        if "parquet_file" in case and "error_message" not in case and "notes" not in case:
            queries.append(f"SELECT var::JSON AS v FROM '{root / case['parquet_file']}' ORDER BY id")
            expected.append(parse_variant(case.get("variants") or f"[{case['variant']}]")[0])
    print(f"{len(queries)} files")
    for query, values, found in zip(queries, expected, swath.tables(queries), strict=True):
        assert [json.loads(it or "null", parse_float=decimal.Decimal) for it in found["v"].to_pylist()] == values, query
