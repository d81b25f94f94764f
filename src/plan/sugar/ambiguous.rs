//! Names that several tables of a subquery have. DataFusion (55) takes them for columns of the query around it.

use datafusion::sql::sqlparser::ast::{Expr, JoinConstraint, Select};

use super::own::has_own;
use super::{Rewriter, factors, using};
use crate::error::{Error, Result};
use crate::plan::names::constraint_of;

impl Rewriter<'_> {
    /// Refuses such a name, as it is refused where there is no query around.
    pub(super) fn check_ambiguous(&self, select: &mut Select) -> Result<()> {
        if self.inner_depth == 0 || factors(&select.from).count() < 2 {
            return Ok(());
        }
        let (mut names, mut parameters) = (Vec::new(), Vec::new());
        let mut note = |expr: &Expr, aliases: &[String]| {
            match expr {
                Expr::Identifier(name) if !aliases.contains(&name.value) => {
                    names.push(match name.quote_style {
                        Some(_) => name.value.clone(),
                        None => name.value.to_lowercase(),
                    })
                }
                Expr::Lambda(lambda) => {
                    parameters.extend(lambda.params.iter().map(|one| one.name.value.clone()))
                }
                _ => {}
            }
            false
        };
        let aliases: Vec<String> = using::aliases(select).collect();
        has_own(&select.projection, |expr| note(expr, &[]));
        has_own(&select.selection, |expr| note(expr, &[]));
        has_own(&select.group_by, |expr| note(expr, &aliases));
        has_own(&select.having, |expr| note(expr, &aliases));
        // Earlier conditions do not see all tables.
        if let [table] = &mut select.from[..]
            && let Some(JoinConstraint::On(condition)) =
                table.joins.last_mut().and_then(constraint_of)
        {
            has_own(condition, |expr| note(expr, &[]));
        }
        names.retain(|name| !parameters.iter().any(|one| one.eq_ignore_ascii_case(name)));
        if names.is_empty() {
            return Ok(());
        }
        let columns = self.columns_of(select).unwrap_or_default();
        let is_ambiguous =
            |name: &&String| columns.iter().filter(|column| column == name).count() > 1;
        names.iter().find(is_ambiguous).map_or(Ok(()), |name| Err(Error::ambiguous(name)))
    }
}
