"""The 99 queries of TPC-DS. The data and the queries come from DuckDB's `tpcds` extension.

The extension is the PyPI package `duckdb-extension-tpcds`. Its queries are read at run time.
"""

import glob
import json
import os
import subprocess
import sys
from typing import Any

from question import Question


def connect() -> Any:
    """A DuckDB connection with the extension loaded."""
    import duckdb
    import duckdb_extension_tpcds

    package = os.path.dirname(duckdb_extension_tpcds.__file__)
    (extension,) = glob.glob(os.path.join(package, "**", "tpcds.duckdb_extension"), recursive=True)
    connection = duckdb.connect()
    connection.execute(f"LOAD '{extension}'")
    return connection


def describe() -> dict[str, Any]:
    """The names of the tables, and the number and text of each query."""
    connection = connect()
    connection.execute("CALL dsdgen(sf = 0)")
    tables = [name for (name,) in connection.execute("SHOW TABLES").fetchall()]
    return {"tables": tables, "queries": connection.execute("FROM tpcds_queries()").fetchall()}


def with_files(sql: str, tables: list[str]) -> str:
    """Defines a view over a file for each table that a query names."""
    words = set("".join(c if c.isalnum() or c == "_" else " " for c in sql.lower()).split())
    views = [f"CREATE OR REPLACE VIEW {table} AS FROM {{{table}}};" for table in tables if table in words]
    return "\n".join([*views, sql.strip().rstrip(";")])


def questions() -> list[Question]:
    # DuckDB runs in another process, because the peers fork this one.
    found = json.loads(subprocess.check_output([sys.executable, __file__]))
    return [Question(f"q{number:02}", with_files(sql, found["tables"])) for number, sql in found["queries"]]


def make(folder: str, scale: float, form: str) -> dict[str, str]:
    connection = connect()
    connection.execute(f"CALL dsdgen(sf = {scale})")
    paths = {}
    for (table,) in connection.execute("SHOW TABLES").fetchall():
        paths[table] = os.path.join(folder, f"{table}.{form}")
        connection.execute(f"COPY {table} TO '{paths[table]}'")
    return paths


def write_sample(folder: str) -> None:
    """Writes small tables and the queries, for the test of readable plans."""
    os.makedirs(folder, exist_ok=True)
    make(folder, 0.01, "parquet")
    for number, sql in describe()["queries"]:
        with open(os.path.join(folder, f"q{number:02}.sql"), "w") as file:
            file.write(sql)


if __name__ == "__main__":
    if len(sys.argv) > 1:
        write_sample(sys.argv[1])
    else:
        json.dump(describe(), sys.stdout)
