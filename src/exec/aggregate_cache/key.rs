//! Cache keys of partial aggregates: the version of the file, how it is read, every expression of
//! the fragment, and the versions of the state format and of DataFusion.
//!
//! Conjuncts that are true for a whole file are omitted from its key, so that a query over a
//! sliding time range still hits the cache for the files inside that range.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::DATAFUSION_VERSION;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::JoinType;
use datafusion::common::pruning::PrunableStatistics;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::logical_expr::Volatility;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal, not};
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr, split_conjunction};
use datafusion::physical_optimizer::pruning::PruningPredicateBuilder;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::projection::ProjectionExec;

use super::is_exchange;
use super::join::{
    SMALL_INPUT_LEN_MAX_BYTES, as_file_scan, hash_memory_scan, is_row_by_row, memory_row_count,
    reads_files,
};
use crate::common::units::format_bytes;
use crate::exec::expr::adaptive_filter::strip_adaptive_filters;
use crate::exec::expr::conjunction::written;
use crate::formats::file_source::{FilePlan, RowSource};
use crate::functions::registry::{Property, has_property, is_cacheable};

/// Increment this when the serialized form of our aggregate states changes.
const STATES_VERSION: u32 = 5;

/// What the states of a fragment depend on.
pub(super) struct CacheKey {
    /// What is the same for all files.
    pub(super) common: String,
    conjuncts: Vec<(Arc<dyn PhysicalExpr>, SchemaRef)>,
    table: SchemaRef,
}

impl CacheKey {
    /// The key of a partial aggregate, and its scan. The error says why it cannot be cached.
    pub(super) fn new<'a>(
        partial: &'a AggregateExec,
        settings: &str,
    ) -> Result<(CacheKey, &'a FileScanConfig), String> {
        check_aggregates(partial)?;
        let (Expressions { always, conjuncts }, scan) = fragment_of(partial)?;
        let common = format!("{} {settings}\n{always}\n{}", version_key(), reading_key(scan));
        let table = Arc::clone(scan.file_source().table_schema().table_schema());
        Ok((CacheKey { common, conjuncts, table }, scan))
    }

    /// The key of what some files give together; None if a state of one cannot be told from its others.
    pub(super) fn of(&self, files: &[PartitionedFile]) -> Option<String> {
        let own: Option<String> = files.iter().map(|file| self.of_file(file)).collect();
        Some(own? + &self.common)
    }

    /// What a file adds to a key.
    pub(super) fn of_file(&self, file: &PartitionedFile) -> Option<String> {
        let plan = file.extension::<FilePlan>()?;
        let state = plan.file.state_key()?;
        let open: BTreeSet<String> = self
            .conjuncts
            .iter()
            .filter(|(conjunct, schema)| !holds_throughout(conjunct, schema, file, &self.table))
            .map(|(conjunct, _)| spelled(conjunct))
            .collect();
        let names: Vec<&str> =
            plan.layout.columns.iter().map(|column| column.name.as_str()).collect();
        Some(format!(
            "{state}\n{} {names:?}\n{:?}\n{open:?}\n",
            plan.layout.reading_key(),
            file.partition_values
        ))
    }
}

/// The versions that define what a stored state means. Most states come from DataFusion's
/// accumulators, which may change them in any release without changing their types.
fn version_key() -> String {
    format!("{STATES_VERSION} datafusion-{DATAFUSION_VERSION}")
}

fn check_aggregates(aggregate: &AggregateExec) -> Result<(), String> {
    if aggregate.group_expr().has_grouping_set() {
        return Err("it has grouping sets".into());
    }
    for function in aggregate.aggr_expr() {
        let name = function.fun().name().trim_start_matches("swath_");
        if function.is_distinct() {
            return Err(format!("{name}(DISTINCT ...) needs the values of all files"));
        }
        if has_property(function.fun().name(), Property::Holistic) {
            return Err(format!("{name}() needs the values of all files"));
        }
        if !has_property(function.fun().name(), Property::OrderInsensitive)
            || !function.order_bys().is_empty()
        {
            return Err(format!("{name}() cannot be combined from the results of single files"));
        }
        check_known(&function.expressions())?;
    }
    check_known(aggregate.filter_expr().iter().flatten())?;
    check_known(aggregate.group_expr().expr().iter().map(|(expr, _)| expr))
}

fn check_known<'a>(
    exprs: impl IntoIterator<Item = &'a Arc<dyn PhysicalExpr>>,
) -> Result<(), String> {
    match exprs.into_iter().all(is_known) {
        true => Ok(()),
        false => {
            Err("an expression has a subquery, a list or struct constant, or a volatile function"
                .into())
        }
    }
}

/// Whether an expression gives the same for the same row, today and in another process.
fn is_known(expr: &Arc<dyn PhysicalExpr>) -> bool {
    let is_unknown = expr.exists(|node| {
        let unknown_function = node.downcast_ref::<ScalarFunctionExpr>().is_some_and(|function| {
            function.fun().signature().volatility != Volatility::Immutable
                || !is_cacheable(function.fun().name())
        });
        // Lists and the like have no text of their own.
        let is_nested = node
            .downcast_ref::<Literal>()
            .is_some_and(|literal| literal.value().data_type().is_nested());
        Ok(unknown_function
            || is_nested
            || node.is_volatile_node()
            || node.snapshot()?.is_some()
            || node.children().is_empty() && format!("{node:?}").contains("Subquery"))
    });
    !is_unknown.unwrap_or(true)
}

/// An expression as a text that no other one has: with the lengths of texts, which might hold anything.
fn spelled(expr: &Arc<dyn PhysicalExpr>) -> String {
    let mut text = format!("{expr:?}");
    let spelled = expr.apply(|node| {
        let literal = node.downcast_ref::<Literal>();
        if let Some(value) = literal.and_then(|literal| literal.value().try_as_str().flatten()) {
            text += &format!(" {}", value.len());
        }
        Ok(TreeNodeRecursion::Continue)
    });
    debug_assert!(spelled.is_ok(), "nothing can fail");
    text
}

fn all_spelled<'a>(exprs: impl IntoIterator<Item = &'a Arc<dyn PhysicalExpr>>) -> Vec<String> {
    exprs.into_iter().map(spelled).collect()
}

/// What a fragment computes, as text.
struct Expressions {
    always: String,
    /// The filter, as conjuncts over the columns below it.
    conjuncts: Vec<(Arc<dyn PhysicalExpr>, SchemaRef)>,
}

impl Expressions {
    /// Makes some conjuncts part of the key of every file.
    fn fix_conjuncts(&mut self, is_fixed: impl Fn(&Arc<dyn PhysicalExpr>) -> bool) {
        for (conjunct, _) in self.conjuncts.extract_if(.., |(conjunct, _)| is_fixed(conjunct)) {
            self.always += &format!("\n{}", spelled(&conjunct));
        }
    }
}

/// Follows a partial aggregate down to its scan of files.
fn fragment_of(aggregate: &AggregateExec) -> Result<(Expressions, &FileScanConfig), String> {
    let functions: Vec<String> = aggregate
        .aggr_expr()
        .iter()
        .zip(aggregate.filter_expr())
        .map(|(function, filter)| {
            format!(
                "{}({:?}) {} {} {:?}",
                function.fun().name(),
                all_spelled(&function.expressions()),
                function.ignore_nulls(),
                function.is_reversed(),
                all_spelled(filter)
            )
        })
        .collect();
    let mut expressions = Expressions {
        always: format!(
            "{:?}\n{functions:?}",
            all_spelled(aggregate.group_expr().expr().iter().map(|(expr, _)| expr))
        ),
        conjuncts: Vec::new(),
    };
    let leaf = follow(aggregate.input(), &mut expressions)?;
    let config = as_file_scan(leaf).ok_or("it aggregates rows that are not in files")?;
    if config.limit.is_some() {
        return Err(LIMITED.into());
    }
    check_scan(config)?;
    Ok((expressions, config))
}

/// A cached join tests all pairs of rows with equal keys. Beyond this, a range join is faster.
const FILTERED_JOIN_ROWS_MAX: usize = 1000;
const LIMITED: &str = "it has a LIMIT below its aggregate";

/// Adds the operators from `node` down to a scan to `expressions`, and returns that scan.
fn follow<'a>(
    mut node: &'a Arc<dyn ExecutionPlan>,
    expressions: &mut Expressions,
) -> Result<&'a Arc<dyn ExecutionPlan>, String> {
    while !node.is::<DataSourceExec>() {
        if node.fetch().is_some() {
            return Err(LIMITED.into());
        }
        node = if let Some(filter) = node.downcast_ref::<FilterExec>() {
            let predicate = written(filter.predicate());
            check_known([predicate])?;
            let schema = filter.input().schema();
            let conjuncts = split_conjunction(predicate);
            expressions
                .conjuncts
                .extend(conjuncts.into_iter().map(|expr| (Arc::clone(expr), Arc::clone(&schema))));
            expressions.always += &format!("\n{:?}", filter.projection());
            filter.input()
        } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
            check_known(projection.expr().iter().map(|column| &column.expr))?;
            // The statistics of a file bound its own columns only.
            expressions.fix_conjuncts(|conjunct| !passes_through(conjunct, projection));
            let columns =
                projection.expr().iter().map(|column| (spelled(&column.expr), &column.alias));
            expressions.always += &format!("\n{:?}", columns.collect::<Vec<_>>());
            projection.input()
        } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
            follow_join(join, expressions)?
        } else if is_exchange(node) {
            node.children()[0]
        } else if node.name().contains("Join") {
            return Err("it has a join that is not on equal keys alone".into());
        } else {
            return Err(
                "only filters and joins with small tables may come before its aggregate".into()
            );
        };
    }
    Ok(node)
}

/// Adds a join and its input in memory to `expressions`, and returns its other input.
fn follow_join<'a>(
    join: &'a HashJoinExec,
    expressions: &mut Expressions,
) -> Result<&'a Arc<dyn ExecutionPlan>, String> {
    let is_left_scanned = reads_files(join.left());
    let (scanned, fixed) =
        if is_left_scanned { (join.left(), join.right()) } else { (join.right(), join.left()) };
    if reads_files(fixed) || !is_row_by_row(*join.join_type(), is_left_scanned) {
        return Err(match *join.join_type() == JoinType::Inner {
            true => format!(
                "it joins inputs that each exceed {}",
                format_bytes(SMALL_INPUT_LEN_MAX_BYTES)
            ),
            false => "it has a join whose result depends on which rows of all files match".into(),
        });
    }
    // Files are not assigned to tasks by the join key.
    if *join.partition_mode() != PartitionMode::CollectLeft {
        return Err("its join is partitioned".into());
    }
    let keys = join.on().iter().flat_map(|(left, right)| [left, right]);
    let exprs: Vec<_> = keys.chain(join.filter().map(|filter| filter.expression())).collect();
    check_known(exprs.iter().copied())?;
    expressions.fix_conjuncts(|_| true);
    let kind = (join.join_type(), join.null_equality(), join.null_aware, is_left_scanned);
    let columns = (&join.projection, join.filter().map(|filter| filter.column_indices()));
    expressions.always += &format!("\njoin {kind:?} {:?} {columns:?}", all_spelled(exprs));
    let scan = follow(fixed, expressions)?.downcast_ref();
    if join.filter().is_some() && scan.and_then(memory_row_count) > Some(FILTERED_JOIN_ROWS_MAX) {
        return Err("it joins a long table on more than equal keys".into());
    }
    let rows = scan.and_then(|scan| hash_memory_scan(scan, false));
    expressions.fix_conjuncts(|_| true);
    let rows = rows.ok_or("it joins a table whose rows cannot be compared")?;
    expressions.always += &format!("\n{:?} {rows}", fixed.schema());
    Ok(scanned)
}

/// Whether a projection gives the columns of a condition as they are, each under its own name.
fn passes_through(conjunct: &Arc<dyn PhysicalExpr>, projection: &ProjectionExec) -> bool {
    collect_columns(conjunct).iter().all(|column| {
        let mut named = projection.expr().iter().filter(|given| given.alias == column.name());
        let given = named.next().and_then(|given| given.expr.downcast_ref::<Column>());
        named.next().is_none() && given.is_some_and(|given| given.name() == column.name())
    })
}

/// Checks that a scan gives the same rows of a file whatever else its statement does.
fn check_scan(config: &FileScanConfig) -> Result<(), String> {
    let source = config.file_source();
    // Filters of a scan that hold only in this statement, such as those of a join, change with it.
    let filter = source.filter().map(strip_adaptive_filters).transpose();
    check_known(&filter.map_err(|error| error.to_string())?)?;
    check_known(source.projection().into_iter().flat_map(|it| it.iter()).map(|column| &column.expr))
}

/// How files are read: their columns and types, and what is made of them.
fn reading_key(config: &FileScanConfig) -> String {
    let source = config.file_source();
    let projection = source.projection().map(|projection| {
        projection.iter().map(|column| spelled(&column.expr)).collect::<Vec<_>>()
    });
    let rows = source.downcast_ref::<RowSource>().map(RowSource::reading_key);
    let schema = source.table_schema().table_schema();
    format!("{} {projection:?} {rows:?} {schema:?}", source.file_type())
}

/// Whether a conjunct is true of every row of a file, by the file's statistics.
fn holds_throughout(
    conjunct: &Arc<dyn PhysicalExpr>,
    schema: &SchemaRef,
    file: &PartitionedFile,
    table: &SchemaRef,
) -> bool {
    let decide = || -> Option<bool> {
        let statistics = file.statistics.as_ref()?;
        let columns = collect_columns(conjunct);
        // Bounds are of the table's columns; a NULL is not true.
        let have_values = columns.iter().all(|column| {
            table.index_of(column.name()).is_ok_and(|idx| {
                table.field(idx) == schema.field(column.index())
                    && statistics.column_statistics.get(idx).is_some_and(|known| {
                        known.null_count.is_exact() == Some(true)
                            && known.null_count.get_value() == Some(&0)
                    })
            })
        });
        if !have_values || columns.is_empty() {
            return None;
        }
        let negated = reassign_expr_columns(negate(conjunct)?, table).ok()?;
        let predicate =
            PruningPredicateBuilder::new().with_file_schema(Arc::clone(table)).build(negated)?;
        let bounds = PrunableStatistics::new(vec![Arc::clone(statistics)], Arc::clone(table));
        Some(predicate.prune(&bounds).ok()? == [false])
    };
    decide().unwrap_or(false)
}

/// The opposite, as a comparison where it is one: pruning understands those.
fn negate(expr: &Arc<dyn PhysicalExpr>) -> Option<Arc<dyn PhysicalExpr>> {
    if let Some(binary) = expr.downcast_ref::<BinaryExpr>()
        && let Some(opposite) = binary.op().negate()
    {
        let (left, right) = (Arc::clone(binary.left()), Arc::clone(binary.right()));
        return Some(Arc::new(BinaryExpr::new(left, opposite, right)));
    }
    not(Arc::clone(expr)).ok()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
    use datafusion::datasource::physical_plan::{FileScanConfigBuilder, ParquetSource};
    use datafusion::execution::object_store::ObjectStoreUrl;
    use datafusion::physical_plan::aggregates::{AggregateMode, PhysicalGroupBy};

    use super::*;

    #[test]
    fn the_key_includes_the_datafusion_version() {
        let schema = Arc::new(Schema::new(vec![Field::new("k", DataType::Int64, true)]));
        let source = Arc::new(ParquetSource::new(Arc::clone(&schema)));
        let config = FileScanConfigBuilder::new(ObjectStoreUrl::local_filesystem(), source).build();
        let scan = DataSourceExec::from_data_source(config);
        let keys = PhysicalGroupBy::new_single(vec![(Arc::new(Column::new("k", 0)), "k".into())]);
        let partial =
            AggregateExec::try_new(AggregateMode::Partial, keys, vec![], vec![], scan, schema)
                .expect("a valid aggregate");
        let (key, _) = CacheKey::new(&partial, "UTC").expect("cacheable");
        let version = format!(" datafusion-{DATAFUSION_VERSION} ");
        assert!(key.common.contains(&version), "{}", key.common);
    }
}
