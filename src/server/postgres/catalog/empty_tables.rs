//! Propagation of empty relations on the syntax tree.
//!
//! There are no triggers, rules or policies, so their tables are empty. Clients query
//! them with functions and types that only PostgreSQL has. A SELECT that provably returns no rows is
//! therefore replaced by one that needs none of those.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::LazyLock;

use datafusion::execution::SessionStateDefaults;
use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, BinaryOperator, DataType, Expr, GroupByExpr, Ident, JoinOperator, Query,
    Select, SelectItem, SetExpr, SetOperator, TableFactor, TableWithJoins, Value, Visit, Visitor,
};

use super::definitions::is_empty_table;
use super::syntax::{cast, column_name, last_part};

/// Replaces a SELECT without rows. Its subqueries have been simplified already.
pub(super) fn simplify_select(select: &mut Select) {
    let name = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(expr) => Some(Ident::with_quote('"', column_name(expr))),
        SelectItem::ExprWithAlias { alias, .. } => Some(alias.clone()),
        _ => None,
    };
    let names = select.projection.iter().map(name).collect::<Option<Vec<Ident>>>();
    let Some(names) = names.filter(|_| is_empty_select(select)) else { return };
    let null = |alias| SelectItem::ExprWithAlias { expr: Expr::value(Value::Null), alias };
    select.projection = names.into_iter().map(null).collect();
    select.selection = Some(Expr::value(Value::Boolean(false)));
    select.group_by = GroupByExpr::Expressions(Vec::new(), Vec::new());
    (select.from, select.having, select.distinct) = (Vec::new(), None, None);
}

pub(super) fn simplify_query(query: &mut Query) {
    if is_empty(&query.body) {
        query.order_by = None;
    }
}

pub(super) fn simplify_expr(expr: &mut Expr) {
    if let Expr::Case { operand: None, conditions, .. } = expr {
        let never_taken = conditions.iter_mut().filter(|when| is_about_user_type(&when.condition));
        for when in never_taken {
            // A list stays a list, because clients search it. They know `oid[]` without asking.
            let is_list = when.result.to_string().to_lowercase().starts_with("(select array_agg");
            let list = DataType::Array(ArrayElemTypeDef::SquareBracket(
                Box::new(DataType::Custom(Ident::new("UINTEGER").into(), Vec::new())),
                None,
            ));
            let null = Expr::value(Value::Null);
            when.result = if is_list { cast(null, list) } else { null };
        }
    }
    let value = match &*expr {
        Expr::Subquery(query) if is_empty(&query.body) => Value::Null,
        Expr::Exists { subquery, negated } | Expr::InSubquery { subquery, negated, .. }
            if is_empty(&subquery.body) =>
        {
            Value::Boolean(*negated)
        }
        _ => return,
    };
    *expr = Expr::value(value);
}

/// Whether a condition holds only for a composite type, a domain or an enum, of which there are none.
fn is_about_user_type(condition: &Expr) -> bool {
    matches!(condition, Expr::BinaryOp { left, op: BinaryOperator::Eq, right }
        if column_name(left) == "typtype" && ["'c'", "'d'", "'e'"].contains(&right.to_string().as_str()))
}

fn is_empty(body: &SetExpr) -> bool {
    match body {
        SetExpr::Select(select) => is_empty_select(select),
        SetExpr::Query(query) => is_empty(&query.body),
        SetExpr::SetOperation { op, left, right, .. } => {
            is_empty(left) && (*op != SetOperator::Union || is_empty(right))
        }
        _ => false,
    }
}

fn is_empty_select(select: &Select) -> bool {
    let has_no_input = select.from.iter().any(is_empty_join)
        || matches!(&select.selection, Some(Expr::Value(value)) if value.value == Value::Boolean(false));
    let is_plain_key = |key: &Expr| {
        !matches!(key, Expr::Rollup(_) | Expr::Cube(_) | Expr::GroupingSets(_) | Expr::Tuple(_))
    };
    // An aggregation without keys gives one row for no input.
    let gives_total = match &select.group_by {
        GroupByExpr::Expressions(keys, _) if keys.iter().any(is_plain_key) => false,
        GroupByExpr::Expressions(keys, _) if keys.is_empty() => {
            select.having.is_some()
                || select.projection.visit(&mut Aggregates { depth: 0 }).is_break()
        }
        _ => true,
    };
    has_no_input && !gives_total
}

fn is_empty_join(from: &TableWithJoins) -> bool {
    from.joins.iter().fold(is_empty_factor(&from.relation), |left, join| {
        let right = is_empty_factor(&join.relation);
        match join.join_operator {
            JoinOperator::Join(_) | JoinOperator::Inner(_) | JoinOperator::CrossJoin(_) => {
                left || right
            }
            JoinOperator::Left(_) | JoinOperator::LeftOuter(_) => left,
            JoinOperator::Right(_) | JoinOperator::RightOuter(_) => right,
            _ => left && right,
        }
    })
}

fn is_empty_factor(factor: &TableFactor) -> bool {
    match factor {
        TableFactor::Table { name, args: None, .. } => is_empty_table(&last_part(name)),
        TableFactor::Derived { subquery, .. } => is_empty(&subquery.body),
        TableFactor::NestedJoin { table_with_joins, .. } => is_empty_join(table_with_joins),
        _ => false,
    }
}

/// Breaks at a call of an aggregate function outside of subqueries.
struct Aggregates {
    depth: usize,
}

impl Visitor for Aggregates {
    type Break = ();

    fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        static NAMES: LazyLock<HashSet<String>> = LazyLock::new(|| {
            let functions = SessionStateDefaults::default_aggregate_functions();
            let names = functions.iter().map(|function| function.name());
            let aliases =
                functions.iter().flat_map(|function| function.aliases()).map(String::as_str);
            names.chain(aliases).chain(["every", "any_value", "mode"]).map(String::from).collect()
        });
        let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
        let name = last_part(&call.name);
        match self.depth == 0
            && call.over.is_none()
            && (name.ends_with("_agg") || NAMES.contains(&name))
        {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}
