"""Decides which statements count and whether they agree. Eligibility never depends on swath's answer."""

import dataclasses
import enum
import pathlib
import re

import pyarrow

from . import engines, values
from .pages import Statement

# Neither engine runs these. Any string that looks like an outside path is taken for one.
NETWORK = r"\w://|['\"](md|motherduck|ducklake|postgres|mysql|sqlite):|\bSECRET\b"
OUTSIDE_PATH = r"""['"](/[\w*]|~[/\\]|[A-Z]:[/\\])|\.\.[/\\]"""
EXTENSION = r"^((FORCE )?INSTALL|LOAD|UPDATE EXTENSIONS)\b"

# The types that the page of differences lists as missing, and the functions that return them.
MISSING_TYPE = (
    r"\bUNION ?\((?! ?(SELECT|FROM|VALUES|WITH)\b)|\bunion_value\b|\b(BIT|BITSTRING|bitstring_agg|VARIANT|BIGNUM|VARINT)\b"
    r"|\bTIMETZ\b|\bTIME WITH TIME ZONE|'-?infinity' ?:: ?(DATE|TIMESTAMP)|(DATE|TIMESTAMP\w*) '-?infinity'"
)
VOLATILE = (
    r"\b(random|uuid|uuidv[47]|gen_random_uuid|now|today|get_current_\w+|transaction_timestamp|version|txid_current) ?\("
    r"|\b(current_(date|time|timestamp|localtime\w*)|localtime(stamp)?|USING SAMPLE|TABLESAMPLE)\b"
)

# A pattern for statements, and the reason why their values differ. A difference that ordinary queries
# meet also belongs in docs/reference/duckdb-differences.md.
DELIBERATE: list[tuple[str, str]] = [
    (r"\b(pg_timezone_names|duckdb_\w+)\b", "These functions describe the system that runs them"),
    (r"\bUNPIVOT\b", "Unquoted column names are folded to lower case"),
    (r"\brow_number\(\) OVER \(\)|\barg_m(in|ax)\(.*, \d+\)", "The choice among tied rows is unspecified"),
    (r"\blist_distinct\(", "The order of distinct values is unspecified"),
    (r"\bjson_extract\(|::JSON\b.*\[\d|\[\d.*::JSON\b", "Extracted JSON keeps its text"),
    (r"\bINTERVAL '\d+\.\d+' \w", "An interval keeps the fraction of its unit"),
    (r"\bTIMESTAMPTZ '[^']*\.\d{7}", "TIMESTAMPTZ has nanoseconds"),
    (r"\bTIMESTAMP '[^']*\.\d{7}", "A literal with more than six decimals is a TIMESTAMP_NS"),
    (r"::TIMESTAMPTZ::VARCHAR\b", "An offset has minutes, as in RFC 3339"),
    (r"\bprintf\('%\.d'", "A period is a precision and not a separator, as in C"),
    (r"^SELECT hash\(", "hash has other values, which never change"),
    (r"\bpg_typeof\(", "pg_typeof is a synonym of typeof"),
    (r"\bDESCRIBE\b|^SHOW \w+$", "A description has two columns without swath.duckdb_names"),
    (r"^SELECT \d+ = '\d+\.\d+'", "A comparison rounds nothing"),
    (r"^SELECT typeof\( ?json_transform\(", "A field name that is a keyword is not quoted"),
    (r"\b(format|printf)\('[^']*', BLOB\b", "A BLOB is decoded as UTF-8, as in a cast"),
    (r"\bprintf\('%''d'", "The flag asks for a thousands separator, as in C"),
]


class Outcome(enum.Enum):
    DIFFERS = "differs without a documented reason"
    REFUSED = "refused"
    FOLLOWS = "differs because an earlier statement was refused"
    DELIBERATE = "differs for a documented reason"
    AGREES = "agrees"


@dataclasses.dataclass
class Verdict:
    statement: Statement
    is_eligible: bool
    outcome: Outcome
    detail: str


def is_runnable(statement: Statement) -> bool:
    return not statement.matches(f"{NETWORK}|{OUTSIDE_PATH}|{EXTENSION}")


def judge_page(program: pathlib.Path, statements: list[Statement]) -> list[Verdict]:
    """A verdict for each statement that DuckDB runs."""
    examples = engines.run_duckdb([statement for statement in statements if is_runnable(statement)])
    # A statement passes these properties on to the object that it writes, and so to those that use it.
    ineligible: set[str] = set()
    volatile: set[str] = set()
    refused: set[str] = set()
    in_transaction: set[str] = set()
    lacks_setting = False
    verdicts = []
    for example, answer in zip(examples, engines.run_swath(program, examples)):
        statement = example.statement
        if statement.target and statement.matches(r"^CREATE\b"):
            for names in (ineligible, volatile, refused):
                names.discard(statement.target)
        has_missing_type = statement.matches(MISSING_TYPE) or re.search(MISSING_TYPE, example.types) is not None
        is_eligible = not has_missing_type and not any(map(statement.mentions, ineligible))
        is_volatile = statement.matches(VOLATILE) or any(map(statement.mentions, volatile))
        outcome, detail = judge_answer(example, answer, is_volatile)
        if outcome == Outcome.DIFFERS and (lacks_setting or any(map(statement.mentions, refused))):
            outcome = Outcome.FOLLOWS
        verdicts.append(Verdict(statement, is_eligible, outcome, detail))

        is_refused = outcome == Outcome.REFUSED
        # A refused setting explains only the first result after it, so that it cannot hide other differences.
        lacks_setting = (is_refused or lacks_setting) and statement.matches(r"^SET\b")
        if statement.matches(r"^BEGIN\b"):
            in_transaction.clear()
        elif is_refused and statement.matches(r"^(ROLLBACK|ABORT)\b"):
            refused |= in_transaction
        for names, applies in ((ineligible, not is_eligible), (volatile, is_volatile), (refused, is_refused), (in_transaction, True)):
            if applies and statement.target:
                names.add(statement.target)
    return verdicts


def judge_answer(example: engines.Example, answer: pyarrow.Table | str | None, is_volatile: bool) -> tuple[Outcome, str]:
    statement, expected = example.statement, example.expected
    if isinstance(answer, str):
        rows = "succeeds" if expected is None else str(values.read_rows(expected[:3], True))[: values.SHOWN_LEN_MAX]
        return Outcome.REFUSED, f"DuckDB: {rows}\nswath: {answer}"
    if expected is None:
        return Outcome.AGREES, ""
    found = pyarrow.table({}) if answer is None else answer
    if is_volatile and found.num_columns == expected.num_columns:
        # A filter, a join or a sample can make the number of rows volatile too.
        if found.num_rows == expected.num_rows or statement.matches(r"\b(WHERE|JOIN|GROUP BY|DISTINCT|(TABLE)?SAMPLE)\b"):
            return Outcome.AGREES, ""
    tolerance = 1e-6 if "FLOAT" in example.types else 1e-9
    difference = values.find_difference(expected, found, statement.is_ordered and not example.check, tolerance)
    if difference is None:
        return Outcome.AGREES, ""
    for pattern, reason in DELIBERATE:
        if statement.matches(pattern):
            return Outcome.DELIBERATE, f"{difference}\nreason: {reason}"
    return Outcome.DIFFERS, difference
