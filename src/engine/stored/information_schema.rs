//! `information_schema.tables`, `columns` and `views`, with all views and stored tables.
//!
//! DataFusion does not know our views, and would open every table. So it builds these three tables
//! from descriptions, and they replace its own in the statement.

use std::ops::ControlFlow;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::catalog::information_schema::InformationSchemaProvider;
use datafusion::catalog::{
    CatalogProvider, CatalogProviderList, MemoryCatalogProvider, MemoryCatalogProviderList,
    MemorySchemaProvider, SchemaProvider, TableProvider,
};
use datafusion::common::{TableReference, internal_err};
use datafusion::datasource::TableType;
use datafusion::logical_expr::Expr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{Expr as SqlExpr, ObjectName, TableFactor, VisitorMut};

use crate::common::error::{Error, Result};
use crate::common::notes::NoteKind;
use crate::engine::attempt::Attempt;
use crate::engine::names::{DATAFUSION_CATALOG, DEFAULT_SCHEMA, qualified_name};
use crate::engine::params::Params;
use crate::engine::planner::Request;
use crate::engine::session::Session;
use crate::engine::statement::Statement;
use crate::sql::ast::build;
use crate::sql::ast::visit::{visit_relations, walk_mut};
use crate::sql::binder::identifiers::{self, view_key};
use crate::storage::catalog::Kind;

const REPLACED: [&str; 3] = ["columns", "tables", "views"];

impl Session {
    pub(in crate::engine) async fn bind_information_schema(
        &self,
        statement: &mut DfStatement,
        attempt: &mut Attempt,
    ) -> Result<()> {
        let Some(sql) = identifiers::sql_of_mut(statement) else { return Ok(()) };
        self.bind_metadata_functions(sql, attempt).await?;
        let mut used = Vec::new();
        let _ = visit_relations(&*sql, |name| {
            used.extend(replaced_table(name).filter(|table| !used.contains(table)));
            ControlFlow::<()>::Continue(())
        });
        // Only the columns of these tables matter for a view over them, and those never change.
        if attempt.catalog.is_described {
            return Ok(());
        }
        for table in used {
            let provider = self.information_table(table, attempt).await?;
            let name = self.add_hidden_table(provider, attempt);
            let _ = walk_mut(sql, &mut Replacer { table, name });
        }
        Ok(())
    }

    async fn information_table(
        &self,
        table: &str,
        attempt: &Attempt,
    ) -> Result<Arc<dyn TableProvider>> {
        let public = MemorySchemaProvider::new();
        for name in self.listed_table_names() {
            let key = name.to_lowercase();
            let is_view = self.relation_kind(&key) == Some(Kind::View);
            if name == "_" || table == "views" && !is_view {
                continue;
            }
            let schema = match table {
                "columns" => {
                    self.columns_of(DEFAULT_SCHEMA, &name, attempt).await.map_err(|error| {
                        let message =
                            format!("skipped the columns of `{name}`: {}", error.message());
                        attempt.notes.add(NoteKind::Skipped, message);
                    })
                }
                _ => Err(()),
            };
            let description = Description {
                schema: schema.unwrap_or_else(|()| Arc::new(Schema::empty())),
                table_type: if is_view { TableType::View } else { TableType::Base },
                definition: match table {
                    "views" => self.definition(&key).await.ok().flatten(),
                    _ => None,
                },
            };
            public.register_table(name, Arc::new(description))?;
        }
        let catalogs = Arc::new(MemoryCatalogProviderList::new());
        let context = &self.shared.context;
        let public: Arc<dyn SchemaProvider> = Arc::new(public);
        for name in context.catalog_names() {
            let Some(catalog) = context.catalog(&name) else { continue };
            let copy = MemoryCatalogProvider::new();
            for schema in catalog.schema_names() {
                let provider = match (name.as_str(), schema.as_str()) {
                    (DATAFUSION_CATALOG, DEFAULT_SCHEMA) => Some(Arc::clone(&public)),
                    (DATAFUSION_CATALOG, _) => Some(self.describe_schema(&schema, table).await?),
                    _ => catalog.schema(&schema),
                };
                provider.map(|provider| copy.register_schema(&schema, provider)).transpose()?;
            }
            catalogs.register_catalog(name, Arc::new(copy));
        }
        let provider = InformationSchemaProvider::new(catalogs).table(table).await?;
        provider.ok_or_else(|| Error::undefined_table(table))
    }

    /// The tables of a schema other than the default one, without opening those that are stored.
    async fn describe_schema(&self, schema: &str, table: &str) -> Result<Arc<dyn SchemaProvider>> {
        let copy = MemorySchemaProvider::new();
        let Some(provider) = self.schema_provider(schema) else { return Ok(Arc::new(copy)) };
        for name in provider.table_names() {
            let stored = self.stored_table(&TableReference::partial(schema, name.as_str()))?;
            let described: Option<Arc<dyn TableProvider>> = match stored {
                Some(_) if table == "views" => None,
                Some(stored) => Some(Arc::new(Description {
                    schema: stored.schema().unwrap_or_else(|_| Arc::new(Schema::empty())),
                    table_type: TableType::Base,
                    definition: None,
                })),
                None => provider.table(&name).await?,
            };
            described.map(|described| copy.register_table(name, described)).transpose()?;
        }
        Ok(Arc::new(copy))
    }

    /// The schema of a table or view. No data file of a stored table is opened.
    pub(super) async fn columns_of(
        &self,
        schema: &str,
        name: &str,
        attempt: &Attempt,
    ) -> Result<SchemaRef> {
        if let Some(table) = self.stored_table(&TableReference::partial(schema, name))? {
            return table.schema();
        }
        let name = qualified_name(schema, build::name(name));
        let query = build::select_all(build::table(name, None, None));
        let statement = Statement::new(build::statement(query), "".into());
        let request = Request { statement: &statement, params: &Params::new() };
        let mut own = Attempt { stop: attempt.stop.clone(), ..Attempt::default() };
        own.catalog.is_described = true;
        own.seen.see_all();
        let _paused = attempt.clock.pause();
        self.plan_with(&statement.parsed, request, &mut own, async |attempt, bound| {
            Ok(Arc::clone(self.logical(&bound.statement, attempt).await?.schema().inner()))
        })
        .await
    }
}

fn replaced_table(name: &ObjectName) -> Option<&'static str> {
    if name.0.len() < 2 {
        return None;
    }
    let key = view_key(name);
    let table = key.trim_start_matches("datafusion.").strip_prefix("information_schema.")?;
    REPLACED.into_iter().find(|replaced| *replaced == table)
}

struct Replacer {
    table: &'static str,
    name: ObjectName,
}

impl VisitorMut for Replacer {
    type Break = ();

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, alias, .. } = table
            && replaced_table(name) == Some(self.table)
        {
            *name = self.name.clone();
            alias.get_or_insert_with(|| build::alias(build::name(self.table)));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut SqlExpr) -> ControlFlow<()> {
        // `information_schema.tables.table_name`: the alias has no schema.
        if let SqlExpr::CompoundIdentifier(parts) = expr
            && let [schema, table, _] = &parts[..]
            && schema.value.eq_ignore_ascii_case("information_schema")
            && table.value.eq_ignore_ascii_case(self.table)
        {
            parts.remove(0);
        }
        ControlFlow::Continue(())
    }
}

/// What `information_schema` shows of a table or view.
#[derive(Debug)]
struct Description {
    schema: SchemaRef,
    table_type: TableType,
    definition: Option<String>,
}

#[async_trait]
impl TableProvider for Description {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        self.table_type
    }

    fn get_table_definition(&self) -> Option<&str> {
        self.definition.as_deref()
    }

    async fn scan(
        &self,
        _state: &dyn datafusion::catalog::Session,
        _projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        _limit: Option<usize>,
    ) -> datafusion::error::Result<Arc<dyn ExecutionPlan>> {
        internal_err!("the description of a table has no rows")
    }
}
