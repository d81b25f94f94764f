//! The fingerprint of a query: its plan, the settings, and the version of everything that it reads.
//!
//! Invariant: queries with the same fingerprint have the same result. The files in it are those
//! that the planned query reads, and a scan fails if one of them changes. A query over a table of
//! an unknown kind has no fingerprint.

use std::hash::{Hash, Hasher};
use std::sync::LazyLock;

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::source_as_provider;
use datafusion::execution::session_state::SessionState;
use datafusion::functions_table::generate_series::GenerateSeriesTable;
use datafusion::logical_expr::{Expr, LogicalPlan, ScalarUDF, Volatility};
use datafusion::physical_plan::empty::EmptyExec;
use regex::bytes::{Captures, Regex};
use swath_common::error::Result;
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_dataset::Dataset;
use swath_dataset::provider::DatasetTable;
use swath_exec::aggregate_cache::{Digest, digest, environment_key, hash_memory_scan};
use swath_functions::registry::{Property, has_property, is_cacheable};
use swath_plan::work_table::WorkTable;
use swath_sql::ast::inspect::called_functions;
use swath_sql::locations::sources::Source;
use swath_sql::statement::Statement as SqlStatement;

use crate::catalog::session_catalog::SessionCatalog;

/// The names that stand for locations. Their numbers differ between statements.
static TABLE_NAME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("__swath_[0-9]+").expect("a valid pattern"));

/// Why a query may give other rows for the same inputs, if it may.
pub(super) fn find_volatility(
    catalog: &SessionCatalog,
    statement: &SqlStatement,
    query: &LogicalPlan,
) -> Result<Option<String>> {
    // A registered function may have the name of a built-in one.
    if catalog.has_udfs() {
        return Ok(Some("the program has registered functions".into()));
    }
    let mut found = None;
    query.apply_deep(|node| {
        node.apply_expressions(|expr| {
            expr.apply(|expr| {
                if let Expr::ScalarFunction(call) = expr
                    && (is_volatile(&call.func) || !is_cacheable(call.name()))
                {
                    found.get_or_insert_with(|| call.name().to_string());
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    let found = found.or_else(|| find_volatile_call(statement, &catalog.context().state()));
    Ok(found.map(|name| format!("it calls {name}()")))
}

/// `None` if a change of some input might go unnoticed. `query` is the plan of the bound
/// `statement`, which reads `locations`.
pub(super) async fn compute_fingerprint(
    catalog: &SessionCatalog,
    statement: &SqlStatement,
    query: &LogicalPlan,
    locations: &[Source],
) -> Result<Option<String>> {
    let mut tables = Vec::new();
    query.apply_deep(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            tables.push(source_as_provider(&scan.source)?);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let state = catalog.context().state();
    let mut versions = Vec::new();
    for table in tables {
        let Some(version) = table_version(table.as_ref(), &state).await? else {
            return Ok(None);
        };
        versions.push((table.schema(), version));
    }
    let mut hasher = PlanHasher { digest: Digest::default(), locations };
    // The hash of a plan lacks the types of constants, which the text has.
    (query, statement.as_query().map(ToString::to_string)).hash(&mut hasher);
    let (environment, plan) = (environment_key(state.config_options()), hasher.digest.to_hex());
    Ok(Some(format!("result {environment} {plan} {}", digest(&versions))))
}

fn is_volatile(function: &ScalarUDF) -> bool {
    function.signature().volatility != Volatility::Immutable
        && !has_property(function.name(), Property::ScanMetadata)
}

/// The name of a volatile function that a statement calls. Its plan may lack the call, because the
/// arguments of table functions are evaluated during planning.
fn find_volatile_call(statement: &SqlStatement, state: &SessionState) -> Option<String> {
    let functions =
        called_functions(statement).into_iter().filter_map(|it| state.scalar_functions().get(&it));
    functions.filter(|function| is_volatile(function)).map(|it| it.name().to_string()).next()
}

/// Hashes the names of tables that stand for locations by their position in the statement.
struct PlanHasher<'a> {
    digest: Digest,
    locations: &'a [Source],
}

impl Hasher for PlanHasher<'_> {
    fn write(&mut self, bytes: &[u8]) {
        let renamed = TABLE_NAME.replace_all(bytes, |name: &Captures<'_>| {
            match self.locations.iter().position(|source| source.table.as_bytes() == &name[0]) {
                Some(idx) => format!("__swath_location_{idx}").into_bytes(),
                None => name[0].to_vec(),
            }
        });
        self.digest.write(&renamed);
    }

    fn finish(&self) -> u64 {
        self.digest.finish()
    }
}

/// What the rows of a table depend on besides its schema; `None` if that is not known.
async fn table_version(table: &dyn TableProvider, state: &SessionState) -> Result<Option<String>> {
    #[cfg(any(feature = "delta", feature = "iceberg"))]
    if let Some(table) = swath_dataset::snapshot::table_log::as_versioned(table) {
        return Ok(Some(table.fingerprint()));
    }
    if let Some(table) = table.downcast_ref::<DatasetTable>() {
        return Ok(dataset_version(table.dataset()));
    }
    // Planning its scan would lock it.
    #[cfg(feature = "databases")]
    if table.is::<swath_postgres::PostgresTable>() {
        return Ok(None);
    }
    if let Some(series) = table.downcast_ref::<GenerateSeriesTable>() {
        // This has the values of the arguments.
        return Ok(Some(format!("{series:?}")));
    }
    if table.downcast_ref::<WorkTable>().is_some() {
        // Its rows come from the plan.
        return Ok(Some(String::new()));
    }
    let scan = table.scan(state, None, &[], None).await?;
    Ok(match scan.downcast_ref::<DataSourceExec>() {
        Some(scan) => hash_memory_scan(scan, true),
        None => scan.is::<EmptyExec>().then(String::new),
    })
}

fn dataset_version(dataset: &Dataset) -> Option<String> {
    let Dataset {
        mismatches: _,
        files,
        skipped,
        columns,
        options,
        // The schema and the partition values of the files cover these.
        schema: _,
        partitions: _,
        repetitions: _,
        id: _,
        notes: _,
        in_flight: _,
        sqlite: _,
        cache: _,
        column_cache: _,
        selection: _,
        stored_keys: _,
        mentioned: _,
        thread_count: _,
    } = dataset;
    let files = files.iter().map(|file| {
        let source = &file.source;
        // A file that was not inspected is not read.
        let state = match file.is_seen {
            true => Some(source.state_key().filter(|_| source.is_settled())?),
            false => None,
        };
        Some((&source.name, state, &file.partition_values))
    });
    let files = digest(&files.collect::<Option<Vec<_>>>()?);
    // A stored result has notes, some of which name the skipped files.
    Some(format!("{options:?} {columns:?} {skipped:?} {files}"))
}
