"""Extracts the statements of a Markdown page. Neither engine's parser is used, since either may reject one."""

import dataclasses
import functools
import re
from collections.abc import Iterator

BLOCK = re.compile(r"^([ >]*)```(?:pl)?sql *\n(.*?)^[ >]*```", re.MULTILINE | re.DOTALL)
FUNCTION_EXAMPLE = re.compile(r"^\| \*\*Example[ \d]*\*\* \| `(.+)` \|$", re.MULTILINE)
COMMENT = r"--[^\n]*|/\*.*?\*/"
STRING = r"\b[eE]'(?:[^'\\]|\\.)*'|'[^']*'|\$(?P<tag>[A-Za-z_]*)\$.*?\$(?P=tag)\$"
TOKEN = re.compile(rf'(?P<comment>{COMMENT})|(?P<string>{STRING})|"[^"]*"|;', re.DOTALL)
NAME = r'((?:\w+|"[^"]+")(?:\.(?:\w+|"[^"]+"))*)'
CREATE = r"CREATE (?:OR REPLACE )?(?:TEMP\w* )?"
WRITE = rf"(?:{CREATE}TABLE(?: IF NOT EXISTS)?|ALTER TABLE|INSERT(?: OR \w+)? INTO|MERGE INTO|UPDATE|DELETE FROM|TRUNCATE)"


@dataclasses.dataclass(frozen=True)
class Statement:
    line: int
    sql: str

    @functools.cached_property
    def text(self) -> str:
        """The statement on one line, without comments."""
        return " ".join(TOKEN.sub(lambda token: " " if token["comment"] else token[0], self.sql).split())

    def matches(self, pattern: str) -> bool:
        return re.search(pattern, self.text, re.IGNORECASE) is not None

    def mentions(self, name: str) -> bool:
        return self.matches(rf"(?<!\w){re.escape(name)}(?!\w)")

    @property
    def is_read_only(self) -> bool:
        is_query = self.matches(r"^(\(|(SELECT|FROM|WITH|VALUES|(UN)?PIVOT|DESCRIBE|SHOW|SUMMARIZE)\b)")
        return is_query and not self.matches(r"\b(nextval|INSERT|UPDATE|DELETE)\b")

    @property
    def is_ordered(self) -> bool:
        """Whether the outermost query has ORDER BY."""
        text, count = TOKEN.sub(" ", self.text), 1
        while count:
            text, count = re.subn(r"\([^()]*\)", " ", text)
        return "ORDER BY" in text.upper()

    @property
    def changed_table(self) -> str | None:
        """The table that the statement creates or changes."""
        found = re.match(rf"{WRITE} {NAME}|COPY {NAME}(?: ?\([^)]*\))? FROM", self.text, re.IGNORECASE)
        return (found[1] or found[2]) if found else None

    @property
    def target(self) -> str | None:
        """The unqualified name of the table, file or other object that the statement creates, changes or drops."""
        verb = rf"(?:(?:{CREATE}|DROP |ALTER )\w+(?: IF(?: NOT)? EXISTS)?|ATTACH .* AS|PREPARE|SET VARIABLE)"
        found = re.match(rf"{verb} {NAME}|COPY .* TO '([^']+)'", self.text, re.IGNORECASE)
        name = self.changed_table or (found[1] if found else None)
        return name.split(".")[-1].strip('"') if name else found[2] if found else None


def read_blocks(page: str) -> Iterator[Statement]:
    for block in BLOCK.finditer(page):
        script = re.sub(rf"(?m)^{block[1]}", "", block[2])
        first_line, start = page.count("\n", 0, block.start(2)) + 1, 0
        for end in [*(token.start() for token in TOKEN.finditer(script) if token[0] == ";"), len(script)]:
            sql = script[start:end].lstrip()
            statement = Statement(first_line + script.count("\n", 0, end - len(sql)), sql)
            if statement.text:
                yield statement
            start = end + 1


def read_function_examples(page: str) -> Iterator[Statement]:
    """The expressions in the tables of the function reference, as queries."""
    for example in FUNCTION_EXAMPLE.finditer(page):
        yield Statement(page.count("\n", 0, example.start()) + 1, f"SELECT {example[1]}")
