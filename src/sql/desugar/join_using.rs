//! JOIN ... USING and NATURAL JOIN as joins with ON. A merged column takes its value from the side
//! that has the row, and its unqualified name is not ambiguous.
//!
//! ```text
//! SELECT id, * FROM t FULL JOIN u USING (id)
//!   SELECT coalesce(t.id, u.id) AS id, ... FROM t FULL JOIN u ON t.id = u.id
//! ```

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Join, JoinConstraint, JoinOperator, Query, Select, SelectItem, SetExpr,
    TableFactor, TableWithJoins, VisitMut, VisitorMut,
};

use super::syntax::factors;
use super::wildcard::{self, ExpandedColumn};
use super::{Rewriter, has, joins};
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::walk_mut;
use crate::sql::binder::identifiers::constraint_of;

/// A column that stands for those of several tables.
pub(crate) struct Merged {
    name: String,
    expr: Expr,
    /// The tables whose columns it stands for.
    tables: Vec<Ident>,
}

/// A table and its columns.
struct Side {
    name: Ident,
    columns: Vec<String>,
}

impl Side {
    fn column(&self, name: &str) -> Option<Expr> {
        let own = self.columns.iter().find(|column| column.eq_ignore_ascii_case(name))?;
        Some(Expr::CompoundIdentifier(vec![self.name.clone(), build::name(own)]))
    }
}

impl Rewriter<'_> {
    /// Writes such joins with conditions, and what their columns stand for in the place of these.
    pub(crate) fn rewrite_using_joins(&self, select: &mut Select) -> Result<Vec<Merged>> {
        let merges = |join: &Join| {
            let constraint = constraint_of(&mut join.clone()).cloned();
            matches!(constraint, Some(JoinConstraint::Using(_) | JoinConstraint::Natural))
        };
        let mut merging =
            select.from.iter().flat_map(|table| &table.joins).filter(|join| merges(join));
        let is_ours = merging.next().is_some();
        if !is_ours || select.from.iter().any(|table| !has_names(table)) {
            return Ok(Vec::new());
        }
        let (mut merged, mut all) = (Vec::new(), Vec::new());
        for table in &mut select.from {
            let (mut own, sides) = self.chain(table)?;
            // A merged column stands where the first table has it.
            let mut shown: Vec<String> = Vec::new();
            for (side, column) in
                sides.iter().flat_map(|side| side.columns.iter().map(move |column| (side, column)))
            {
                match find(&own, column).filter(|found| found.tables.contains(&side.name)) {
                    Some(found) if !shown.contains(&found.name) => {
                        shown.push(found.name.clone());
                        all.push(ExpandedColumn::new(None, found.name.clone(), found.expr.clone()));
                    }
                    Some(_) => {}
                    None => {
                        all.extend(side.column(column).map(|expr| {
                            ExpandedColumn::new(Some(&side.name), column.clone(), expr)
                        }))
                    }
                }
            }
            merged.append(&mut own);
        }
        let mut items = Vec::new();
        for item in std::mem::take(&mut select.projection) {
            match item {
                item if matches!(item, SelectItem::Wildcard(_))
                    || wildcard::names_columns(&item) =>
                {
                    items.extend(wildcard::expand_item(item, &all)?);
                }
                SelectItem::UnnamedExpr(Expr::Identifier(name)) => {
                    items.push(match find(&merged, &name.value) {
                        Some(found) => {
                            SelectItem::ExprWithAlias { expr: found.expr.clone(), alias: name }
                        }
                        None => SelectItem::UnnamedExpr(Expr::Identifier(name)),
                    });
                }
                other => items.push(other),
            }
        }
        select.projection = items;
        self.put_merged(select, &merged);
        Ok(merged)
    }

    /// The columns that the joins of a table merge, and the tables.
    fn chain(&self, table: &mut TableWithJoins) -> Result<(Vec<Merged>, Vec<Side>)> {
        let mut merged: Vec<Merged> = Vec::new();
        let mut sides = vec![self.side(&table.relation)?];
        for join in &mut table.joins {
            let right = self.side(&join.relation)?;
            use JoinOperator::{
                FullOuter, LeftAnti, LeftSemi, Right, RightAnti, RightOuter, RightSemi,
            };
            let hides_left = matches!(join.join_operator, RightSemi(_) | RightAnti(_));
            let hides_right = matches!(join.join_operator, LeftSemi(_) | LeftAnti(_));
            let is_right = hides_left || matches!(join.join_operator, Right(_) | RightOuter(_));
            let is_full = matches!(join.join_operator, FullOuter(_));
            let Some(constraint) = constraint_of(join) else {
                sides.push(right);
                continue;
            };
            let names: Vec<String> = match constraint {
                JoinConstraint::Using(names) => names
                    .iter()
                    .filter_map(|name| Some(name.0.last()?.as_ident()?.value.clone()))
                    .collect(),
                JoinConstraint::Natural => {
                    let mut names: Vec<String> = Vec::new();
                    for column in sides.iter().flat_map(|side| &side.columns) {
                        let is_new = !names.iter().any(|name| name.eq_ignore_ascii_case(column));
                        if is_new && right.column(column).is_some() {
                            names.push(column.clone());
                        }
                    }
                    names
                }
                _ => Vec::new(),
            };
            let mut conditions = Vec::new();
            for name in &names {
                let known = find(&merged, name);
                let own = known.map(|found| found.expr.clone());
                let own = own.or_else(|| sides.iter().find_map(|side| side.column(name)));
                let mut tables = known.map(|found| found.tables.clone()).unwrap_or_else(|| {
                    let first = sides.iter().find(|side| side.column(name).is_some());
                    first.map(|side| side.name.clone()).into_iter().collect()
                });
                tables.push(right.name.clone());
                let (Some(own), Some(other)) = (own, right.column(name)) else {
                    let error = format!(
                        "column `{name}` in USING does not exist on both sides of the join"
                    );
                    return Err(Error::sql(error)
                        .with_code(ErrorCode::UndefinedColumn)
                        .hint("to join columns with different names: ON a.x = b.y"));
                };
                conditions.push(build::eq(own.clone(), other.clone()));
                let expr = match (is_right, is_full) {
                    (true, _) => other,
                    (_, true) => build::call("coalesce", [own, other]),
                    _ => own,
                };
                match merged.iter_mut().find(|merged| merged.name.eq_ignore_ascii_case(name)) {
                    Some(found) => (found.expr, found.tables) = (expr, tables),
                    None => merged.push(Merged { name: name.clone(), expr, tables }),
                }
            }
            if !conditions.is_empty() || matches!(constraint, JoinConstraint::Natural) {
                *constraint = JoinConstraint::On(build::conjunction(conditions));
            }
            if hides_left {
                sides.clear();
            }
            if !hides_right {
                sides.push(right);
            }
        }
        Ok((merged, sides))
    }

    /// Puts what merged columns stand for in their place, also in subqueries without a column of the name.
    pub(crate) fn put_merged(&self, part: &mut impl VisitMut, merged: &[Merged]) {
        if !merged.is_empty() {
            let (around, is_apart) = (Vec::new(), false);
            let _ = walk_mut(part, &mut Putter { rewriter: self, merged, around, is_apart });
        }
    }

    fn side(&self, table: &TableFactor) -> Result<Side> {
        let name = joins::name_of(table).ok_or_else(|| {
            Error::sql("USING or NATURAL with a RIGHT or FULL JOIN requires named tables")
                .hint("give each table an alias, or use ON a.id = b.id")
        })?;
        Ok(Side { name, columns: self.columns_of_table(table)? })
    }
}

/// The merged column of a name.
fn find<'a>(merged: &'a [Merged], name: &str) -> Option<&'a Merged> {
    merged.iter().find(|merged| merged.name.eq_ignore_ascii_case(name))
}

/// Whether a join keeps rows of its right side that have no partner.
fn fills_left(join: &Join) -> bool {
    use JoinOperator::{FullOuter, Right, RightOuter};
    matches!(join.join_operator, Right(_) | RightOuter(_) | FullOuter(_))
}

/// Whether all tables have names, or one of them must.
fn has_names(table: &TableWithJoins) -> bool {
    let mut factors = factors(std::slice::from_ref(table));
    factors.all(|table| joins::name_of(table).is_some()) || table.joins.iter().any(fills_left)
}

/// Puts what merged columns stand for in their place.
struct Putter<'a> {
    rewriter: &'a Rewriter<'a>,
    merged: &'a [Merged],
    /// The columns that queries around have of their own; `None` if that is not known.
    around: Vec<Option<Vec<String>>>,
    /// Whether this is within a table of the FROM, which sees none of the others.
    is_apart: bool,
}

/// The names that a SELECT gives to its items.
fn aliases(select: &Select) -> impl Iterator<Item = String> {
    select.projection.iter().filter_map(|item| match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
        _ => None,
    })
}

impl VisitorMut for Putter<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let has_name = has(query, |expr| match expr {
            Expr::Identifier(name) => find(self.merged, &name.value).is_some(),
            _ => false,
        });
        self.around.push(match (has_name, query.body.as_ref()) {
            (true, SetExpr::Select(select)) if query.with.is_none() => {
                let columns = self.rewriter.columns_of(select).ok();
                columns.map(|columns| columns.into_iter().chain(aliases(select)).collect())
            }
            _ => None,
        });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.around.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        self.is_apart |= self.around.is_empty() && is_apart(table);
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        self.is_apart &= !(self.around.is_empty() && is_apart(table));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if !self.is_apart
            && let Expr::Identifier(name) = &*expr
            && let Some(found) = find(self.merged, &name.value)
        {
            let is_own = |columns: &Option<Vec<String>>| {
                let is_it = |column: &String| column.eq_ignore_ascii_case(&name.value);
                columns.as_ref().is_none_or(|columns| columns.iter().any(is_it))
            };
            if !self.around.iter().any(is_own) {
                *expr = found.expr.clone();
            }
        }
        ControlFlow::Continue(())
    }
}

fn is_apart(table: &TableFactor) -> bool {
    matches!(table, TableFactor::Derived { lateral: false, .. })
}
