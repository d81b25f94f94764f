//! EXPLAIN: renders a physical plan as a readable tree.
//!
//! ```text
//! Sort: total DESC
//! └─ Aggregate (final): sum(amount) by region
//!    └─ Exchange: hash(region) into 2 tasks
//!       └─ Aggregate (partial): sum(amount) by region
//!          └─ Scan csv: 12 of 340 files, 1.20 MB in 2 tasks; columns region, amount
//! ```

use std::collections::HashSet;
use std::fmt::Write;
use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;

use crate::common::error::{Error, Result};
use crate::exec::aggregate_cache::AggregateCacheExec;
use crate::exec::hash_aggregate::HashAggregateExec;
use crate::exec::shared_subplan::SharedSubplanExec;

pub(crate) mod expr;
pub(crate) mod operator;
pub(crate) mod stages;

/// Renders a plan as a tree, below the description of its write if it has one.
pub(crate) fn draw(plan: &Arc<dyn ExecutionPlan>, written: Option<&str>) -> String {
    let mut text = String::new();
    let (own_prefix, child_prefix) = match written {
        Some(written) => {
            let _ = writeln!(text, "{written}");
            ("└─ ", "   ")
        }
        None => ("", ""),
    };
    draw_node(plan, own_prefix, child_prefix, &mut HashSet::new(), &mut text);
    text
}

fn draw_node(
    plan: &Arc<dyn ExecutionPlan>,
    own_prefix: &str,
    child_prefix: &str,
    shown: &mut HashSet<usize>,
    text: &mut String,
) {
    let plan = operator::skip_wrappers(plan);
    let mark = operator::fallback_mark(plan);
    let _ = writeln!(text, "{own_prefix}{}{mark}", operator::describe(plan));
    let shared = plan.downcast_ref::<SharedSubplanExec>();
    let cached = plan.downcast_ref::<AggregateCacheExec>().and_then(AggregateCacheExec::input);
    let children = match shared.filter(|shared| shown.insert(shared.identity())) {
        Some(shared) => vec![shared.inner()],
        None => plan.children().into_iter().chain(&cached).collect(),
    };
    // This one has its exchange within.
    let exchange = plan.downcast_ref::<HashAggregateExec>().and_then(HashAggregateExec::exchange);
    let mut child_prefix = child_prefix.to_string();
    if let Some(exchange) = exchange {
        let _ = writeln!(text, "{child_prefix}└─ {}", operator::describe_exchange(exchange));
        child_prefix.push_str("   ");
    }
    for (idx, child) in children.iter().enumerate() {
        let last = idx + 1 == children.len();
        let (branch, below) = if last { ("└─ ", "   ") } else { ("├─ ", "│  ") };
        draw_node(
            child,
            &format!("{child_prefix}{branch}"),
            &format!("{child_prefix}{below}"),
            shown,
            text,
        );
    }
}

/// Replaces a statement that writes by its query, whose plan EXPLAIN shows. Returns a description of
/// the write, or `None` for a statement that only reads.
///
/// # Errors
/// When the statement has no query.
pub(crate) fn unwrap_write_statement(statement: &mut Statement) -> Result<Option<String>> {
    if let Some((copy, _)) = crate::sql::statement::copy::from_create_table(statement)? {
        *statement = copy;
    }
    let (written, query) = match statement {
        Statement::CopyTo(copy) => {
            let written = format!("Write: {}", copy.target);
            *statement = crate::sql::statement::copy::query_of(copy)?;
            return Ok(Some(written));
        }
        Statement::Statement(sql) => match sql.as_ref() {
            SqlStatement::CreateTable(table) => {
                (format!("Create table: {}", table.name), table.query.clone())
            }
            SqlStatement::Insert(insert) => {
                (format!("Insert: {}", insert.table), insert.source.clone())
            }
            _ => {
                let table = crate::sql::statement::dml::as_query(statement)?;
                return Ok(table.map(|table| format!("Modify table: {table}")));
            }
        },
        // What stands within it would be left to DataFusion, which writes wherever it is told.
        Statement::Explain(_) => {
            return Err(Error::unsupported("nested EXPLAIN").hint("remove one EXPLAIN"));
        }
        _ => return Ok(None),
    };
    let query =
        query.ok_or_else(|| Error::sql("cannot explain a statement that contains no query"))?;
    *statement = Statement::Statement(Box::new(SqlStatement::Query(query)));
    Ok(Some(written))
}
