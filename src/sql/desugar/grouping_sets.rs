//! Grouping sets: expands ROLLUP, CUBE and nested forms into plain GROUPING SETS, and GROUP BY ALL
//! into ordinals where DataFusion would resolve it incorrectly.

use datafusion::sql::sqlparser::ast::{
    DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr, Select,
    SelectItem, Value,
};

use super::Rewriter;
use super::syntax::{aliased, expr_of, is_aggregate, is_window, position, unparenthesized};
use crate::sql::ast::build;
use crate::sql::ast::visit::has_own;

/// The groups of a CUBE whose sets are spelled out; more are refused.
pub(crate) const CUBED_MAX: usize = 12;

impl Rewriter<'_> {
    /// Spells out GROUP BY ALL, by the places of its items, where HAVING may name them by their aliases, or
    /// the planner would group by a window.
    pub(crate) fn expand_group_by_all(&self, select: &mut Select) {
        let is_all =
            matches!(&select.group_by, GroupByExpr::All(modifiers) if modifiers.is_empty());
        let has_window = |item| expr_of(item).is_some_and(|expr| has_own(expr, is_window));
        if !is_all || select.having.is_none() && !select.projection.iter().any(has_window) {
            return;
        }
        let mut places = Vec::new();
        for (idx, item) in select.projection.iter().enumerate() {
            let (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = item
            else {
                return;
            };
            let is_group = !matches!(expr, Expr::Value(_))
                && !has_own(expr, |expr| {
                    is_window(expr) || is_aggregate(expr, self.lookups.is_aggregate)
                });
            places.extend(is_group.then(|| build::number(idx + 1)));
        }
        select.group_by = GroupByExpr::Expressions(places, Vec::new());
    }

    /// Replaces a GROUP BY key that is the alias of a number by a constant, because the planner
    /// would take the number for a position. A column of that name takes precedence.
    pub(super) fn resolve_constant_keys(&self, select: &mut Select) {
        let GroupByExpr::Expressions(keys, _) = &select.group_by else { return };
        let is_number = |mut value: &Expr| {
            while let Expr::Nested(inner) | Expr::UnaryOp { expr: inner, .. } = value {
                value = inner;
            }
            matches!(value, Expr::Value(value) if matches!(value.value, Value::Number(..)))
        };
        let is_constant: Vec<bool> = keys
            .iter()
            .map(|key| {
                matches!(unparenthesized(key), Expr::Identifier(name)
                    if aliased(&select.projection, &name.value).is_some_and(is_number)
                        && !self.is_column(&name.value, select))
            })
            .collect();
        let GroupByExpr::Expressions(keys, _) = &mut select.group_by else { return };
        for (key, _) in keys.iter_mut().zip(is_constant).filter(|(_, is_constant)| *is_constant) {
            *key = build::cast(build::number(0), DataType::BigInt(None));
        }
    }
}

/// `GROUP BY (a, b)` as `GROUP BY a, b`. The empty list `()` is a grouping set.
pub(super) fn flatten_keys(select: &mut Select) {
    fn flatten(key: Expr) -> Vec<Expr> {
        match key {
            Expr::Tuple(keys) if !keys.is_empty() => keys.into_iter().flat_map(flatten).collect(),
            Expr::Nested(inner) if matches!(unparenthesized(&inner), Expr::Tuple(_)) => {
                flatten(*inner)
            }
            key => vec![key],
        }
    }
    if let GroupByExpr::Expressions(keys, _) = &mut select.group_by {
        *keys = std::mem::take(keys).into_iter().flat_map(flatten).collect();
    }
}

/// Spells out the sets that the planner does not know.
pub(crate) fn expand_grouping_sets(select: &mut Select) {
    let GroupByExpr::Expressions(keys, _) = &mut select.group_by else { return };
    // What a number within the sets stands for.
    let item = |key: &Expr| expr_of(select.projection.get(position(key)?)?).cloned();
    for key in keys {
        let sets = match &*key {
            Expr::Rollup(groups) => rolled_up(groups),
            Expr::Cube(groups) if groups.len() <= CUBED_MAX => cubed(groups),
            Expr::GroupingSets(sets) => sets.iter().flat_map(|set| within(set)).collect(),
            Expr::Tuple(none) if none.is_empty() => vec![Vec::new()],
            _ => continue,
        };
        let placed = |key: Expr| item(&key).unwrap_or(key);
        let sets = sets.into_iter().map(|set| set.into_iter().map(placed).collect());
        *key = Expr::GroupingSets(sets.collect());
    }
}

/// The sets of `ROLLUP(a, b)`: from all groups to none.
fn rolled_up(groups: &[Vec<Expr>]) -> Vec<Vec<Expr>> {
    (0..=groups.len()).rev().map(|count| groups[..count].concat()).collect()
}

/// The sets of `CUBE(a, b)`: each choice of groups.
fn cubed(groups: &[Vec<Expr>]) -> Vec<Vec<Expr>> {
    let chosen = |choice: usize| {
        let chosen = groups.iter().enumerate().filter(|(at, _)| choice >> at & 1 == 1);
        chosen.flat_map(|(_, group)| group.clone()).collect()
    };
    (0..1_usize << groups.len()).rev().map(chosen).collect()
}

/// The sets that one of GROUPING SETS stands for.
fn within(set: &[Expr]) -> Vec<Vec<Expr>> {
    let spelled = match set {
        [Expr::Rollup(groups)] => Some(rolled_up(groups)),
        [Expr::Cube(groups)] if groups.len() <= CUBED_MAX => Some(cubed(groups)),
        [Expr::Function(Function { name, args: FunctionArguments::List(list), .. })] => {
            let groups: Option<Vec<Vec<Expr>>> = list
                .args
                .iter()
                .map(|arg| match arg {
                    FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Tuple(group))) => {
                        Some(group.clone())
                    }
                    FunctionArg::Unnamed(FunctionArgExpr::Expr(key)) => Some(vec![key.clone()]),
                    _ => None,
                })
                .collect();
            match (name.to_string().to_lowercase().as_str(), groups) {
                ("rollup", Some(groups)) => Some(rolled_up(&groups)),
                ("cube", Some(groups)) if groups.len() <= CUBED_MAX => Some(cubed(&groups)),
                _ => None,
            }
        }
        _ => None,
    };
    spelled.unwrap_or_else(|| vec![set.to_vec()])
}
