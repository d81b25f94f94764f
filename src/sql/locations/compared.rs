//! The calls of `diff` that compare two locations, whose files are then read alike.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, Query, SelectItem, SetExpr, TableFactor, TableWithJoins,
    VisitorMut,
};

use crate::ast::build;
use crate::ast::inspect::{positional, unparenthesized};
use crate::ast::visit::walk_mut;
use crate::parser::markers::DIFF;
use crate::statement::Statement;

/// The two sides of one call, after its locations have been replaced by tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    pub tables: [String; 2],
    /// Whether both sides select all columns.
    pub has_all_columns: bool,
}

/// Puts a column before the key of a comparison, if it has one.
pub fn extend_key(statement: &mut Statement, comparison: &Comparison, column: &str) {
    struct Extender<'a>(&'a Comparison, &'a str);
    impl VisitorMut for Extender<'_> {
        type Break = ();
        fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
            if as_comparison(table).as_ref() == Some(self.0)
                && let TableFactor::Table { args: Some(call), .. } = table
                && let Some(FunctionArg::Named { arg: FunctionArgExpr::Expr(key), .. }) =
                    call.args.get_mut(2)
            {
                let names = match unparenthesized(key) {
                    Expr::Array(list) => list.elem.clone(),
                    one => vec![one.clone()],
                };
                let added = build::text(self.1);
                if !names.contains(&added) {
                    *key = build::array([added].into_iter().chain(names));
                }
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk_mut(statement, &mut Extender(comparison, column));
}

/// The sides of a call, if each passes on the columns of one table.
pub(crate) fn as_comparison(table: &TableFactor) -> Option<Comparison> {
    let TableFactor::Table { name, args: Some(call), .. } = table else { return None };
    if name.0.first()?.as_ident()?.value != DIFF {
        return None;
    }
    let mut has_all_columns = true;
    let mut side = |position: usize| match positional(call.args.get(position)?)? {
        Expr::Subquery(query) => find_only_table(query, &mut has_all_columns),
        _ => None,
    };
    let tables = [side(0)?, side(1)?];
    Some(Comparison { tables, has_all_columns })
}

fn find_only_table(query: &Query, has_all_columns: &mut bool) -> Option<String> {
    let SetExpr::Select(select) = query.body.as_ref() else { return None };
    let [TableWithJoins { relation, joins }] = &select.from[..] else { return None };
    let is_wildcard = |item: &SelectItem| matches!(item, SelectItem::Wildcard(_));
    let is_column =
        |item: &SelectItem| matches!(item, SelectItem::UnnamedExpr(Expr::Identifier(_)));
    if !joins.is_empty() || !select.projection.iter().all(|it| is_wildcard(it) || is_column(it)) {
        return None;
    }
    *has_all_columns &= select.projection.iter().all(is_wildcard);
    match relation {
        TableFactor::Table { name, args: None, .. } => {
            Some(name.0.last()?.as_ident()?.value.clone())
        }
        TableFactor::Derived { subquery, .. } => find_only_table(subquery, has_all_columns),
        _ => None,
    }
}
