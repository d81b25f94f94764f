#!/usr/bin/env python3
"""Reads real CSV files without options, and compares each value with what Python's `csv` finds in its place.

    python3 fuzz/real.py --swath PROGRAM FOLDER      (needs pyarrow and python-dateutil)

A file is right if it has the same rows and columns, and each value means what its text says. Otherwise there must be a
note: about that column, word or encoding if a value differs, any if the rows do. The files are taken to have commas,
and a header unless their first line is all fractions.
"""

import argparse
import collections
import csv
import datetime
import decimal
import io
import pathlib
import re
import subprocess
import sys

import dateutil.parser
import pyarrow.ipc


def reference(path):
    try:
        text = path.read_bytes().decode("utf-8-sig")
    except UnicodeDecodeError:
        text = path.read_bytes().decode("cp1252", errors="replace")
    rows = [row for row in csv.reader(io.StringIO(text, newline="")) if row]
    has_header = not all(re.fullmatch(r"-?\d*\.\d+(e.\d+)?", name) for name in rows[0])
    return rows[has_header:]


def plain(text):
    """Removes a dollar sign and the commas between thousands, as the files are American."""
    is_formatted = re.fullmatch(r"\s*-?\$?(\d+|\d{1,3}(,\d{3})+)(\.\d+)?\s*", text)
    return re.sub("[$,]", "", text) if is_formatted else text


def means(text, value):
    try:
        match value:
            case None:
                return not text.strip()
            case bool():
                return text.strip().lower() == str(value).lower()
            case float():
                return repr(float(plain(text))) == repr(value)
            case int() | decimal.Decimal():
                return decimal.Decimal(plain(text)) == value
            case datetime.datetime():
                return dateutil.parser.parse(text) == value
            case datetime.date():
                return dateutil.parser.parse(text) == datetime.datetime.combine(value, datetime.time())
            case datetime.time():
                return dateutil.parser.parse(text).time() == value
    except (ValueError, ArithmeticError):
        return False
    return text == value


def verdict(program, path):
    """What became of a file, and the difference that says so."""
    done = subprocess.run([program, "--no-cache", "--format", "arrow", f"FROM '{path}'"], capture_output=True)
    said = done.stderr.decode()
    if done.returncode != 0:
        return "refused", said.splitlines()[0]
    found, rows = pyarrow.ipc.open_stream(done.stdout).read_all(), reference(path)
    if len(rows) != found.num_rows or any(len(row) != found.num_columns for row in rows):
        return "noted" if said else "SILENT", f"{found.shape} of {len(rows)} rows: {said.strip()}"
    worst = "right", ""
    for name, values, texts in zip(found.column_names, found.columns, zip(*rows)):
        if other := next((pair for pair in set(zip(texts, values.to_pylist())) if not means(*pair)), None):
            # Of many columns a note names the first ones, and the word that they have.
            is_named = f"`{name}`" in said or f"'{other[0].strip()}'" in said or f"`{other[0].strip()}`" in said
            if not is_named and (other[0].isascii() or not re.search(r"guessed the encoding \S+", said)):
                return "SILENT", f"{name}: {other} {said.strip()}"
            worst = "noted", f"{name}: {other}"
    return worst


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("folder", type=pathlib.Path)
    parser.add_argument("--swath", default="target/release/swath")
    asked, counts = parser.parse_args(), collections.Counter()
    for path in sorted(asked.folder.rglob("*.csv")):
        kind, why = verdict(asked.swath, path)
        counts[kind] += 1
        if kind != "right":
            print(f"{kind} {path.relative_to(asked.folder)}: {why}", flush=True)
    print(dict(counts))
    sys.exit(1 if counts["SILENT"] or not counts else 0)


if __name__ == "__main__":
    main()
