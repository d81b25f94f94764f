//! RANGE frames with offsets: the offset is applied exactly.
//!
//! DataFusion gives an offset the type of the sort key, which rounds 0.015 for DECIMAL(3,2) and
//! drops the hours of an interval for DATE. This rule widens the key until it holds the offset.
//!
//! DataFusion also assumes that the bounds of frames never move backwards. They do for calendar
//! intervals: a month before March 30 23:00 is later than a month before March 31 01:00, and a day
//! varies in length when clocks change. Such calls become calls of a [`GeneralWindow`].
//!
//! A bound that overflows becomes the edge of the partition in DataFusion, beyond the NULLs that
//! sort there. The same two remedies apply to BIGINT and to timestamps in nanoseconds.
//!
//! Runs before type coercion, while offsets are still strings.

use datafusion::arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType, IntervalMonthDayNano, TimeUnit,
};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions::core::expr_fn::r#struct;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, WindowFrame, WindowFrameBound, WindowFrameUnits, cast, lit,
};
use datafusion::optimizer::AnalyzerRule;
use swath_common::traverse::TraverseSubqueries;
use swath_functions::cast::table::decoded;
use swath_functions::comparison::keys::KeyFunction;
use swath_functions::datetime::nanos_per;
use swath_functions::operators::NANOS_PER_DAY;
use swath_functions::window::general::GeneralWindow;
use swath_functions::window::general::spec::{Bound, Exclude, Spec, Units};

use super::time_zones::is_utc;
use crate::with_expressions;

/// The rule.
#[derive(Debug)]
pub(crate) struct RangeFrames;

impl AnalyzerRule for RangeFrames {
    fn name(&self) -> &str {
        "range_frames"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_deep(|node| avoid_rejected_keys(node)?.transform_data(rewrite_window))
            .data()
    }
}

/// DataFusion rejects RANGE for some key types, even in the default frame. TIME values and
/// intervals become numbers. For the others, which have no offsets, GROUPS is the same frame.
fn avoid_rejected_keys(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    use DataType::{Duration, Interval, Time32, Time64};
    let LogicalPlan::Window(window) = &plan else { return Ok(Transformed::no(plan)) };
    let schema = window.input.schema().clone();
    let type_of = |key: &Expr| key.get_type(&schema).map(|data_type| decoded(&data_type).clone());
    let is_rejected =
        |key: DataType| key.is_nested() || key.is_binary() || matches!(key, Time32(_));
    with_expressions(plan, |mut expr| {
        let mut is_changed = false;
        if let Expr::WindowFunction(call) = &mut expr {
            for key in call.params.order_by.iter_mut().map(|key| &mut key.expr) {
                *key = match type_of(key) {
                    Ok(Duration(_) | Time64(_)) => cast(std::mem::take(key), DataType::Int64),
                    Ok(Interval(_)) => KeyFunction::Equality.call(vec![std::mem::take(key)]),
                    _ => continue,
                };
                is_changed = true;
            }
        }
        if let Expr::WindowFunction(call) = &mut expr
            && call.params.window_frame.units == WindowFrameUnits::Range
            && offsets_of(call).next().is_none()
            && let Some(key) = call.params.order_by.first()
            && type_of(&key.expr).is_ok_and(is_rejected)
        {
            call.params.window_frame.units = WindowFrameUnits::Groups;
            is_changed = true;
        }
        Ok(Transformed::new_transformed(expr, is_changed))
    })
}

fn rewrite_window(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Window(window) = &plan else { return Ok(Transformed::no(plan)) };
    // The offsets that apply to each sort key.
    let mut offsets: Vec<(Expr, Vec<String>)> = Vec::new();
    let (schema, mut may_reach_nulls) = (window.input.schema().clone(), false);
    for expr in &window.window_expr {
        let Expr::WindowFunction(call) = expr.clone().unalias_nested().data else { continue };
        let call_offsets: Vec<String> = offsets_of(&call).map(String::from).collect();
        let ([key], false) = (&call.params.order_by[..], call_offsets.is_empty()) else { continue };
        may_reach_nulls |= has_offset_towards_nulls(&call, &schema);
        match offsets.iter_mut().find(|(known, _)| *known == key.expr) {
            Some((_, all)) => all.extend(call_offsets),
            None => offsets.push((key.expr.clone(), call_offsets)),
        }
    }
    if offsets.is_empty() {
        return Ok(Transformed::no(plan));
    }
    let mut wider = Vec::new();
    for (key, offsets) in offsets {
        let key_type = key.get_type(&schema)?;
        let to = match key_type {
            DataType::Int64 if may_reach_nulls => decimal_for(20, 0, &offsets),
            _ => key_type_for(&key_type, &offsets),
        };
        wider.extend(to.filter(|to| *to != key_type).map(|to| (key, to)));
    }
    let rewritten = with_expressions(plan, |expr| {
        let Expr::WindowFunction(mut call) = expr else { return Ok(Transformed::no(expr)) };
        // The calls of one node must keep having the same keys.
        let sort_keys = call.params.order_by.iter_mut().map(|key| &mut key.expr);
        for key in call.params.partition_by.iter_mut().chain(sort_keys) {
            if let Some((_, to)) = wider.iter().find(|(known, _)| *known == *key) {
                *key = cast(std::mem::take(key), to.clone());
            }
        }
        let call = calendar_call(&call, &schema).map_or(call, Box::new);
        Ok(Transformed::yes(Expr::WindowFunction(call)))
    })?;
    rewritten.map_data(LogicalPlan::recompute_schema)
}

fn offset_of(bound: &WindowFrameBound) -> Option<&str> {
    match bound {
        WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => {
            offset.try_as_str().flatten()
        }
        WindowFrameBound::CurrentRow => None,
    }
}

fn offsets_of(call: &WindowFunction) -> impl Iterator<Item = &str> {
    let WindowFrame { units, start_bound, end_bound, .. } = &call.params.window_frame;
    let is_range = *units == WindowFrameUnits::Range;
    [start_bound, end_bound].into_iter().filter(move |_| is_range).filter_map(offset_of)
}

/// Whether an offset points to the end of the partition at which the key may have NULLs.
fn has_offset_towards_nulls(call: &WindowFunction, schema: &DFSchema) -> bool {
    let [key] = &call.params.order_by[..] else { return false };
    let WindowFrame { start_bound, end_bound, .. } = &call.params.window_frame;
    let mut bounds = [start_bound, end_bound].into_iter().filter(|it| offset_of(it).is_some());
    bounds.any(|bound| matches!(bound, WindowFrameBound::Preceding(_)) == key.nulls_first)
        && key.expr.nullable(schema).unwrap_or(true)
}

/// A type that holds the key plus or minus each offset exactly. Invalid offsets are left for type
/// coercion to report.
fn key_type_for(key: &DataType, offsets: &[String]) -> Option<DataType> {
    use DataType::{
        Date32, Date64, Decimal32, Decimal64, Decimal128, Decimal256, Timestamp, UInt64,
    };
    match key {
        Date32 | Date64 => {
            let is_days = intervals(offsets)?.iter().all(|by| by.nanoseconds % NANOS_PER_DAY == 0);
            if is_days { None } else { key_type_for(&Timestamp(TimeUnit::Second, None), offsets) }
        }
        Timestamp(key_unit, zone) => {
            let offsets = intervals(offsets)?;
            let holds = |unit: &TimeUnit| {
                offsets.iter().all(|by| i128::from(by.nanoseconds) % nanos_per(*unit) == 0)
            };
            let unit =
                [*key_unit, TimeUnit::Microsecond, TimeUnit::Nanosecond].into_iter().find(holds)?;
            Some(Timestamp(unit, zone.clone()))
        }
        Decimal32(precision, scale)
        | Decimal64(precision, scale)
        | Decimal128(precision, scale)
        | Decimal256(precision, scale) => decimal_for(*precision, *scale, offsets),
        // A bound must not overflow, or stop at zero.
        integer if integer.is_integer() => {
            let fits = *integer != UInt64 && offsets.iter().all(|by| by.parse::<i32>().is_ok());
            if fits { Some(DataType::Int64) } else { decimal_for(20, 0, offsets) }
        }
        _ => None,
    }
}

fn intervals(offsets: &[String]) -> Option<Vec<IntervalMonthDayNano>> {
    offsets.iter().map(|offset| parse_interval_month_day_nano(offset).ok()).collect()
}

/// The decimal type that holds the given one and the offsets.
fn decimal_for(precision: u8, scale: i8, offsets: &[String]) -> Option<DataType> {
    let (mut integer_digits, mut scale) =
        (i64::from(precision) - i64::from(scale), i64::from(scale));
    for offset in offsets {
        let (number, exponent) = offset.split_once(['e', 'E']).unwrap_or((offset, "0"));
        let exponent = i64::from(exponent.parse::<i16>().ok()?);
        let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
        integer_digits =
            integer_digits.max(integer.trim_start_matches('0').len() as i64 + exponent);
        scale = scale.max(fraction.trim_end_matches('0').len() as i64 - exponent);
    }
    let precision = u8::try_from(integer_digits + scale).ok()?;
    let scale = i8::try_from(scale).ok()?;
    match precision <= DECIMAL128_MAX_PRECISION {
        true => Some(DataType::Decimal128(precision, scale)),
        false => Some(DataType::Decimal256(precision.min(DECIMAL256_MAX_PRECISION), scale)),
    }
}

/// The general form of a call whose frames depend on the calendar, or may pass its end.
fn calendar_call(call: &WindowFunction, schema: &DFSchema) -> Option<WindowFunction> {
    let params = &call.params;
    let [key] = &params.order_by[..] else { return None };
    let Ok(DataType::Timestamp(unit, zone)) = key.expr.get_type(schema) else { return None };
    let has_clock_changes = zone.is_some_and(|zone| !is_utc(&zone));
    let mut offsets = offsets_of(call).filter_map(|by| parse_interval_month_day_nano(by).ok());
    let may_overflow = unit == TimeUnit::Nanosecond && has_offset_towards_nulls(call, schema);
    if !offsets.any(|by| may_overflow || by.months != 0 || by.days != 0 && has_clock_changes) {
        return None;
    }
    let translate = |bound: &WindowFrameBound| {
        let kind = match bound {
            WindowFrameBound::CurrentRow => Bound::CurrentRow,
            _ if bound.is_unbounded() => Bound::Unbounded,
            WindowFrameBound::Preceding(_) => Bound::Preceding,
            WindowFrameBound::Following(_) => Bound::Following,
        };
        let offset = offset_of(bound).map(parse_interval_month_day_nano).transpose().ok()?;
        Some((kind, lit(ScalarValue::IntervalMonthDayNano(offset))))
    };
    let (start, start_offset) = translate(&params.window_frame.start_bound)?;
    let (end, end_offset) = translate(&params.window_frame.end_bound)?;
    let spec = Spec {
        units: Units::Range,
        start,
        end,
        exclude: Exclude::NoOthers,
        is_descending: !key.asc,
        order: Vec::new(),
        is_distinct: params.distinct,
        ignores_nulls: params.null_treatment == Some(NullTreatment::IgnoreNulls),
    };
    let filter = params.filter.as_deref().cloned().unwrap_or(lit(true));
    let (keys, no_keys) = (r#struct(vec![key.expr.clone()]), lit(ScalarValue::Null));
    let mut args = vec![filter, start_offset, end_offset, keys, no_keys];
    args.extend(params.args.iter().cloned());
    let mut general = WindowFunction::new(GeneralWindow::from_function(&call.fun, spec)?, args);
    general.params.partition_by.clone_from(&params.partition_by);
    general.params.order_by.clone_from(&params.order_by);
    Some(general)
}
