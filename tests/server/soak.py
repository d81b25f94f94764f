#!/usr/bin/env python3
"""Soak test: no client of `swath serve` harms another.

It starts a server on loopback. Eight clients of one user send oversized, endless or abandoned
statements, while 56 clients of other users check their results, a quarter of them over Flight SQL.
It fails if one of those gets an error that it did not ask for, or if the memory and the threads of
the server do not return to their level. Needs Linux, psycopg 3, adbc-driver-flightsql and pyarrow.
"""

import argparse
import collections
import contextlib
import dataclasses
import random
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import adbc_driver_flightsql.dbapi as flight
import psycopg

PASSWORD = "secret"
GREEDY_CLIENTS, ORDINARY_CLIENTS, FLIGHT_CLIENTS = 8, 42, 14
ORDINARY_USERS = ["alice", "bob", "carol"]
ROW_COUNT = 20_000
SETTLE_SECONDS = 60
# Caches and the open connections account for this much.
SLACK_MB, SLACK_THREADS = 100, 2

MANY = "range(1000000000000000) t(x)"
OVERSIZED = [
    "SELECT length(repeat('x', 1500000000 + x)) FROM range(1) t(x)",
    "SELECT length(repeat(repeat('x', 70000000 + x), 20)) FROM range(1) t(x)",
    "SELECT length(lpad('x', 2000000000 + x, 'y')) FROM range(1) t(x)",
    "SELECT length(replace(repeat('x', 40000 + x), 'x', repeat('y', 40000))) FROM range(1) t(x)",
    "SELECT len(range(300000000 + x)) FROM range(1) t(x)",
    "SELECT len(array_repeat(x, 300000000)) FROM range(1) t(x)",
    "SELECT max(len(l)) FROM (SELECT list(x) OVER () AS l FROM range(1000000) t(x))",
    "SELECT repeat('x', 20000000 + x) FROM range(1) t(x)",
    f"SELECT max(length(repeat('x', 200000 + x % 2))) FROM {MANY}",
    f"SELECT len(list(x::VARCHAR)) FROM {MANY}",
    f"SELECT length(string_agg(x::VARCHAR, ',')) FROM {MANY}",
    f"SELECT '{'x' * 9_000_000}'",
]
ENDLESS = [
    f"SELECT max(x * 7 % 1001) FROM {MANY}",
    f"SELECT count(*) FROM {MANY}, orders WHERE (x + id) % 1001 = 7",
    "SELECT levenshtein(repeat('a', 200000 + x), repeat('b', 200000)) FROM range(1) t(x)",
    "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT max(n) FROM r",
    f"BEGIN; DECLARE c CURSOR FOR FROM {MANY}; MOVE ALL c",
]
UNREAD = [
    f"SELECT x, md5(x::VARCHAR) FROM {MANY}",
    f"COPY (FROM {MANY}) TO STDOUT",
    "BEGIN;" + "".join(f"DECLARE c{number} CURSOR FOR FROM {MANY};" for number in range(10)),
]


@dataclasses.dataclass
class Server:
    pid: int
    port: int
    flight_url: str

    def connect(self, user):
        url = f"postgresql://{user}:{PASSWORD}@127.0.0.1:{self.port}/swath"
        return psycopg.connect(url, autocommit=True, connect_timeout=30, cursor_factory=psycopg.RawCursor)

    def usage(self):
        """The resident megabytes without the program's code, and the numbers of threads and open files."""
        lines = Path(f"/proc/{self.pid}/status").read_text().splitlines()
        fields = dict(line.split(":", 1) for line in lines)
        if "RssAnon" not in fields:
            sys.exit("the server has exited")
        files = list(Path(f"/proc/{self.pid}/fd").iterdir())
        return int(fields["RssAnon"].split()[0]) >> 10, int(fields["Threads"]), len(files)


@contextlib.contextmanager
def serve(args, home):
    (home / "data").mkdir()
    rows = "".join(f"{number},{number % 7}\n" for number in range(ROW_COUNT))
    (home / "data/orders.csv").write_text("id,region\n" + rows)
    convert = [args.program.resolve(), "--quiet", "-o", "data/archive.parquet", "FROM 'data/orders.csv'"]
    subprocess.run(convert, cwd=home, env={"HOME": str(home)}, check=True)
    command = [args.program.resolve(), "serve"]
    verifier = subprocess.check_output([*command, "--hash-password"], input=PASSWORD, text=True)
    users = "".join(f"{user} read {verifier}" for user in ["greedy", *ORDINARY_USERS])
    (home / "users").write_text(users)
    command += ["data", "--quiet", "--users", "users", "--listen", f"127.0.0.1:{args.port}"]
    command += ["--memory", args.memory, "--timeout", "60s", "--spill-dir", "spill", "--flight", "127.0.0.1:0"]
    options = {"cwd": home, "env": {"HOME": str(home)}, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, **options) as process:
        try:
            url, flight_url = (process.stdout.readline().split()[0] for _ in range(2))
            yield Server(process.pid, int(url.rsplit(":", 1)[1].split("/")[0]), flight_url)
        finally:
            process.kill()


def random_query(generator):
    """A query, its parameters and its result."""
    count, table = generator.randrange(7, ROW_COUNT), generator.choice(["orders", "archive"])
    match generator.randrange(4):
        case 0:
            return f"SELECT region FROM {table} WHERE id = $1", [count], [(count % 7,)]
        case 1:
            sql = f"SELECT region, sum(id) FROM {table} WHERE id < $1 GROUP BY 1 ORDER BY 1"
            return sql, [count], [(region, sum(range(region, count, 7))) for region in range(7)]
        case 2:
            return f"SELECT count(DISTINCT id) FROM {table} JOIN range({count}) t(x) ON id = x", None, [(count,)]
        case _:
            return f"FROM {table} WHERE id < $1 ORDER BY id", [count], [(key, key % 7) for key in range(count)]


def check_rows(rows, expected):
    if rows != expected:
        raise ValueError(f"wrong result: {rows!r:.200} instead of {expected!r:.200}")


def check_request(connection, generator):
    if generator.random() < 0.25:
        count = generator.randrange(ROW_COUNT)
        with connection.transaction():
            connection.execute("DECLARE c CURSOR FOR FROM range(200000); FETCH c")
            time.sleep(generator.random())
            connection.execute(f"MOVE {100_000 + count} c")
            check_rows(connection.execute("FETCH c").fetchall(), [(100_001 + count,)])
        return
    sql, parameters, expected = random_query(generator)
    # A cancel request races with the statement. It must not affect a later one, or another client.
    is_canceled = generator.random() < 0.15
    timer = threading.Timer(generator.random() / 20, connection.cancel_safe if is_canceled else lambda: None)
    timer.start()
    try:
        check_rows(connection.execute(sql, parameters, binary=generator.random() < 0.5).fetchall(), expected)
    except psycopg.errors.QueryCanceled:
        if not is_canceled:
            raise
    finally:
        timer.join()


def run_flight(server, seed, deadline):
    """Returns the error of each connection, or None. Each ends by canceling or abandoning a result."""
    generator, errors = random.Random(seed), []
    login = {"username": ORDINARY_USERS[seed % len(ORDINARY_USERS)], "password": PASSWORD}
    while time.monotonic() < deadline:
        try:
            with flight.connect(server.flight_url, login, autocommit=True) as connection, connection.cursor() as cursor:
                for _ in range(generator.randint(1, 10)):
                    sql, parameters, expected = random_query(generator)
                    check_rows(cursor.execute(sql, parameters).fetchall(), expected)
                    time.sleep(generator.random())
                cursor.execute("FROM range(10000000)").fetchone()
                if generator.random() < 0.5:
                    cursor.adbc_cancel()
                    with contextlib.suppress(flight.Error, OSError):
                        cursor.fetch_arrow_table()
            errors.append(None)
        except (flight.Error, OSError, ValueError) as error:
            errors.append(str(error).partition("\n")[0])
            time.sleep(generator.random())
    return errors


def run_ordinary(server, seed, deadline):
    """Returns the seconds and the error of each request, and its connection, which stays open."""
    generator, requests, connection = random.Random(seed), [], None
    while time.monotonic() < deadline:
        try:
            if connection is None or connection.closed:
                connection = server.connect(ORDINARY_USERS[seed % len(ORDINARY_USERS)])
            check_request(connection, generator)
            started = time.monotonic()
            connection.execute("SELECT max(id) FROM orders")
            requests.append((time.monotonic() - started, None))
            if generator.random() < 0.02:
                connection.close()
        except (psycopg.Error, ValueError) as error:
            requests.append((None, str(error).partition("\n")[0]))
        time.sleep(generator.random())
    return requests, connection


def misbehave(connection, generator):
    kind = generator.choice(["oversized", "endless", "canceled", "abandoned", "dropped"])
    if kind in ("oversized", "endless"):
        connection.execute(f"SET statement_timeout = {generator.randint(100, 10_000)}")
        connection.execute(generator.choice(OVERSIZED if kind == "oversized" else ENDLESS))
        return "completed"
    connection.pgconn.send_query(generator.choice(ENDLESS + UNREAD).encode())
    connection.pgconn.flush()
    time.sleep(3 * generator.random())
    if kind == "canceled":
        connection.cancel_safe()
    elif kind == "dropped":
        # Unlike `close`, this sends no Terminate message.
        with socket.socket(fileno=socket.dup(connection.fileno())) as peer, contextlib.suppress(OSError):
            peer.shutdown(socket.SHUT_RDWR)
    return kind


def run_greedy(server, seed, deadline):
    generator, outcomes = random.Random(seed), collections.Counter()
    while time.monotonic() < deadline:
        try:
            with contextlib.closing(server.connect("greedy")) as connection:
                outcomes[misbehave(connection, generator)] += 1
        except psycopg.Error as error:
            outcomes[error.sqlstate or "disconnected"] += 1
    return outcomes


def report_requests(requests):
    """Prints the errors and the latency. Returns whether all requests succeeded."""
    errors = collections.Counter(error for _, error in requests if error is not None)
    print(f"ordinary clients: {len(requests)} requests, {errors.total()} errors")
    for error, count in errors.most_common(10):
        print(f"  {count} times: {error}")
    ms = sorted(round(1000 * seconds) for seconds, error in requests if error is None)
    if ms:
        median, tail = ms[len(ms) // 2], ms[len(ms) * 99 // 100]
        print(f"latency of a small query: median {median} ms, p99 {tail} ms, max {ms[-1]} ms")
    return bool(ms) and not errors


def soak(server, seconds):
    with server.connect(ORDINARY_USERS[0]) as connection:
        for seed in range(8):
            check_request(connection, random.Random(seed))
    before = peak = server.usage()
    end = time.monotonic() + seconds
    with ThreadPoolExecutor(GREEDY_CLIENTS + ORDINARY_CLIENTS + FLIGHT_CLIENTS) as pool:
        greedy = [pool.submit(run_greedy, server, seed, end) for seed in range(GREEDY_CLIENTS)]
        others = [pool.submit(run_ordinary, server, seed, end) for seed in range(ORDINARY_CLIENTS)]
        flights = [pool.submit(run_flight, server, seed, end) for seed in range(FLIGHT_CLIENTS)]
        while not all(client.done() for client in greedy + others + flights):
            peak = tuple(map(max, peak, server.usage()))
            time.sleep(0.1)
    outcomes = sum((client.result() for client in greedy), collections.Counter())
    print(f"greedy clients: {dict(outcomes)}")
    is_correct = report_requests([request for client in others for request in client.result()[0]])
    errors = collections.Counter(error for client in flights for error in client.result())
    print(f"Flight SQL clients: {errors.pop(None, 0)} correct connections, errors: {dict(errors)}")
    for _ in range(SETTLE_SECONDS):
        time.sleep(1)
        after = server.usage()
        is_level = after[0] <= before[0] + SLACK_MB and after[1] <= before[1] + SLACK_THREADS
        if is_level:
            break
    for name, (megabytes, threads, files) in [("before", before), ("peak", peak), ("after", after)]:
        print(f"{name}: {megabytes} MB, {threads} threads, {files} open files")
    return is_correct and not errors and is_level


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", metavar="BIN", type=Path, help="a release build of swath")
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--memory", default="1GB", help="the memory limit of the server")
    parser.add_argument("--port", type=int, default=0)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as home, serve(args, Path(home)) as server:
        has_passed = soak(server, args.seconds)
    print("passed" if has_passed else "FAILED")
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    main()
