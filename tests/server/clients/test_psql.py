import subprocess

import pytest
from conftest import ROOT


def psql(server, *commands, check=True):
    arguments = [argument for command in commands for argument in ("-c", command)]
    done = subprocess.run(
        ["psql", server.url, "-XAt", "-v", "ON_ERROR_STOP=1", *arguments],
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert (done.returncode == 0) == check, done.stderr
    return done.stdout.splitlines() if check else done.stderr


def test_a_directory_is_a_table_by_path_and_by_name(server):
    names = ["'sales'", "sales", "public.sales", '"public"."sales"']
    counts = psql(server, *(f"SELECT count(*) FROM {name}" for name in names))
    assert len(set(counts)) == 1 and int(counts[0]) > 0


def test_get_value_takes_a_variable(server):
    script = ROOT / "queries/classic/get_value.sql"
    assert psql(server, "SET VARIABLE key = 3", f"\\i {script}") == ["SET", "2", "5", "8"]


def test_an_error_has_a_position_and_a_hint(server):
    error = psql(server, "SELECT 'é';\nSELECT  valeu FROM pairs", check=False)
    assert "LINE 2: SELECT  valeu FROM pairs\n                ^" in error
    assert "HINT:" in error


def test_control_characters_in_errors_are_escaped(server):
    assert "\x1b" not in psql(server, "SELECT (chr(27) || '[2J')::INTEGER", check=False)


def test_relations_are_listed_and_described(writable):
    assert psql(writable, "\\d") == [
        "public|cheap|view|swath",
        "public|items|table|swath",
        "public|pairs|table|swath",
        "public|queries|table|swath",
        "public|sales|table|swath",
    ]
    assert psql(writable, "\\dt p*") == ["public|pairs|table|swath"]
    assert psql(writable, "\\d items") == [
        "id|integer||not null|",
        "price|numeric(10,2)|||",
        "tags|text[]|||",
    ]
    assert psql(writable, "\\d pairs") == ["id|bigint|||", "value|bigint|||"]
    assert psql(writable, "\\d+ cheap")[0].startswith("id|integer|")
    assert "FROM items" in "".join(psql(writable, "\\sv cheap"))


@pytest.mark.parametrize(
    ("command", "first_field"),
    [
        ("\\l", "swath"),
        ("\\dn", "public"),
        ("\\du", "swath"),
        ("\\dt+", "public"),
        ("\\d+ sales", "day"),
        ("\\dp", "public"),
        *((command, None) for command in ["\\di", "\\df", "\\dm", "\\ds", "\\dT", "\\dx"]),
    ],
)
def test_other_listings(server, command, first_field):
    lines = psql(server, command)
    assert (lines[0].split("|")[0] if lines else None) == first_field


def test_copy_to_the_client(server):
    query = "SELECT 'a,\"b' AS x, '' AS y, NULL AS z, 'c' || chr(9) || '\\' AS w"
    assert psql(server, f"\\copy ({query}) TO STDOUT CSV HEADER") == [
        "x,y,z,w",
        '"a,""b","",,c\t\\',
    ]
    assert psql(server, f"COPY ({query}) TO STDOUT") == ['a,"b\t\t\\N\tc\\t\\\\']
    assert len(psql(server, "COPY pairs (value) TO STDOUT")) == 10
