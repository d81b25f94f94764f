import os
import subprocess
from pathlib import Path

from conftest import ENDLESS, PASSWORD, ROOT

DRIVER = os.environ.get("SWATH_JDBC_JAR", "/usr/share/java/postgresql.jar")


def test_jdbc(writable):
    with writable.connect() as connection:
        connection.execute("ALTER TABLE items ADD PRIMARY KEY (id)")
    done = subprocess.run(
        [
            "java",
            *("-cp", DRIVER, "-Duser.timezone=Asia/Tokyo"),
            Path(__file__).with_name("JdbcClient.java"),
            f"jdbc:postgresql://127.0.0.1:{writable.port}/swath",
            *(PASSWORD, ROOT / "queries/classic/get_value.sql", ENDLESS),
        ],
        capture_output=True,
        text=True,
        timeout=300,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert [line.strip() for line in done.stdout.splitlines()] == [
        "get_value: 2 5 8",
        "parameters: t t 2.50 it's 2 t",
        "zone: 9",
        "schemas: public",
        "catalogs: swath",
        "tables: items_pkey items pairs queries sales cheap",
        "views: cheap",
        "columns: id int4 NO price numeric YES tags _text YES",
        "keys: id",
        "references:",
        "indexes: items_pkey",
        "functions:",
        "types: true",
        "keywords: true",
        "item: 2 2.50 [a, b]",
        "batch: [1, 1, 1]",
        "cursor: 250",
        "timeout: 57014",
        "valid: true public",
    ]
