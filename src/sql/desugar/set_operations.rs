//! EXCEPT ALL and INTERSECT ALL (bag semantics). DataFusion plans them as joins that ignore
//! duplicates, so equal rows are numbered, which makes plain EXCEPT and INTERSECT give the right
//! counts.
//!
//! ```text
//! SELECT x FROM t EXCEPT ALL SELECT y FROM u
//!   SELECT x FROM (SELECT x, row_number() OVER (PARTITION BY x) AS n FROM t
//!                  EXCEPT SELECT y, row_number() OVER (PARTITION BY y) FROM u)
//! ```

use std::collections::HashSet;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, SelectItem, SetExpr, SetOperator, SetQuantifier,
};

use super::Rewriter;
use super::aliases::new_name;
use super::joins::HIDDEN;
use crate::common::error::Result;
use crate::sql::ast::build;

impl Rewriter<'_> {
    /// Rewrites all set operations of a query that count equal rows.
    pub(crate) fn rewrite_bag_operations(&self, body: &mut SetExpr) -> Result<()> {
        let SetExpr::SetOperation { op, set_quantifier, left, right } = body else {
            return Ok(());
        };
        self.rewrite_bag_operations(left)?;
        self.rewrite_bag_operations(right)?;
        let counts =
            matches!(op, SetOperator::Except | SetOperator::Intersect | SetOperator::Minus)
                && *set_quantifier == SetQuantifier::All;
        if !counts {
            return Ok(());
        }
        let names = self.columns_of_query(build::query(left.as_ref().clone()))?;
        let hidden = |name: &str| Ident::new(format!("{HIDDEN}{name}"));
        let columns: Vec<Ident> =
            (0..names.len()).map(|number| hidden(&format!("column{number}"))).collect();
        let all = || columns.iter().cloned().map(Expr::Identifier);
        let numbered = |side: &SetExpr, name: &str| {
            let number = build::item(build::row_number(all().collect(), Vec::new()), hidden("row"));
            let alias = build::alias_with_columns(hidden(name), columns.clone());
            let side = build::derived(build::query(side.clone()), Some(alias));
            let items = all().map(SelectItem::UnnamedExpr).chain([number]);
            SetExpr::Select(Box::new(build::select(items, [side])))
        };
        let mut seen = HashSet::new();
        let items = names.iter().zip(all()).map(|(name, column)| {
            build::item(column, new_name(name, &mut seen).unwrap_or_else(|| build::name(name)))
        });
        let op = if *op == SetOperator::Minus { SetOperator::Except } else { *op };
        let (left, right) = (numbered(left, "side1"), numbered(right, "side2"));
        let rows = build::query(build::set_operation(left, op, SetQuantifier::None, right));
        let rows = build::derived(rows, Some(build::alias(hidden("rows"))));
        *body = *build::select_from(items, rows).body;
        Ok(())
    }
}
