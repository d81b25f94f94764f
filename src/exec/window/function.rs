//! Chooses the kernel for each of DataFusion's window expressions.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::ScalarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Literal;
use datafusion::physical_expr::window::{
    PlainAggregateWindowExpr, SlidingAggregateWindowExpr, StandardWindowExpr, WindowExpr,
};
use datafusion::physical_plan::windows::WindowUDFExpr;
use swath_functions::aggregate::moving::MovingAggregate;
use swath_functions::registry::{Property, has_property};
use swath_functions::window::general::GeneralWindow;
use swath_functions::window::navigation::{Navigation, Options};

use super::aggregate::Aggregate;
use super::collected::Collect;
use super::frame::{Bound, Frame};
use super::kernels::Ranking;
use super::sort;

#[derive(Debug)]
pub(super) enum Function {
    Ranking(Ranking),
    /// The nth row of the frame, counted from its end if `n` is negative. This also covers
    /// `first_value`, `last_value`, `lag` and `lead`.
    NthValue {
        value: Arc<dyn PhysicalExpr>,
        frame: Frame,
        n: i64,
        ignores_nulls: bool,
        default: ScalarValue,
    },
    Aggregate {
        aggregate: Aggregate,
        value: Arc<dyn PhysicalExpr>,
        frame: Frame,
    },
    Moving {
        aggregate: MovingAggregate,
        args: Vec<Arc<dyn PhysicalExpr>>,
        frame: Frame,
    },
    Collected {
        collect: Collect,
        value: Arc<dyn PhysicalExpr>,
        frame: Frame,
    },
    /// An aggregate that needs neither order nor frames.
    WholePartition(Box<AggregateFunctionExpr>),
    /// A general call, or one that DataFusion evaluates one partition at a time.
    Other(Arc<dyn WindowExpr>),
}

impl Function {
    /// Returns `None` if the function is better left to DataFusion's streaming operator.
    pub(super) fn new(
        expr: &Arc<dyn WindowExpr>,
        schema: &Schema,
        is_streamable: bool,
    ) -> Option<Function> {
        let kernel = window_function(expr.as_ref(), schema)
            .or_else(|| aggregate_function(expr.as_ref(), schema));
        if kernel.is_some() {
            return kernel;
        }
        // Running lists and strings of a partition have quadratic size.
        let field = expr.field().ok()?;
        let is_small = field.data_type().is_primitive() || *field.data_type() == DataType::Boolean;
        (is_small || !is_streamable).then(|| Function::Other(Arc::clone(expr)))
    }

    /// Whether the streaming evaluator would read a wide frame again for each row.
    pub(super) fn is_slow_to_stream(&self) -> bool {
        matches!(self, Function::Moving { aggregate, frame, .. } if aggregate.is_holistic() && !frame.is_narrow())
    }

    /// Its working memory, in columns. Some aggregates also keep, rank or number their values.
    pub(super) fn column_count(&self) -> usize {
        match self {
            Function::Moving { .. } | Function::Collected { .. } => 3,
            Function::WholePartition(call)
                if has_property(call.fun().name(), Property::Holistic) =>
            {
                3
            }
            _ => 1,
        }
    }

    pub(super) fn frame(&self) -> Option<&Frame> {
        match self {
            Function::NthValue { frame, .. }
            | Function::Aggregate { frame, .. }
            | Function::Moving { frame, .. }
            | Function::Collected { frame, .. } => Some(frame),
            Function::Ranking(_) | Function::WholePartition(_) | Function::Other(_) => None,
        }
    }
}

/// Whether this is an aggregate whose result can be as large as its frame.
pub(super) fn grows_with_frame(expr: &Arc<dyn WindowExpr>) -> bool {
    !expr.as_any().is::<StandardWindowExpr>()
        && expr.field().is_ok_and(|it| it.data_type().is_nested() || it.data_type().is_string())
}

/// Whether this is `row_number()` without partitions.
pub(super) fn counts_all_rows(expr: &Arc<dyn WindowExpr>) -> bool {
    expr.partition_by().is_empty()
        && find_call(expr.as_ref()).is_some_and(|call| call.fun().name() == "row_number")
}

/// The call of a window function that is not an aggregate.
pub(super) fn find_call(expr: &dyn WindowExpr) -> Option<&WindowUDFExpr> {
    let standard = expr.as_any().downcast_ref::<StandardWindowExpr>()?;
    standard.get_standard_func_expr().as_any().downcast_ref()
}

pub(super) fn is_literal(expr: &Arc<dyn PhysicalExpr>) -> bool {
    expr.is::<Literal>()
}

pub(super) fn window_function(expr: &dyn WindowExpr, schema: &Schema) -> Option<Function> {
    let call = find_call(expr)?;
    if let Some(general) = GeneralWindow::downcast(call.fun()) {
        return calendar_function(general, call.args(), expr, schema);
    }
    let Options { ignores_nulls, is_reversed } =
        Navigation::downcast(call.fun()).map(|function| function.options).unwrap_or_default();
    let direction: i64 = if is_reversed { -1 } else { 1 };

    let literal = |index: usize| Some(call.args().get(index)?.downcast_ref::<Literal>()?.value());
    let integer = |index: usize| -> Option<i64> {
        let value = literal(index).filter(|value| value.data_type().is_integer())?;
        let value = i64::try_from(value.cast_to(&DataType::Int64).ok()?).ok()?;
        (value != i64::MIN).then_some(value)
    };
    let result_type = expr.field().ok()?.data_type().clone();
    let nth_value = |frame: Frame, n: i64, default: Option<&ScalarValue>| {
        let value = expr.expressions().into_iter().next()?;
        let default = match default.filter(|default| !default.is_null()) {
            Some(default) => default.cast_to(&result_type).ok()?,
            None => ScalarValue::try_from(&result_type).ok()?,
        };
        let is_supported = n != 0
            && value.data_type(schema).ok()? == result_type
            && default.data_type() == result_type;
        is_supported.then_some(Function::NthValue { value, frame, n, ignores_nulls, default })
    };
    let shift = |sign: i64| {
        let offset = sign * direction * if call.args().len() > 1 { integer(1)? } else { 1 };
        let default = if call.args().len() > 2 { Some(literal(2)?) } else { None };
        let frame = match offset < 0 {
            true => Frame { start: Bound::Unbounded, end: Bound::Rows(-1) },
            false => Frame { start: Bound::Rows(1), end: Bound::Unbounded },
        };
        nth_value(frame, offset, default)
    };
    let ranking = match call.fun().name() {
        "row_number" => Ranking::RowNumber,
        "rank" => Ranking::Rank,
        "dense_rank" => Ranking::DenseRank,
        "percent_rank" => Ranking::PercentRank,
        "cume_dist" => Ranking::CumeDist,
        "ntile" => Ranking::Ntile(u32::try_from(integer(0)?).ok().filter(|count| *count > 0)?),
        "lag" => return shift(-1),
        "lead" => return shift(1),
        // Reversal exchanges these two functions.
        "first_value" => return nth_value(Frame::new(expr, schema)?, 1, None),
        "last_value" => return nth_value(Frame::new(expr, schema)?, -1, None),
        "nth_value" => return nth_value(Frame::new(expr, schema)?, direction * integer(1)?, None),
        _ => return None,
    };
    Some(Function::Ranking(ranking))
}

/// The kernel of a general call whose only special feature is a calendar interval as its offset.
fn calendar_function(
    general: &GeneralWindow,
    args: &[Arc<dyn PhysicalExpr>],
    expr: &dyn WindowExpr,
    schema: &Schema,
) -> Option<Function> {
    let ([filter, start, end, _, _, value], [key]) = (args, expr.order_by()) else {
        return None;
    };
    let [filter, start, end] =
        [filter, start, end].map(|arg| arg.downcast_ref::<Literal>().map(Literal::value));
    let (name, spec) = (general.function_name.as_str(), &general.spec);
    let is_plain = spec.order.is_empty()
        && !spec.is_distinct
        && *filter? == ScalarValue::Boolean(Some(true))
        && !is_literal(&key.expr)
        && matches!(key.expr.data_type(schema), Ok(DataType::Timestamp(..)));
    let frame = Frame::from_spec(spec, start?, end?).filter(|_| is_plain)?;
    let (value, result_type) = (Arc::clone(value), expr.field().ok()?.data_type().clone());
    let n = match name {
        "first_value" => 1,
        "last_value" => -1,
        _ => {
            let aggregate = Aggregate::new(name, &value.data_type(schema).ok()?, &result_type)?;
            return Some(Function::Aggregate { aggregate, value, frame });
        }
    };
    let default = ScalarValue::try_from(&result_type).ok()?;
    Some(Function::NthValue { value, frame, n, ignores_nulls: spec.ignores_nulls, default })
}

fn aggregate_function(expr: &dyn WindowExpr, schema: &Schema) -> Option<Function> {
    let call = match expr.as_any().downcast_ref::<PlainAggregateWindowExpr>() {
        Some(plain) => plain.get_aggregate_expr(),
        None => expr.as_any().downcast_ref::<SlidingAggregateWindowExpr>()?.get_aggregate_expr(),
    };
    let (name, frame) = (call.fun().name(), Frame::new(expr, schema)?);
    let is_whole = matches!(frame, Frame { start: Bound::Unbounded, end: Bound::Unbounded });
    let ignores_order =
        has_property(name, Property::OrderInsensitive) || has_property(name, Property::Holistic);
    if is_whole && !call.is_distinct() && ignores_order && call.groups_accumulator_supported() {
        return Some(Function::WholePartition(Box::new(call.clone())));
    }
    let args = call.expressions();
    let value_type = args.first()?.data_type(schema).ok()?;
    if let ([value], false) = (args.as_slice(), call.is_distinct())
        && let Some(aggregate) = Aggregate::new(name, &value_type, call.field().data_type())
    {
        return Some(Function::Aggregate { aggregate, value: Arc::clone(value), frame });
    }
    if let Some(collect) = Collect::new(call, &value_type) {
        return Some(Function::Collected { collect, value: Arc::clone(&args[0]), frame });
    }
    let aggregate = MovingAggregate::new(name, &args, &value_type, call.is_distinct())?;
    (!is_whole && sort::is_supported(&value_type)).then_some(Function::Moving {
        aggregate,
        args,
        frame,
    })
}
