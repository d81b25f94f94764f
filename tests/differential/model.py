"""What queries are built from: typed columns, relations with size estimates, and random choices."""

import dataclasses
import itertools
import random
from collections.abc import Iterable, Sequence
from typing import TypeVar

T = TypeVar("T")

# The kinds of column. "int", "decimal" and "double" have exact sums. "wide" has extreme integers, and
# "odd" has NaN, infinities and -0.0; these are not summed. Besides the kinds that are compared there are
# "nested", and "inexact" for rounded results, which occur only in the final select list.
NUMBERS = ("int", "decimal", "double")
COMPARABLE = (*NUMBERS, "wide", "odd", "text", "date", "timestamp", "timestamptz", "bool", "blob", "list", "struct")


@dataclasses.dataclass(frozen=True)
class Column:
    """An expression. Columns of one `domain` can be joined; `distinct` allows for skew."""

    sql: str
    kind: str
    distinct: float = 10
    domain: str | None = None


@dataclasses.dataclass
class Relation:
    """A FROM clause or a query. The columns in `key` identify a row, if there are any."""

    sql: str
    columns: list[Column]
    rows: float
    key: list[Column]
    is_ordered: bool = False


@dataclasses.dataclass(frozen=True)
class Size:
    """A set of tables, whose names start with `prefix` and whose row counts are divided by `divisor`."""

    prefix: str
    divisor: int

    def scale(self, count: int) -> int:
        return max(count // self.divisor, min(count, 10))


@dataclasses.dataclass(frozen=True)
class Shape:
    """`size` is random if it is not given; `setting` is one under which the shape always runs."""

    template: str
    size: Size | None = None
    setting: str | None = None


LARGE, SMALL, TINY = Size("", 1), Size("small_", 40), Size("tiny_", 1_500)


class Draw:
    """The random choices and the names of one statement."""

    def __init__(self, rng: random.Random, size: Size) -> None:
        self.rng = rng
        self.size = size
        self.numbers = itertools.count()
        self.ctes: list[tuple[str, Relation]] = []
        self.needs_file_order = False

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def pick(self, *choices: T) -> T:
        return self.rng.choice(choices)

    def some(self, items: Sequence[T], most: int, least: int = 1) -> list[T]:
        return self.rng.sample(items, min(len(items), self.rng.randint(least, most)))

    def name(self, prefix: str) -> str:
        return f"{prefix}{next(self.numbers)}"


def of_kinds(columns: Iterable[Column], kinds: Sequence[str] = COMPARABLE) -> list[Column]:
    return [column for column in columns if column.kind in kinds]


def for_oracle(sql: str) -> str:
    """A comment that only DuckDB runs. It spells out what swath promises and SQL leaves open."""
    return f"/*oracle {sql} oracle*/"


def oracle_sql(sql: str) -> str:
    return sql.replace("/*oracle ", "").replace(" oracle*/", "")
