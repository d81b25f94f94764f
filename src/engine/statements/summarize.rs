//! SUMMARIZE: a query that computes statistics of each column of another query.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    Expr, ObjectName, Statement as SqlStatement, TableFactor, Visitor,
};

use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::NoteKind;
use crate::engine::planner::rebind::Planning;
use crate::engine::planner::{Bound, Planned, Planner, Request};
use crate::functions::registry::{Property, has_property};
use crate::sql::ast::build;
use crate::sql::ast::visit::walk;
use crate::sql::binder::identifiers::{self, view_key};
use crate::sql::statement::summarize;

/// Quantiles are exact for files up to this size, because they keep all values in memory.
const EXACT_LEN_MAX_BYTES: u64 = 32 << 20;

pub(super) async fn plan_summarize(
    planner: &mut Planner<'_>,
    query: DfStatement,
    request: Request<'_>,
) -> Result<Planned> {
    planner
        .plan_with(&query, request, async |planner, bound| plan_summary_query(planner, bound).await)
        .await
}

async fn plan_summary_query(planner: &Planner<'_>, bound: &Bound<'_>) -> Planning<Planned> {
    let len_bytes = bound.tables.len_bytes();
    // The size of a generated series is unknown.
    let is_exact = len_bytes <= EXACT_LEN_MAX_BYTES
        && !identifiers::sql_of(&bound.statement).is_some_and(has_series);
    let Some(SqlStatement::Query(query)) = identifiers::sql_of(&bound.statement).cloned() else {
        return Err(Error::sql("SUMMARIZE requires a table or a query")
            .with_code(ErrorCode::SyntaxError)
            .into());
    };
    let plan = planner.bind_plan(&bound.statement).await?.plan;
    if !is_exact {
        planner
            .executor
            .notes
            .add(NoteKind::Rounded, "quantiles are approximate because the input is large");
    }
    let statement =
        build::statement(summarize::build_query(*query, plan.schema().as_arrow(), is_exact));
    planner.plan_query(&statement, bound.keeps_order).await
}

/// Whether a statement calls `range` or `generate_series`, as a table or in an expression.
fn has_series(statement: &SqlStatement) -> bool {
    struct Finder;
    fn find(name: &ObjectName) -> ControlFlow<()> {
        match has_property(&view_key(name), Property::Series) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
    impl Visitor for Finder {
        type Break = ();
        fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
            match table {
                TableFactor::Table { name, args: Some(_), .. }
                | TableFactor::Function { name, .. } => find(name),
                _ => ControlFlow::Continue(()),
            }
        }
        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            match expr {
                Expr::Function(function) => find(&function.name),
                _ => ControlFlow::Continue(()),
            }
        }
    }
    walk(statement, &mut Finder).is_break()
}
