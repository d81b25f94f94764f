//! The fingerprint of a query: its text, the settings, and the version of everything that it reads.
//!
//! Invariant: queries with the same fingerprint have the same result. The files in it are those
//! that the planned query reads, and a scan fails if one of them changes.

use std::fmt::Write;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{Expr, LogicalPlan, Volatility};
use datafusion::physical_plan::ExecutionPlan;
use regex::Regex;

use crate::common::error::Result;
#[cfg(feature = "delta")]
use crate::dataset::delta::DeltaTable;
use crate::dataset::provider::DatasetTable;
use crate::engine::session::Session;
use crate::exec::aggregate_cache::hash_memory_scan;
use crate::formats::file_source::FilePlan;
use crate::formats::source_file::SourceFile;
use crate::functions::registry::{Property, has_property, is_cacheable};
use crate::storage::disk_cache;

/// The names that stand for locations. Their numbers differ between statements.
static TABLE_NAME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("\"__swath_[0-9]+\"").expect("a valid pattern"));

/// Leaves whose rows follow from the text of the query.
const GENERATORS: [&str; 4] =
    ["EmptyExec", "LazyMemoryExec", "PlaceholderRowExec", "WorkTableExec"];

impl Session {
    /// Why a query may give other rows for the same inputs, if it may.
    pub(super) fn find_volatility(&self, query: &LogicalPlan) -> Result<Option<String>> {
        // A registered function may have the name of a built-in one.
        if self.shared.has_udfs.load(Ordering::Relaxed) {
            return Ok(Some("the program has registered functions".into()));
        }
        let mut found = None;
        query.apply_with_subqueries(|node| {
            node.apply_expressions(|expr| {
                expr.apply(|expr| {
                    if let Expr::ScalarFunction(call) = expr
                        && (call.func.signature().volatility != Volatility::Immutable
                            && !has_property(call.name(), Property::ScanMetadata)
                            || !is_cacheable(call.name()))
                    {
                        found.get_or_insert_with(|| format!("it calls {}()", call.name()));
                    }
                    Ok(TreeNodeRecursion::Continue)
                })
            })
        })?;
        Ok(found)
    }

    /// `None` if a change of some input might go unnoticed. `sql` is the bound statement.
    pub(super) async fn fingerprint(
        &self,
        sql: &str,
        query: &LogicalPlan,
    ) -> Result<Option<String>> {
        let mut sources = Vec::new();
        query.apply_with_subqueries(|node| {
            if let LogicalPlan::TableScan(scan) = node {
                sources.push(source_as_provider(&scan.source)?);
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        let state = self.shared.context.state();
        let mut text = TABLE_NAME.replace_all(sql, "table").into_owned();
        for entry in state.config_options().entries() {
            let _ = write!(text, "\n{:?}", entry.value);
        }
        for table in sources {
            let version = match table_version(table.as_ref()) {
                Some(version) => version,
                None => plan_version(&table.scan(&state, None, &[], None).await?),
            };
            let Some(version) = version else { return Ok(None) };
            text += &format!("\n{}", version);
        }
        Ok(Some(format!("result {:032x}", disk_cache::hash(&text))))
    }
}

/// The version of a table of files. The outer `None` is for other kinds of table.
fn table_version(table: &dyn TableProvider) -> Option<Option<String>> {
    #[cfg(feature = "delta")]
    if let Some(table) = table.downcast_ref::<DeltaTable>() {
        let (version, files) = (table.version(), table.files());
        return Some(Some(format!(
            "{} {:?} {:?} {files:?}",
            version.log().url(),
            table.schema(),
            version.mapping
        )));
    }
    let dataset = table.downcast_ref::<DatasetTable>()?.dataset();
    // A file that was not inspected is not read.
    let files = dataset.files.iter().map(|file| match file.is_seen {
        true => file_version(&file.source),
        false => Some(format!("{:?}\n", file.source.name)),
    });
    Some(files.collect::<Option<String>>().map(|files| format!("{:?}\n{files}", dataset.options)))
}

fn file_version(file: &SourceFile) -> Option<String> {
    Some(format!("{:?} {}\n", file.name, file.state_key().filter(|_| file.is_settled())?))
}

/// The version of any table, from the leaves of the plan that scans all of it.
fn plan_version(plan: &Arc<dyn ExecutionPlan>) -> Option<String> {
    if !plan.children().is_empty() {
        return plan.children().into_iter().map(plan_version).collect();
    }
    let schema = plan.schema();
    let Some(scan) = plan.downcast_ref::<DataSourceExec>() else {
        return GENERATORS.contains(&plan.name()).then(|| format!("{schema:?}"));
    };
    let rows = match scan.data_source().downcast_ref::<FileScanConfig>() {
        Some(config) => {
            let files = config.file_groups.iter().flat_map(FileGroup::files);
            files.map(|file| file_version(&file.extension::<FilePlan>()?.file)).collect()
        }
        None => hash_memory_scan(scan, true),
    };
    Some(format!("{schema:?} {}", rows?))
}
