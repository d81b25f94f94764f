"""Relations as DuckDB has them. Each method is one statement over the rows of its relation."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from .. import _export, _sql
from .._errors import ProgrammingError
from .._execution import with_sql
from .._relation import Input, Relation
from .._swath import Statement
from .._values import Row

if TYPE_CHECKING:
    import pandas

    from .._connection import Connection

# DuckDB's methods have the names of pandas for these options of COPY.
_WRITE_OPTIONS = {"sep": "delimiter", "quotechar": "quote", "escapechar": "escape", "na_rep": "nullstr"}


class DuckDBPyRelation(Relation):
    """A lazy query. It is bound when it is made, so a wrong name or a missing file fails at once."""

    __module__ = "swath.duckdb"

    def __init__(
        self, connection: Connection, sql: str, statement: Statement, params: dict[str, Any], inputs: dict[str, Input]
    ) -> None:
        super().__init__(connection, sql, statement, params, inputs)
        self._header()

    @property
    def description(self) -> list[tuple[Any, ...]]:
        """The columns, as a cursor describes them."""
        return [(name, kind, None, None, None, None, None) for name, kind in zip(self.columns, self.types)]

    @property
    def dtypes(self) -> list[str]:
        """The same as `types`."""
        return self.types

    def fetchall(self) -> list[Row]:
        """All rows, or those that `fetchone` has not yet given."""
        fetched, self._fetched = self._fetched, None
        return list(iter(fetched.fetchone, None)) if fetched else super().fetchall()

    def df(self, *, categories: bool | None = None) -> pandas.DataFrame:
        """The rows as a pandas frame, in which repeated column names are numbered."""
        return self._with_unique_names(super().df(categories=categories))

    def to_csv(self, location: Any, **options: object) -> None:
        """Writes all rows as CSV. It also takes the names that pandas has for the options."""
        super().to_csv(location, **{_WRITE_OPTIONS.get(name, name): value for name, value in options.items()})

    write_csv = to_csv

    def create_view(self, view_name: str, replace: bool = True) -> DuckDBPyRelation:
        """Makes this a view. If it has parameters or reads a frame, only this connection has the view."""
        connection = self._connection
        if not (self._params or self._inputs):
            head = f"CREATE {'OR REPLACE' if replace else ''} VIEW {_sql.identifier(view_name)}"
            connection._run(f"{head} AS {self._statement.text()}", None)
        elif replace or view_name.lower() not in connection._registered:
            connection.register(view_name, self)
        else:
            raise ProgrammingError(f"a view named `{view_name}` already exists", ["pass replace=True"])
        return self

    def create(self, table_name: str) -> None:
        """Stores the rows in a new table."""
        self._run_over(f"CREATE TABLE {table_name} AS FROM __rows")

    to_view, to_table = create_view, create

    def insert_into(self, table_name: str) -> None:
        """Adds the rows to a table."""
        self._run_over(f"INSERT INTO {table_name} FROM __rows")

    def filter(self, filter_expr: str) -> DuckDBPyRelation:
        """The rows for which a condition is true."""
        return self._derive(f"FROM __rows WHERE {filter_expr}")

    def select(self, *expressions: str) -> DuckDBPyRelation:
        """The values of expressions for each row."""
        return self._derive(f"SELECT {', '.join(expressions)} FROM __rows")

    project = select

    def aggregate(self, aggr_expr: str, group_expr: str = "") -> DuckDBPyRelation:
        """One row for each group. By default the expressions that are not aggregates form the groups."""
        return self._derive(f"SELECT {aggr_expr} FROM __rows GROUP BY {group_expr or 'ALL'}")

    def order(self, order_expr: str) -> DuckDBPyRelation:
        """The rows in an order."""
        return self._derive(f"FROM __rows ORDER BY {order_expr}")

    def limit(self, n: int, offset: int = 0) -> DuckDBPyRelation:
        """The first `n` rows after `offset`."""
        return self._derive(f"FROM __rows LIMIT {int(n)} OFFSET {int(offset)}")

    def _derive(self, sql: str) -> DuckDBPyRelation:
        return self._over(self._connection, sql, self)

    @classmethod
    def _over(cls, connection: Connection, sql: str, rows: Input) -> DuckDBPyRelation:
        with with_sql(sql):
            statement, *others = connection._open_session().parse(sql)
        if others:
            raise ProgrammingError("an expression cannot contain another statement")
        return cls(connection, sql, statement, {}, connection._find_inputs(statement) | {"__rows": rows})

    @staticmethod
    def _with_unique_names(frame: pandas.DataFrame) -> pandas.DataFrame:
        frame.columns = _export.unique_names(list(frame.columns))
        return frame
