//! Decides from its syntax how a window call is evaluated.
//!
//! DataFusion cannot express ORDER BY among the arguments, EXCLUDE, offsets that are not constant,
//! frames that start after their end, FILTER on a function that picks a row, and `fill`. Such a
//! call is [`general`]. Any other keeps DataFusion's form, which has faster operators.

use datafusion::arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause, FunctionArguments, OrderByExpr, Value, WindowFrame, WindowFrameBound,
    WindowFrameUnits, WindowSpec,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_functions::window::general::spec::{Bound, Direction, Exclude, Spec, Units};
use swath_functions::window::general::{self, Positional};

use super::build;
use super::inspect::{ignores_nulls, is_subquery, text_in};
use super::visit::has;
use crate::parser::markers::{EXCLUSION, is_marker};

pub(crate) enum WindowCall {
    /// DataFusion's form, with this frame.
    Standard(Option<WindowFrame>),
    /// The options and the arguments of a [`general::GeneralWindow`]. A wildcard is omitted.
    General { spec: Spec, leading: Vec<Expr>, args: Vec<Expr> },
}

/// Classifies a call of the function `name` over a window.
///
/// # Errors
/// When its frame or its clauses are invalid.
pub(crate) fn classify_window_call(
    function: &Function,
    window: &WindowSpec,
    name: &str,
    is_aggregate: bool,
) -> Result<WindowCall> {
    let mut frame = window.window_frame.clone();
    let exclude = frame.as_mut().map_or(Exclude::NoOthers, take_exclusion);
    let (positional, is_fill) = (Positional::from_name(name), name == general::FILL);
    let (args, mut order) = match split_arguments(&function.args) {
        Some(parts) => parts,
        None if exclude == Exclude::NoOthers => return Ok(WindowCall::Standard(frame)),
        None => {
            return Err(Error::unsupported(format!("EXCLUDE with these arguments of `{name}`")));
        }
    };
    let reads_frame = match positional {
        Some(positional) => positional.reads_frame() || !order.is_empty(),
        None => is_aggregate,
    };
    let is_unusual = |frame: &WindowFrame| {
        bounds(frame).into_iter().any(has_computed_offset) || may_be_inverted(frame)
    };
    let has_general_frame = exclude != Exclude::NoOthers || frame.as_ref().is_some_and(is_unusual);
    let offset = positional.and_then(|positional| args.get(positional.offset_position()?));
    let is_general = is_fill
        || reads_frame && (has_general_frame || !order.is_empty())
        || offset.is_some_and(may_vary)
        || positional.is_some_and(Positional::reads_frame) && function.filter.is_some();
    if !is_general {
        return Ok(WindowCall::Standard(frame.filter(|_| !has_general_frame)));
    }

    let is_distinct = matches!(&function.args, FunctionArguments::List(list)
        if list.duplicate_treatment == Some(DuplicateTreatment::Distinct));
    if is_distinct && (is_fill || positional.is_some()) || !reads_frame && function.filter.is_some()
    {
        return Err(Error::sql(format!("`{name}` is not an aggregate function"))
            .with_code(ErrorCode::GroupingError)
            .hint("DISTINCT and FILTER require an aggregate function"));
    }
    if is_fill && order.is_empty() {
        order.clone_from(&window.order_by);
    }
    let (frame, exclude) = match reads_frame {
        true => (frame.unwrap_or_default(), exclude),
        false => (whole_partition(), Exclude::NoOthers),
    };
    let [(start, start_value), (end, end_value)] = translate_bounds(&frame, &window.order_by)?;
    let spec = Spec {
        units: match frame.units {
            WindowFrameUnits::Rows => Units::Rows,
            WindowFrameUnits::Range => Units::Range,
            WindowFrameUnits::Groups => Units::Groups,
        },
        start,
        end,
        exclude,
        is_descending: window.order_by.first().is_some_and(|key| direction(key).descending),
        order: order.iter().map(direction).collect(),
        is_distinct,
        ignores_nulls: ignores_nulls(function),
    };
    let filter = function.filter.as_deref().cloned().unwrap_or_else(|| build::boolean(true));
    let keys = if spec.needs_keys() { pack(&window.order_by) } else { build::null() };
    let leading = vec![filter, start_value, end_value, keys, pack(&order)];
    Ok(WindowCall::General { spec, leading, args })
}

/// The arguments other than a wildcard, and their ORDER BY. `None` if the call has anything else.
fn split_arguments(args: &FunctionArguments) -> Option<(Vec<Expr>, Vec<OrderByExpr>)> {
    let FunctionArguments::List(list) = args else { return None };
    let (mut values, mut order) = (Vec::new(), Vec::new());
    for arg in &list.args {
        match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => values.push(value.clone()),
            FunctionArg::Unnamed(
                FunctionArgExpr::Wildcard | FunctionArgExpr::QualifiedWildcard(_),
            ) if list.args.len() == 1 => {}
            _ => return None,
        }
    }
    for clause in &list.clauses {
        match clause {
            FunctionArgumentClause::OrderBy(keys) => order.extend(keys.iter().cloned()),
            FunctionArgumentClause::IgnoreOrRespectNulls(_) => {}
            _ => return None,
        }
    }
    Some((values, order))
}

/// Restores the last bound of a frame, in which the parser has stored an EXCLUDE clause.
fn take_exclusion(frame: &mut WindowFrame) -> Exclude {
    let last = frame.end_bound.as_mut().unwrap_or(&mut frame.start_bound);
    let Some((bound, exclude)) = read_exclusion(last) else { return Exclude::NoOthers };
    *last = bound;
    exclude
}

fn read_exclusion(bound: &WindowFrameBound) -> Option<(WindowFrameBound, Exclude)> {
    let Some(Expr::Function(marker)) = offset_of(bound) else { return None };
    let (mut args, _) =
        split_arguments(&marker.args).filter(|_| is_marker(&marker.name.to_string(), EXCLUSION))?;
    let words = args.pop()?;
    let (kind, excluded) = text_in(&words)?.split_once(" EXCLUDE ")?;
    let offset = args.pop().map(Box::new);
    let bound = match kind {
        "CURRENT ROW" => WindowFrameBound::CurrentRow,
        _ if kind.ends_with("PRECEDING") => WindowFrameBound::Preceding(offset),
        _ => WindowFrameBound::Following(offset),
    };
    let exclude = match excluded {
        "CURRENT ROW" => Exclude::CurrentRow,
        "GROUP" => Exclude::Group,
        "TIES" => Exclude::Ties,
        _ => Exclude::NoOthers,
    };
    Some((bound, exclude))
}

fn bounds(frame: &WindowFrame) -> [&WindowFrameBound; 2] {
    static CURRENT_ROW: WindowFrameBound = WindowFrameBound::CurrentRow;
    [&frame.start_bound, frame.end_bound.as_ref().unwrap_or(&CURRENT_ROW)]
}

fn offset_of(bound: &WindowFrameBound) -> Option<&Expr> {
    match bound {
        WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => {
            offset.as_deref()
        }
        WindowFrameBound::CurrentRow => None,
    }
}

fn has_computed_offset(bound: &WindowFrameBound) -> bool {
    match offset_of(bound) {
        None => false,
        // Whether `1 month -30 days` is negative depends on the row.
        Some(offset @ (Expr::Value(_) | Expr::Interval(_))) => {
            offset_parts(offset).is_some_and(|parts| parts.iter().any(|part| *part < 0.0))
        }
        // A negative literal is rejected during planning.
        Some(Expr::UnaryOp { expr, .. }) => !matches!(**expr, Expr::Value(_)),
        Some(_) => true,
    }
}

/// Whether literal offsets can put the start of a frame after its end, which makes it empty.
fn may_be_inverted(frame: &WindowFrame) -> bool {
    use WindowFrameBound::{Following, Preceding};
    let ([Preceding(Some(far)), Preceding(Some(near))]
    | [Following(Some(near)), Following(Some(far))]) = bounds(frame)
    else {
        return false;
    };
    let (Some(near), Some(far)) = (offset_parts(near), offset_parts(far)) else { return false };
    near.into_iter().zip(far).any(|(near, far)| near > far)
}

/// The months, days and nanoseconds of a literal offset. A number counts days, as it does for
/// dates.
fn offset_parts(offset: &Expr) -> Option<[f64; 3]> {
    let text = match offset {
        Expr::Interval(interval) => match &interval.leading_field {
            Some(unit) => format!("{} {unit}", text_in(&interval.value)?),
            None => text_in(&interval.value)?.to_string(),
        },
        Expr::Value(literal) => match &literal.value {
            Value::Number(digits, _) => return Some([0.0, digits.parse().ok()?, 0.0]),
            other => build::text_of(other)?.to_string(),
        },
        _ => return None,
    };
    let interval = parse_interval_month_day_nano(&text).ok()?;
    Some([interval.months.into(), interval.days.into(), interval.nanoseconds as f64])
}

/// Whether constant folding may leave something other than a literal.
fn may_vary(expr: &Expr) -> bool {
    has(expr, |part| {
        matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Function(_))
            || is_subquery(part)
    })
}

/// The kind of each bound, with its offset or, in a RANGE frame, its boundary value.
fn translate_bounds(frame: &WindowFrame, keys: &[OrderByExpr]) -> Result<[(Bound, Expr); 2]> {
    use WindowFrameBound::{CurrentRow, Following, Preceding};
    let invalid = |problem: &str| Error::sql(format!("invalid window frame: {problem}"));
    let translate = |bound: &WindowFrameBound| -> Result<(Bound, Expr)> {
        let (kind, offset) = match bound {
            CurrentRow => return Ok((Bound::CurrentRow, build::null())),
            Preceding(None) | Following(None) => return Ok((Bound::Unbounded, build::null())),
            Preceding(Some(offset)) => (Bound::Preceding, build::nested((**offset).clone())),
            Following(Some(offset)) => (Bound::Following, build::nested((**offset).clone())),
        };
        if frame.units != WindowFrameUnits::Range {
            return Ok((kind, build::cast(offset, DataType::BigInt(None))));
        }
        let [key] = keys else {
            return Err(invalid("RANGE with an offset requires exactly one ORDER BY key"));
        };
        let is_larger = (kind == Bound::Following) != direction(key).descending;
        let operator = if is_larger { BinaryOperator::Plus } else { BinaryOperator::Minus };
        Ok((kind, build::binary(build::nested(key.expr.clone()), operator, offset)))
    };
    match bounds(frame) {
        [Following(None), _] => Err(invalid("it cannot start at UNBOUNDED FOLLOWING")),
        [_, Preceding(None)] => Err(invalid("it cannot end at UNBOUNDED PRECEDING")),
        [start, end] => Ok([translate(start)?, translate(end)?]),
    }
}

fn whole_partition() -> WindowFrame {
    WindowFrame {
        units: WindowFrameUnits::Rows,
        start_bound: WindowFrameBound::Preceding(None),
        end_bound: Some(WindowFrameBound::Following(None)),
    }
}

fn direction(key: &OrderByExpr) -> Direction {
    Direction {
        descending: key.options.asc == Some(false),
        nulls_first: key.options.nulls_first == Some(true),
    }
}

/// Sort keys as one argument.
fn pack(keys: &[OrderByExpr]) -> Expr {
    match keys {
        [] => build::null(),
        _ => build::call("struct", keys.iter().map(|key| key.expr.clone())),
    }
}
