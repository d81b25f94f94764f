//! Finds how a bound plan compares the columns of PostgreSQL tables. Each table then decides
//! whether the result is the server's.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, Operator};
use swath_common::error::Result;
use swath_common::nested_types::element_of;
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_functions::json::unquote;
use swath_functions::registry::{Property, has_property};
use swath_plan::builders::columns_of;
use swath_plan::field_text::{Reach, ValueSource, call_parts, list_ordered_values, trace};
use swath_plan::inspect::any_node;
use swath_postgres::{PostgresTable, Use};
use swath_sql::locations::sources::Purpose;
use swath_sql::survey::Survey;

use super::{Destination, Planner};

/// A value, and the plans whose columns it may use.
type Operand<'a> = (&'a Expr, &'a [&'a LogicalPlan]);

/// A column of a PostgreSQL table.
type RemoteColumn = (Arc<dyn TableProvider>, usize);

/// SUMMARIZE and `diff` compare every column, and the user could not cast one in them.
pub(super) fn applies_to(planner: &Planner<'_>, survey: &Survey) -> bool {
    planner.inputs.sources.iter().any(|source| source.purpose == Purpose::Postgres)
        && !matches!(planner.destination, Destination::Summary)
        && survey.comparisons.is_empty()
}

/// Fails if the plan compares text where the server would compare values by other rules.
pub(super) fn check_comparisons(plan: &LogicalPlan) -> Result<()> {
    let has_own_rules = |node: &LogicalPlan| {
        let LogicalPlan::TableScan(scan) = node else { return Ok(false) };
        let table = source_as_provider(&scan.source)?;
        Ok(table.downcast_ref().is_some_and(PostgresTable::has_own_comparisons))
    };
    if any_node(plan, has_own_rules)? {
        plan.apply_deep(|node| {
            check_node(node)?;
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(())
}

fn check_node(node: &LogicalPlan) -> Result<()> {
    let inputs = &node.inputs()[..];
    let exprs = node.expressions();
    for value in list_ordered_values(node, &exprs) {
        check_use((value, inputs), Use::Order)?;
    }
    let all_columns = || inputs.iter().flat_map(|input| columns_of(input.schema())).collect();
    let keys: Vec<Expr> = match node {
        LogicalPlan::Aggregate(groups) => {
            grouping_set_to_exprlist(&groups.group_expr)?.into_iter().cloned().collect()
        }
        LogicalPlan::Distinct(Distinct::All(_)) => all_columns(),
        LogicalPlan::Distinct(Distinct::On(distinct)) => distinct.on_expr.clone(),
        _ => Vec::new(),
    };
    for key in &keys {
        check_group((key, inputs))?;
    }
    if let LogicalPlan::Join(join) = node {
        for (left, right) in &join.on {
            check_equality(&[(left, &inputs[..1]), (right, &inputs[1..])])?;
        }
    }
    for expr in &exprs {
        expr.apply(|part| {
            check_expr(part, inputs)?;
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(())
}

fn check_expr(expr: &Expr, inputs: &[&LogicalPlan]) -> Result<()> {
    use Operator::{Eq, IsDistinctFrom, IsNotDistinctFrom, NotEq};
    let equate = |values: Vec<&Expr>| {
        check_equality(&Vec::from_iter(values.into_iter().map(|value| (value, inputs))))
    };
    let equate_with_rows = |value: &Expr, rows: &LogicalPlan| {
        let columns = columns_of(rows.schema());
        let rows = [rows];
        let members = columns.iter().map(|column| (column, &rows[..]));
        check_equality(&Vec::from_iter(members.chain([(value, inputs)])))
    };
    let group = |values: &[Expr]| values.iter().try_for_each(|it| check_group((it, inputs)));
    match expr {
        Expr::BinaryExpr(both)
            if matches!(both.op, Eq | NotEq | IsDistinctFrom | IsNotDistinctFrom) =>
        {
            equate(vec![&both.left, &both.right])
        }
        Expr::InList(test) => equate(test.list.iter().chain([test.expr.as_ref()]).collect()),
        Expr::Case(case) if let Some(value) = &case.expr => {
            let tests = case.when_then_expr.iter().map(|(test, _)| test.as_ref());
            equate(tests.chain([value.as_ref()]).collect())
        }
        Expr::InSubquery(test) => equate_with_rows(&test.expr, &test.subquery.subquery),
        Expr::SetComparison(test) => equate_with_rows(&test.expr, &test.subquery.subquery),
        Expr::Like(test) if !test.case_insensitive => check_use((&test.expr, inputs), Use::Pattern),
        Expr::AggregateFunction(call) if call.params.distinct => group(&call.params.args),
        Expr::WindowFunction(call) if call.params.distinct => {
            group(&call.params.partition_by).and_then(|()| group(&call.params.args))
        }
        Expr::WindowFunction(call) => group(&call.params.partition_by),
        _ => match call_parts(expr) {
            Some((name, args))
                if has_property(name, Property::EquatesArguments)
                    || has_property(name, Property::SearchesList) =>
            {
                equate(args.iter().take(2).collect())
            }
            Some((name, args)) if has_property(name, Property::SortsItems) => group(args),
            _ => Ok(()),
        },
    }
}

/// Values that are compared with each other. Those of several columns are joined.
fn check_group(value: Operand<'_>) -> Result<()> {
    let sources = find_sources(value);
    let column_count = sources.iter().filter(|it| !matches!(it, ValueSource::Literal(_))).count();
    check_use(value, if column_count > 1 { Use::Join } else { Use::Group })
}

/// The values of each operand are compared with those of the others.
fn check_equality(operands: &[Operand<'_>]) -> Result<()> {
    let sources = Vec::from_iter(operands.iter().map(|operand| find_sources(*operand)));
    for (position, own) in sources.iter().enumerate() {
        for (table, column) in own.iter().filter_map(find_remote_column) {
            let others = sources.iter().enumerate().filter(|(other, _)| *other != position);
            for other in others.flat_map(|(_, sources)| sources) {
                let strings = match other {
                    ValueSource::Literal(value) => list_strings(value),
                    _ => {
                        report(&table, column, Use::Join)?;
                        continue;
                    }
                };
                strings.iter().try_for_each(|text| report(&table, column, Use::Literal(text)))?;
            }
        }
    }
    Ok(())
}

fn check_use(value: Operand<'_>, usage: Use<'_>) -> Result<()> {
    let sources = find_sources(value);
    let mut columns = sources.iter().filter_map(find_remote_column);
    columns.try_for_each(|(table, column)| report(&table, column, usage))
}

fn report(table: &Arc<dyn TableProvider>, column: usize, usage: Use<'_>) -> Result<()> {
    table.downcast_ref::<PostgresTable>().map_or(Ok(()), |table| table.check_use(column, usage))
}

fn find_sources<'a>((value, inputs): Operand<'a>) -> Vec<ValueSource<'a>> {
    // JSON is unquoted to be compared with a string.
    let value = match call_parts(value) {
        Some((unquote::NAME, [document])) => document,
        _ => value,
    };
    trace(value, inputs, &[], Reach::Contents).sources
}

fn find_remote_column(source: &ValueSource<'_>) -> Option<RemoteColumn> {
    let ValueSource::Column(scan, column) = source else { return None };
    let table = source_as_provider(&scan.source).ok()?;
    table.is::<PostgresTable>().then_some((table, *column))
}

/// The string of a literal, or those of a list.
fn list_strings(value: &ScalarValue) -> Vec<String> {
    if element_of(&value.data_type()).is_none() {
        return Vec::from_iter(value.try_as_str().flatten().map(str::to_string));
    }
    let lists = value.to_array().and_then(|list| ScalarValue::convert_array_to_scalar_vec(&list));
    lists.iter().flatten().flatten().flatten().flat_map(list_strings).collect()
}
