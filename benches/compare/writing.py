"""The writing suite: jobs that convert, deduplicate, sort and partition a log of changes.

After the clock stops, DuckDB reads the written files and hashes every value of every row.
"""

import os
import tempfile
from dataclasses import replace
from typing import Any

from everyday import Frames
from generate import pick, write_table
from jobs import SAME, query
from question import Question

OUTPUT = os.path.join(tempfile.gettempdir(), "swath-writing-output")
COLUMNS = ["id", "account", "changed", "tenant", "state", "balance", "email", "note"]
TENANTS = 800
SMALL_FILES = 500


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables. Each has its own format, so `form` is not used."""
    import duckdb

    log = f"""i AS id, {pick(0, rows // 4)} AS account, TIMESTAMP '2025-01-01' + to_seconds(i * 3) AS changed,
        {pick(1, TENANTS)} AS tenant, ['new', 'active', 'paused', 'closed'][1 + {pick(2, 4)}] AS state,
        {pick(3, 1_000_000)} / 100 AS balance, 'user' || account || '@mail' || account % 70 || '.example' AS email,
        CASE WHEN {pick(4, 3)} = 0 THEN 'ticket ' || {pick(5, 100_000)} || ', "urgent"' END AS note"""
    tenants = f"i AS tenant, 'Company ' || i AS company, 'tier ' || {pick(0, 4)} AS tier"
    tables = {
        "log": write_table(folder, "log", log, rows),
        "fragments": write_table(folder, "fragments", log, rows // 2, parts=SMALL_FILES),
        "tenants": write_table(folder, "tenants", tenants, TENANTS, parts=1),
        "csv": os.path.join(folder, "log.csv"),
        "ndjson": os.path.join(folder, "log.ndjson"),
    }
    duckdb.execute(f"COPY (FROM '{tables['log']}') TO '{tables['csv']}'")
    duckdb.execute(f"COPY (FROM '{tables['log']}' WHERE id % 2 = 0) TO '{tables['ndjson']}' (FORMAT json)")
    return tables


def write(
    name: str,
    sql: str,
    polars: Frames | None = None,
    chdb: str | None = None,
    *,
    form: str = "parquet",
    partition_by: str | None = None,
    columns: list[str] = COLUMNS,
    is_sorted: bool = False,
) -> Question:
    """A query that is written as CSV or as Parquet with Zstandard. `columns` are checked, and the order if sorted."""
    path = os.path.join(OUTPUT, "out" if partition_by else f"out.{form}")
    options = "FORMAT csv" if form == "csv" else "FORMAT parquet, COMPRESSION zstd"
    files = path
    if partition_by:
        options, files = f"{options}, PARTITION_BY ({partition_by})", f"{path}/*/*.{form}"

    def sink(pl: Any, **tables: Any) -> Any:
        assert polars is not None
        frame = polars(pl, **tables)
        target = pl.PartitionBy(path, key=partition_by, include_key=False) if partition_by else path
        if form == "csv":
            return frame.sink_csv(target, mkdir=True, lazy=True)
        return frame.sink_parquet(target, compression="zstd", mkdir=True, lazy=True)

    if chdb:
        chdb_format = "CSVWithNames" if form == "csv" else "Parquet"
        chdb = f"INSERT INTO FUNCTION file('{path}', '{chdb_format}') {sql if chdb == SAME else chdb}"
    # chDB writes timestamps with a time zone. The prefix keeps the sum from being rounded as a number.
    values = [f"{column}{'::TIMESTAMP' if column == 'changed' else ''}::VARCHAR" for column in columns]
    values += ["row_number() OVER ()"] if is_sorted else []
    hashes = f"SELECT hash({', '.join(values)}) AS h FROM '{files}'"
    check = f"SET TimeZone = 'UTC'; SELECT count(*), '#' || sum(h) FROM ({hashes})"
    job = query(name, f"COPY ({sql}) TO '{path}' ({options})", sink if polars else None, chdb)
    return replace(job, output=OUTPUT, check=check)


def questions() -> list[Question]:
    return [
        write("800 partitions", "SELECT * FROM {log}", lambda pl, log: log, partition_by="tenant"),
        write(
            "latest version of each key",
            "SELECT * FROM {log} QUALIFY row_number() OVER (PARTITION BY account ORDER BY changed DESC) = 1",
            lambda pl, log: log.filter(pl.col("changed") == pl.max("changed").over("account")),
            "SELECT * FROM {log} ORDER BY changed DESC LIMIT 1 BY account",
        ),
        write(
            "sorted export",
            "SELECT * FROM {log} ORDER BY account, changed",
            lambda pl, log: log.sort("account", "changed"),
            SAME,
            is_sorted=True,
        ),
        write("CSV to Parquet", "SELECT * FROM {csv}", lambda pl, csv: csv),
        write(
            "JSON to Parquet",
            "SELECT * FROM {ndjson}",
            lambda pl, ndjson: ndjson.with_columns(pl.col("changed").str.to_datetime("%Y-%m-%d %H:%M:%S")),
        ),
        write("compact 500 files", "SELECT * FROM {fragments}", lambda pl, fragments: fragments, SAME),
        write(
            "join to CSV",
            "SELECT * FROM {log} l JOIN {tenants} t USING (tenant) WHERE state <> 'closed'",
            lambda pl, log, tenants: log.join(tenants, on="tenant").filter(pl.col("state") != "closed"),
            form="csv",
            columns=[*COLUMNS, "company", "tier"],
        ),
        write(
            "summary table",
            "SELECT account, state, count(*) AS n, max(balance) AS peak, min(email) AS contact"
            " FROM {log} GROUP BY 1, 2",
            lambda pl, log: log.group_by("account", "state").agg(
                n=pl.len(), peak=pl.max("balance"), contact=pl.min("email")
            ),
            SAME,
            columns=["account", "state", "n", "peak", "contact"],
        ),
    ]
