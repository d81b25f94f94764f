//! Cache keys of partial aggregates: the version of the file, how it is read, and every operator
//! and expression of the fragment.
//!
//! Invariant: a fragment has a key only if all of it is described. Unknown operators and sources
//! are not cached, and our structs are destructured in full, so that a new field must be
//! considered.
//!
//! Conjuncts that are true for a whole file are omitted from its key, so that a query over a
//! sliding time range still hits the cache for the files inside that range.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::pruning::PrunableStatistics;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, not};
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};
use datafusion::physical_optimizer::pruning::PruningPredicateBuilder;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::union::UnionExec;
use swath_common::values::canonical_nan;
use swath_formats::FileLayout;
use swath_formats::file_source::{FilePlan, RowSource};

use super::digest::{digest, digest_expr, digest_exprs};
use super::is_exchange;
use super::join::{as_file_scan, hash_memory_scan, is_row_by_row, memory_row_count, reads_files};
use super::obstacle::{
    GROUPING_SETS, NOT_EQUI_JOIN, OTHER_OPERATOR, SEVERAL_INPUTS, check_function, join_obstacle,
};
use crate::expr::conjunction::written;

/// A cached join tests all pairs of rows with equal keys. Beyond this, a range join is faster.
const FILTERED_JOIN_ROWS_MAX: usize = 1000;
const LIMITED: &str = "it has a LIMIT below its aggregate";
const NOT_IN_FILES: &str = "it aggregates rows that are not in files";

/// What the states of a fragment depend on.
pub(super) struct CacheKey {
    /// The part of the key that is the same for all files.
    pub(super) common: String,
    conjuncts: Vec<Conjunct>,
    table: SchemaRef,
}

/// A conjunct of a filter, over the columns of the files.
struct Conjunct {
    expr: Arc<dyn PhysicalExpr>,
    /// The schema that `expr` refers to.
    schema: SchemaRef,
    description: String,
}

impl CacheKey {
    /// The key of a partial aggregate, and its scan. The error says why it cannot be cached.
    pub(super) fn new<'a>(
        partial: &'a AggregateExec,
        environment: &str,
    ) -> Result<(CacheKey, &'a FileScanConfig), String> {
        let mut fragment = Description::default();
        fragment.add_aggregate(partial)?;
        let scan = as_file_scan(fragment.add_operators(partial.input())?).ok_or(NOT_IN_FILES)?;
        fragment.add_scan(scan)?;
        let Description { lines, conjuncts } = fragment;
        let common = format!("{environment}\n{}", digest(&lines));
        let table = Arc::clone(scan.file_source().table_schema().table_schema());
        Ok((CacheKey { common, conjuncts, table }, scan))
    }

    /// The key of the combined states of some files; `None` if one of them has no version.
    pub(super) fn entry_key(&self, files: &[PartitionedFile]) -> Option<String> {
        let file_keys: Option<String> = files.iter().map(|file| self.file_key(file)).collect();
        Some(file_keys? + &self.common)
    }

    /// The part of a key that describes one file.
    pub(super) fn file_key(&self, file: &PartitionedFile) -> Option<String> {
        // A fragment reads whole files, and the other fields only save work.
        let FilePlan {
            file: source,
            layout,
            split: None,
            row_group: None,
            zone_map_builder: _,
            skipped_ranges: _,
            statistics: _,
            dataset_file_count: _,
            has_unchecked_bounds: _,
        } = file.extension::<FilePlan>()?
        else {
            return None;
        };
        let FileLayout { format, compression, columns, details: _, notes: _ } = layout.as_ref();
        let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
        let undecided: BTreeSet<&str> = self
            .conjuncts
            .iter()
            .filter(|conjunct| !is_always_true(conjunct, file, &self.table))
            .map(|conjunct| conjunct.description.as_str())
            .collect();
        let reading = digest(&(names, layout.reading_key(), &file.partition_values, undecided));
        Some(format!("{}\n{format:?} {compression:?} {reading}\n", source.state_key()?))
    }
}

/// What a fragment computes, from its aggregate down to its scan. The errors of the methods say why
/// it cannot be cached.
#[derive(Default)]
struct Description {
    lines: Vec<String>,
    /// The conjuncts that the statistics of a file may show to be true.
    conjuncts: Vec<Conjunct>,
}

impl Description {
    fn add_aggregate(&mut self, aggregate: &AggregateExec) -> Result<(), String> {
        if aggregate.group_expr().has_grouping_set() {
            return Err(GROUPING_SETS.into());
        }
        for (function, filter) in aggregate.aggr_expr().iter().zip(aggregate.filter_expr()) {
            check_function(function.fun().name(), !function.order_bys().is_empty())?;
            let flags = [function.is_distinct(), function.ignore_nulls(), function.is_reversed()];
            let call = digest(&(function.fun(), flags));
            let (arguments, filter) =
                (digest_exprs(&function.expressions())?, digest_exprs(filter)?);
            self.lines.push(format!("aggregate {call} {arguments:?} {filter:?}"));
        }
        let keys = digest_exprs(aggregate.group_expr().expr().iter().map(|(expr, _)| expr))?;
        self.lines.push(format!("group by {keys:?}"));
        Ok(())
    }

    /// Adds the operators from `node` down to a scan, and returns that scan.
    fn add_operators<'a>(
        &mut self,
        mut node: &'a Arc<dyn ExecutionPlan>,
    ) -> Result<&'a Arc<dyn ExecutionPlan>, String> {
        while !node.is::<DataSourceExec>() {
            if node.fetch().is_some() {
                return Err(LIMITED.into());
            }
            node = if let Some(filter) = node.downcast_ref::<FilterExec>() {
                self.add_predicate(written(filter.predicate()), &filter.input().schema())?;
                self.lines.push(format!("filter {:?}", filter.projection()));
                filter.input()
            } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
                self.add_projection(projection.expr())?;
                projection.input()
            } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
                self.add_join(join)?
            } else if is_exchange(node) {
                node.children()[0]
            } else if node.is::<UnionExec>() {
                return Err(SEVERAL_INPUTS.into());
            } else if node.name().contains("Join") {
                return Err(NOT_EQUI_JOIN.into());
            } else {
                return Err(OTHER_OPERATOR.into());
            };
        }
        Ok(node)
    }

    fn add_predicate(
        &mut self,
        predicate: &Arc<dyn PhysicalExpr>,
        schema: &SchemaRef,
    ) -> Result<(), String> {
        for expr in split_conjunction(predicate) {
            // The position in the plan determines what the columns refer to.
            let description = format!("{} {}", self.lines.len(), digest_expr(expr)?);
            let (expr, schema) = (Arc::clone(expr), Arc::clone(schema));
            self.conjuncts.push(Conjunct { expr, schema, description });
        }
        Ok(())
    }

    /// Makes some conjuncts part of the key of every file.
    fn fix_conjuncts(&mut self, is_fixed: impl Fn(&Arc<dyn PhysicalExpr>) -> bool) {
        let fixed = self.conjuncts.extract_if(.., |conjunct| is_fixed(&conjunct.expr));
        self.lines.extend(fixed.map(|conjunct| conjunct.description));
    }

    fn add_projection(&mut self, columns: &[ProjectionExpr]) -> Result<(), String> {
        // File statistics describe only stored columns, not computed ones.
        self.fix_conjuncts(|conjunct| !passes_through(conjunct, columns));
        let exprs = digest_exprs(columns.iter().map(|column| &column.expr))?;
        self.lines.push(format!("projection {exprs:?}"));
        Ok(())
    }

    /// Adds a join and its input in memory, and returns its other input.
    fn add_join<'a>(
        &mut self,
        join: &'a HashJoinExec,
    ) -> Result<&'a Arc<dyn ExecutionPlan>, String> {
        let is_left_scanned = reads_files(join.left());
        let (scanned, fixed) =
            if is_left_scanned { (join.left(), join.right()) } else { (join.right(), join.left()) };
        if reads_files(fixed) || !is_row_by_row(*join.join_type(), is_left_scanned) {
            return Err(join_obstacle(*join.join_type()));
        }
        // Files are not assigned to tasks by the join key.
        if *join.partition_mode() != PartitionMode::CollectLeft {
            return Err("its join is partitioned".into());
        }
        let keys = digest_exprs(join.on().iter().flat_map(|(left, right)| [left, right]))?;
        let filter = digest_exprs(join.filter().map(|filter| filter.expression()))?;
        self.fix_conjuncts(|_| true);
        let kind = (join.join_type(), join.null_equality(), join.null_aware, is_left_scanned);
        let columns = (&join.projection, join.filter().map(|filter| filter.column_indices()));
        self.lines.push(format!("join {kind:?} {keys:?} {filter:?} {columns:?}"));
        let leaf = self.add_operators(fixed)?;
        let scan = leaf.downcast_ref();
        if join.filter().is_some() && scan.and_then(memory_row_count) > Some(FILTERED_JOIN_ROWS_MAX)
        {
            return Err("it joins a long table on more than equal keys".into());
        }
        self.fix_conjuncts(|_| true);
        let rows = scan.and_then(|scan| hash_memory_scan(scan, false));
        let rows = rows.ok_or("it joins a table whose rows cannot be compared")?;
        self.lines.push(format!("memory {} {rows}", digest(&leaf.schema())));
        Ok(scanned)
    }

    fn add_scan(&mut self, config: &FileScanConfig) -> Result<(), String> {
        if config.limit.is_some() {
            return Err(LIMITED.into());
        }
        let source = config.file_source();
        let reading = match source.downcast_ref::<RowSource>() {
            Some(rows) => rows.reading_key(),
            // Its options are constants, or follow from the settings.
            None if source.is::<ParquetSource>() => "parquet".to_string(),
            None => return Err(NOT_IN_FILES.into()),
        };
        if let Some(projection) = source.projection() {
            self.add_projection(projection.as_ref())?;
        }
        // The scan may be the only operator that evaluates its predicate.
        let schema = source.table_schema().table_schema();
        if let Some(predicate) = source.filter() {
            self.add_predicate(&predicate, schema)?;
        }
        let partition_column_count = source.table_schema().table_partition_cols().len();
        self.lines.push(format!("scan {reading} {} {partition_column_count}", digest(schema)));
        Ok(())
    }
}

/// Whether a projection passes the columns of a conjunct through, with unchanged names and values.
fn passes_through(conjunct: &Arc<dyn PhysicalExpr>, projection: &[ProjectionExpr]) -> bool {
    collect_columns(conjunct).iter().all(|column| {
        let mut named = projection.iter().filter(|output| output.alias == column.name());
        // Statistics do not distinguish one NaN from another.
        let output = named.next().map(|it| canonical_nan::argument(&it.expr).unwrap_or(&it.expr));
        let output = output.and_then(|output| output.downcast_ref::<Column>());
        named.next().is_none() && output.is_some_and(|output| output.name() == column.name())
    })
}

/// Whether the statistics of a file show that a conjunct is true for every row.
fn is_always_true(conjunct: &Conjunct, file: &PartitionedFile, table: &SchemaRef) -> bool {
    let Conjunct { expr: conjunct, schema, .. } = conjunct;
    let decide = || -> Option<bool> {
        let statistics = file.statistics.as_ref()?;
        let columns = collect_columns(conjunct);
        // Min/max statistics describe the table's columns, and a NULL would not pass the conjunct.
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

/// The negation of an expression. A comparison stays a comparison, which pruning understands.
fn negate(expr: &Arc<dyn PhysicalExpr>) -> Option<Arc<dyn PhysicalExpr>> {
    if let Some(binary) = expr.downcast_ref::<BinaryExpr>()
        && let Some(opposite) = binary.op().negate()
    {
        let (left, right) = (Arc::clone(binary.left()), Arc::clone(binary.right()));
        return Some(Arc::new(BinaryExpr::new(left, opposite, right)));
    }
    not(Arc::clone(expr)).ok()
}
