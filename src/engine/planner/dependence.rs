//! Decides from a bound plan whether its result depends on a doubt of one of its sources.
//!
//! ```text
//!                          Contents, Notation     Totals
//! a plain listing          no                     no
//! a filter or a sort       if it uses the column  no
//! an aggregate or a write  if it uses the column  unless a filter removes the rows
//! ```
//!
//! Most statements meet no doubt, so a plan is analyzed only when one is found.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, ExprSchema, ScalarValue};
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan, lit};
use datafusion::optimizer::simplify_expressions::ExprSimplifier;
use swath_common::error::Result;
use swath_common::notes::{Dependent, Doubted, DoubtfulRow, FoundDoubt};
use swath_common::traverse::contains_subquery;
use swath_dataset::Dataset;
use swath_dataset::provider::FILENAME;
use swath_functions::cast::table::decoded;

use super::Planner;
use super::destination::Destination;
use super::dynamic_pruning::{input_value, replace_columns};
use super::lineage::{Origin, Usage, scanned_dataset};

/// A bound query of a statement.
struct Query {
    plan: LogicalPlan,
    /// Whether its rows only go to the caller, rather than to a file, a table or another statement.
    is_shown: bool,
    config: Arc<ConfigOptions>,
    scans: OnceLock<Vec<Scan>>,
    /// The columns that the result depends on, and those whose text alone would not do.
    used: OnceLock<BTreeSet<Origin>>,
    parsed: OnceLock<BTreeSet<Origin>>,
}

/// A scan of a dataset, and what becomes of its rows.
struct Scan {
    dataset: Arc<Dataset>,
    node: TableScan,
    /// Whether they are aggregated or stored.
    is_combined: bool,
    /// What holds for each of them that reaches the result, in terms of the columns of the scan.
    conditions: Vec<Expr>,
}

impl Planner<'_> {
    /// Makes the statement stop if the result of this query depends on a doubt.
    pub(super) fn guard_against_doubts(&self, plan: &LogicalPlan) {
        if self.inputs.sources.is_empty() || matches!(self.destination, Destination::Summary) {
            return;
        }
        self.executor.doubts.add_query(Arc::new(Query {
            plan: plan.clone(),
            is_shown: self.shows_result && matches!(self.destination, Destination::Result),
            config: Arc::clone(self.catalog.context().state_ref().read().config_options()),
            scans: OnceLock::new(),
            used: OnceLock::new(),
            parsed: OnceLock::new(),
        }));
    }
}

impl Dependent for Query {
    fn check(&self, found: &FoundDoubt) -> Result<()> {
        if self.is_shown && is_plain_listing(&self.plan) {
            return Ok(());
        }
        for scan in self.scans() {
            if found.dataset.is_some_and(|id| id != scan.dataset.id) {
                continue;
            }
            if self.depends_on(found, scan)
                && let Some((function, file)) = scan.dataset.find_doubted_file(found)
            {
                return Err(found.to_error(function, file));
            }
        }
        Ok(())
    }
}

impl Query {
    fn scans(&self) -> &[Scan] {
        self.scans.get_or_init(|| find_scans(&self.plan, !self.is_shown))
    }

    fn depends_on(&self, found: &FoundDoubt, scan: &Scan) -> bool {
        let has_column = |origins: &BTreeSet<Origin>| {
            let own = origins.iter().filter(|origin| origin.dataset == scan.dataset.id);
            let mut fields = own.map(|origin| scan.dataset.schema.field(origin.column));
            fields.any(|field| found.columns.contains(&field.name().to_lowercase()))
        };
        match &found.doubt.doubted {
            Doubted::Totals(rows) => {
                let is_removed = |row| self.removes_row(scan, row, found);
                scan.is_combined && (rows.is_empty() || !rows.iter().all(is_removed))
            }
            _ if found.columns.is_empty() => true,
            Doubted::Contents => has_column(self.used.get_or_init(|| Usage::find_used(&self.plan))),
            Doubted::Notation => has_column(self.parsed.get_or_init(|| self.find_parsed())),
        }
    }

    /// The columns that the result depends on other than through their text.
    fn find_parsed(&self) -> BTreeSet<Origin> {
        let origins = |scan: &Scan| {
            let dataset = scan.dataset.id;
            (0..scan.dataset.schema.fields().len()).map(move |column| Origin { dataset, column })
        };
        let traced = self.scans().iter().flat_map(origins).collect();
        Usage::analyze(Some(&self.plan), &[], &traced).used
    }

    /// Whether some condition is false or NULL for a row, whatever its unknown fields are.
    fn removes_row(&self, scan: &Scan, row: &DoubtfulRow, found: &FoundDoubt) -> bool {
        let schema = &scan.node.projected_schema;
        let value = |column: &Column| {
            let known = find_value(schema, column, row, found.file.as_deref());
            Some(known.map_or_else(|| Expr::Column(column.clone()), lit))
        };
        let context = SimplifyContext::builder()
            .with_schema(Arc::clone(schema))
            .with_config_options(Arc::clone(&self.config));
        let simplifier = ExprSimplifier::new(context.build());
        let mut conditions = scan.conditions.iter().filter_map(|it| replace_columns(it, &value));
        conditions.any(|condition| {
            let result =
                simplifier.coerce(condition, schema).and_then(|it| simplifier.simplify(it));
            matches!(result, Ok(Expr::Literal(value, _)) if value != ScalarValue::from(true))
        })
    }
}

/// The value of a row in a column, if its text determines that in any notation.
fn find_value(
    schema: &DFSchema,
    column: &Column,
    row: &DoubtfulRow,
    file: Option<&str>,
) -> Option<ScalarValue> {
    let data_type = schema.field_from_column(column).ok()?.data_type();
    let text = match row.fields.iter().find(|(name, _)| name.eq_ignore_ascii_case(&column.name)) {
        Some((_, text)) => text.as_deref(),
        None if column.name == FILENAME => Some(file?),
        None => return None,
    };
    let is_certain = |data_type: &DataType| data_type.is_string() || data_type.is_integer();
    match text {
        None => ScalarValue::try_from(data_type).ok(),
        Some(text) if is_certain(decoded(data_type)) => {
            ScalarValue::try_from_string(text.to_string(), data_type).ok()
        }
        Some(_) => None,
    }
}

/// Whether a plan only shows columns of one source, perhaps of some rows by their position.
fn is_plain_listing(mut plan: &LogicalPlan) -> bool {
    loop {
        plan = match plan {
            LogicalPlan::TableScan(_) => return true,
            LogicalPlan::SubqueryAlias(alias) => &alias.input,
            LogicalPlan::Limit(limit) => &limit.input,
            LogicalPlan::Projection(projection) if projection.expr.iter().all(is_column) => {
                &projection.input
            }
            _ => return false,
        };
    }
}

fn is_column(expr: &Expr) -> bool {
    match expr {
        Expr::Alias(alias) => is_column(&alias.expr),
        other => matches!(other, Expr::Column(_)),
    }
}

/// The scans of datasets in a plan and its subqueries.
fn find_scans(plan: &LogicalPlan, is_stored: bool) -> Vec<Scan> {
    let mut scans = Vec::new();
    let mut pending = vec![(plan.clone(), is_stored, Vec::<Expr>::new())];
    while let Some((node, mut is_combined, mut conditions)) = pending.pop() {
        match &node {
            LogicalPlan::TableScan(scan) => {
                if let Some(dataset) = scanned_dataset(scan) {
                    scans.push(Scan { dataset, node: scan.clone(), is_combined, conditions });
                }
                continue;
            }
            LogicalPlan::Filter(filter) => {
                let own = split_conjunction(&filter.predicate).into_iter();
                conditions.extend(own.filter(|it| !contains_subquery(it)).cloned());
            }
            LogicalPlan::Aggregate(aggregate) => is_combined |= !aggregate.aggr_expr.is_empty(),
            LogicalPlan::Window(_) => is_combined = true,
            _ => {}
        }
        let _ = node.apply_subqueries(|subquery| {
            pending.push((subquery.clone(), is_combined, Vec::new()));
            Ok(TreeNodeRecursion::Continue)
        });
        for (idx, input) in node.inputs().into_iter().enumerate() {
            let value = |column: &Column| input_value(&node, idx, input, column);
            let below = conditions.iter().filter_map(|it| replace_columns(it, &value));
            pending.push((input.clone(), is_combined, below.collect()));
        }
    }
    scans
}
