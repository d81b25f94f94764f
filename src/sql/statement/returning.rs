//! RETURNING, as a query over the rows that a statement has changed.

use std::convert::Infallible;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, OutputClause, Query, SelectItem, Statement, TableFactor,
};

use super::leading_with::skip_with;
use crate::sql::ast::build;
use crate::sql::ast::visit::change_own;

pub(crate) fn returned_items(statement: &Statement) -> Option<&[SelectItem]> {
    match skip_with(statement) {
        Statement::Delete(delete) => delete.returning.as_deref(),
        Statement::Insert(insert) => insert.returning.as_deref(),
        Statement::Update(update) => update.returning.as_deref(),
        Statement::Merge(merge) => match merge.output.as_ref()? {
            OutputClause::Returning { select_items, .. } => Some(select_items),
            OutputClause::Output { .. } => None,
        },
        _ => None,
    }
}

/// The query for the result of a statement. `action` replaces `merge_action`.
pub(crate) fn returning_query(
    statement: &Statement,
    rows: TableFactor,
    action: &Expr,
) -> Option<Query> {
    const MERGE_ACTION: &str = "merge_action";
    let is_action = |expr: &Expr| matches!(expr, Expr::Identifier(name) if name.value.eq_ignore_ascii_case(MERGE_ACTION));
    let mut items = returned_items(statement)?.to_vec();
    for item in items.iter_mut().filter(|_| matches!(statement, Statement::Merge(_))) {
        if matches!(item, SelectItem::UnnamedExpr(expr) if is_action(expr)) {
            *item = build::item(action.clone(), Ident::new(MERGE_ACTION));
        }
        let Ok(()) = change_own::<Infallible>(item, |expr| {
            if is_action(expr) {
                expr.clone_from(action);
            }
            Ok(())
        });
    }
    Some(build::select_from(items, rows))
}
