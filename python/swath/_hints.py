"""The hints of the engine name flags and shell commands. This gives their equivalents in Python."""

from __future__ import annotations

import re

# By error code, where the whole hint differs.
_HINTS = {"undefined_parameter": ["pass a list with one value for each ?, or a dictionary for $name"]}

_REPLACEMENTS = {
    r"^\.functions (\w+) shows": r"the entry for `\1` in the function reference of the manual shows",
    r"; \.functions lists": "; FROM duckdb_functions() lists",
    r'swath --catalog (.+) "(INSERT .*)"$': r'connect("\1").sql("\2")',
    r"start swath with (?=(a higher )?--(memory|spill-dir|timeout)\b)": "open a connection with ",
    r"--(memory|catalog|cluster) ([^\s,]+)": r'connect(\1="\2")',
    r"--spill-dir DIR": 'connect(spill_dir="DIR")',
    r"--timeout 5m": "connect(timeout=300)",
    r"--timeout (\d+)s": r"connect(timeout=\1)",
    r"--(memory|threads)$": r"`\1`",
    r"--max-scan-bytes (\w+)": r"SET swath.max_scan_bytes = '\1'",
}


def for_python(code: str, hints: list[str]) -> list[str]:
    """The hints of an error with this code."""
    for pattern, replacement in _REPLACEMENTS.items():
        hints = [re.sub(pattern, replacement, hint) for hint in hints]
    return _HINTS.get(code, hints)
