//! The methods of a session that give names to tables and queries for the statements of one clone.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use swath_common::error::{Error, Result};
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::binder::references::table_names;
use swath_sql::desugar::name_described;
use swath_sql::params::Params;
use swath_sql::parser::with_stack;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::table_names::qualify_references;
use swath_sql::types::logical::LogicalType;

use super::planner::scope::{Entry, apply_scope};
use super::planner::statement::Statement;
use super::session::Session;
use super::statements::effect::Effect;

/// Bounds the depth and the size of a syntax tree that the parser has not seen as a whole.
///
/// Limit (Queries): Lazy relations that one relation is built from
const QUERIES_MAX: usize = 100;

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
            || statement.parsed.as_query().is_none()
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

    /// Declares the logical types of a table's columns, whose values must be valid for them. Each
    /// is JSON text: `"Json"`, `"Uuid"`, `{"Enum": [labels]}`, or an item of
    /// [`AnswerStream::logical_types`](crate::AnswerStream::logical_types).
    ///
    /// # Errors
    /// When a string is not such a type.
    pub fn declare_logical_types(
        &self,
        table: &Arc<dyn TableProvider>,
        types: &[Option<String>],
    ) -> Result<()> {
        let decode = |text: &str| {
            serde_json::from_str(text)
                .map_err(|error| Error::usage(format!("invalid logical type {text}: {error}")))
        };
        let types = types.iter().map(|text| text.as_deref().map(decode).transpose());
        self.catalog.default_schema().logical_types.set(table, types.collect::<Result<_>>()?);
        Ok(())
    }

    fn with_entry(&self, name: &str, entry: Entry) -> Session {
        let mut session = self.clone();
        session.scope.insert(name.to_string(), Arc::new(entry));
        session
    }

    fn query_entry(&self, mut parsed: SqlStatement, params: &Params) -> Result<Option<Entry>> {
        self.resolver().apply_name_setting(&mut parsed, usize::MAX);
        name_described(&mut parsed);
        self.resolver().bind_locations(&mut parsed, params)?;
        self.resolver().bind_params(&mut parsed, params)?;
        let tables = table_names(&parsed);
        let query_count = 1 + apply_scope(&self.scope, &self.catalog, &mut parsed, usize::MAX);
        if query_count > QUERIES_MAX {
            return Err(Error::sql(format!(
                "a query is built from more than {QUERIES_MAX} others"
            ))
            .hint("store an intermediate result with CREATE TABLE"));
        }
        self.catalog.resolve_references(&mut parsed)?;
        let SqlStatement::Query(mut query) = parsed else { return Ok(None) };
        // Otherwise a CTE of the statement around the query could hide a table.
        qualify_references(&mut query, &|it| {
            tables.iter().any(|name| is_same_name(name, &it.value))
        });
        Ok(Some(Entry::Query { query, query_count, _scope: self.scope.clone() }))
    }
}
