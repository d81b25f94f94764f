"""Writes the licenses of the crates that are linked into the release files to the given path."""

import collections
import json
import pathlib
import re
import subprocess
import sys
from typing import Any

# Also in subdirectories, which hold those of bundled C libraries and fonts.
LICENSE_FILE = re.compile(r"licen[cs]e|copying|copyright|notice|[ou]fl\.txt", re.IGNORECASE)
# Source files, and the licenses of xz's build scripts and tools, which are not linked.
OTHER_FILE = re.compile(r"\.(rs|sh|L?GPLv[\d.]+)$")


def cargo(arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments.split(), "--locked"], encoding="utf-8")


def linked_crates() -> list[dict[str, Any]]:
    tree = cargo("tree -p swath-python --edges normal,no-proc-macro --prefix none")
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    crates = json.loads(cargo("metadata --format-version 1"))["packages"]
    return [crate for crate in crates if crate["source"] and (crate["name"], f"v{crate['version']}") in linked]


def main() -> None:
    lines = ["swath includes these crates, some with bundled C libraries or fonts.", ""]
    files_by_text = collections.defaultdict(list)
    for crate in linked_crates():
        name = f"{crate['name']} {crate['version']}"
        origin = ", ".join(filter(None, [*crate["authors"], crate["repository"]]))
        lines.append(f"{name}: {crate['license']}; {origin}")
        directory = pathlib.Path(crate["manifest_path"]).parent
        for path in sorted(directory.rglob("*")):
            if LICENSE_FILE.search(path.name) and not OTHER_FILE.search(path.name) and path.is_file():
                text = path.read_text(encoding="utf-8", errors="replace").strip("\n")
                files_by_text[text].append(f"{name}: {path.relative_to(directory).as_posix()}")
    for text, files in files_by_text.items():
        lines += ["", "=" * 80, *files, "=" * 80, "", text]
    pathlib.Path(sys.argv[1]).write_text("\n".join(lines) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
