//! Scoped tables and queries: names that only the statements of one clone of a session see.
//!
//! They are replaced in the syntax tree before a statement is dispatched, so concurrent statements
//! can give one name different meanings, and a named query is optimized as a subquery.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::sql::parser::{CopyToSource, Statement as DfStatement};
use datafusion::sql::sqlparser::ast::{
    Ident, ObjectName, ObjectNamePart, Query, Statement as SqlStatement, TableFactor, VisitorMut,
};

use super::effect::Effect;
use super::names::{DEFAULT_SCHEMA, qualified_name};
use super::params::Params;
use super::planner::resolve::Resolver;
use super::session::Session;
use super::statement::Statement;
use crate::common::error::{Error, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::walk_mut;
use crate::sql::binder::identifiers::{name_parts, sql_of, sql_of_mut};
use crate::sql::binder::references::table_names;
use crate::sql::binder::tables::check_no_nested_statement;
use crate::sql::desugar::name_described;
use crate::sql::macros::is_variable;
use crate::sql::parser::with_stack;
use crate::sql::statement::table_names::{CteScopes, change_references, is_in_main};
use crate::sql::types::logical::LogicalType;

/// Bounds the depth and the size of a syntax tree that the parser has not seen as a whole.
const QUERIES_MAX: usize = 100;

/// The entries by their names as they are written.
pub(super) type Scope = BTreeMap<String, Arc<Entry>>;

/// A hidden table exists for as long as an entry holds it, directly or in its scope.
pub(super) enum Entry {
    Table { hidden_name: String, _table: Arc<dyn TableProvider> },
    Query { query: Box<Query>, query_count: usize, _scope: Scope },
}

impl Session {
    /// A clone in whose statements `name`, as [`Statement::table_names`] gives it, refers to a
    /// table. Other clones do not see the name, and stored definitions must not use it.
    #[must_use]
    pub fn with_table(&self, name: &str, table: Arc<dyn TableProvider>) -> Session {
        let hidden_name = self.catalog.default_schema().add_hidden(&table);
        self.with_entry(name, Entry::Table { hidden_name, _table: table })
    }

    /// Like [`Session::with_table`] for a query, which has its own parameters and sees the names of
    /// the clone `origin`. Returns `None` if the statement cannot be a subquery here: it is not a
    /// plain query, or `origin` is another session.
    ///
    /// # Errors
    /// When a parameter has no value, or the query is built from more than 100 others.
    pub fn with_query(
        &self,
        name: &str,
        origin: &Session,
        statement: &Statement,
        params: &Params,
    ) -> Result<Option<Session>> {
        if !Arc::ptr_eq(&self.catalog, &origin.catalog)
            || !matches!(statement.parsed, DfStatement::Statement(_))
            || statement.summarize
            || self.effect(statement) != Effect::Read
        {
            return Ok(None);
        }
        let entry = with_stack(|| origin.query_entry(statement.parsed.clone(), params))?;
        Ok(entry.map(|entry| self.with_entry(name, entry)))
    }

    /// Declares string columns of a table to be of type ENUM. `labels` has an item for each column,
    /// and every value of a column must be one of its labels.
    pub fn declare_enums(&self, table: &Arc<dyn TableProvider>, labels: Vec<Option<Vec<String>>>) {
        let types = labels.into_iter().map(|labels| labels.map(LogicalType::Enum));
        self.catalog.default_schema().logical_types.set(table, types.collect());
    }

    fn with_entry(&self, name: &str, entry: Entry) -> Session {
        let mut session = self.clone();
        session.scope.insert(name.to_string(), Arc::new(entry));
        session
    }

    fn query_entry(&self, mut parsed: DfStatement, params: &Params) -> Result<Option<Entry>> {
        if !matches!(sql_of(&parsed), Some(SqlStatement::Query(query))
            if check_no_nested_statement(query).is_ok())
        {
            return Ok(None);
        }
        sql_of_mut(&mut parsed).into_iter().for_each(name_described);
        Resolver::new(self).bind_locations(&mut parsed, params)?;
        Resolver::new(self).bind_params(&mut parsed, params, false)?;
        let tables = table_names(&parsed);
        let query_count = 1 + self.apply_scope(&mut parsed);
        if query_count > QUERIES_MAX {
            return Err(Error::sql(format!(
                "a query is built from more than {QUERIES_MAX} others"
            ))
            .hint("store an intermediate result with CREATE TABLE"));
        }
        self.catalog.resolve_references(&mut parsed)?;
        let DfStatement::Statement(sql) = parsed else { return Ok(None) };
        let SqlStatement::Query(mut query) = *sql else { return Ok(None) };
        // Otherwise a CTE of the statement around the query could hide a table.
        change_references(&mut query, &mut |name, _| {
            if let [table] = &name_parts(name)[..]
                && table.quote_style != Some('\'')
                && tables.contains(&table.value)
            {
                *name = qualified_name(DEFAULT_SCHEMA, table.clone());
            }
        });
        Ok(Some(Entry::Query { query, query_count, _scope: self.scope.clone() }))
    }

    /// Replaces the names of the scope, and returns the number of queries that this has added.
    pub(super) fn apply_scope(&self, statement: &mut DfStatement) -> usize {
        let mut inliner = Inliner { session: self, ctes: CteScopes::default(), query_count: 0 };
        if !self.scope.is_empty() {
            with_stack(|| inliner.rewrite(statement));
        }
        inliner.query_count
    }
}

struct Inliner<'a> {
    session: &'a Session,
    ctes: CteScopes,
    query_count: usize,
}

impl<'a> Inliner<'a> {
    fn rewrite(&mut self, statement: &mut DfStatement) {
        match statement {
            DfStatement::Explain(explain) => self.rewrite(&mut explain.statement),
            DfStatement::Statement(sql) => {
                let _ = walk_mut(sql, self);
            }
            DfStatement::CopyTo(copy) => {
                if let CopyToSource::Relation(name) = &copy.source
                    && self.find(name).is_some()
                {
                    let query = build::select_all(build::table(name.clone(), None, None));
                    copy.source = CopyToSource::Query(Box::new(query));
                }
                if let CopyToSource::Query(query) = &mut copy.source {
                    let _ = walk_mut(query, self);
                }
            }
            _ => {}
        }
    }

    fn find(&self, name: &ObjectName) -> Option<(Ident, &'a Entry)> {
        let unqualified = &name.0[usize::from(is_in_main(name))..];
        let [ObjectNamePart::Identifier(table)] = unqualified else { return None };
        let entry: &'a Entry = self.session.scope.get(&table.value)?;
        // The key has a schema if the search path has a table of this name.
        let is_other = table.quote_style == Some('\'')
            || name.0.len() == 1 && self.ctes.contains(table)
            || self.session.catalog.resolve_key(name) != table.value.to_lowercase();
        (!is_other).then(|| (table.clone(), entry))
    }
}

impl VisitorMut for Inliner<'_> {
    type Break = ();

    fn pre_visit_statement(&mut self, statement: &mut SqlStatement) -> ControlFlow<()> {
        // The names in these are resolved where they are used.
        let is_template = match statement {
            SqlStatement::CreateMacro { name, .. } => !is_variable(&name.to_string()),
            other => {
                matches!(other, SqlStatement::CreateFunction(_) | SqlStatement::Prepare { .. })
            }
        };
        if is_template { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.ctes.enter(query);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.ctes.leave();
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, alias, args: None, sample, .. } = table
            && let Some((written, entry)) = self.find(name)
        {
            *alias = alias.take().or_else(|| Some(build::alias(written)));
            match entry {
                Entry::Table { hidden_name, .. } => *name = build::name(hidden_name).into(),
                Entry::Query { query, query_count, .. } => {
                    self.query_count += query_count;
                    let (subquery, alias, sample) = (query.clone(), alias.take(), sample.take());
                    *table = TableFactor::Derived { lateral: false, subquery, alias, sample };
                }
            }
        }
        ControlFlow::Continue(())
    }
}
