"""Lazy relations: queries that run each time they are read, or as part of a query that names them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any, Union

from . import _export, _frames, _logical, _sql, _values
from ._errors import ProgrammingError
from ._execution import with_sql
from ._result import BATCH_ROWS, Result
from ._rows import Rows
from ._spool import Path
from ._swath import Session, Statement, Table
from ._values import Row

if TYPE_CHECKING:
    import pandas

    from ._connection import Connection
    from ._cursor import Description

Input = Union[_frames.Source, "Relation"]


class Relation(Rows):
    """A query with its parameters, and with the frames and relations that it named when it was made.

    Each method that reads or stores rows runs it again, on the files and tables as they are then. `filter`, `select`,
    `aggregate`, `order` and `limit` take SQL expressions, and give a new relation without running the query.

    On a connection of `swath.duckdb`, the query is bound when the relation is made, so a wrong name or a missing file
    fails at once. On other connections it fails when the relation is read.

    `len` runs a count, also as part of `list`. A relation of another connection, or one with DESCRIBE, SUMMARIZE or
    SHOW, is run to its end by each statement that names it, or once by `register`.
    """

    __module__ = "swath"

    def __init__(
        self, connection: Connection, sql: str, statement: Statement, params: dict[str, Any], inputs: dict[str, Input]
    ) -> None:
        self._connection = connection
        self._sql, self._statement, self._params, self._inputs = sql, statement, params, inputs
        self._fetched: Result | None = None
        if connection._follows_duckdb:
            # Binding the query raises its errors.
            self._header()

    @property
    def description(self) -> Description:
        """The columns, as a cursor describes them."""
        return self._connection._describe_columns(self._header())

    @property
    def dtypes(self) -> list[str]:
        """The same as `types`."""
        return self.types

    def execute(self) -> Result:
        """Runs the query."""
        with with_sql(self._sql):
            execution, table = self._connection._start(self._statement, self._params, self._inputs)
        execution.warn()
        return Result(self._connection, execution, table)

    def df(self, *, categories: bool | None = None) -> pandas.DataFrame:
        """`Result.df` of a new run. On a connection of `swath.duckdb`, repeated column names are numbered."""
        frame = self.execute().df(categories=categories)
        if self._connection._follows_duckdb:
            _export.number_repeated_columns(frame)
        return frame

    def fetchone(self) -> Row | None:
        """The next row of the run that the first call has started, or None after the last."""
        self._fetched = self._fetched or self.execute()
        return self._fetched.fetchone()

    def fetchall(self) -> list[Row]:
        """`Result.fetchall` of a new run.

        On a connection of `swath.duckdb`, it instead finishes a run that `fetchone` or `fetchmany` has started, and
        gives the remaining rows.
        """
        if self._connection._follows_duckdb and self._fetched is not None:
            started = self._fetched
            self._fetched = None
            return list(iter(started.fetchone, None))
        return super().fetchall()

    def batches(self, rows: int = BATCH_ROWS) -> Iterator[Result]:
        """Yields results of `rows` rows each, except for the last, in bounded memory."""
        return self.execute().batches(rows)

    def filter(self, filter_expr: str) -> Relation:
        """The rows for which a condition is true."""
        return self._derive(f"FROM __rows WHERE {filter_expr}")

    def select(self, *expressions: str) -> Relation:
        """The values of expressions for each row."""
        return self._derive(f"SELECT {', '.join(expressions)} FROM __rows")

    project = select

    def aggregate(self, aggr_expr: str, group_expr: str = "") -> Relation:
        """One row for each group. By default the expressions that are not aggregates form the groups."""
        return self._derive(f"SELECT {aggr_expr} FROM __rows GROUP BY {group_expr or 'ALL'}")

    def order(self, order_expr: str) -> Relation:
        """The rows in an order."""
        return self._derive(f"FROM __rows ORDER BY {order_expr}")

    def limit(self, n: int, offset: int = 0) -> Relation:
        """The first `n` rows after `offset`."""
        return self._derive(f"FROM __rows LIMIT {int(n)} OFFSET {int(offset)}")

    def create(self, table_name: str) -> None:
        """Stores the rows in a new table."""
        self._run_over(f"CREATE TABLE {table_name} AS FROM __rows")

    to_table = create

    def insert_into(self, table_name: str) -> None:
        """Adds the rows to a table."""
        self._run_over(f"INSERT INTO {table_name} FROM __rows")

    def create_view(self, view_name: str, replace: bool = True) -> Relation:
        """Makes this a view.

        A relation that has parameters, or reads a frame or another relation, cannot be stored in a catalog. It is
        registered instead, as by `Connection.register`.
        """
        connection = self._connection
        if not (self._params or self._inputs):
            head = f"CREATE {'OR REPLACE' if replace else ''} VIEW {_sql.identifier(view_name)}"
            connection._run(f"{head} AS {self._statement.text()}", None)
        elif replace or view_name.lower() not in connection._registered:
            connection.register(view_name, self)
        else:
            raise ProgrammingError(f"a view named `{view_name}` already exists", ["pass replace=True"])
        return self

    to_view = create_view

    def to_csv(self, location: Path, **options: object) -> None:
        """Writes all rows as CSV. The options are those of COPY, such as `header=False`.

        As in DuckDB and pandas, `na_rep` is the string for NULL.
        """
        if "na_rep" in options:
            options["nullstr"] = options.pop("na_rep")
        super().to_csv(location, **options)

    write_csv = to_csv

    def __len__(self) -> int:
        return _values.column(self._run_over("SELECT count(*) FROM __rows"), 0)[0]

    def __iter__(self) -> Iterator[Row]:
        yield from self.execute()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Exports the rows through the Arrow PyCapsule interface."""
        return self.execute().__arrow_c_stream__(requested_schema)

    def __repr__(self) -> str:
        with self.execute() as result:
            return repr(result)

    def _ipython_display_(self) -> None:
        """IPython would otherwise run the query once for the text and once for the HTML."""
        from IPython.display import display

        with self.execute() as result:
            display(result)

    def _derive(self, sql: str) -> Relation:
        return query_over(self._connection, sql, self)

    def _read_all(self, large_strings: bool = False) -> Table:
        return self.execute()._read_all(large_strings)

    def _read_in_batches(self, rows: int) -> tuple[Table, Iterator[Table]]:
        return self.execute()._read_in_batches(rows)

    def _header(self) -> Table:
        with with_sql(self._sql):
            session = with_inputs(self._connection, self._inputs)
            return self._connection._new_execution(self._inputs).describe(session, self._statement, self._params)


def query_over(connection: Connection, sql: str, rows: Input) -> Relation:
    """The relation of a query in which `rows` is the table `__rows`."""
    with with_sql(sql):
        statement, *others = connection._open_session().parse(sql)
    if others:
        raise ProgrammingError("an expression cannot contain another statement")
    return Relation(connection, sql, statement, {}, connection._find_inputs(statement) | {"__rows": rows})


def frame_categories(inputs: Iterable[Input]) -> list[list[str]]:
    """The ordered categories of the pandas frames among some inputs, and of those that their relations read."""
    found: list[list[str]] = []
    for value in inputs:
        if isinstance(value, Relation):
            found += frame_categories(value._inputs.values())
        elif value.is_pandas:
            found += filter(None, map(_logical.to_labels, value.logical_types))
    return found


def with_inputs(connection: Connection, inputs: dict[str, Input], only_reads: bool = False) -> Session:
    """A view of the connection's session in which these names are tables.

    With `only_reads`, a small frame is copied into a table in memory. A write must not get one: it could change it.
    """
    session = connection._open_session()
    for name, value in inputs.items():
        if isinstance(value, Relation):
            if value._connection is connection:
                origin = with_inputs(connection, value._inputs)
                if inlined := session.with_query(name, origin, value._statement, value._params):
                    session = inlined
                    continue
            value = _frames.to_source(name, value.execute(), connection._spill_dir)
        session = session.with_frame(name, value, value.load_if_small() if only_reads else None)
    return session
