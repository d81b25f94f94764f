//! Converts the rows of a query to the columns of a Delta table: its types, its physical names and
//! its NOT NULL constraints, at every level of nesting.
//!
//! Invariant: a value that the conversion would change is an error.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, ListArray, MapArray, RecordBatch, StructArray, UInt64Array,
    new_null_array,
};
use datafusion::arrow::compute::kernels::cmp::distinct;
use datafusion::arrow::compute::{CastOptions, cast_with_options, take};
use datafusion::arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::array_value_to_string;
use serde::{Deserialize, Serialize};
use swath_common::arrow_serde;
use swath_common::error::{Detail, Error, ErrorCode, Result};
use swath_common::notes::{NoteKind, Notes};
use swath_common::sql_type::{sql_type_name, wider_type_name};
use swath_storage::delta::write::Layout;

use super::find_column;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Converter {
    #[serde(with = "arrow_serde")]
    logical: SchemaRef,
    #[serde(with = "arrow_serde")]
    physical: SchemaRef,
    /// For each column of the table, its position in the query.
    sources: Vec<Option<usize>>,
}

impl Converter {
    pub(super) fn new(schema: &Schema, layout: &Layout, notes: &Notes) -> Result<Self> {
        let (logical, physical) = (Arc::clone(&layout.logical), Arc::clone(&layout.physical));
        let names: Vec<&str> = logical.fields().iter().map(|field| field.name().as_str()).collect();
        for (at, field) in schema.fields().iter().enumerate() {
            let name = field.name();
            if find_column(schema, name) != Some(at) {
                return Err(Error::sql(format!("column `{name}` is specified more than once"))
                    .hint("Delta ignores the case of names; rename one column with AS"));
            }
            if find_column(&logical, name).is_none() {
                return Err(Error::sql(format!(
                    "column `{name}` does not exist in the Delta table"
                ))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("available columns: {}", names.join(", ")))
                .hint("to replace the schema and all rows, use OVERWRITE"));
            }
        }
        let mut keys = layout.keys.iter().map(|key| logical.field(*key));
        if let Some(key) =
            keys.find(|key| key.data_type().is_nested() || key.data_type().is_binary())
        {
            let (name, sql_type) = (key.name(), sql_type_name(key.data_type()));
            return Err(Error::unsupported(format!("partitioning by `{name}` of type {sql_type}"))
                .hint("partition by a string, a number, a boolean, a date or a timestamp"));
        }
        let sources: Vec<_> = names.iter().map(|name| find_column(schema, name)).collect();
        for (name, _) in names.iter().zip(&sources).filter(|(_, source)| source.is_none()) {
            let message = format!("the query has no column `{name}`, so it was written as NULL");
            notes.add(NoteKind::MissingColumn, message);
        }
        Ok(Converter { logical, physical, sources })
    }

    /// Converts values of the column at a position in the table, without checking its NOT NULL.
    pub(super) fn convert_column(&self, at: usize, values: &ArrayRef) -> Result<ArrayRef> {
        let logical = self.logical.field(at);
        Column(logical.name()).convert(values, logical, self.physical.field(at))
    }

    pub(super) fn convert(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let mut columns = Vec::with_capacity(self.sources.len());
        for (at, source) in self.sources.iter().enumerate() {
            let (logical, physical) = (self.logical.field(at), self.physical.field(at));
            let column = Column(logical.name());
            let converted = match source {
                Some(source) => column.convert(batch.column(*source), logical, physical)?,
                None => new_null_array(physical.data_type(), batch.num_rows()),
            };
            if !logical.is_nullable() && converted.null_count() > 0 {
                return Err(Error::not_null_violation(&format!("`{}`", logical.name())));
            }
            columns.push(converted);
        }
        RecordBatch::try_new(Arc::clone(&self.physical), columns)
            .map_err(|error| Error::internal(error.to_string()))
    }
}

/// The column that is being converted, by its name.
struct Column<'a>(&'a str);

impl Column<'_> {
    fn convert(&self, array: &ArrayRef, logical: &Field, physical: &Field) -> Result<ArrayRef> {
        use DataType::*;
        // Arrow checks the nullability of children when a nested array is built.
        let nested_null = |_| self.null_error("a value in it is NOT NULL");
        Ok(match (array.data_type(), logical.data_type(), physical.data_type()) {
            (Null, _, stored) => new_null_array(stored, array.len()),
            (Dictionary(_, values), ..) => {
                self.convert(&self.cast(array, values)?, logical, physical)?
            }
            (LargeList(item) | FixedSizeList(item, _), ..) => {
                let item = Arc::new(item.as_ref().clone().with_nullable(true));
                self.convert(&self.cast(array, &List(item))?, logical, physical)?
            }
            (List(_), List(item), List(stored)) => {
                let (_, offsets, values, nulls) = compact(array)?.as_list().clone().into_parts();
                let values = self.convert(&values, item, stored)?;
                let lists = ListArray::try_new(Arc::clone(stored), offsets, values, nulls);
                Arc::new(lists.map_err(nested_null)?)
            }
            (Map(..), Map(entry, _), Map(stored, _)) => {
                let (_, offsets, entries, nulls, _) = compact(array)?.as_map().clone().into_parts();
                let (Struct(fields), Struct(stored_fields)) =
                    (entry.data_type(), stored.data_type())
                else {
                    return Err(self.mismatch(array, logical));
                };
                let entries =
                    self.build_struct(&entries, &[Some(0), Some(1)], fields, stored_fields)?;
                let maps = MapArray::try_new(Arc::clone(stored), offsets, entries, nulls, false);
                Arc::new(maps.map_err(nested_null)?)
            }
            (Struct(given), Struct(fields), Struct(stored)) => {
                let given = Schema::new(given.clone());
                let sources: Vec<_> =
                    fields.iter().map(|field| find_column(&given, field.name())).collect();
                if sources.iter().flatten().count() != given.fields().len() {
                    return Err(self.mismatch(array, logical));
                }
                Arc::new(self.build_struct(array.as_struct(), &sources, fields, stored)?)
            }
            (given, _, stored) if are_comparable(given, stored) => {
                self.cast_exactly(array, stored)?
            }
            _ => return Err(self.mismatch(array, logical)),
        })
    }

    fn build_struct(
        &self,
        array: &StructArray,
        sources: &[Option<usize>],
        logical: &Fields,
        physical: &Fields,
    ) -> Result<StructArray> {
        let fields = sources.iter().zip(logical.iter().zip(physical));
        let children = fields.map(|(source, (logical, physical))| match source {
            Some(source) => self.convert(array.column(*source), logical, physical),
            None => Ok(new_null_array(physical.data_type(), array.len())),
        });
        let children = children.collect::<Result<_>>()?;
        StructArray::try_new(physical.clone(), children, array.nulls().cloned())
            .map_err(|_| self.null_error("a field in it is NOT NULL"))
    }

    /// Casts a scalar column, and casts it back to find values that have changed.
    fn cast_exactly(&self, array: &ArrayRef, wanted: &DataType) -> Result<ArrayRef> {
        let wider = || Detail::WiderType(self.0.to_string(), wider_type_name(array.data_type()));
        let converted = self.cast(array, wanted).map_err(|error| error.with_detail(wider()))?;
        if array.data_type() == wanted || wanted.is_string() || wanted.is_binary() {
            return Ok(converted);
        }
        let restored = self.cast(&converted, array.data_type())?;
        let changed = distinct(array, &restored).map_err(|error| self.cast_error(&error))?;
        let Some(row) = changed.values().set_indices().next() else { return Ok(converted) };
        let value = array_value_to_string(array, row).unwrap_or_default();
        let (name, sql_type) = (self.0, sql_type_name(wanted));
        let error = Error::data(format!(
            "cannot write {value} to column `{name}` of type {sql_type} without changing it"
        ));
        Err(match (array.data_type(), wanted) {
            (DataType::Timestamp(..), DataType::Timestamp(..)) => error
                .hint("Delta stores microseconds; to drop the rest: date_trunc('microsecond', x)"),
            _ => error.with_detail(wider()).hint(format!("to round it, add a cast: x::{sql_type}")),
        })
    }

    fn cast(&self, array: &ArrayRef, wanted: &DataType) -> Result<ArrayRef> {
        let strict = CastOptions { safe: false, ..CastOptions::default() };
        cast_with_options(array, wanted, &strict).map_err(|error| self.cast_error(&error))
    }

    fn cast_error(&self, error: &ArrowError) -> Error {
        Error::data(format!("a value does not fit column `{}` of the Delta table: {error}", self.0))
            .with_code(ErrorCode::NumericOutOfRange)
    }

    fn mismatch(&self, array: &ArrayRef, wanted: &Field) -> Error {
        let (given, wanted) = (sql_type_name(array.data_type()), sql_type_name(wanted.data_type()));
        let name = self.0;
        Error::sql(format!(
            "column `{name}` has {given} in the query but {wanted} in the Delta table"
        ))
        .with_code(ErrorCode::DatatypeMismatch)
        .hint("add a cast, or use INSERT INTO, which casts to the types of the table")
    }

    fn null_error(&self, reason: &str) -> Error {
        Error::data(format!("cannot write NULL to column `{}`: {reason}", self.0))
            .with_code(ErrorCode::NotNullViolation)
    }
}

/// A list or map array with only the elements of its own rows. A slice keeps those of other rows,
/// which must be neither checked nor converted again for each slice.
fn compact(array: &ArrayRef) -> Result<ArrayRef> {
    let (offsets, len) = match array.as_map_opt() {
        Some(maps) => (maps.offsets(), maps.entries().len()),
        None => (array.as_list::<i32>().offsets(), array.as_list::<i32>().values().len()),
    };
    if offsets[0] == 0 && offsets[array.len()] as usize == len {
        return Ok(Arc::clone(array));
    }
    let rows = UInt64Array::from_iter_values(0..array.len() as u64);
    take(array, &rows, None).map_err(|error| Error::internal(error.to_string()))
}

/// Whether two scalar types have values of the same kind. A timestamp with a time zone is an
/// instant, and converting another type to it would depend on the session.
fn are_comparable(one: &DataType, other: &DataType) -> bool {
    let kinds: [fn(&DataType) -> bool; 6] = [
        DataType::is_numeric,
        DataType::is_string,
        DataType::is_binary,
        |kind| matches!(kind, DataType::Boolean),
        |kind| matches!(kind, DataType::Date32 | DataType::Date64 | DataType::Timestamp(_, None)),
        |kind| matches!(kind, DataType::Timestamp(_, Some(_))),
    ];
    kinds.iter().any(|is_kind| is_kind(one) && is_kind(other))
}
