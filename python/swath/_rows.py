"""The methods that results and relations share, under the names that DuckDB gives them."""

from __future__ import annotations

import abc
import itertools
from typing import TYPE_CHECKING

from . import _export, _sql
from ._spool import Path
from ._swath import Table
from ._types import sql_type
from ._values import Row

if TYPE_CHECKING:
    import pandas
    import pyarrow

    from ._connection import Connection


class Exports(abc.ABC):
    """Other names for `df` and `arrow`."""

    @abc.abstractmethod
    def df(self) -> pandas.DataFrame: ...

    @abc.abstractmethod
    def arrow(self) -> pyarrow.Table: ...

    def fetchdf(self) -> pandas.DataFrame:
        """Like `df`, but repeated column names are numbered: `id`, `id_1`."""
        frame = self.df()
        frame.columns = _export.unique_names(list(frame.columns))
        return frame

    def to_arrow_table(self) -> pyarrow.Table:
        """The same as `arrow`."""
        return self.arrow()

    fetch_df = to_df = fetchdf
    fetch_arrow_table = to_arrow_table


class Rows(Exports):
    """Rows that SQL can read as a table."""

    @abc.abstractmethod
    def __len__(self) -> int: ...

    @abc.abstractmethod
    def fetchone(self) -> Row | None: ...

    @abc.abstractmethod
    def _header(self) -> Table: ...

    _connection: Connection

    def __bool__(self) -> bool:
        """Always true. Python would otherwise count the rows."""
        return True

    @property
    def columns(self) -> list[str]:
        """The column names."""
        return [name for name, _ in self._header().fields()]

    @property
    def types(self) -> list[str]:
        """The SQL types of the columns."""
        return [sql_type(arrow_type) for _, arrow_type in self._header().fields()]

    def fetchmany(self, size: int = 1) -> list[Row]:
        """The next `size` rows, as `fetchone` gives them."""
        return list(itertools.islice(iter(self.fetchone, None), size))

    def show(self) -> None:
        """Prints the first rows."""
        print(self)

    def to_parquet(self, location: Path, **options: object) -> None:
        """Writes all rows as Parquet. The options are those of COPY, such as `partition_by=["year"]`."""
        self._run_over(_sql.copy_statement("__rows", location, {"format": "parquet", **options}))

    def to_csv(self, location: Path, **options: object) -> None:
        """Writes all rows as CSV. The options are those of COPY, such as `header=False`."""
        self._run_over(_sql.copy_statement("__rows", location, {"format": "csv", **options}))

    write_parquet = to_parquet
    write_csv = to_csv

    def _run_over(self, statement: str) -> Table:
        """Runs a statement in which these rows are the table `__rows`."""
        return self._connection._run(statement, None, {"__rows": self._connection._to_input("result", self)})[1]
