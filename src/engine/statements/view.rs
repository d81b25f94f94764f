//! CREATE VIEW and DROP VIEW.
//!
//! A view holds syntax, not a plan, so that every statement lists its files again. An external
//! table is a view.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{ObjectName, ObjectType, Statement as SqlStatement};

use crate::common::error::{Error, ErrorCode, Result};
use crate::dataset::provider::file_bytes;
use crate::engine::attempt::Attempt;
use crate::engine::params::Params;
use crate::engine::planner::{Planned, Request};
use crate::engine::session::{Session, View};
use crate::engine::statement::Statement;
use crate::engine::stored::IfExists;
use crate::optimizer::logical::tie_break;
use crate::sql::ast::build;
use crate::sql::binder::identifiers::{self, view_key};
use crate::sql::binder::tables::check_no_nested_statement;
use crate::sql::desugar;
use crate::sql::parser::markers::without_markers;
use crate::storage::catalog::Kind;

impl Session {
    pub(super) async fn create_view(
        &self,
        mut statement: DfStatement,
        request: Request<'_>,
        attempt: &mut Attempt,
    ) -> Result<Planned> {
        let _timer = attempt.clock.run();
        // A catalog keeps the calls of macros, and the case of table names as they were written.
        let definition = match &request.statement.parsed {
            DfStatement::CreateExternalTable(_) => statement.clone(),
            written => written.clone(),
        };
        self.expand(&mut statement, attempt)?;
        let expanded = statement.clone();
        self.resolve_references(&mut statement)?;
        let Some(SqlStatement::CreateView(view)) = identifiers::sql_of(&statement) else {
            return Err(Error::internal("expected CREATE VIEW"));
        };
        let name = view_key(&view.name);
        if !self.search_path().is_empty() {
            check_no_nested_statement(&view.query)?;
        }
        let is_stored = self.has_catalog() && !view.temporary;
        if is_stored && !self.search_path().is_empty() && statement != expanded {
            return Err(Error::unsupported(
                "storing a view whose macros depend on the search path",
            )
            .hint("qualify the table names in the macro with their schema"));
        }
        let exists = self.shared.views.lock().contains_key(&name)
            || is_stored && self.stored_kind(&name) == Some(Kind::View);
        if exists && !view.or_replace && !view.if_not_exists {
            return Err(Error::sql(format!("view `{name}` already exists"))
                .with_code(ErrorCode::DuplicateObject)
                .hint(format!("use CREATE OR REPLACE VIEW {name} AS ...")));
        }
        let keeps_existing = exists && view.if_not_exists;
        let query = desugar::view_query(view);
        // The view must be valid when it is created.
        if view.materialized && !keeps_existing {
            self.populate_view(&name, query.clone(), attempt).await?;
        } else {
            let check = Statement::new(build::statement(query.clone()), "".into());
            Box::pin(self.check_view(&check, attempt)).await?;
        }
        if is_stored {
            let if_exists = IfExists::new(view.or_replace, view.if_not_exists);
            self.store_view(&name, &definition, request.statement, if_exists, attempt)?;
            return Ok(Planned::done());
        }
        self.check_room_for_definition()?;
        attempt.commit()?;
        if !keeps_existing {
            let printed = query.to_string();
            let source =
                request.statement.source.clone().filter(|_| without_markers(&printed) != printed);
            self.shared
                .views
                .lock()
                .insert(name, View { query, is_materialized: view.materialized, source });
        }
        Ok(Planned::done())
    }

    /// Plans the query of a view for its errors.
    async fn check_view(&self, statement: &Statement, attempt: &mut Attempt) -> Result<()> {
        let mut parsed = statement.parsed.clone();
        self.resolve_table_case(&mut parsed);
        let request = Request { statement, params: &Params::new() };
        self.plan_with(&parsed, request, attempt, async |attempt, bound| {
            let query = self.logical(&bound.statement, attempt).await?;
            if let Some(table) = only_table(&query) {
                // Only the files can be at fault, and a scan of no columns finds that.
                let state = self.shared.context.state();
                table.scan(&state, Some(&Vec::new()), &[], None).await?;
            } else {
                let query = tie_break::break_ties(query, attempt.ties)?;
                self.runnable(&query, bound.keeps_order, attempt).await?;
            }
            Ok(())
        })
        .await
    }

    pub(super) fn drops_views(&self, object_type: &ObjectType, names: &[ObjectName]) -> bool {
        let is_view = |name| self.is_view(&view_key(name));
        matches!(object_type, ObjectType::View | ObjectType::MaterializedView)
            || *object_type == ObjectType::Table && names.iter().all(is_view)
    }

    pub(super) fn drop_views(
        &self,
        names: &[ObjectName],
        if_exists: bool,
        attempt: &Attempt,
    ) -> Result<Planned> {
        let names: Vec<String> = names.iter().map(view_key).collect();
        if let Some(missing) = names.iter().find(|name| !if_exists && !self.is_view(name)) {
            return Err(Error::sql(format!("view `{missing}` does not exist"))
                .with_code(ErrorCode::UndefinedTable));
        }
        let is_stored = |name: &&String| self.stored_kind(name) == Some(Kind::View);
        let stored: Vec<String> = names.iter().filter(is_stored).cloned().collect();
        self.drop_stored(&stored, false, attempt)?;
        for name in &names {
            let own = self.shared.views.lock().remove(name);
            // A temporary view may hide a materialized one of the catalog.
            if own.is_some_and(|view| view.is_materialized) || stored.contains(name) {
                self.discard_view_store(name);
            }
        }
        Ok(Planned::done())
    }

    /// Whether a view has this lower-case name, even if its definition is invalid.
    pub(in crate::engine) fn is_view(&self, name: &str) -> bool {
        self.relation_kind(name) == Some(Kind::View)
    }
}

/// The table of a query that only selects columns from files.
fn only_table(plan: &LogicalPlan) -> Option<Arc<dyn TableProvider>> {
    match plan {
        LogicalPlan::TableScan(scan) => {
            let table = source_as_provider(&scan.source).ok()?;
            file_bytes(table.as_ref()).is_some().then_some(table)
        }
        LogicalPlan::SubqueryAlias(alias) => only_table(&alias.input),
        LogicalPlan::Projection(projection)
            if projection.expr.iter().all(|expr| expr.try_as_col().is_some()) =>
        {
            only_table(&projection.input)
        }
        _ => None,
    }
}
