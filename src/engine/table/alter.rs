//! The interface between ALTER TABLE and each kind of table.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use futures::future::LocalBoxFuture;
use swath_common::error::Result;
use swath_sql::binder::definition::Definition;
use swath_sql::types::assignment::TargetColumn;

use super::create::NewTable;

/// Binds the statement against one version of a table and its rows. The flag is set for a Delta
/// table, whose log has its CHECK constraints and can change the case of a name.
pub(crate) type BindAlter<'a> =
    &'a dyn Fn(Definition, Arc<dyn TableProvider>, bool) -> LocalBoxFuture<'a, Result<BoundAlter>>;

pub(crate) struct BoundAlter {
    pub(crate) table: NewTable,
    /// Only a table of files gets these.
    pub(crate) steps: Vec<AlterStep>,
    pub(crate) changes_columns: bool,
    /// Whether existing rows get other values than NULL in a new column, or values of another type.
    #[cfg_attr(not(feature = "delta"), expect(dead_code))]
    pub(crate) changes_values: bool,
    /// Whether existing rows may violate a new constraint.
    pub(crate) adds_constraint: bool,
}

/// An operation that the new definition alone does not show. Names are as they are written.
#[cfg_attr(not(feature = "delta"), expect(dead_code))]
pub(crate) enum AlterStep {
    Add(String, TargetColumn),
    Retype(String, TargetColumn),
    Drop(String),
    Rename(String, String),
    /// With whether it may be missing.
    DropCheck(String, bool),
}
