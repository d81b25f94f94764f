//! Type overrides: the column types that a statement needs instead of the inferred ones.
//!
//! Invariant: the override of a column never returns to an earlier one, so planning terminates.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use parking_lot::Mutex;
use swath_common::logical_type::LogicalType;
use swath_dataset::options::ReadOptions;

/// How a column is read because of the statement.
#[derive(Debug, Clone)]
pub(super) enum Override {
    /// With its text beside its value, because it meets a VARCHAR column. This adds to any other.
    WithText,
    /// With the type that the statement needs, because the column has no values or quoted numbers.
    /// Another operation may still ask for one of the `remaining` types.
    Assumed { data_type: DataType, remaining: Vec<DataType> },
    /// With the type of the column that it is assigned to or compared with.
    Declared(DataType),
    /// With the JSON values of such a column. This adds to `Declared`.
    Logical(LogicalType),
    /// With the digits of such a column, which is a DECIMAL. This adds to any other override.
    Counterpart(DataType),
    /// Without rounding to such a column, which is a REAL or a DOUBLE. This adds to `Declared`.
    Exact,
}

/// A column of a query that the statement assigns to a column of a table.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct AssignedField {
    pub(crate) field: String,
    /// The type that a query sees.
    pub(crate) inferred: DataType,
    pub(crate) column: String,
    pub(crate) column_type: DataType,
}

/// The overrides of one statement. All clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct TypeOverrides {
    by_column: Arc<Mutex<ByColumn>>,
    /// As they were before any override.
    assigned: Arc<Mutex<Vec<AssignedField>>>,
}

/// By the position of the source in the statement and the lower-case column name, the oldest first.
type ByColumn = BTreeMap<(usize, String), Vec<Override>>;

/// A new override for one column.
pub(crate) struct TypeChange {
    pub(super) source: usize,
    pub(super) column: String,
    pub(super) how: Override,
}

impl TypeOverrides {
    /// The last override that gave a column a type.
    pub(super) fn get(&self, source: usize, column: &str) -> Option<Override> {
        let has_type =
            |it: &&Override| matches!(it, Override::Assumed { .. } | Override::Declared(_));
        self.by_column.lock().get(&(source, column.to_lowercase()))?.iter().rfind(has_type).cloned()
    }

    pub(crate) fn change(&self, changes: &[TypeChange]) {
        for TypeChange { source, column, how } in changes {
            self.by_column
                .lock()
                .entry((*source, column.to_lowercase()))
                .or_default()
                .push(how.clone());
        }
    }

    /// Whether some field is read with the type of a column of a table, other than VARCHAR.
    pub(crate) fn has_declared_types(&self) -> bool {
        let is_typed = |how: &Override| matches!(how, Override::Declared(it) if !it.is_string());
        self.by_column.lock().values().flatten().any(is_typed)
    }

    pub(crate) fn clear(&self) {
        self.by_column.lock().clear();
        self.assigned.lock().clear();
    }

    pub(crate) fn record_assignment(&self, field: AssignedField) {
        let mut assigned = self.assigned.lock();
        if !assigned.contains(&field) {
            assigned.push(field);
        }
    }

    pub(crate) fn assigned_fields(&self) -> Vec<AssignedField> {
        self.assigned.lock().clone()
    }

    /// Adds the overrides of one source to its options.
    pub(crate) fn apply(&self, source: usize, options: &mut ReadOptions) {
        for ((_, name), all) in self.by_column.lock().iter().filter(|((at, _), _)| *at == source) {
            for how in all {
                // The other uses of a column that was VARCHAR still get its strings.
                if let Override::WithText | Override::Assumed { .. } = how {
                    options.string_fields.insert(name.clone());
                }
                if let Override::Assumed { data_type, .. } | Override::Declared(data_type) = how {
                    options.types.insert(name.clone(), data_type.clone());
                    options.types_from_use.insert(name.clone());
                } else if let Override::Logical(logical_type) = how {
                    options.logical_types.insert(name.clone(), logical_type.clone());
                } else if let Override::Counterpart(counterpart) = how {
                    options.counterparts.insert(name.clone(), counterpart.clone());
                } else if let Override::Exact = how {
                    options.exact_fields.insert(name.clone());
                }
            }
        }
    }
}
