#!/usr/bin/env python3
"""Measures whole jobs on a cluster whose processes share this machine.

    python3 benches/compare/cluster.py tpch --swath target/release/swath --spark

tpch        CPU time of the 22 queries on two executors, against swath alone
conversion  CSV files become a partitioned table on four executors: Delta in SeaweedFS, and Parquet on disk
files       the bytes that a client sends for an aggregate over many Parquet files

--spark adds PySpark in local mode on the same cores. Its one session starts before the clock, and keeps the
code that it has compiled. PySpark's package cannot read S3 or write Delta, so it converts only on disk.
"""

import argparse
import contextlib
import glob
import math
import os
import shutil
import socket
import statistics
import tempfile
import threading
from collections.abc import Callable, Iterator
from typing import Any

import bucket
import engines
import local_cluster
import run
import suites
from generate import pick
from local_cluster import Cost
from question import Question
from services import HOST

CORES = len(os.sched_getaffinity(0))
ROWS_PER_FILE = 24_500
# Spark rounds averages and quotients of decimals to six places.
SPARK_ERROR = 1e-4
# A name, Spark's type, and an expression of the row number.
COLUMNS = [
    ("id", "BIGINT", "i"),
    ("region", "STRING", f"'region-' || {pick(1, 12)}"),
    ("customer", "BIGINT", pick(2, 2_000_000)),
    ("day", "DATE", f"DATE '2024-01-01' + {pick(3, 730)}::INT"),
    ("quantity", "BIGINT", f"1 + {pick(4, 50)}"),
    ("price", "DECIMAL(10,2)", f"({pick(5, 100_000)} / 100)::DECIMAL(10,2)"),
    ("product", "STRING", f"'product ' || {pick(6, 5000)}"),
    ("reference", "STRING", "left(md5(i::VARCHAR), 20)"),
]
FINGERPRINT = (
    "SELECT region, count(*), bit_xor(hash(id, customer, day, quantity, price::DECIMAL(10,2), product, reference))"
    " FROM '{}' GROUP BY region ORDER BY region"
)


def generated(name: str, write: Callable[[str], None]) -> str:
    directory = os.path.join(tempfile.gettempdir(), f"swath-{name}")
    if not os.path.exists(directory):
        partial = tempfile.mkdtemp(prefix="swath-partial-")
        # Another process, so that the peak memory of the clients does not start from DuckDB's.
        if (child := os.fork()) == 0:
            try:
                write(partial)
                os.rename(partial, directory)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
    return directory


def csv_files(file_count: int, row_count: int = ROWS_PER_FILE) -> str:
    def write(directory: str) -> None:
        import duckdb

        columns = ", ".join(f"{value} AS {name}" for name, _, value in COLUMNS)
        for number in range(file_count):
            rows = f"range({number * row_count}, {(number + 1) * row_count}) AS numbers(i)"
            duckdb.execute(f"COPY (SELECT {columns} FROM {rows}) TO '{directory}/{number:04}.csv'")

    return generated(f"conversion-{file_count}-{row_count}", write)


def spark(question: Question, tables: dict[str, str], threads: int | None, session: dict[str, Any]) -> list[Any]:
    if "spark" not in session:
        from pyspark.sql import SparkSession

        settings: dict[str, Any] = {
            "spark.driver.host": HOST,
            "spark.driver.bindAddress": HOST,
            "spark.driver.memory": "8g",
            "spark.ui.enabled": "false",
            "spark.ui.showConsoleProgress": "false",
            "spark.sql.shuffle.partitions": str(4 * CORES),
        }
        session["spark"] = SparkSession.builder.master(f"local[{threads}]").config(map=settings).getOrCreate()
    if question.output:
        schema = ", ".join(f"{name} {kind}" for name, kind, _ in COLUMNS)
        rows = session["spark"].read.csv(tables["source"], schema=schema, header=True)
        rows.write.partitionBy("region").parquet(question.output)
        return []
    sql = engines.named(question, "spark", tables, lambda path: f"parquet.`{path}`")
    return [tuple(row) for row in session["spark"].sql(sql).collect()]


@contextlib.contextmanager
def spark_peer(arguments: argparse.Namespace, questions: list[Question]) -> Iterator[Any]:
    peer = engines.Peer("spark", spark, questions, CORES)
    peer.environment = {"SPARK_LOCAL_IP": HOST}
    try:
        yield peer if arguments.spark else None
    finally:
        peer.stop()


@contextlib.contextmanager
def fresh_cluster(arguments: argparse.Namespace, count: int, *flags: str) -> Iterator[local_cluster.Cluster]:
    with tempfile.TemporaryDirectory(prefix="swath-scratch-") as scratch:
        shared = [f"--cores={max(CORES // count, 1)}", f"--work-dir={scratch}", *flags]
        with local_cluster.start(arguments.swath, arguments.port, count, shared) as cluster:
            yield cluster


def agree(rows: list[Any], expected: list[Any], tolerance: float) -> bool:
    def is_close(cell: str, other: str) -> bool:
        try:
            return math.isclose(float(cell), float(other), rel_tol=tolerance)
        except ValueError:
            return cell == other

    cells = [[cell for row in run.normal(each, False) for cell in row] for each in (rows, expected)]
    return len(cells[0]) == len(cells[1]) and all(map(is_close, *cells))


def tpch(arguments: argparse.Namespace) -> None:
    tables = run.data("tpch", arguments.size or 10, "parquet")
    questions = [it for it in suites.tpch() if not arguments.only or it.name in arguments.only]

    def alone(sql: str) -> Cost:
        return local_cluster.measure(arguments.swath, sql)

    def clustered(sql: str) -> Cost:
        with fresh_cluster(arguments, 2) as cluster:
            return cluster.measure(sql)

    print("| query | CPU s, alone | CPU s, cluster | ratio | s, cluster | s, Spark |\n" + "|---" * 6 + "|")
    cpu, seconds = [], []
    with spark_peer(arguments, questions) as peer:
        for number, question in enumerate(questions):
            sql = engines.named(question, "swath", tables, lambda path: f"'{path}'")
            run.warm(question.uses(tables))
            costs = {engine: engine(sql) for engine in ([alone, clustered], [clustered, alone])[number % 2]}
            local, remote = costs[alone], costs[clustered]
            theirs = peer.run(question, tables, "session")[0] if peer else None
            if not agree(remote.rows, local.rows, 0) or (theirs and not agree(theirs.rows, local.rows, SPARK_ERROR)):
                print(f"failed or disagreed: {question.name}")
                continue
            cpu.append((remote.cpu, local.cpu))
            seconds += [(remote.seconds, theirs.seconds)] if theirs else []
            print(
                f"| {question.name} | {local.cpu:.2f} | {remote.cpu:.2f} | {remote.cpu / local.cpu:.2f}"
                f" | {remote.seconds:.2f} | {f'{theirs.seconds:.2f}' if theirs else '-'} |",
                flush=True,
            )
    for title, pairs in [("CPU time, cluster / alone", cpu), ("time, cluster / Spark", seconds)]:
        if pairs:
            mean = statistics.geometric_mean(ours / theirs for ours, theirs in pairs)
            ours, theirs_total = map(sum, zip(*pairs))
            print(f"\n{title}: geometric mean {mean:.2f}, total {ours / theirs_total:.2f}")


def print_cost(name: str, cost: Cost) -> None:
    share = f"{cost.client_cpu:.2f} s ({cost.client_cpu / cost.cpu:.1%}) and {cost.client_bytes / 1e6:.0f} MB"
    print(f"{name}: {cost.seconds:.1f} s, CPU {cost.cpu:.1f} s, of which the client has {share}", flush=True)


def conversion(arguments: argparse.Namespace) -> None:
    source = csv_files(arguments.size or 1000)
    paths = glob.glob(f"{source}/*.csv")
    print(f"{len(paths)} files, {sum(map(os.path.getsize, paths)) / 1e6:.0f} MB")
    expected = local_cluster.measure(arguments.swath, FINGERPRINT.format(source)).rows

    def check(target: str) -> None:
        if local_cluster.measure(arguments.swath, FINGERPRINT.format(target)).rows != expected:
            raise RuntimeError(f"{target} does not have the rows of {source}")

    def convert(name: str, origin: str, target: str, form: str, is_clustered: bool) -> None:
        sql = f"COPY (FROM '{origin}') TO '{target}' (FORMAT {form}, PARTITION_BY (region))"
        run.warm({"source": f"{source}/*.csv"})
        if is_clustered:
            with fresh_cluster(arguments, 4, f"--allow-write={os.path.dirname(target)}") as cluster:
                print_cost(name, cluster.measure(sql))
        else:
            print_cost(name, local_cluster.measure(arguments.swath, sql))
        check(target)

    with bucket.serve_directly(paths, arguments.port + 1):
        for name, is_clustered in [("alone", False), ("cluster", True)]:
            target = f"s3://{bucket.NAME}/tables/{name}"
            convert(f"Delta in S3, {name}", bucket.url(source), target, "delta", is_clustered)
    with tempfile.TemporaryDirectory(prefix="swath-scratch-") as scratch:
        convert("Parquet on disk, cluster", source, f"{scratch}/cluster", "parquet", True)
        question = Question("conversion", "", output=f"{scratch}/spark")
        with spark_peer(arguments, [question]) as peer:
            if peer:
                run.warm({"source": f"{source}/*.csv"})
                print(f"Parquet on disk, Spark: {peer.run(question, {'source': source}, 'session')[0].seconds:.1f} s")
                check(f"{scratch}/spark")


@contextlib.contextmanager
def counting_proxy(port: int) -> Iterator[tuple[str, list[int]]]:
    """Forwards connections to a port. Yields its address, and the sizes of the pieces that clients have sent."""
    sent: list[int] = []

    def forward(source: socket.socket, target: socket.socket, sizes: list[int]) -> None:
        with contextlib.suppress(OSError):
            while piece := source.recv(1 << 16):
                sizes.append(len(piece))
                target.sendall(piece)
            target.shutdown(socket.SHUT_WR)

    def accept(listener: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, server = listener.accept()[0], socket.create_connection((HOST, port))
                for direction in [(client, server, sent), (server, client, [])]:
                    direction[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=forward, args=direction, daemon=True).start()

    with socket.create_server((HOST, 0)) as listener:
        threading.Thread(target=accept, args=(listener,), daemon=True).start()
        yield f"{HOST}:{listener.getsockname()[1]}", sent


def files(arguments: argparse.Namespace) -> None:
    count = arguments.size or 100_000

    def write(directory: str) -> None:
        import duckdb

        columns = ", ".join(f"{pick(number, 1000)} AS c{number}" for number in range(100))
        for number in range(count):
            path = f"{directory}/day={number // 100}/part-{os.urandom(16).hex()}.parquet"
            os.makedirs(os.path.dirname(path), exist_ok=True)
            if number == 0:
                duckdb.execute(f"COPY (SELECT {columns} FROM range(10) AS numbers(i)) TO '{path}'")
                first = path
            else:
                shutil.copyfile(first, path)

    source = generated(f"files-{count}", write)
    sql = f"SELECT day % 7, count(*), sum(c5) FROM '{source}' GROUP BY 1 ORDER BY 1"
    run.warm({"source": f"{source}/*/*.parquet"})
    local = local_cluster.measure(arguments.swath, sql)
    print_cost("alone", local)
    with fresh_cluster(arguments, 2) as cluster, counting_proxy(arguments.port) as (address, sent):
        remote = cluster.measure(sql, address)
    print_cost("cluster", remote)
    print(f"the client sent the scheduler {sum(sent) / count:.0f} bytes for each of {count} files")
    if remote.rows != local.rows:
        raise RuntimeError("the results differ")


def main() -> None:
    cases = {case.__name__: case for case in (tpch, conversion, files)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("case", choices=cases)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--size", type=int, help="TPC-H's scale factor, or the number of files")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="names of TPC-H queries")
    parser.add_argument("--spark", action="store_true")
    parser.add_argument("--port", type=int, default=18100, help="first of nine ports")
    arguments = parser.parse_args()
    cases[arguments.case](arguments)


if __name__ == "__main__":
    main()
