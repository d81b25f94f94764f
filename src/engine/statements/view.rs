//! CREATE VIEW and DROP VIEW.
//!
//! A view holds syntax, not a plan, so that every statement lists its files again. An external
//! table is a view.

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{ObjectName, ObjectType, Statement as SqlStatement};

use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::attempt::Attempt;
use crate::engine::params::Params;
use crate::engine::planner::Planned;
use crate::engine::session::Session;
use crate::engine::statement::Statement;
use crate::sql::ast::build;
use crate::sql::binder::identifiers;
use crate::sql::binder::identifiers::view_key;
use crate::sql::desugar;

impl Session {
    pub(super) async fn create_view(
        &self,
        mut statement: DfStatement,
        attempt: &mut Attempt,
    ) -> Result<Planned> {
        let _timer = attempt.clock.run();
        self.expand(&mut statement, attempt)?;
        let Some(SqlStatement::CreateView(view)) = identifiers::sql_of(&statement) else {
            return Err(Error::internal("expected CREATE VIEW"));
        };
        let name = view_key(&view.name);
        let exists = self.view(&name).is_some();
        if exists && !view.or_replace && !view.if_not_exists {
            return Err(Error::sql(format!("view `{name}` already exists"))
                .with_code(ErrorCode::DuplicateObject)
                .hint(format!("use CREATE OR REPLACE VIEW {name} AS ...")));
        }
        let keeps_existing = exists && view.if_not_exists;
        if view.materialized && !keeps_existing {
            return Err(Error::unsupported("CREATE MATERIALIZED VIEW")
                .hint(format!("use CREATE TABLE {name} AS SELECT ...")));
        }
        let query = desugar::view_query(view);
        // The view must be valid when it is created.
        let check = Statement::new(build::statement(query.clone()), "".into());
        Box::pin(self.plan(&check, &Params::new(), attempt)).await?;
        attempt.commit()?;
        if !keeps_existing {
            self.shared.views.lock().insert(name, query);
        }
        Ok(Planned::done())
    }

    pub(super) fn drops_views(&self, object_type: &ObjectType, names: &[ObjectName]) -> bool {
        let is_view = |name| self.view(&view_key(name)).is_some();
        *object_type == ObjectType::View
            || *object_type == ObjectType::Table && names.iter().all(is_view)
    }

    pub(super) fn drop_views(
        &self,
        names: &[ObjectName],
        if_exists: bool,
        attempt: &Attempt,
    ) -> Result<Planned> {
        let names: Vec<String> = names.iter().map(view_key).collect();
        if let Some(missing) = names.iter().find(|name| !if_exists && self.view(name).is_none()) {
            return Err(Error::sql(format!("view `{missing}` does not exist"))
                .with_code(ErrorCode::UndefinedTable));
        }
        attempt.commit()?;
        self.shared.views.lock().retain(|name, _| !names.contains(name));
        Ok(Planned::done())
    }
}
