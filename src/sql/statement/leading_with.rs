//! WITH before INSERT, UPDATE, DELETE or MERGE, which the parser reads as a query around them.
//!
//! The clause moves into the source of an INSERT or a MERGE. An UPDATE or a DELETE has no source, so
//! it stays inside the query until `dml::FilteredChange` lowers it.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{ObjectName, Query, SetExpr, Statement};

use super::merge::visible_name;
use crate::sql::ast::build;
use crate::sql::ast::visit::visit_relations;
use crate::sql::binder::identifiers::{ctes_of, written_name};

/// The UPDATE or DELETE after a WITH clause. Any other statement is returned as it is.
pub(crate) fn skip_with(statement: &Statement) -> &Statement {
    if let Statement::Query(query) = statement
        && let SetExpr::Update(inner) | SetExpr::Delete(inner) = query.body.as_ref()
    {
        return inner;
    }
    statement
}

/// Moves a leading WITH into the source of its INSERT or MERGE.
pub(crate) fn move_into_source(statement: &mut Statement) {
    if let Statement::Prepare { statement: prepared, .. } = statement {
        move_into_source(prepared);
    } else if let Statement::Query(query) = &*statement
        && let Some(moved) = attach_to_source(query)
    {
        *statement = moved;
    }
}

fn attach_to_source(query: &Query) -> Option<Statement> {
    match query.body.as_ref() {
        SetExpr::Insert(Statement::Insert(insert)) => {
            let mut insert = insert.clone();
            let source = insert.source.take()?;
            let rows =
                if source.with.is_some() { build::query(SetExpr::Query(source)) } else { *source };
            insert.source = Some(Box::new(Query { with: query.with.clone(), ..rows }));
            Some(Statement::Insert(insert))
        }
        SetExpr::Merge(Statement::Merge(merge)) => {
            let find_cte = |name: &ObjectName| match defines_table(query, name) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            };
            // These run as separate queries, so each could get other rows from a CTE.
            if visit_relations(&merge.on, find_cte).is_break()
                || visit_relations(&merge.clauses, find_cte).is_break()
            {
                return None;
            }
            let mut merge = merge.clone();
            let rows =
                Query { with: query.with.clone(), ..build::select_all(merge.source.clone()) };
            merge.source = build::derived(rows, visible_name(&merge.source).map(build::alias));
            Some(Statement::Merge(merge))
        }
        _ => None,
    }
}

/// Whether the WITH clause of a query has a CTE with this name.
pub(super) fn defines_table(query: &Query, name: &ObjectName) -> bool {
    let name = written_name(name).to_lowercase();
    ctes_of(query).any(|cte| cte == name)
}
