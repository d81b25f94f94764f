"""Which of swath's rules and operators have run.

What exists is read from the source, so a new rule or operator is required at once. What has run comes
from the notes of `SET swath.trace = on`; a rule counts only if it changed a plan.
"""

import collections
import pathlib
import re
import textwrap
import threading
from typing import Any

SOURCE = pathlib.Path(__file__).resolve().parents[2] / "src"
# The keys of `--notes json` that show that a cache was used.
CACHES = {"files_reused": "aggregate cache", "bytes_in_memory": "column cache"}
# These inspect a plan for rare defects of DataFusion. Other tests cover them.
CHECKS = {"unmet_distribution", "unmet_ordering"}
# Only statements that change rows use these; tests/changes compares those with DuckDB.
CHANGE_OPERATORS = {"SpoolScanExec"}


def code(directory: pathlib.Path) -> str:
    return "".join(path.read_text().partition("#[cfg(test)]\nmod ")[0] for path in directory.rglob("*.rs"))


def required() -> dict[str, set[str]]:
    """The rules are the modules in the directories of the optimizer, and whatever else has a name there."""
    rules = set()
    for listing in (SOURCE / "optimizer").glob("*/mod.rs"):
        # It has no rule, and a traced statement does not use it.
        if listing.parent.name == "plan_cache":
            continue
        # Its modules are parts of one rewrite.
        if listing.parent.name == "field_text":
            rules.add(listing.parent.name)
            continue
        rules |= set(re.findall(r"\bmod (\w+);", listing.read_text()))
        rules |= set(re.findall(r'(?:\bname: |fn name\(&self\)[^{]*\{\s*)"([a-z_]+)"', code(listing.parent)))
    operators = set(re.findall(r"impl ExecutionPlan for (\w+)", code(SOURCE / "exec")))
    if not rules or not operators:
        raise RuntimeError(f"found no rules or no operators in {SOURCE}")
    return {"rules": rules - CHECKS, "operators": operators - CHANGE_OPERATORS, "caches": set(CACHES.values())}


class Coverage:
    def __init__(self) -> None:
        self._required = required()
        self._counts: collections.Counter[tuple[str, str]] = collections.Counter()
        self._lock = threading.Lock()

    def add(self, report: dict[str, Any]) -> None:
        """Counts what the JSON report of one statement names."""
        seen = [("caches", name) for key, name in CACHES.items() if report.get(key)]
        for note in report.get("notes", []):
            if note["kind"] == "trace":
                group, _, names = note["message"].partition(": ")
                seen += [(group, name) for name in names.split(", ")]
        with self._lock:
            self._counts.update(seen)

    def missing(self) -> list[str]:
        return sorted(name for group, names in self._required.items() for name in names if not self._counts[group, name])

    def summary(self) -> str:
        paragraphs = []
        for group, names in self._required.items():
            counts = ", ".join(f"{name}={self._counts[group, name]}" for name in sorted(names))
            paragraphs.append(textwrap.fill(f"{group}: {counts}", 120, subsequent_indent="    "))
        return "\n".join(paragraphs)
