//! Subqueries that a statement has several times, as it has a view that it refers to twice.
//!
//! Their plans are marked like those of a CTE with several references, so that the optimizer can
//! compute them once.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;

use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::sqlparser::ast::{self, Visitor};
use swath_plan::cte_marker::{self, Marker, Sharing};
use swath_plan::inspect::any_node;
use swath_plan::repeatable::{is_repeatable, varies_by_mention};

use super::{Binder, Result};
use crate::ast::visit::walk;
use crate::statement::Statement;

/// The subqueries in the FROM clauses of a statement, by the hash of their syntax.
#[derive(Default)]
pub(super) struct Subqueries {
    hasher: RandomState,
    counts: HashMap<u64, usize>,
    /// The same syntax may have several plans, because it may refer to different CTEs.
    marked: Vec<(ast::Query, LogicalPlan, Marker)>,
}

impl Visitor for Subqueries {
    type Break = ();

    fn pre_visit_table_factor(&mut self, table: &ast::TableFactor) -> ControlFlow<()> {
        if let ast::TableFactor::Derived { subquery, .. } = table {
            *self.counts.entry(self.hasher.hash_one(subquery.as_ref())).or_default() += 1;
        }
        ControlFlow::Continue(())
    }
}

impl Binder<'_> {
    /// Marks the plan of a subquery in FROM if there is another with the same rows.
    pub(super) fn mark_if_repeated(
        &mut self,
        syntax: &ast::Query,
        plan: LogicalPlan,
    ) -> Result<LogicalPlan> {
        if !any_node(&plan, |node| Ok(cte_marker::is_expensive(node)))? && is_repeatable(&plan) {
            return Ok(plan);
        }
        let statement: &Statement = self.statement;
        let known = self.subqueries.get_or_insert_with(|| {
            let mut found = Subqueries::default();
            let _ = walk(statement, &mut found);
            found
        });
        // Unlike a CTE, a volatile view is evaluated for each reference.
        if known.counts.get(&known.hasher.hash_one(syntax)).is_none_or(|count| *count < 2)
            || varies_by_mention(&plan)
            || cte_marker::is_dependent(&plan)?
        {
            return Ok(plan);
        }
        let mut marked = known.marked.iter();
        if let Some((.., marker)) =
            marked.find(|(earlier, rows, _)| earlier == syntax && *rows == plan)
        {
            return Ok(marker.mark(plan)?);
        }
        let marker = Marker { id: self.next_id(), sharing: Sharing::Optional };
        let known = self.subqueries.get_or_insert_default();
        known.marked.push((syntax.clone(), plan.clone(), marker));
        Ok(marker.mark(plan)?)
    }
}
