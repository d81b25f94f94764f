//! Cache keys of partial aggregates: the version of the file, how it is read, every expression of
//! the fragment, and the versions of the state format and of DataFusion.
//!
//! Conjuncts that are true for a whole file are omitted from its key, so that a query over a
//! sliding time range still hits the cache for the files inside that range.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::DATAFUSION_VERSION;
use datafusion::arrow::datatypes::SchemaRef;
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
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;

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
    /// The key of a partial aggregate, and its scan; None if something in it is not known to give the same each time.
    pub(super) fn new<'a>(
        partial: &'a AggregateExec,
        settings: &str,
    ) -> Option<(CacheKey, &'a FileScanConfig)> {
        if !aggregates_are_known(partial) {
            return None;
        }
        let (Expressions { always, conjuncts }, scan) = fragment_of(partial)?;
        let common = format!("{} {settings}\n{always}\n{}", version_key(), reading_key(scan));
        let table = Arc::clone(scan.file_source().table_schema().table_schema());
        Some((CacheKey { common, conjuncts, table }, scan))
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

fn aggregates_are_known(aggregate: &AggregateExec) -> bool {
    !aggregate.group_expr().has_grouping_set()
        && aggregate.aggr_expr().iter().all(|function| {
            has_property(function.fun().name(), Property::OrderInsensitive)
                && !function.is_distinct()
                && function.order_bys().is_empty()
                && function.expressions().iter().all(is_known)
        })
        && aggregate.filter_expr().iter().flatten().all(is_known)
        && aggregate.group_expr().expr().iter().all(|(expr, _)| is_known(expr))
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

/// Follows a partial aggregate down to its scan; None if something on the way is not known.
fn fragment_of(aggregate: &AggregateExec) -> Option<(Expressions, &FileScanConfig)> {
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
    let mut node = aggregate.input();
    loop {
        if let Some(filter) = node.downcast_ref::<FilterExec>() {
            let predicate = written(filter.predicate());
            if filter.fetch().is_some() || !is_known(predicate) {
                return None;
            }
            let schema = filter.input().schema();
            let conjuncts = split_conjunction(predicate);
            expressions
                .conjuncts
                .extend(conjuncts.into_iter().map(|expr| (Arc::clone(expr), Arc::clone(&schema))));
            expressions.always += &format!("\n{:?}", filter.projection());
            node = filter.input();
        } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
            if !projection.expr().iter().all(|column| is_known(&column.expr)) {
                return None;
            }
            // What files say bounds their own columns; conditions on others are part of the key.
            let (of_files, others) = std::mem::take(&mut expressions.conjuncts)
                .into_iter()
                .partition(|(conjunct, _)| passes_through(conjunct, projection));
            expressions.conjuncts = of_files;
            for (conjunct, _) in others {
                expressions.always += &format!("\n{}", spelled(&conjunct));
            }
            let columns =
                projection.expr().iter().map(|column| (spelled(&column.expr), &column.alias));
            expressions.always += &format!("\n{:?}", columns.collect::<Vec<_>>());
            node = projection.input();
        } else if let Some(exchange) = node.downcast_ref::<RepartitionExec>() {
            // Dealing rows to more tasks changes nothing of what the rows are.
            node = exchange.input();
        } else {
            let source = node.downcast_ref::<DataSourceExec>()?.data_source();
            let config = source.downcast_ref::<FileScanConfig>()?;
            return (config.limit.is_none() && is_plain(config)).then_some((expressions, config));
        }
    }
}

/// Whether a projection gives the columns of a condition as they are, each under its own name.
fn passes_through(conjunct: &Arc<dyn PhysicalExpr>, projection: &ProjectionExec) -> bool {
    collect_columns(conjunct).iter().all(|column| {
        let mut named = projection.expr().iter().filter(|given| given.alias == column.name());
        let given = named.next().and_then(|given| given.expr.downcast_ref::<Column>());
        named.next().is_none() && given.is_some_and(|given| given.name() == column.name())
    })
}

/// Whether a scan gives the same rows of a file whatever else its statement does.
fn is_plain(config: &FileScanConfig) -> bool {
    let source = config.file_source();
    // Filters of a scan that hold only in this statement, such as those of a join, change with it.
    let filter = source.filter().map(strip_adaptive_filters).transpose();
    let is_static = filter.is_ok_and(|filter| filter.is_none_or(|filter| is_known(&filter)));
    let projected = source
        .projection()
        .is_none_or(|projection| projection.iter().all(|column| is_known(&column.expr)));
    is_static && projected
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
