//! Conflicts: columns whose types in the files have no common type.
//!
//! Such a column gets the type of some of the files, so the dataset can be opened.
//!
//! Invariant: no value of the other files is converted to that type, unless `types` asks for it.
//! Reading one is an error.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::nested_types::{element_of, fields_of, find_counterpart};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_formats::convert::Drift;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::{FileLayout, Found};

use super::widen;
use crate::{Dataset, DatasetFile};

/// The common type of `preferred` and those of `types` that go with it. The default is the most
/// nested type and then the last, because schemas evolve that way and an empty list hides its depth.
pub(super) fn choose_type(types: &[&DataType], preferred: Option<&DataType>) -> DataType {
    let preferred = preferred.filter(|preferred| types.contains(preferred));
    let seed = preferred.or_else(|| types.iter().copied().max_by_key(|it| depth(it)));
    let seed = seed.cloned().unwrap_or(DataType::Null);
    types.iter().fold(seed, |chosen, other| widen(&chosen, other).unwrap_or(chosen))
}

fn depth(data_type: &DataType) -> usize {
    let fields = fields_of(data_type).iter().map(|field| field.data_type());
    fields.chain(element_of(data_type)).map(|inner| 1 + depth(inner)).max().unwrap_or(0)
}

/// Whether `chosen` needs no widening for the values of another type.
pub(crate) fn holds(chosen: &DataType, other: &DataType) -> bool {
    widen(chosen, other).is_some_and(|common| sql_type_name(&common) == sql_type_name(chosen))
}

/// Whether the parts of an array that do not go with `chosen` are all empty or NULL.
fn holds_values(chosen: &DataType, array: &ArrayRef) -> bool {
    let is_null = |array: &ArrayRef| array.logical_null_count() == array.len();
    if is_null(array) || holds(chosen, array.data_type()) {
        return true;
    }
    if let (DataType::Struct(fields), Some(array)) = (chosen, array.as_struct_opt()) {
        return array.fields().iter().zip(array.columns()).all(|(field, values)| {
            match find_counterpart(fields, field.name(), array.fields()) {
                Some(idx) => holds_values(fields[idx].data_type(), values),
                None => is_null(values),
            }
        });
    }
    element_of(chosen).zip(element_of(array.data_type())).is_some_and(|(chosen, stored)| {
        cast(array, &DataType::new_list(stored.clone(), true))
            .is_ok_and(|lists| holds_values(chosen, lists.as_list::<i32>().values()))
    })
}

/// A column as one file has it, unless that gives it no type.
pub(crate) fn stored_field(layout: &FileLayout, column: &ColumnSpec) -> Option<Field> {
    let idx = layout.position_of_column(column)?;
    match &layout.columns[idx].found {
        Found::Sniffed(evidence) if evidence.is_empty() => None,
        Found::Typed(DataType::Null) => None,
        _ => Some(Field::new(&layout.columns[idx].name, layout.column_type(idx), true)),
    }
}

impl Dataset {
    fn conflicting_columns(&self) -> impl Iterator<Item = &ColumnSpec> {
        self.columns.iter().filter(|column| column.drift == Drift::Conflict)
    }

    /// Fails if the files disagree on the type of a column. New or changed rows need a single one.
    pub fn check_no_conflicts(&self) -> Result<()> {
        for column in self.conflicting_columns() {
            for file in &self.files {
                let stored = file.layout.as_ref().ok().and_then(|it| stored_field(it, column));
                if let Some(stored) = stored.filter(|it| !holds(&column.data_type, it.data_type()))
                {
                    let error = self.conflict_error(file, column, stored.data_type());
                    return Err(error.hint("to change the table, first copy it with that option"));
                }
            }
        }
        Ok(())
    }

    /// Fails if a file has a value that conflicts with the type of its column. Blocks on I/O.
    pub(crate) fn check_file_types(&self, file: &DatasetFile) -> Result<()> {
        let Ok(layout) = &file.layout else { return Ok(()) };
        self.conflicting_columns().try_for_each(|column| {
            let stored = stored_field(layout, column);
            let stored = stored.filter(|it| !holds(&column.data_type, it.data_type()));
            stored.map_or(Ok(()), |stored| self.check_values(file, column, &stored))
        })
    }

    /// Fails unless the conflict is only in the type, which a writer guesses for empty lists.
    pub(crate) fn check_values(
        &self,
        file: &DatasetFile,
        column: &ColumnSpec,
        stored: &Field,
    ) -> Result<()> {
        let conflict = || Err(self.conflict_error(file, column, stored.data_type()));
        let layout = file.layout.clone()?;
        let Some(footer) = layout.parquet() else { return conflict() };
        footer.read_columns(&file.source, std::slice::from_ref(stored), |_, arrays| {
            let fits = arrays[0].as_ref().is_some_and(|it| holds_values(&column.data_type, it));
            if fits { Ok(()) } else { conflict() }
        })
    }

    fn conflict_error(&self, file: &DatasetFile, column: &ColumnSpec, stored: &DataType) -> Error {
        let (name, chosen) = (&column.name, &column.data_type);
        let other = self.files.iter().find_map(|other| {
            let field = stored_field(other.layout.as_ref().ok()?, column)?;
            widen(field.data_type(), stored).is_none().then_some((other, field))
        });
        let (other, other_type) =
            other.as_ref().map_or((file, chosen), |(it, field)| (*it, field.data_type()));
        let are_typed = [file, other].iter().all(|file| {
            file.layout.as_ref().is_ok_and(|layout| layout.format.capabilities().is_typed)
        });
        // A single value can become a list of one.
        let list = [(chosen, stored), (stored, chosen)].into_iter().find(|(list, single)| {
            are_typed
                && element_of(list).is_some_and(|item| !single.is_nested() && holds(item, single))
        });
        let settled = list.map_or_else(|| "VARCHAR".to_string(), |(list, _)| sql_type_name(list));
        Error::data(format!(
            "`{name}` is {} here and {} in {}, which have no common type",
            sql_type_name(stored),
            sql_type_name(other_type),
            other.source.name
        ))
        .with_code(ErrorCode::DatatypeMismatch)
        .at(Place::file(&file.source.name))
        .hint(format!(
            "to convert all values, add the read option types => {{{}: {}}}",
            quote_literal(name),
            quote_literal(&settled)
        ))
    }
}
