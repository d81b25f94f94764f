//! The source of COPY INTO: binds one location of a query to its new files.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::LogicalPlan;

use crate::common::error::{Error, Result};
use crate::common::traverse::TraverseSubqueries;
use crate::dataset::provider::DatasetTable;
use crate::dataset::subset::FileSubset;
use crate::formats::csv::reject::OnError;
use crate::sql::locations::sources::{Purpose, Source};

#[derive(Clone)]
pub(in crate::engine) struct LoadSource {
    pub(in crate::engine) locations: Vec<String>,
    pub(in crate::engine) files: Arc<FileSubset>,
    pub(in crate::engine) on_error: Option<OnError>,
}

impl LoadSource {
    pub(in crate::engine) fn apply(&self, source: &mut Source) {
        if source.purpose != Purpose::Read || source.locations != self.locations {
            return;
        }
        // The scans of a discarded plan do not count.
        self.files.take_scanned();
        source.options.subset = Some(Arc::clone(&self.files));
        let csv = &mut source.options.format.csv;
        csv.on_error = self.on_error.unwrap_or(csv.on_error);
    }

    /// Refuses a limit on the rows of the source.
    pub(in crate::engine) fn check_plan(plan: &LogicalPlan) -> Result<()> {
        let is_source = |node: &LogicalPlan| {
            let LogicalPlan::TableScan(scan) = node else { return false };
            let Ok(table) = source_as_provider(&scan.source) else { return false };
            let table = table.downcast_ref::<DatasetTable>();
            table.is_some_and(|table| table.dataset().options.subset.is_some())
        };
        if !contains(plan, |it| matches!(it, LogicalPlan::Limit(_)) && contains(it, is_source)) {
            return Ok(());
        }
        Err(Error::unsupported("LIMIT or OFFSET on the source of COPY INTO")
            .hint("the other rows would never be loaded; to load some files, filter on `filename`"))
    }
}

fn contains(plan: &LogicalPlan, is_wanted: impl Fn(&LogicalPlan) -> bool) -> bool {
    use TreeNodeRecursion::{Continue, Stop};
    let found = plan.apply_deep(|node| Ok(if is_wanted(node) { Stop } else { Continue }));
    matches!(found, Ok(Stop))
}
