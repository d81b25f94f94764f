"""A test case: a query, the settings under which it runs, and DuckDB's result.

A case depends only on the seed and its number, so any one of them can be run alone.
"""

import dataclasses
import random
from collections.abc import Sequence

import duckdb
import pyarrow

from . import compositions, exclusions, invariants, queries, settings, shapes, shorthands, tables
from .calls import Builder
from .comparison import difference
from .model import LARGE, SMALL, TINY, Draw, Relation, Shape, oracle_sql
from .registry import Function
from .settings import Setting
from .values import values_difference
from .workspace import Workspace

# Of every five queries, three call a function. The functions take turns.
ROUND, CALLS_PER_ROUND = 5, 3
# On one thread, aggregates such as `first` see the rows in the same order as in DuckDB.
CALL_SETTING = settings.BY_NAME["threads-1"]
# Every third of the others is a shape. Most queries use small tables, which find as much in far less time.
SHAPE_EVERY = 3
SIZE_WEIGHTS = {LARGE: 1, SMALL: 7, TINY: 2}
# Every sixth is a shorthand. Its two forms run under one setting, which costs as much as one query under two.
SHORTHAND_EVERY = 6
SHORTHAND_SIZES = (SMALL, TINY, TINY)
# Another sixth checks an invariant.
INVARIANT_EVERY = 6
# Every twelfth is a composition of joins with limits and orders. It also runs on a cluster.
COMPOSITION_EVERY = 12
COMPOSITION_SIZES = (SMALL, TINY, TINY, TINY)
# The share of compositions in a run that uses only the cluster.
CLUSTER_COMPOSITION_SHARE = 0.75
REJECTIONS = (
    duckdb.BinderException,
    duckdb.DataError,
    duckdb.InternalException,
    duckdb.InvalidTypeException,
    duckdb.NotImplementedException,
)
ATTEMPTS_MAX = 50


@dataclasses.dataclass
class Case:
    number: int
    query: Relation
    time_zone: str
    needs_file_order: bool
    settings: list[Setting]
    expected: pyarrow.Table | None
    function: Function | None = None
    probes: tuple[str, ...] = ()
    long_form: "Case | None" = None
    # How many more columns the long form has.
    added_columns: int = 0

    def forms(self) -> list["Case"]:
        return [self, self.long_form] if self.long_form else [self]

    def difference(self, duck: duckdb.DuckDBPyConnection, found: pyarrow.Table) -> str | None:
        if self.expected is None:
            return None
        if not self.function:
            return difference(duck, self.query, self.expected, found)
        return values_difference(self.expected, found, exclusions.is_interpolating(self.function.names))

    def long_form_difference(self, duck: duckdb.DuckDBPyConnection, found: pyarrow.Table | str, long: pyarrow.Table | str) -> str | None:
        """How swath's result of a shorthand differs from its result of the long form."""
        if isinstance(long, str):
            return f"the long form failed: {long}"
        if isinstance(found, str):
            return None
        long = long.select(range(long.num_columns - self.added_columns))
        # `difference` casts to the expected types, and Arrow has no casts to some of swath's encodings.
        decoded = duck.from_arrow(long.rename_columns([f"c{it}" for it in range(long.num_columns)])).to_arrow_table()
        problem = difference(duck, self.query, decoded, found)
        return problem and f"compared with the long form: {problem}"

    def script(self, prefix: str = "") -> str:
        return f"SET TimeZone = '{self.time_zone}';\n{prefix}{self.query.sql};\n"


def function_of(functions: Sequence[Function], number: int) -> Function | None:
    """The function that the query with this number calls, unless it comes from the grammar or a template."""
    rounds, position = divmod(number, ROUND)
    return functions[(rounds * CALLS_PER_ROUND + position) % len(functions)] if position < CALLS_PER_ROUND else None


def turn_of(number: int) -> int:
    """The position of a query among those that do not call a function."""
    return number - (number // ROUND + 1) * CALLS_PER_ROUND


def shorthand_of(number: int) -> str | None:
    """The name of the shorthand that the query with this number uses. They take turns, and never that of a shape."""
    rounds, position = divmod(turn_of(number), SHORTHAND_EVERY)
    is_shorthand = number % ROUND >= CALLS_PER_ROUND and position == 1
    return list(shorthands.PAIRS)[rounds % len(shorthands.PAIRS)] if is_shorthand else None


def is_invariant(number: int) -> bool:
    return number % ROUND >= CALLS_PER_ROUND and turn_of(number) % INVARIANT_EVERY == INVARIANT_EVERY - 1


def is_composition(number: int) -> bool:
    return number % ROUND >= CALLS_PER_ROUND and turn_of(number) % COMPOSITION_EVERY == 4


def make_case(workspace: Workspace, duck: duckdb.DuckDBPyConnection, functions: Sequence[Function], number: int, attempt: int = 0) -> Case:
    if function := function_of(functions, number):
        return make_call(workspace, duck, functions, function, number, attempt)
    if name := shorthand_of(number):
        return make_shorthand(workspace, duck, number, shorthands.PAIRS[name])
    if is_invariant(number):
        return make_invariant(workspace, duck, number)
    if is_composition(number):
        return make_composition(workspace, duck, number)
    return make_query(workspace, duck, number, turn_of(number))


def make_cluster_case(workspace: Workspace, duck: duckdb.DuckDBPyConnection, number: int) -> Case:
    """A case of `--cluster`, which runs once. The cluster settings take turns.

    It is a composition, or any other query that calls no function, reads no large table and needs no file order.
    """
    rng = random.Random(f"{workspace.seed} cluster {number}")
    setting = settings.CLUSTER[number % len(settings.CLUSTER)]
    if rng.random() < CLUSTER_COMPOSITION_SHARE:
        return dataclasses.replace(make_composition(workspace, duck, number), settings=[setting])
    while True:
        case = make_case(workspace, duck, [], rng.randrange(10**9) * ROUND + rng.randrange(CALLS_PER_ROUND, ROUND))
        is_large = any(tables.BY_NAME[name][1] == LARGE for name in tables.named_in(case.query.sql))
        if case.expected is not None and setting.allows(case.needs_file_order) and not is_large:
            return dataclasses.replace(case, number=number, settings=[setting], long_form=None)


def make_composition(workspace: Workspace, duck: duckdb.DuckDBPyConnection, number: int) -> Case:
    """The query is replaced if DuckDB rejects it, or if it has no rows or too many."""
    rng = random.Random(f"{workspace.seed} composition {number}")
    duck.execute("SET SESSION TimeZone = 'UTC'")
    chosen = [rng.choice(settings.LOCAL), settings.BY_NAME["cluster-low-thresholds"]]
    for _ in range(ATTEMPTS_MAX):
        draw = Draw(rng, rng.choice(COMPOSITION_SIZES))
        query = compositions.statement(draw)
        expected = run_oracle(workspace, duck, query)
        if not isinstance(expected, duckdb.Error) and 0 < expected.num_rows <= queries.rows_max(draw):
            return Case(number, query, "UTC", False, chosen, expected)
    raise RuntimeError(f"DuckDB has no result for query {number}: {query.sql}")


def make_call(
    workspace: Workspace, duck: duckdb.DuckDBPyConnection, functions: Sequence[Function], function: Function, number: int, attempt: int
) -> Case:
    draw = Draw(random.Random(f"{workspace.seed} call {number} {attempt}"), TINY)
    time_zone = draw.pick(*tables.TIME_ZONES)
    duck.execute(f"SET SESSION TimeZone = '{time_zone}'")
    query = Builder(draw, duck, functions).query(function)
    if not query:
        raise RuntimeError(f"DuckDB runs no call of {function.names[0]}; describe its parameters in signatures.py, or list it in exclusions.py")
    expected = duck.sql(query.sql).to_arrow_table()
    return Case(number, Relation(query.sql, [], 0, []), time_zone, False, [CALL_SETTING], expected, function, query.probes)


def make_query(workspace: Workspace, duck: duckdb.DuckDBPyConnection, number: int, turn: int) -> Case:
    """A random query is replaced if DuckDB rejects it, and most often if it has no rows."""
    rng = random.Random(f"{workspace.seed} {turn}")
    known = list(shapes.SHAPES.values())
    shape = known[turn // SHAPE_EVERY % len(known)] if turn % SHAPE_EVERY == 0 else None
    size = (shape and shape.size) or rng.choices(list(SIZE_WEIGHTS), list(SIZE_WEIGHTS.values()))[0]
    time_zone = rng.choice(tables.TIME_ZONES)
    duck.execute(f"SET SESSION TimeZone = '{time_zone}'")
    rejection = None
    for _ in range(ATTEMPTS_MAX):
        draw = Draw(rng, size)
        query = shapes.expand(draw, shape) if shape else queries.statement(draw)
        expected = run_oracle(workspace, duck, query)
        if isinstance(expected, duckdb.Error):
            rejection = expected
        elif expected.num_rows or draw.chance(0.2):
            return Case(number, query, time_zone, draw.needs_file_order, choose_settings(draw, shape), expected)
    raise RuntimeError(f"DuckDB has no result for query {number}: {query.sql}") from rejection


def make_shorthand(workspace: Workspace, duck: duckdb.DuckDBPyConnection, number: int, pair: shorthands.Pair) -> Case:
    """The tables and expressions are replaced if DuckDB rejects the query or if it has no rows."""
    rng = random.Random(f"{workspace.seed} shorthand {number}")
    time_zone = rng.choice(tables.TIME_ZONES)
    duck.execute(f"SET SESSION TimeZone = '{time_zone}'")
    known = list(settings.BY_NAME.values())
    chosen = rng.choices(known, [it.weight for it in known])
    rejection = None
    for _ in range(ATTEMPTS_MAX):
        short, long = shorthands.expand(Draw(rng, rng.choice(SHORTHAND_SIZES)), pair)
        expected = run_oracle(workspace, duck, short if pair.is_in_duckdb else long)
        if isinstance(expected, duckdb.Error):
            rejection = expected
        elif expected.num_rows:
            long_form = Case(number, long, time_zone, False, chosen, expected)
            return dataclasses.replace(long_form, query=short, long_form=long_form)
    raise RuntimeError(f"DuckDB has no result for query {number}: {short.sql}") from rejection


def make_invariant(workspace: Workspace, duck: duckdb.DuckDBPyConnection, number: int) -> Case:
    """It runs with lowered size thresholds, and under one more setting."""
    rng = random.Random(f"{workspace.seed} invariant {number}")
    kind = invariants.KINDS[turn_of(number) // INVARIANT_EVERY % len(invariants.KINDS)]
    duck.execute("SET SESSION TimeZone = 'UTC'")
    for _ in range(ATTEMPTS_MAX):
        draw = Draw(rng, rng.choices([LARGE, SMALL, TINY], [1, 20, 9])[0])
        invariant = kind(draw)
        workspace.create_tables(invariant.query)
        expected = run_oracle(workspace, duck, Relation(invariant.oracle, [], 0, [])) if invariant.oracle else None
        if isinstance(expected, duckdb.Error):
            continue
        chosen = [settings.BY_NAME["low-thresholds"], rng.choice(choose_settings(draw, None))]
        case = Case(number, Relation(invariant.query, [], 0, []), "UTC", draw.needs_file_order, chosen, expected)
        if invariant.wider:
            case.long_form, case.added_columns = dataclasses.replace(case, query=Relation(invariant.wider, [], 0, [])), 1
        return case
    raise RuntimeError(f"DuckDB has no result for query {number}: {invariant.oracle}")


def run_oracle(workspace: Workspace, duck: duckdb.DuckDBPyConnection, query: Relation) -> pyarrow.Table | duckdb.Error:
    """DuckDB's result, or the error with which it rejects the query. A syntax error is a bug of the generator."""
    workspace.create_tables(query.sql)
    try:
        return duck.sql(oracle_sql(query.sql)).to_arrow_table()
    except duckdb.Error as error:
        # DuckDB raises the base class for a C++ exception that it did not expect.
        if not isinstance(error, REJECTIONS) and type(error) is not duckdb.Error:
            raise
        return error


def choose_settings(draw: Draw, shape: Shape | None) -> list[Setting]:
    chosen = [settings.BY_NAME[shape.setting]] if shape and shape.setting else []
    for group in (settings.LOCAL, settings.SPECIAL):
        allowed = [it for it in group if it.allows(draw.needs_file_order)]
        chosen += draw.rng.choices(allowed, [it.weight for it in allowed])
    return list(dict.fromkeys(chosen))
