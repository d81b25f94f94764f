"""Runs the `bash` blocks of the guide, which `cargo test` skips because they need a server."""

import re
import subprocess

from support import BINARIES, PASSWORD, PROGRAM, ROOT

GUIDE = (ROOT / "docs/guide/copy-from-postgresql.md").read_text()


def test_the_examples_run_as_printed(server, swath):
    with server.connect() as connection:
        connection.execute("CREATE DATABASE shop OWNER app")
    programs = swath.directory / "bin"
    programs.mkdir()
    (programs / "swath").symlink_to(PROGRAM)
    environment = swath.environment | {"PATH": f"{programs}:{BINARIES}:/usr/bin:/bin"}

    blocks = re.findall(r"^```(.*?)\n(.*?)^```$", GUIDE, re.DOTALL | re.MULTILINE)
    assert {language for language, _ in blocks} == {"bash", "text output"}
    for (language, code), (next_language, next_code) in zip(blocks, [*blocks[1:], ("", "")]):
        if language != "bash":
            continue
        script = code.replace("localhost:5432", f"127.0.0.1:{server.port}").replace("your-password", PASSWORD)
        done = subprocess.run(
            ["bash", "-e", "-c", script],
            cwd=swath.directory,
            env=environment,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        printed = done.stdout.replace(f"127.0.0.1:{server.port}", "localhost:5432")
        expected = next_code if next_language == "text output" else ""
        assert (done.returncode != 0) == expected.startswith("error:"), code + printed
        assert expected in printed, code + printed
