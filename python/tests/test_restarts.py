"""Each cause of a restart, with each consumer: the command, Python and the server give the same rows and notes.

`tests/library/restarts.rs` has the consumers of the Rust API, through which all of these run.
"""

import csv
import io
import json
import os
import pty
import re
import socket
import subprocess
import sys
import warnings

import psycopg
import pyarrow.parquet
import pytest

import swath

ROW_COUNT = 100_000
LATE_ROW = 91_500
WORDS = "a description that is as long as those of real files"
# With this limit, a stream holds back fewer rows than precede the late value.
LOW_MEMORY = "24MB"


def late_string_in_csv(directory):
    rows = (f"{n},{WORDS},{'K1A 0B1' if n == LATE_ROW else 10_000 + n}\n" for n in range(ROW_COUNT))
    (directory / "late.csv").write_text("id,text,code\n" + "".join(rows))
    return "FROM 'late.csv'", "K1A 0B1"


def late_fraction_in_csv(directory):
    rows = (f"{n},{WORDS},{2.5 if n == LATE_ROW else 10_000 + n}\n" for n in range(ROW_COUNT))
    (directory / "late.csv").write_text("id,text,code\n" + "".join(rows))
    return "FROM 'late.csv'", "2.5"


def late_key_in_json(directory):
    rows = ({"id": n, "text": WORDS} | ({"code": "late"} if n == LATE_ROW else {}) for n in range(ROW_COUNT))
    (directory / "late.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    return "FROM 'late.jsonl'", "late"


def command(*arguments):
    run = subprocess.run([sys.executable, "-m", "swath", "--no-cache", *arguments], capture_output=True, text=True)
    assert run.returncode == 0, run.stderr
    return run


def summarize(rows):
    """The number of rows, the sum of their IDs and the late value."""
    rows = list(rows)
    return len(rows), sum(int(row[0]) for row in rows), next(str(row[2]) for row in rows if int(row[0]) == LATE_ROW)


def summarize_table(table):
    return summarize(zip(*(table[name].cast("string").to_pylist() for name in ("id", "text", "code"))))


def pipe(sql):
    run = command("-csv", "--no-header", sql)
    return summarize(csv.reader(io.StringIO(run.stdout))), run.stderr


def csv_file(sql):
    run = command("--memory", LOW_MEMORY, "--no-header", "-o", "out.csv", sql)
    with open("out.csv") as file:
        return summarize(csv.reader(file)), run.stderr


def parquet_file(sql):
    run = command("--memory", LOW_MEMORY, "-o", "out.parquet", sql)
    return summarize_table(pyarrow.parquet.read_table("out.parquet")), run.stderr


def copy(sql):
    run = command("--memory", LOW_MEMORY, f"COPY ({sql}) TO 'out.parquet'")
    return summarize_table(pyarrow.parquet.read_table("out.parquet")), run.stderr


def agent(sql):
    output = command("--memory", LOW_MEMORY, "--agent", sql).stdout
    assert f'"rows":{ROW_COUNT}' in output
    return None, output


def terminal(sql):
    screen, device = pty.openpty()
    arguments = [sys.executable, "-m", "swath", "--no-cache", "--memory", LOW_MEMORY, sql]
    run = subprocess.run(arguments, stdout=device, stderr=subprocess.PIPE, text=True)
    shown = os.read(screen, 1 << 16).decode()
    os.close(device)
    os.close(screen)
    assert run.returncode == 0 and f"{ROW_COUNT:,} rows" in shown + run.stderr, shown + run.stderr
    return None, run.stderr


def in_python(read):
    def consume(sql):
        with swath.connect(memory=LOW_MEMORY, cache=False) as con, warnings.catch_warnings(record=True) as notes:
            warnings.simplefilter("always")
            return summarize_table(read(con, sql)), "\n".join(str(note.message) for note in notes)

    return consume


def after_len(con, sql):
    result = con.sql(sql)
    assert len(result) == ROW_COUNT
    return result.arrow()


def server(sql):
    """The simple query protocol of PostgreSQL."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    arguments = [sys.executable, "-m", "swath", "serve", ".", "--listen", f"127.0.0.1:{port}"]
    environment = os.environ | {"SWATH_PASSWORD": "a test password"}
    with subprocess.Popen(arguments, env=environment, stderr=subprocess.STDOUT, stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            url, notes = f"postgresql://swath:a%20test%20password@127.0.0.1:{port}", []
            with psycopg.connect(url, autocommit=True) as connection:
                connection.add_notice_handler(lambda notice: notes.append(notice.message_primary))
                result = connection.pgconn.exec_(f"SELECT id, text, code::VARCHAR FROM ({sql})".encode())
                assert not result.error_message
                rows = [[(result.get_value(row, at) or b"").decode() for at in range(3)] for row in range(result.ntuples)]
                return summarize(rows), "\n".join(notes)
        finally:
            process.terminate()


CONSUMERS = {
    "pipe": pipe,
    "-o csv": csv_file,
    "-o parquet": parquet_file,
    "COPY": copy,
    "--agent": agent,
    "terminal": terminal,
    "result": in_python(lambda con, sql: con.sql(sql).arrow()),
    "result as Polars": in_python(lambda con, sql: con.sql(sql).pl().to_arrow()),
    "result after len": in_python(after_len),
    "relation": in_python(lambda con, sql: con.query(sql).arrow()),
    "cursor": in_python(lambda con, sql: con.execute(sql).arrow()),
    "cursor as Polars": in_python(lambda con, sql: con.execute(sql).pl().to_arrow()),
    "server": server,
}


@pytest.mark.parametrize("cause", [late_string_in_csv, late_fraction_in_csv, late_key_in_json])
def test_each_consumer_gets_the_same_rows_and_notes(cause, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    sql, late_value = cause(tmp_path)
    notes_by_consumer = {}
    for name, consume in CONSUMERS.items():
        summary, notes = consume(sql)
        if summary:
            count, total, value = summary
            assert (count, total) == (ROW_COUNT, sum(range(ROW_COUNT))), name
            assert value.replace("T", " ") == late_value, name
        notes_by_consumer[name] = bool(re.search("`code`", notes))
    assert len(set(notes_by_consumer.values())) == 1, notes_by_consumer


@pytest.mark.parametrize("see", [lambda rows: rows.fetchone(), lambda rows: next(iter(rows))])
@pytest.mark.parametrize("method", ["sql", "execute"])
def test_a_program_that_has_seen_a_row_gets_the_error(method, see, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    sql, late_value = late_string_in_csv(tmp_path)
    with swath.connect(memory=LOW_MEMORY, cache=False) as con:
        rows = getattr(con, method)(sql)
        see(rows)
        with pytest.raises(swath.Error, match=late_value):
            rows.fetchall()
