"""The methods that results, relations and cursors share, under the names that DuckDB gives them."""

from __future__ import annotations

import abc
import itertools
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Literal, overload

from . import _export, _logical, _sql, _values
from ._errors import ProgrammingError
from ._logical import LogicalTypes
from ._spool import Path
from ._swath import Table
from ._values import Row

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

    from ._connection import Connection


class Exports(abc.ABC):
    """The rows as the objects of other libraries. A cursor gives those that were not fetched yet."""

    @abc.abstractmethod
    def _read_all(self, large_strings: bool = False) -> Table:
        """With `large_strings`, string views may be converted while the statement still runs."""

    @abc.abstractmethod
    def _read_in_batches(self, rows: int) -> tuple[Table, Iterator[Table]]:
        """The columns, and tables of `rows` rows."""

    def _logical_types(self) -> LogicalTypes:
        return ()

    def _frame_categories(self) -> list[list[str]]:
        return []

    def df(self, *, categories: bool | None = None) -> pandas.DataFrame:
        """The rows as a pandas DataFrame.

        With `categories`, an ENUM has ordered categories, not strings. By default, only one that has the
        categories of a pandas frame in the query does.

        A decimal column holds `Decimal` objects if a value could lose digits, the scale is above 22 or the precision is
        above 38.
        """
        table = self._read_all(large_strings=True)
        labels = map(_logical.to_labels, self._logical_types())
        known = self._frame_categories() if categories is None else []
        kept = [each if categories or each in known else None for each in labels]
        return _export.to_pandas(table, kept)

    @overload
    def pl(self, *, lazy: Literal[False] = False) -> polars.DataFrame: ...

    @overload
    def pl(self, *, lazy: Literal[True]) -> polars.LazyFrame: ...

    def pl(self, *, lazy: bool = False) -> Any:
        """The rows as a Polars DataFrame, or as a LazyFrame over one.

        It fails for decimals wider than 38 digits, and for intervals that are nested or have months or nanoseconds,
        other than differences of timestamps.
        """
        return _export.to_polars(self._read_all(), lazy)

    def arrow(self) -> pyarrow.Table:
        """The rows as a pyarrow Table."""
        return _export.to_arrow(self._read_all(large_strings=True))

    def fetchall(self) -> list[Row]:
        """The rows as tuples of Python values.

        A result includes the rows that were already fetched. A MAP with nested keys is a list of pairs, and a
        difference of timestamps is always a `timedelta`. It fails for a date outside the years 1 to 9999, and warns if
        it drops nanoseconds.
        """
        return _values.rows(self._read_all())

    def fetchnumpy(self) -> dict[str, Any]:
        """A NumPy array for each column name. A column with a NULL is a masked array.

        It needs pyarrow.
        """
        return _export.to_numpy(self._read_all(large_strings=True))

    def to_arrow_reader(self, batch_size: int = 1_000_000) -> pyarrow.RecordBatchReader:
        """The rows as a pyarrow reader, in bounded memory."""
        if batch_size < 1:
            raise ProgrammingError(f"a batch must have at least one row, not {batch_size}")
        return _export.to_arrow_reader(*self._read_in_batches(batch_size))

    def fetchdf(self) -> pandas.DataFrame:
        """Like `df`, but repeated column names are numbered: `id`, `id_1`."""
        frame = self.df()
        _export.number_repeated_columns(frame)
        return frame

    def to_arrow_table(self) -> pyarrow.Table:
        """The same as `arrow`."""
        return self.arrow()

    fetch_df = to_df = fetchdf
    fetch_arrow_table = to_arrow_table
    fetch_record_batch = to_arrow_reader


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
        return self._connection._type_names(self._header())

    @property
    def shape(self) -> tuple[int, int]:
        """The numbers of rows and columns."""
        return len(self), len(self.columns)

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
