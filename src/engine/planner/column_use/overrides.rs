//! Type overrides: the column types that a statement needs instead of the inferred ones.
//!
//! Invariant: the override of a column never returns to an earlier one, so planning terminates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use parking_lot::Mutex;
use swath_dataset::options::{Counterpart, ReadOptions};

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
    /// With regard to the digits of such a column. This adds to any other override.
    Counterpart(Counterpart),
}

/// The overrides of one statement. All clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct TypeOverrides(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// By the position of the source in the statement, then by the lower-case column name.
    columns: BTreeMap<usize, BTreeMap<String, Override>>,
    /// With the same keys.
    counterparts: BTreeMap<usize, BTreeMap<String, Counterpart>>,
    with_text: BTreeMap<usize, BTreeSet<String>>,
}

/// A new override for one column.
pub(crate) struct TypeChange {
    pub(super) source: usize,
    pub(super) column: String,
    pub(super) how: Override,
}

impl TypeOverrides {
    pub(super) fn get(&self, source: usize, column: &str) -> Option<Override> {
        self.0.lock().columns.get(&source)?.get(&column.to_lowercase()).cloned()
    }

    /// Of several changes to one column, the last applies.
    pub(crate) fn change(&self, changes: &[TypeChange]) {
        let mut state = self.0.lock();
        for TypeChange { source, column, how } in changes {
            let name = column.to_lowercase();
            if let Override::Counterpart(counterpart) = how {
                state.counterparts.entry(*source).or_default().insert(name, counterpart.clone());
            } else if let Override::WithText = how {
                state.with_text.entry(*source).or_default().insert(name);
            } else {
                state.columns.entry(*source).or_default().insert(name, how.clone());
            }
        }
    }

    /// Whether some field is read with the type of a column of a table, other than VARCHAR.
    pub(crate) fn has_declared_types(&self) -> bool {
        let state = self.0.lock();
        let mut all = state.columns.values().flat_map(BTreeMap::values);
        all.any(|how| matches!(how, Override::Declared(data_type) if !data_type.is_string()))
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = State::default();
    }

    /// Adds the types of one source to its options.
    pub(crate) fn apply(&self, source: usize, options: &mut ReadOptions) {
        let state = self.0.lock();
        options.counterparts = state.counterparts.get(&source).cloned().unwrap_or_default();
        options.string_fields = state.with_text.get(&source).cloned().unwrap_or_default();
        for (name, how) in state.columns.get(&source).into_iter().flatten() {
            let (Override::Assumed { data_type, .. } | Override::Declared(data_type)) = how else {
                continue;
            };
            // The other uses of a VARCHAR column still get its strings.
            let was_string = matches!(how, Override::Assumed { .. });
            options.string_fields.extend(was_string.then(|| name.clone()));
            options.types.insert(name.clone(), data_type.clone());
            options.types_from_use.insert(name.clone());
        }
    }
}
