//! `information_schema.tables`, `columns` and `views`, with all views and stored tables.
//!
//! DataFusion does not know our views, and would open every table. So it builds these three tables
//! from descriptions, and they replace its own in the statement.

use std::ops::ControlFlow;
use std::sync::Arc;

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

use super::metadata_functions::bind_metadata_functions;
use crate::common::error::{Error, Result};
use crate::common::forward_scan::forward_scan;
use crate::common::notes::NoteKind;
use crate::engine::names::{DATAFUSION_CATALOG, DEFAULT_SCHEMA, qualified_name};
use crate::engine::params::Params;
use crate::engine::planner::{Planner, Request};
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::statement::Statement;
use crate::engine::statements::show::create_statement;
use crate::sql::ast::build;
use crate::sql::ast::visit::{visit_relations, walk_mut};
use crate::sql::binder::identifiers::{self, view_key};
use crate::storage::catalog::Kind;

const REPLACED: [&str; 3] = ["columns", "tables", "views"];

pub(in crate::engine) async fn bind_information_schema(
    planner: &mut Planner<'_>,
    statement: &mut DfStatement,
) -> Result<()> {
    let Some(sql) = identifiers::sql_of_mut(statement) else { return Ok(()) };
    bind_metadata_functions(planner, sql).await?;
    let mut used = Vec::new();
    let _ = visit_relations(&*sql, |name| {
        used.extend(replaced_table(name).filter(|table| !used.contains(table)));
        ControlFlow::<()>::Continue(())
    });
    // Only the columns of these tables matter for a view over them, and those never change.
    if planner.lists_columns_only {
        return Ok(());
    }
    for table in used {
        let provider = information_table(planner, table).await?;
        let name = planner.add_hidden_table(provider);
        let _ = walk_mut(sql, &mut Replacer { table, name });
    }
    Ok(())
}

async fn information_table(planner: &Planner<'_>, table: &str) -> Result<Arc<dyn TableProvider>> {
    let public = MemorySchemaProvider::new();
    for name in planner.catalog.listed_table_names() {
        let key = name.to_lowercase();
        let is_view = planner.catalog.relation_kind(&key) == Some(Kind::View);
        if name == "_" || table == "views" && !is_view {
            continue;
        }
        let schema = match table {
            "columns" => columns_of(planner, DEFAULT_SCHEMA, &name).await.map_err(|error| {
                let message = format!("skipped the columns of `{name}`: {}", error.message());
                planner.executor.notes.add(NoteKind::Skipped, message);
            }),
            _ => Err(()),
        };
        let description = Description {
            schema: schema.unwrap_or_else(|()| Arc::new(Schema::empty())),
            table_type: if is_view { TableType::View } else { TableType::Base },
            definition: match table {
                "views" => create_statement(planner.resolver(), &key).await.ok().flatten(),
                _ => None,
            },
        };
        public.register_table(name, Arc::new(description))?;
    }
    let catalogs = Arc::new(MemoryCatalogProviderList::new());
    let context = planner.catalog.context();
    let public: Arc<dyn SchemaProvider> = Arc::new(public);
    for name in context.catalog_names() {
        let Some(catalog) = context.catalog(&name) else { continue };
        let copy = MemoryCatalogProvider::new();
        for schema in catalog.schema_names() {
            let provider = match (name.as_str(), schema.as_str()) {
                (DATAFUSION_CATALOG, DEFAULT_SCHEMA) => Some(Arc::clone(&public)),
                (DATAFUSION_CATALOG, _) => {
                    Some(describe_schema(planner.catalog, &schema, table).await?)
                }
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
async fn describe_schema(
    catalog: &SessionCatalog,
    schema: &str,
    table: &str,
) -> Result<Arc<dyn SchemaProvider>> {
    let copy = MemorySchemaProvider::new();
    let Some(provider) = catalog.schema_provider(schema) else { return Ok(Arc::new(copy)) };
    for name in provider.table_names() {
        let stored = catalog.stored_table(&TableReference::partial(schema, name.as_str()))?;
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
    planner: &Planner<'_>,
    schema: &str,
    name: &str,
) -> Result<SchemaRef> {
    if let Some(table) = planner.catalog.stored_table(&TableReference::partial(schema, name))? {
        return table.schema();
    }
    let name = qualified_name(schema, build::name(name));
    let query = build::select_all(build::table(name, None, None));
    let statement = Statement::new(build::statement(query), "".into());
    let request = Request { statement: &statement, params: &Params::new() };
    let mut own = planner.detached();
    own.executor.cancellation = planner.executor.cancellation.clone();
    own.lists_columns_only = true;
    own.executor.files.select_all();
    let _paused = planner.executor.timer.pause();
    own.plan_with(&statement.parsed, request, async |planner, bound| {
        Ok(Arc::clone(planner.logical(&bound.statement).await?.schema().inner()))
    })
    .await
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

    forward_scan!(Description);
}

impl Description {
    async fn plan_scan(
        &self,
        _state: &dyn datafusion::catalog::Session,
        _projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        _limit: Option<usize>,
    ) -> datafusion::error::Result<Arc<dyn ExecutionPlan>> {
        internal_err!("the description of a table has no rows")
    }
}
