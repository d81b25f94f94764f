//! ANALYZE, which only checks its table and columns: statistics are read when a query is planned.

use datafusion::sql::sqlparser::ast::{Analyze, Expr, SelectItem};

use super::view::check_query;
use crate::common::error::Result;
use crate::engine::planner::{Planned, Planner};
use crate::sql::ast::build;

pub(super) async fn plan_analyze(planner: &mut Planner<'_>, analyze: &Analyze) -> Result<Planned> {
    if let Some(name) = &analyze.table_name {
        let mut items = vec![SelectItem::UnnamedExpr(build::null())];
        items.extend(
            analyze.columns.iter().cloned().map(Expr::Identifier).map(SelectItem::UnnamedExpr),
        );
        let query = build::select_from(items, build::table(name.clone(), None, None));
        check_query(planner, query).await?;
    }
    Ok(Planned::done())
}
