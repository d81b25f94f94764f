//! Rejection of unsupported SQL: clauses that the parser accepts but that the planner would
//! silently ignore or misinterpret.
//!
//! Each check prevents a wrong result, and is removed once its clause works.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::expr::{AggregateFunction, Cast, TryCast};
use datafusion::logical_expr::{
    Expr as LogicalExpr, ExprSchemable, LogicalPlan, WindowFrame, WindowFrameBound,
    WindowFrameUnits,
};
use datafusion::sql::sqlparser::ast::{
    Cte, DataType as SqlType, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, GroupByExpr, Join, JoinConstraint, JoinOperator, ObjectName, OrderByKind,
    Query, Select, SetExpr, TableAlias, TableFactor, Value, Visitor,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_functions::errors::{require_cast, wrong_argument_type};
use swath_functions::operators;
use swath_functions::registry::{Property, has_property};
use swath_plan::inspect::schema_within;

use super::binder::CUBE_KEYS_MAX;
use super::desugar::to_char::unknown_pattern;
use super::statement::Statement;
use crate::ast::visit::{result, visit_relations, walk};
use crate::types::explicit_casts::DATE_HINT;

/// Checks the queries and expressions of a statement.
///
/// # Errors
/// When one has a clause that would be ignored.
pub fn check(statement: &Statement) -> Result<()> {
    result(walk(statement, &mut UnsupportedClauses))
}

/// Checks a plan for expressions that DataFusion would misinterpret.
///
/// # Errors
/// When there is such a comparison, sort key or call.
pub fn check_plan(plan: &LogicalPlan) -> Result<()> {
    let checked = plan.apply_deep(|node| {
        let schema = schema_within(node)?;
        let mut error = None;
        node.apply_expressions(|expr| {
            expr.apply(|part| {
                error = check_types(part, &schema).err();
                Ok(if error.is_some() {
                    TreeNodeRecursion::Stop
                } else {
                    TreeNodeRecursion::Continue
                })
            })
        })?;
        error.map_or(Ok(TreeNodeRecursion::Continue), |error| Err(error.into()))
    });
    checked.map(|_| ()).map_err(Error::from)
}

/// Checks the sizes and offsets that DataFusion accepts but cannot handle.
pub(crate) fn check_types(expr: &LogicalExpr, schema: &DFSchema) -> Result<()> {
    let type_of = |expr: &LogicalExpr| expr.get_type(schema).ok();
    match expr {
        LogicalExpr::Cast(Cast { field, .. }) | LogicalExpr::TryCast(TryCast { field, .. })
            if fixed_len(field.data_type()) > ITEMS_MAX =>
        {
            return Err(array_too_large());
        }
        LogicalExpr::ScalarFunction(call)
            if is_arrow_cast(call.name())
                && type_of(expr).is_some_and(|made| fixed_len(&made) > ITEMS_MAX) =>
        {
            return Err(array_too_large());
        }
        LogicalExpr::WindowFunction(call) if reaches_too_far(&call.params.window_frame) => {
            return Err(unsupported(
                "a window frame offset beyond the range of BIGINT",
                "use UNBOUNDED",
            ));
        }
        LogicalExpr::AggregateFunction(call) if has_too_many_centroids(call) => {
            let feature = format!("a t-digest with more than {ITEMS_MAX} centroids");
            return Err(unsupported(&feature, "for an exact result, use quantile_cont"));
        }
        // The lists would be cast to strings.
        LogicalExpr::ScalarFunction(call)
            if has_property(call.func.name(), Property::RejectsLists)
                && call
                    .args
                    .iter()
                    .any(|arg| type_of(arg).is_some_and(|given| given.is_list())) =>
        {
            let error = format!("`{}` requires string arguments, got a list", call.func.name());
            return Err(Error::sql(error).with_code(ErrorCode::DatatypeMismatch).hint(
                "for lists, use list_concat, list_reverse or len; \
                 to convert a list to a string, use array_to_string",
            ));
        }
        LogicalExpr::ScalarFunction(call) => {
            check_open_signature(call.name(), call.args.iter().filter_map(type_of))?;
        }
        LogicalExpr::WindowFunction(call)
            if call.params.window_frame.units == WindowFrameUnits::Range =>
        {
            let frame = &call.params.window_frame;
            for bound in [&frame.start_bound, &frame.end_bound] {
                let (WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset)) =
                    bound
                else {
                    continue;
                };
                let text = offset.try_as_str().flatten();
                let key = call.params.order_by.first().and_then(|key| type_of(&key.expr));
                if let (Some(text), Some(key)) = (text, key) {
                    check_offset(text, &key)?;
                }
            }
        }
        _ => {}
    }
    Ok(())
}

/// Checks the functions whose signatures accept any arguments, and which would fail on their first
/// row.
fn check_open_signature(name: &str, mut types: impl Iterator<Item = DataType>) -> Result<()> {
    match name {
        "age" => {
            let timestamp = DataType::Timestamp(TimeUnit::Microsecond, None);
            types.try_for_each(|given| require_cast(name, &given, &timestamp))
        }
        "array_concat" if types.next().is_none() => {
            let error = Error::sql(format!("`{name}` requires an argument"));
            Err(error.with_code(ErrorCode::UndefinedFunction))
        }
        "to_date" => match types.next().filter(DataType::is_numeric) {
            Some(given) => {
                Err(wrong_argument_type(name, "a string or a timestamp", &given).hint(DATE_HINT))
            }
            None => Ok(()),
        },
        "to_timestamp_seconds"
        | "to_timestamp_millis"
        | "to_timestamp_micros"
        | "to_timestamp_nanos" => {
            match types.skip(1).find(|given| !given.is_string() && !given.is_null()) {
                Some(given) => Err(wrong_argument_type(name, "strings as formats", &given)),
                None => Ok(()),
            }
        }
        _ => Ok(()),
    }
}

/// DataFusion allocates all items of an array or a sketch at once, without a memory reservation.
/// Limit (Functions): Items of a fixed-size array, or centroids of a t-digest
const ITEMS_MAX: i64 = 100_000;

fn fixed_len(data_type: &DataType) -> i64 {
    match data_type {
        DataType::FixedSizeList(item, len) => {
            fixed_len(item.data_type()).saturating_mul((*len).into())
        }
        _ => 1,
    }
}

fn reaches_too_far(frame: &WindowFrame) -> bool {
    [&frame.start_bound, &frame.end_bound].into_iter().any(|bound| {
        matches!(bound, WindowFrameBound::Following(ScalarValue::UInt64(Some(count))) if i64::try_from(*count).is_err())
    })
}

fn is_arrow_cast(name: &str) -> bool {
    ["arrow_cast", "arrow_try_cast"].contains(&name.trim_matches('"').to_lowercase().as_str())
}

/// Arrow parses the name of a type recursively, with one call for each parenthesis.
fn has_too_deep_type_name(function: &Function) -> bool {
    const BRACKETS_MAX: usize = 1000;
    let FunctionArguments::List(list) = &function.args else { return false };
    is_arrow_cast(&function.name.to_string())
        && list.args.last().is_some_and(|name| name.to_string().matches('(').count() > BRACKETS_MAX)
}

fn has_too_many_centroids(call: &AggregateFunction) -> bool {
    let last = call.params.args.last().and_then(LogicalExpr::as_literal);
    call.func.name().starts_with("approx_percentile_cont")
        && matches!(last, Some(ScalarValue::Int64(Some(count))) if *count > ITEMS_MAX)
}

/// Checks the offset of a RANGE frame. Over dates or timestamps, a number would be read as months.
fn check_offset(offset: &str, key: &DataType) -> Result<()> {
    let is_number = offset.trim().parse::<f64>().is_ok();
    match key {
        key if key.is_temporal() && is_number => Err(unsupported(
            &format!("RANGE {offset} PRECEDING or FOLLOWING over dates or timestamps"),
            "use an interval: RANGE BETWEEN INTERVAL '1 day' PRECEDING AND CURRENT ROW",
        )),
        key if key.is_string() => Err(unsupported(
            &format!("RANGE {offset} PRECEDING or FOLLOWING over strings"),
            "use ROWS to count rows, or GROUPS to count distinct strings",
        )),
        _ => Ok(()),
    }
}

fn array_too_large() -> Error {
    let feature = format!("a fixed-size array of more than {ITEMS_MAX} elements");
    unsupported(&feature, "use a list, which can have any length: INT[]")
}

fn unsupported(feature: &str, hint: &str) -> Error {
    Error::unsupported(feature).hint(hint)
}

struct UnsupportedClauses;

type Verdict = ControlFlow<Error>;

fn reject_if(condition: bool, feature: &str, hint: &str) -> Verdict {
    if condition {
        ControlFlow::Break(unsupported(feature, hint))
    } else {
        ControlFlow::Continue(())
    }
}

impl Visitor for UnsupportedClauses {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &Query) -> Verdict {
        let with = query.with.iter().filter(|with| with.recursive);
        reject_if(
            with.flat_map(|with| &with.cte_tables).any(is_limited_within_itself),
            "LIMIT inside a recursive CTE",
            "move it to the query that reads the CTE: SELECT * FROM r LIMIT 5",
        )?;
        if let Some(order_by) = &query.order_by {
            reject_if(order_by.interpolate.is_some(), "INTERPOLATE", "remove it")?;
            if let OrderByKind::Expressions(exprs) = &order_by.kind {
                let fills = exprs.iter().any(|expr| expr.with_fill.is_some());
                reject_if(fills, "WITH FILL", "join with generate_series")?;
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> Verdict {
        // The parser has removed the top-level INTO, which makes the statement a CREATE TABLE.
        if select.into.is_some() {
            return ControlFlow::Break(Error::sql("SELECT INTO is not allowed in a subquery"));
        }
        let is_bare = |join: &Join| {
            matches!(
                join.join_operator,
                JoinOperator::Join(JoinConstraint::None)
                    | JoinOperator::Inner(JoinConstraint::None)
                    | JoinOperator::Left(JoinConstraint::None)
                    | JoinOperator::LeftOuter(JoinConstraint::None)
                    | JoinOperator::Right(JoinConstraint::None)
                    | JoinOperator::RightOuter(JoinConstraint::None)
                    | JoinOperator::FullOuter(JoinConstraint::None)
            )
        };
        reject_if(
            select.from.iter().flat_map(|table| &table.joins).any(is_bare),
            "JOIN without ON or USING",
            "add a condition: JOIN u ON t.id = u.id; for all pairs, use CROSS JOIN",
        )?;
        let (GroupByExpr::Expressions(_, modifiers) | GroupByExpr::All(modifiers)) =
            &select.group_by;
        reject_if(
            !modifiers.is_empty(),
            "GROUPING SETS after the keys of GROUP BY",
            "use GROUP BY GROUPING SETS ((a), (b))",
        )?;
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> Verdict {
        match table {
            TableFactor::Table { alias, .. } | TableFactor::Derived { alias, .. } => {
                check_alias(alias.as_ref())
            }
            _ => ControlFlow::Continue(()),
        }
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> Verdict {
        match expr {
            Expr::AnyOp { compare_op, right, .. } | Expr::AllOp { compare_op, right, .. } => {
                reject_if(
                    matches!(right.as_ref(), Expr::Subquery(_)) && !operators::compares(compare_op),
                    &format!("{compare_op} with ANY or ALL of a subquery"),
                    "use EXISTS (SELECT 1 FROM ... WHERE ...)",
                )
            }
            // A number without a unit would mean months in some places, and nanoseconds in others.
            Expr::Interval(interval) if interval.leading_field.is_none() => {
                reject_if(has_no_unit(&interval.value), NO_UNIT, "add a unit: INTERVAL '1 second'")
            }
            Expr::Cast { expr, data_type: SqlType::Interval { .. }, .. } => {
                reject_if(has_no_unit(expr), NO_UNIT, "add a unit: INTERVAL '1 second'")
            }
            Expr::Function(function) if counts_all_once(function) => {
                ControlFlow::Break(unsupported(
                    "count(DISTINCT *)",
                    "use SELECT count(*) FROM (SELECT DISTINCT * FROM t)",
                ))
            }
            Expr::Function(function) if has_too_deep_type_name(function) => {
                ControlFlow::Break(unsupported("a type this complex", "cast its fields separately"))
            }
            Expr::Cube(groups) => reject_if(
                groups.len() > CUBE_KEYS_MAX,
                &format!("CUBE with more than {CUBE_KEYS_MAX} keys"),
                "list the combinations that you need in GROUPING SETS",
            ),
            // The pattern would be printed as literal text.
            Expr::Function(function) => match unknown_pattern(function) {
                Some(pattern) => ControlFlow::Break(unsupported(
                    &format!("`{pattern}` in a date/time format"),
                    "use strftime(t, '%d %b %Y'), or put literal text in double quotes",
                )),
                None => ControlFlow::Continue(()),
            },
            _ => ControlFlow::Continue(()),
        }
    }
}

/// Whether a recursive CTE has a LIMIT or FETCH around its own recursion, which would never end.
fn is_limited_within_itself(table: &Cte) -> bool {
    let names_itself = |name: &ObjectName| match name.to_string() {
        name if name.eq_ignore_ascii_case(&table.alias.name.value) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    (table.query.limit_clause.is_some() || table.query.fetch.is_some())
        && matches!(table.query.body.as_ref(), SetExpr::SetOperation { .. })
        && visit_relations(&table.query, names_itself).is_break()
}

const NO_UNIT: &str = "an interval without a unit";

fn has_no_unit(value: &Expr) -> bool {
    let Expr::Value(value) = value else { return false };
    if matches!(value.value, Value::Number(..)) {
        return true;
    }
    let text = value.value.clone().into_string();
    text.is_some_and(|text| text.trim().parse::<f64>().is_ok())
}

fn counts_all_once(function: &Function) -> bool {
    let FunctionArguments::List(list) = &function.args else { return false };
    list.duplicate_treatment == Some(DuplicateTreatment::Distinct)
        && matches!(list.args[..], [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)])
}

/// Rejects the join keywords of other engines that this parser reads as a table alias.
fn check_alias(alias: Option<&TableAlias>) -> Verdict {
    let Some(alias) = alias else { return ControlFlow::Continue(()) };
    let word = alias.name.value.to_uppercase();
    let is_join = alias.name.quote_style.is_none()
        && !alias.explicit
        && ["POSITIONAL", "ASOF", "SEMI", "ANTI", "ANY", "USING"].contains(&word.as_str());
    reject_if(is_join, &format!("{word} JOIN"), "to use the word as an alias, put AS before it")
}
