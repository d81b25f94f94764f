//! Type overrides: the column types that one attempt at a statement chooses for the next.
//!
//! Invariant: the override of a column changes at most twice, so the attempts come to an end.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use parking_lot::Mutex;

use crate::common::error::Error;
use crate::dataset::options::ReadOptions;

/// How a column is read because of the statement.
#[derive(Debug, Clone)]
pub(super) enum Override {
    /// As VARCHAR instead of the `inferred` type.
    AsWritten { inferred: DataType, sorts_differently: bool },
    /// With the inferred type after all, because the statement failed with VARCHAR.
    Converted,
    /// With the type that the statement needs, because the column has no values or quoted numbers.
    Assumed(DataType),
}

/// The overrides of one statement. All clones share them.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct TypeOverrides(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// By the position of the source in the statement, then by the lower-case column name.
    columns: BTreeMap<usize, BTreeMap<String, Override>>,
    has_changed: bool,
    /// The error with the inferred types, once all converted columns are tried as VARCHAR.
    first_error: Option<Error>,
}

impl TypeOverrides {
    pub(super) fn get(&self, source: usize, column: &str) -> Option<Override> {
        self.0.lock().columns.get(&source)?.get(&column.to_lowercase()).cloned()
    }

    pub(super) fn set(&self, source: usize, column: &str, how: Override) {
        let mut state = self.0.lock();
        state.columns.entry(source).or_default().insert(column.to_lowercase(), how);
        state.has_changed = true;
    }

    pub(super) fn has_changed(&self) -> bool {
        self.0.lock().has_changed
    }

    /// Whether the attempt that just failed has asked for other types.
    pub(in crate::engine) fn take_changed(&self) -> bool {
        std::mem::take(&mut self.0.lock().has_changed)
    }

    pub(super) fn first_error(&self) -> Option<Error> {
        self.0.lock().first_error.clone()
    }

    pub(super) fn set_first_error(&self, error: Error) {
        self.0.lock().first_error = Some(error);
    }

    /// Adds the types of one source to its options.
    pub(in crate::engine) fn apply(&self, source: usize, options: &mut ReadOptions) {
        let state = self.0.lock();
        for (name, how) in state.columns.get(&source).into_iter().flatten() {
            let data_type = match how {
                Override::AsWritten { .. } => DataType::Utf8View,
                Override::Assumed(data_type) => data_type.clone(),
                Override::Converted => continue,
            };
            options.types.insert(name.clone(), data_type);
        }
    }
}
