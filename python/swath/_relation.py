"""Lazy relations: queries that run each time they are read, or as part of a query that names them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any, Union

from . import _frames, _logical, _values
from ._execution import with_sql
from ._result import BATCH_ROWS, ROWS_READ_AT_ONCE, Result
from ._rows import Rows
from ._swath import Session, Statement, Table
from ._values import Row

if TYPE_CHECKING:
    import pandas

    from ._connection import Connection

Input = Union[_frames.Source, "Relation"]


class Relation(Rows):
    """A query with its parameters, and with the frames and relations that it named when it was made.

    Each method runs it again, on the files and tables as they are then.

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

    def execute(self) -> Result:
        """Runs the query."""
        with with_sql(self._sql):
            execution = self._connection._start(self._statement, self._params, self._inputs)
            table = execution.read_first(ROWS_READ_AT_ONCE)
        execution.warn()
        return Result(self._connection, execution, table)

    def df(self, *, categories: bool | None = None) -> pandas.DataFrame:
        """`Result.df` of a new run."""
        return self.execute().df(categories=categories)

    def fetchone(self) -> Row | None:
        """The next row of the run that the first call has started, or None after the last."""
        self._fetched = self._fetched or self.execute()
        return self._fetched.fetchone()

    def batches(self, rows: int = BATCH_ROWS) -> Iterator[Result]:
        """Yields results of `rows` rows each, except for the last, in bounded memory."""
        return self.execute().batches(rows)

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

    def _read_all(self, large_strings: bool = False) -> Table:
        return self.execute()._read_all(large_strings)

    def _read_in_batches(self, rows: int) -> tuple[Table, Iterator[Table]]:
        return self.execute()._read_in_batches(rows)

    def _header(self) -> Table:
        with with_sql(self._sql):
            session = with_inputs(self._connection, self._inputs)
            return self._connection._new_execution(self._inputs).describe(session, self._statement, self._params)


def frame_categories(inputs: Iterable[Input]) -> list[list[str]]:
    """The ordered categories of the pandas frames among some inputs, and of those that their relations read."""
    found: list[list[str]] = []
    for value in inputs:
        if isinstance(value, Relation):
            found += frame_categories(value._inputs.values())
        elif value.is_pandas:
            found += filter(None, map(_logical.to_labels, value.logical_types))
    return found


def with_inputs(connection: Connection, inputs: dict[str, Input]) -> Session:
    """A view of the connection's session in which these names are tables."""
    session = connection._open_session()
    for name, value in inputs.items():
        if isinstance(value, Relation):
            if value._connection is connection:
                origin = with_inputs(connection, value._inputs)
                if inlined := session.with_query(name, origin, value._statement, value._params):
                    session = inlined
                    continue
            value = _frames.to_source(name, value.execute(), connection._spill_dir)
        session = session.with_frame(name, value)
    return session
