//! The condition of a range join, split into equality keys, indexed inequalities and a residual
//! filter.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::utils::normalize_float_zero;
use datafusion::common::{JoinSide, JoinType, NullEquality, Result};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{PhysicalExpr, conjunction_opt, split_conjunction};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::utils::{ColumnIndex, JoinFilter, build_join_schema};
use datafusion::physical_plan::joins::{HashJoinExec, JoinOnRef, NestedLoopJoinExec};
use swath_common::comparison_key::sort_key;
use swath_common::traverse::Traverse;

use super::band::parse_band;
use crate::expr::accelerate;
use crate::expr::conjunction::holds;
use crate::remap_columns;

type Expr = Arc<dyn PhysicalExpr>;

/// What a range join computes. The left input is the build side and the right one the probe side.
#[derive(Debug)]
pub struct JoinSpec {
    pub join_type: JoinType,
    pub(crate) null_equality: NullEquality,
    /// The equality keys, as pairs of a build and a probe expression.
    pub(crate) on: Vec<(Expr, Expr)>,
    /// One or two. The index is sorted by the first.
    pub(super) inequalities: Vec<Inequality>,
    /// The whole filter, for batches in which the index may find too many pairs.
    pub filter: JoinFilter,
    /// The conjuncts that the index does not decide.
    pub(super) residual: Option<JoinFilter>,
    pub(crate) columns: Vec<ColumnIndex>,
    pub(super) schema: SchemaRef,
    pub(super) build_schema: SchemaRef,
}

/// `build <= probe` or one of its variants, optionally `OR` a guard on one of the sides.
#[derive(Debug, Clone)]
pub(super) struct Inequality {
    pub(super) build: Operand,
    pub(super) probe: Operand,
    /// `>` or `>=`, which are `<` and `<=` in descending order.
    pub(super) is_descending: bool,
    pub(super) is_strict: bool,
}

/// One side of an inequality, over the columns of its input.
#[derive(Debug, Clone)]
pub(super) struct Operand {
    pub(super) value: Expr,
    /// Where this is true, the inequality holds whatever the values: an open-ended interval.
    pub(super) guard: Option<Expr>,
}

impl Operand {
    fn accelerate(&mut self, input: &SchemaRef) -> Result<()> {
        for expr in std::iter::once(&mut self.value).chain(&mut self.guard) {
            *expr = accelerate(expr, input)?;
        }
        Ok(())
    }

    /// The values, and the rows for which the guard is true.
    pub(super) fn evaluate(
        &self,
        batch: &RecordBatch,
    ) -> Result<(ArrayRef, Option<BooleanBuffer>)> {
        let guard = self.guard.as_ref().map(|guard| holds(guard, batch)).transpose()?;
        Ok((comparable_values(&self.value, batch)?, guard))
    }
}

/// Evaluates an expression, with 0.0 for -0.0 as in DataFusion's comparisons.
fn comparable_values(expr: &Expr, batch: &RecordBatch) -> Result<ArrayRef> {
    Ok(normalize_float_zero(&expr.evaluate(batch)?.into_array(batch.num_rows())?))
}

impl JoinSpec {
    /// Describes one of DataFusion's joins, if it has an inequality that can be indexed.
    ///
    /// # Errors
    /// When its expressions cannot be rebuilt.
    pub fn from_join(plan: &Arc<dyn ExecutionPlan>) -> Result<Option<Self>> {
        if let Some(join) = plan.downcast_ref::<HashJoinExec>() {
            let filter = join.filter().filter(|_| !join.null_aware);
            let projection = join.projection.as_deref();
            Self::new(plan, join.join_type, join.on(), join.null_equality, filter, projection)
        } else if let Some(join) = plan.downcast_ref::<NestedLoopJoinExec>() {
            let (nulls, projection) = (NullEquality::NullEqualsNothing, join.projection());
            Self::new(plan, *join.join_type(), &[], nulls, join.filter(), projection.as_deref())
        } else {
            Ok(None)
        }
    }

    fn new(
        plan: &Arc<dyn ExecutionPlan>,
        join_type: JoinType,
        on: JoinOnRef<'_>,
        null_equality: NullEquality,
        filter: Option<&JoinFilter>,
        projection: Option<&[usize]>,
    ) -> Result<Option<Self>> {
        let (Some(filter), &[build, probe]) = (filter, &plan.children()[..]) else {
            return Ok(None);
        };
        let (build, probe) = (build.schema(), probe.schema());
        let common_type = |left: &Expr, right: &Expr| {
            left.data_type(&build)
                .ok()
                .filter(|operand_type| right.data_type(&probe).is_ok_and(|it| it == *operand_type))
        };
        let can_compare = |left: &Expr, right: &Expr| {
            common_type(left, right).is_some_and(|operand_type| is_supported(&operand_type))
        };
        let has_supported_keys = on.iter().all(|(left, right)| {
            common_type(left, right).is_some_and(|operand_type| {
                is_supported(&operand_type)
                    || operand_type.is_list()
                    || matches!(operand_type, DataType::Struct(_))
            })
        });
        if !has_supported_keys || is_volatile(filter.expression()) {
            return Ok(None);
        }
        let conjuncts = split_conjunction(filter.expression());
        let candidates: Vec<(usize, Inequality)> = (conjuncts.iter().enumerate())
            .filter_map(|(idx, conjunct)| Some((idx, parse_inequality(conjunct, filter)?)))
            .filter(|(_, found)| can_compare(&found.build.value, &found.probe.value))
            .collect();
        let (mut indexed, mut inequalities): (Vec<usize>, Vec<Inequality>) =
            choose_inequalities(candidates).into_iter().unzip();
        if inequalities.len() < 2
            && let Some(band) = conjuncts.iter().find_map(|it| parse_band(it, filter))
        {
            (indexed, inequalities) = (Vec::new(), band);
        }
        if inequalities.is_empty() {
            return Ok(None);
        }
        for inequality in &mut inequalities {
            inequality.build.accelerate(&build)?;
            inequality.probe.accelerate(&probe)?;
        }
        let fast_key = |(left, right): &(Expr, Expr)| {
            Ok((accelerate(left, &build)?, accelerate(right, &probe)?))
        };
        let on = on.iter().map(fast_key).collect::<Result<_>>()?;
        let others = conjuncts.iter().enumerate().filter(|(idx, _)| !indexed.contains(idx));
        let residual = conjunction_opt(others.map(|(_, conjunct)| Arc::clone(conjunct)));
        let (_, columns) = build_join_schema(&build, &probe, &join_type);
        let columns = match projection {
            Some(projection) => projection.iter().map(|idx| columns[*idx].clone()).collect(),
            None => columns,
        };
        Ok(Some(JoinSpec {
            join_type,
            null_equality,
            on,
            inequalities,
            filter: narrow_filter(filter.expression(), filter)?,
            residual: residual.map(|residual| narrow_filter(&residual, filter)).transpose()?,
            columns,
            schema: plan.schema(),
            build_schema: build,
        }))
    }

    /// Whether two inequalities are indexed, as for an interval.
    pub fn has_two_bounds(&self) -> bool {
        self.inequalities.len() == 2
    }

    /// The equality keys of one side.
    pub fn key_exprs(&self, side: JoinSide) -> impl Iterator<Item = &Expr> {
        self.on.iter().map(move |(build, probe)| if side == JoinSide::Left { build } else { probe })
    }

    /// The values of the equality keys. Lists and structs become byte strings.
    pub(super) fn keys(&self, side: JoinSide, batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
        let values = self.key_exprs(side).map(|key| comparable_values(key, batch));
        values
            .map(|keys| {
                keys.and_then(|keys| match keys.data_type().is_nested() {
                    true => sort_key(&keys),
                    false => Ok(keys),
                })
            })
            .collect()
    }
}

/// Whether the values of a type can be hashed and sorted as they are.
fn is_supported(data_type: &DataType) -> bool {
    match data_type {
        DataType::Dictionary(_, values) => values.is_string(),
        DataType::Null | DataType::RunEndEncoded(..) => false,
        other => !other.is_nested(),
    }
}

/// Picks up to two inequalities, preferably the two ends of an interval.
fn choose_inequalities(candidates: Vec<(usize, Inequality)>) -> Vec<(usize, Inequality)> {
    let rank = |first: &Inequality, second: &Inequality| {
        let are_opposite = first.is_descending != second.is_descending;
        let shares_operand =
            first.build.value.eq(&second.build.value) || first.probe.value.eq(&second.probe.value);
        (!are_opposite, are_opposite != shares_operand)
    };
    let count = candidates.len();
    let pairs = (0..count).flat_map(|first| (first + 1..count).map(move |second| (first, second)));
    match pairs.min_by_key(|&(first, second)| rank(&candidates[first].1, &candidates[second].1)) {
        Some((first, second)) => vec![candidates[first].clone(), candidates[second].clone()],
        None => candidates,
    }
}

fn parse_inequality(conjunct: &Expr, filter: &JoinFilter) -> Option<Inequality> {
    let binary = conjunct.downcast_ref::<BinaryExpr>()?;
    let (left, right) = (over_input(binary.left(), filter), over_input(binary.right(), filter));
    let (op, build, probe) = match (*binary.op(), left, right) {
        (Operator::Or, Some(guard), None) => {
            return add_guard(parse_inequality(binary.right(), filter)?, guard);
        }
        (Operator::Or, None, Some(guard)) => {
            return add_guard(parse_inequality(binary.left(), filter)?, guard);
        }
        (op, Some((JoinSide::Left, build)), Some((JoinSide::Right, probe))) => (op, build, probe),
        (op, Some((JoinSide::Right, probe)), Some((JoinSide::Left, build))) => {
            (op.swap()?, build, probe)
        }
        _ => return None,
    };
    let (is_descending, is_strict) = match op {
        Operator::LtEq => (false, false),
        Operator::Lt => (false, true),
        Operator::GtEq => (true, false),
        Operator::Gt => (true, true),
        _ => return None,
    };
    let operand = |value| Operand { value, guard: None };
    Some(Inequality { build: operand(build), probe: operand(probe), is_descending, is_strict })
}

fn add_guard(mut inequality: Inequality, (side, guard): (JoinSide, Expr)) -> Option<Inequality> {
    let operand =
        if side == JoinSide::Left { &mut inequality.build } else { &mut inequality.probe };
    operand.guard.replace(guard).is_none().then_some(inequality)
}

/// Rewrites part of a filter over the columns of an input, if it uses exactly one of the inputs.
pub(crate) fn over_input(expr: &Expr, filter: &JoinFilter) -> Option<(JoinSide, Expr)> {
    let source = |column: &Column| filter.column_indices().get(column.index());
    let columns = collect_columns(expr);
    let side = source(columns.iter().next()?)?.side;
    if !columns.iter().all(|column| source(column).is_some_and(|source| source.side == side)) {
        return None;
    }
    let renumber = |expr: Expr| {
        let column = expr.downcast_ref::<Column>();
        let column = column.and_then(|old| Some(Column::new(old.name(), source(old)?.index)));
        Ok(match column {
            Some(column) => Transformed::yes(Arc::new(column) as Expr),
            None => Transformed::no(expr),
        })
    };
    Some((side, Arc::clone(expr).transform_up(renumber).data().ok()?))
}

/// Part of a filter as a filter of its own, with only the columns that it uses.
fn narrow_filter(predicate: &Expr, filter: &JoinFilter) -> Result<JoinFilter> {
    let mut used: Vec<usize> = collect_columns(predicate).iter().map(Column::index).collect();
    used.sort_unstable();
    used.dedup();
    // The planner marks some columns of outer joins as NOT NULL.
    let fields = used.iter().map(|idx| filter.schema().field(*idx).clone().with_nullable(true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let sources = used.iter().map(|idx| filter.column_indices()[*idx].clone()).collect();
    Ok(JoinFilter::new(accelerate(&remap_columns(predicate, &used)?, &schema)?, sources, schema))
}
