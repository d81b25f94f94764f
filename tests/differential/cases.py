"""A test case: a query, the settings under which it runs, and DuckDB's result.

A case depends only on the seed and its number, so any one of them can be run alone.
"""

import dataclasses
import random

import duckdb
import pyarrow

from . import queries, settings, shapes, tables
from .model import LARGE, SMALL, TINY, Draw, Relation, Shape, oracle_sql
from .settings import Setting
from .workspace import Workspace

# Every third query is a shape. Most queries use small tables, which find as much in far less time.
SHAPE_EVERY = 3
SIZE_WEIGHTS = {LARGE: 1, SMALL: 7, TINY: 2}
REJECTIONS = (duckdb.BinderException, duckdb.NotImplementedException, duckdb.DataError)
ATTEMPTS_MAX = 50


@dataclasses.dataclass
class Case:
    number: int
    query: Relation
    time_zone: str
    needs_file_order: bool
    settings: list[Setting]
    expected: pyarrow.Table

    def script(self) -> str:
        return f"SET TimeZone = '{self.time_zone}';\n{self.query.sql};\n"


def make_case(workspace: Workspace, duck: duckdb.DuckDBPyConnection, number: int) -> Case:
    """A random query is replaced if DuckDB rejects it, and most often if it has no rows."""
    rng = random.Random(f"{workspace.seed} {number}")
    known = list(shapes.SHAPES.values())
    shape = known[number // SHAPE_EVERY % len(known)] if number % SHAPE_EVERY == 0 else None
    size = (shape and shape.size) or rng.choices(list(SIZE_WEIGHTS), list(SIZE_WEIGHTS.values()))[0]
    time_zone = rng.choice(tables.TIME_ZONES)
    duck.execute(f"SET SESSION TimeZone = '{time_zone}'")
    rejection = None
    for _ in range(ATTEMPTS_MAX):
        draw = Draw(rng, size)
        query = shapes.expand(draw, shape) if shape else queries.statement(draw)
        workspace.create_tables(query.sql)
        try:
            expected = duck.sql(oracle_sql(query.sql)).to_arrow_table()
        except duckdb.Error as error:
            # DuckDB raises the base class for a C++ exception that it did not expect.
            if not isinstance(error, REJECTIONS) and type(error) is not duckdb.Error:
                raise
            rejection = error
            continue
        if expected.num_rows or draw.chance(0.2):
            return Case(number, query, time_zone, draw.needs_file_order, choose_settings(draw, shape), expected)
    raise RuntimeError(f"DuckDB has no result for query {number}: {query.sql}") from rejection


def choose_settings(draw: Draw, shape: Shape | None) -> list[Setting]:
    chosen = [settings.BY_NAME[shape.setting]] if shape and shape.setting else []
    for group in (settings.LOCAL, settings.SPECIAL):
        allowed = [it for it in group if it.allows(draw.needs_file_order)]
        chosen += draw.rng.choices(allowed, [it.weight for it in allowed])
    return list(dict.fromkeys(chosen))
