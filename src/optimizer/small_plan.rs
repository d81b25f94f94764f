//! Small plans: those that read only tables in memory, and have little work to do.
//!
//! Such a plan gets one partition, and none of the physical rules whose gain is less than their own
//! cost. Work is measured as the bytes that operators and expressions read.

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, TableScan};
use swath_common::nested_types::list_item;
use swath_common::traverse::Traverse;
use swath_functions::bounds::size::{VIEW_BYTES, Views, array_bytes};
use swath_functions::registry::{Property, has_property, is_built_in, is_linear};
use swath_plan::inspect::{is_subquery, unaliased};

use crate::memory_tables::{provider_of, read_batches};

/// Evaluating one operation for one row costs as much as reading this many bytes.
const OPERATION_BYTES: f64 = 8.0;
/// The same for hashing or sorting a row.
const KEYED_ROW_BYTES: f64 = 256.0;
/// An expensive function reads its input this many times more slowly.
const EXPENSIVE_FACTOR: f64 = 32.0;
/// Matching a pattern up to this length counts as an expensive function.
const PATTERN_LEN_MAX_BYTES: usize = 64;

/// What is assumed about the rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Case {
    /// Each row of a join has one partner, and each built-in function is as fast as usual.
    Likely,
    /// Nothing is, so the work is an upper bound.
    Worst,
}

/// Whether an optimized plan is known to have at most this much work.
pub fn fits(plan: &LogicalPlan, case: Case, work_max_bytes: usize) -> bool {
    let mut estimator = Estimator { case, left_bytes: work_max_bytes as f64 };
    work_max_bytes > 0 && estimator.measure(plan).is_some()
}

/// An upper bound of the rows of a node, which assumes that every filter passes all of them.
#[derive(Clone, Copy, Default)]
struct Size {
    rows: f64,
    bytes: f64,
}

impl Size {
    fn row_bytes(self) -> f64 {
        self.bytes / self.rows.max(1.0)
    }
}

/// Its methods return `None` for work that is too much or is unknown.
struct Estimator {
    case: Case,
    left_bytes: f64,
}

impl Estimator {
    fn charge(&mut self, bytes: f64) -> Option<()> {
        self.left_bytes -= bytes;
        (self.left_bytes >= 0.0).then_some(())
    }

    fn measure(&mut self, node: &LogicalPlan) -> Option<Size> {
        use LogicalPlan::{
            Aggregate, EmptyRelation, Filter, Join, Limit, Projection, Sort, SubqueryAlias, Union,
            Values, Window,
        };
        let inputs = node.inputs().into_iter().map(|input| self.measure(input));
        let inputs = inputs.collect::<Option<Vec<Size>>>()?;
        let all = Size {
            rows: inputs.iter().map(|input| input.rows).sum(),
            bytes: inputs.iter().map(|input| input.bytes).sum(),
        };
        let mut size = match (node, &inputs[..]) {
            (LogicalPlan::TableScan(scan), _) => self.measure_scan(scan)?,
            (EmptyRelation(_) | Values(_), _) => Size { rows: 1.0, bytes: 0.0 },
            (Limit(_) | SubqueryAlias(_) | Union(_), _) => return Some(all),
            (Filter(_) | Projection(_), _) => all,
            (Aggregate(_) | Sort(_), _) => self.charge(all.rows * KEYED_ROW_BYTES).map(|()| all)?,
            // A frame may be computed anew for each row.
            (Window(_), _) if self.case == Case::Likely => {
                self.charge(all.rows * KEYED_ROW_BYTES).map(|()| all)?
            }
            (Join(join), &[left, right]) => {
                self.charge(all.rows * KEYED_ROW_BYTES)?;
                if self.case == Case::Likely && !join.on.is_empty() {
                    let rows = left.rows.max(right.rows);
                    Size { rows, bytes: rows * (left.row_bytes() + right.row_bytes()) }
                } else {
                    let bytes = left.bytes * right.rows + right.bytes * left.rows;
                    Size { rows: left.rows * right.rows + all.rows, bytes: bytes + all.bytes }
                }
            }
            _ => return None,
        };
        let input = size;
        let has_long_values = !node.schema().fields().iter().all(|it| is_short(it.data_type()));
        let adds_columns = matches!(node, Aggregate(_) | Projection(_) | Values(_) | Window(_));
        let measured = node.apply_expressions(|expr| {
            let Some(read_bytes) = self.measure_expr(expr, node, input) else {
                return Ok(TreeNodeRecursion::Stop);
            };
            if adds_columns && !matches!(unaliased(expr), Expr::Column(_)) {
                let long_bytes = if has_long_values { read_bytes } else { 0.0 };
                size.bytes += long_bytes.max(input.rows * OPERATION_BYTES);
            }
            Ok(TreeNodeRecursion::Continue)
        });
        if measured.ok()? == TreeNodeRecursion::Stop {
            return None;
        }
        if let Values(values) = node {
            size.rows = values.values.len() as f64;
        }
        self.charge(size.bytes).map(|()| size)
    }

    fn measure_scan(&self, scan: &TableScan) -> Option<Size> {
        let schema = scan.source.schema();
        let is_read = |idx: &usize| scan.projection.as_ref().is_none_or(|read| read.contains(idx));
        let columns = Vec::from_iter((0..schema.fields().len()).filter(is_read));
        if !columns.iter().all(|idx| has_known_size(schema.field(*idx).data_type())) {
            return None;
        }
        read_batches(provider_of(scan)?.as_ref(), |batches: &[&RecordBatch]| {
            let mut size = Size::default();
            for batch in batches {
                let arrays = columns.iter().filter_map(|idx| batch.columns().get(*idx));
                size.rows += batch.num_rows() as f64;
                size.bytes += arrays.map(|array| measure_array(array) as f64).sum::<f64>();
                if size.bytes > self.left_bytes {
                    return None;
                }
            }
            Some(size)
        })?
    }

    /// Returns the bytes that an expression of a node reads, to which its result is proportional.
    fn measure_expr(&mut self, expr: &Expr, node: &LogicalPlan, input: Size) -> Option<f64> {
        if matches!(unaliased(expr), Expr::Column(_)) {
            return Some(0.0);
        }
        let mut read_bytes = 0.0;
        let mut operation_count = 0.0;
        let mut factor = 1.0;
        let has_unknown = expr.exists(|part| {
            match part {
                Expr::Column(column) => read_bytes += measure_column(column, node, input),
                Expr::Literal(value, _) => read_bytes += input.rows * literal_bytes(value),
                _ => operation_count += 1.0,
            }
            let cost = self.find_cost(part);
            if cost == Some(Cost::Expensive) {
                factor += EXPENSIVE_FACTOR;
            }
            Ok(cost.is_none())
        });
        if has_unknown.ok()? {
            return None;
        }
        self.charge(factor * read_bytes + operation_count * input.rows * OPERATION_BYTES)?;
        Some(read_bytes)
    }

    /// The cost of one operation, without its operands.
    fn find_cost(&self, expr: &Expr) -> Option<Cost> {
        let likely_expensive = (self.case == Case::Likely).then_some(Cost::Expensive);
        let name = match expr {
            Expr::ScalarFunction(call) => call.name(),
            Expr::AggregateFunction(call) => call.func.name(),
            Expr::WindowFunction(call) => call.fun.name(),
            Expr::Like(like) if is_short_pattern(&like.pattern) => return Some(Cost::Expensive),
            Expr::Like(_) | Expr::SimilarTo(_) => return likely_expensive,
            Expr::BinaryExpr(binary) if matches_pattern(binary.op) => return likely_expensive,
            Expr::GroupingSet(_) | Expr::HigherOrderFunction(_) | Expr::Unnest(_) => return None,
            _ => return (!is_subquery(expr)).then_some(Cost::Cheap),
        };
        if !is_linear(name) {
            return if is_built_in(name) { likely_expensive } else { None };
        }
        Some(if has_property(name, Property::Expensive) { Cost::Expensive } else { Cost::Cheap })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cost {
    Cheap,
    Expensive,
}

/// String views may share their bytes, which an operator reads once for each row.
fn measure_array(array: &dyn Array) -> usize {
    let Some(strings) = array.as_string_view_opt() else {
        return array_bytes(array, Views::Copied);
    };
    let is_inline = strings.data_buffers().is_empty();
    strings.len() * VIEW_BYTES + if is_inline { 0 } else { array_bytes(array, Views::Copied) }
}

/// Whether [`array_bytes`] counts all that the values of a type represent.
fn has_known_size(data_type: &DataType) -> bool {
    use DataType::{Dictionary, FixedSizeBinary, LargeListView, ListView, RunEndEncoded, Union};
    match data_type {
        Dictionary(..) | FixedSizeBinary(_) | RunEndEncoded(..) | Union(..) => false,
        ListView(_) | LargeListView(_) => false,
        DataType::Map(entries, _) => has_known_size(entries.data_type()),
        DataType::Struct(fields) => fields.iter().all(|field| has_known_size(field.data_type())),
        other => list_item(other).is_none_or(|item| has_known_size(item.data_type())),
    }
}

/// A column of variable width may have all bytes of the input.
fn measure_column(column: &Column, node: &LogicalPlan, input: Size) -> f64 {
    let find_width = |plan: &LogicalPlan| {
        let idx = plan.schema().maybe_index_of_column(column)?;
        plan.schema().field(idx).data_type().primitive_width()
    };
    let width = node.inputs().into_iter().find_map(find_width);
    width.map_or(input.bytes, |width| input.rows * width as f64)
}

fn is_short(data_type: &DataType) -> bool {
    data_type.is_primitive() || matches!(data_type, DataType::Boolean | DataType::Null)
}

fn literal_bytes(value: &ScalarValue) -> f64 {
    value.size().saturating_sub(size_of::<ScalarValue>()) as f64
}

fn is_short_pattern(pattern: &Expr) -> bool {
    let text = pattern.as_literal().and_then(ScalarValue::try_as_str);
    text.is_some_and(|text| text.unwrap_or_default().len() <= PATTERN_LEN_MAX_BYTES)
}

fn matches_pattern(op: Operator) -> bool {
    use Operator::{
        ILikeMatch, LikeMatch, NotILikeMatch, NotLikeMatch, RegexIMatch, RegexMatch,
        RegexNotIMatch, RegexNotMatch,
    };
    matches!(op, RegexMatch | RegexIMatch | RegexNotMatch | RegexNotIMatch)
        || matches!(op, LikeMatch | ILikeMatch | NotLikeMatch | NotILikeMatch)
}

/// Marks the options with which a small plan is made.
#[derive(Debug, Clone)]
pub(crate) struct SmallPlan;

impl SmallPlan {
    pub(crate) fn is_set(options: &ConfigOptions) -> bool {
        options.extensions.get::<SmallPlan>().is_some()
    }
}

swath_common::carried_option!(SmallPlan, "swath_small_plan");

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{DictionaryArray, Int8Array, UInt32Array};
    use datafusion::arrow::compute::take;
    use datafusion::common::Result;
    use datafusion::prelude::SessionContext;
    use swath_testing::block_on;

    use super::*;

    #[test]
    fn a_plan_is_bounded_only_if_no_rows_can_make_it_long() -> Result<()> {
        let mut context = SessionContext::new();
        swath_functions::register(&mut context);
        let create = "CREATE TABLE t AS SELECT value AS n, 'x' || value AS s FROM range(5000)";
        block_on(context.sql(create))?;
        for (sql, expected) in [
            ("SELECT s FROM t WHERE n = 7", [true, true]),
            ("SELECT s, sum(n) FROM t WHERE s LIKE 'x%1_' GROUP BY s ORDER BY 2", [true, true]),
            ("SELECT a.n FROM t a JOIN t b ON a.s = b.s", [true, false]),
            ("SELECT sum(n) OVER (ORDER BY n) FROM t", [true, false]),
            ("SELECT repeat(s, n) FROM t", [true, false]),
            ("SELECT levenshtein(s, s) FROM t", [true, false]),
            ("SELECT s ~ s FROM t", [true, false]),
            ("SELECT a.n FROM t a JOIN t b ON a.n < b.n", [false, false]),
            ("SELECT * FROM range(3)", [false, false]),
        ] {
            let plan = block_on(context.sql(sql))?.into_optimized_plan()?;
            let found = [Case::Likely, Case::Worst].map(|case| fits(&plan, case, 64 << 20));
            assert_eq!(found, expected, "{sql}");
            assert!(!fits(&plan, Case::Likely, 1000), "{sql}");
        }
        Ok(())
    }

    #[test]
    fn a_shared_string_counts_for_each_row() -> Result<()> {
        let context = SessionContext::new();
        let string = ScalarValue::Utf8View(Some("x".repeat(10_000)));
        let one = string.to_array()?;
        let repeated = take(&one, &UInt32Array::from(vec![0; 10_000]), None)?;
        let encoded = DictionaryArray::new(Int8Array::from(vec![0; 10_000]), Arc::clone(&one));
        for (column, is_small) in [(one, true), (repeated, false), (Arc::new(encoded), false)] {
            let rows = context.read_batch(RecordBatch::try_from_iter([("s", column)])?)?;
            assert_eq!(fits(rows.logical_plan(), Case::Worst, 64 << 20), is_small);
        }
        Ok(())
    }
}
