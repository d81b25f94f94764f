#!/usr/bin/env python3
"""Copies a table from PostgreSQL, SQLite and Avro to a Parquet file.

    python3 benches/compare/sources.py --swath target/release/swath

It needs DuckDB with the packages duckdb-extension-{postgres-scanner,sqlite-scanner,avro} of its version, ConnectorX,
Polars, PyArrow and Debian's PostgreSQL, which it starts on loopback. swath's time is that of its whole process. A peer
has imported its packages before the clock starts. All engines compress with Snappy.
"""

import argparse
import contextlib
import glob
import importlib
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

import engines
import run
from cluster import generated
from generate import pick
from services import HOST

PEERS = {"postgres": ["duckdb", "connectorx"], "sqlite": ["duckdb", "connectorx"], "avro": ["duckdb", "polars"]}
EXTENSIONS = {"postgres": "postgres_scanner", "sqlite": "sqlite_scanner", "avro": "avro"}
COLUMNS = f"""i AS id, {pick(1, 2_000_000)}::BIGINT AS customer, {pick(2, 50)}::BIGINT AS quantity,
    {pick(3, 100_000)} / 100 AS price, 'region-' || {pick(4, 12)} AS region, left(md5(i::VARCHAR), 20) AS reference"""
FINGERPRINT = "SELECT count(*), bit_xor(hash(id, customer, quantity, price, region, reference)) FROM '{}'"


def connect_duckdb(source: str) -> Any:
    import duckdb

    package = importlib.import_module(f"duckdb_extension_{EXTENSIONS[source]}")
    (extension,) = glob.glob(f"{package.__path__[0]}/**/*.duckdb_extension", recursive=True)
    connection = duckdb.connect()
    connection.execute(f"LOAD '{extension}'")
    return connection


def table(source: str, address: str) -> str:
    """What follows FROM, in swath and in DuckDB."""
    return {
        "postgres": f"postgres_scan('{address}', 'public', 'orders')",
        "sqlite": f"sqlite_scan('{address}', 'orders')",
        "avro": f"read_avro('{address}')",
    }[source]


def prepare_peer(peer: str, source: str, address: str, output: str) -> Callable[[], object]:
    if peer == "duckdb":
        connection = connect_duckdb(source)
        return lambda: connection.execute(f"COPY (FROM {table(source, address)}) TO '{output}'")
    if peer == "polars":
        import polars

        return lambda: polars.read_avro(address).write_parquet(output, compression="snappy")
    import connectorx
    import polars

    url = address if source == "postgres" else f"sqlite://{address}"
    parts = {"partition_on": "id", "partition_num": len(os.sched_getaffinity(0))}
    return lambda: connectorx.read_sql(url, "SELECT * FROM orders", return_type="polars", **parts).write_parquet(
        output, compression="snappy"
    )


def write_files(directory: str, row_count: int) -> None:
    rows = f"SELECT {COLUMNS} FROM range({row_count}) AS numbers(i)"
    connect_duckdb("avro").execute(f"COPY ({rows}) TO '{directory}/orders.avro' (FORMAT avro)")
    connection = connect_duckdb("sqlite")
    connection.execute(f"ATTACH '{directory}/orders.sqlite' AS file (TYPE sqlite); CREATE TABLE file.orders AS {rows}")
    connection.execute(f"DETACH file; COPY ({rows}) TO '{directory}/orders.csv'")


@contextlib.contextmanager
def postgres(port: int, csv_path: str) -> Iterator[tuple[str, str]]:
    """Yields the URL of a server that has the rows of a file, and the pattern of its files."""
    programs = max(glob.glob("/usr/lib/postgresql/*/bin"))
    user = "postgres" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="swath-scratch-") as home, open(csv_path) as rows:
        if user:
            shutil.chown(home, user)

        def call(program: str, *arguments: str) -> None:
            command = [f"{programs}/{program}", *arguments]
            subprocess.run(command, user=user, cwd=home, stdin=rows, stdout=subprocess.DEVNULL, check=True)

        call("initdb", "-D", "data", "-U", "bench", "--auth=trust", "--no-sync", "-E", "UTF8", "--no-locale")
        settings = f"-h {HOST} -p {port} -k {home} -c fsync=off -c ssl=off"
        call("pg_ctl", "-D", "data", "-l", "log", "-o", settings, "start")
        try:
            url = f"postgresql://bench@{HOST}:{port}/postgres"
            columns = "id int8, customer int8, quantity int8, price float8, region text, reference text"
            load = [f"CREATE UNLOGGED TABLE orders ({columns})", "COPY orders FROM STDIN CSV HEADER", "VACUUM ANALYZE"]
            call("psql", url, *(f"--command={sql}" for sql in load))
            yield url, f"{home}/data/base/*/*"
        finally:
            call("pg_ctl", "-D", "data", "-m", "immediate", "stop")


def measure(arguments: argparse.Namespace, source: str, address: str, files: str) -> None:
    names = ["swath", *PEERS[source]]
    seconds: dict[str, list[float]] = {name: [] for name in names}
    peaks = dict.fromkeys(names, 0)
    fingerprints = set()
    for number in range(arguments.runs):
        for name in names[:: (-1) ** number]:
            run.warm({"source": files})
            with tempfile.TemporaryDirectory(prefix="swath-scratch-") as scratch:
                output = f"{scratch}/orders.parquet"
                if name == "swath":
                    sql = f"COPY (FROM {table(source, address)}) TO '{output}' (COMPRESSION snappy)"
                    elapsed, _, _, peak = engines.process([arguments.swath, "--no-cache", sql])
                else:
                    _, out, _, peak = engines.process([sys.executable, __file__, "--as", name, source, address, output])
                    elapsed = float(out.split()[-1])
                fingerprints.add(engines.process([arguments.swath, FINGERPRINT.format(output)])[1])
            seconds[name].append(elapsed)
            peaks[name] = max(peaks[name], peak)
    if len(fingerprints) != 1:
        raise RuntimeError(f"the engines read different rows from {source}")
    medians = {name: statistics.median(times) for name, times in seconds.items()}
    ratio = medians["swath"] / min(medians[peer] for peer in PEERS[source])
    costs = ", ".join(f"{name} {medians[name]:.2f} s and {peaks[name] / 1e6:.0f} MB" for name in names)
    print(f"{source}: ratio {ratio:.2f}; {costs}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--only", nargs="+", choices=PEERS, default=list(PEERS))
    parser.add_argument("--port", type=int, default=18100)
    parser.add_argument("--as", nargs=4, dest="peer", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.peer:
        copy = prepare_peer(*arguments.peer)
        started = time.perf_counter()
        copy()
        print(time.perf_counter() - started)
        return
    directory = generated(f"sources-{arguments.rows}", lambda path: write_files(path, arguments.rows))
    for source in arguments.only:
        if source == "postgres":
            with postgres(arguments.port, f"{directory}/orders.csv") as (url, files):
                measure(arguments, source, url, files)
        else:
            path = f"{directory}/orders.{source}"
            measure(arguments, source, path, path)


if __name__ == "__main__":
    main()
