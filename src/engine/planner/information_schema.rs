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
use swath_common::error::{Error, Result};
use swath_common::forward_scan;
use swath_common::logical_type::LogicalTypes;
use swath_common::notes::NoteKind;
use swath_sql::ast::inspect::text_in;
use swath_sql::ast::visit::{has, visit_relations};
use swath_sql::ast::{Expr as SqlExpr, ObjectName, build};
use swath_sql::binder::identifiers::view_key;
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::table_names::{
    MAIN_SCHEMA, Replacement, replace_tables, unqualify_columns,
};

use super::definitions::create_statement;
use super::destination::Destination;
use super::duckdb_metadata::bind_standard_tables;
use super::metadata_functions::bind_metadata_functions;
use super::statement::Statement;
use super::{Planner, Request};
use crate::catalog::names::{
    DATAFUSION_CATALOG, DEFAULT_SCHEMA, INFORMATION_SCHEMA, qualified_name, relation_key,
};

const REPLACED: [&str; 3] = ["columns", "tables", "views"];

/// Whether a table or a table function may be one that describes the catalog.
pub(super) fn may_be_metadata(name: &TableReference) -> bool {
    let table = name.table().to_lowercase();
    table.starts_with("duckdb_")
        || table.starts_with("pg_")
        || name.schema().is_some_and(|schema| schema.eq_ignore_ascii_case(INFORMATION_SCHEMA))
}

pub(super) async fn bind_information_schema(
    planner: &mut Planner<'_>,
    statement: &mut SqlStatement,
) -> Result<()> {
    bind_metadata_functions(planner, statement).await?;
    Box::pin(bind_standard_tables(planner, statement)).await?;
    let mut used = Vec::new();
    let _ = visit_relations(&*statement, |name| {
        used.extend(replaced_table(name).filter(|table| !used.contains(table)));
        ControlFlow::<()>::Continue(())
    });
    // Only the columns of these tables matter for a view over them, and those never change.
    if planner.destination.is_column_list() {
        return Ok(());
    }
    let is_main = |expr: &SqlExpr| text_in(expr) == Some(MAIN_SCHEMA);
    if !used.is_empty()
        && has(&*statement, is_main)
        && planner.catalog.schema_provider(MAIN_SCHEMA).is_none()
    {
        let message = format!(
            "information_schema lists the default schema as '{DEFAULT_SCHEMA}', not as '{MAIN_SCHEMA}'"
        );
        planner.executor.notes.add(NoteKind::Layout, message);
    }
    for table in used {
        let provider = information_table(planner, table).await?;
        let name = planner.add_hidden_table(provider);
        replace_tables(statement, &mut |found| {
            (replaced_table(found.name) == Some(table)).then(|| Replacement::Table(name.clone()))
        });
        unqualify_columns(statement, INFORMATION_SCHEMA, table);
    }
    Ok(())
}

async fn information_table(planner: &Planner<'_>, table: &str) -> Result<Arc<dyn TableProvider>> {
    let catalogs = Arc::new(MemoryCatalogProviderList::new());
    let context = planner.catalog.context();
    for name in context.catalog_names() {
        let Some(catalog) = context.catalog(&name) else { continue };
        let copy = MemoryCatalogProvider::new();
        for schema in catalog.schema_names() {
            let provider = match name.as_str() {
                DATAFUSION_CATALOG => Some(describe_schema(planner, &schema, table).await?),
                _ => catalog.schema(&schema),
            };
            provider.map(|provider| copy.register_schema(&schema, provider)).transpose()?;
        }
        catalogs.register_catalog(name, Arc::new(copy));
    }
    let provider = InformationSchemaProvider::new(catalogs).table(table).await?;
    provider.ok_or_else(|| Error::undefined_table(table))
}

/// The default schema lists the views of all schemas.
async fn describe_schema(
    planner: &Planner<'_>,
    schema: &str,
    table: &str,
) -> Result<Arc<dyn SchemaProvider>> {
    let names = match schema {
        DEFAULT_SCHEMA => planner.catalog.listed_table_names(),
        _ => planner.catalog.schema_provider(schema).map(|it| it.table_names()).unwrap_or_default(),
    };
    let described = MemorySchemaProvider::new();
    for name in names {
        let key = relation_key(&TableReference::partial(schema, name.as_str()));
        let is_view = planner.catalog.is_view(&key);
        if key == "_" || table == "views" && !is_view {
            continue;
        }
        let schema = match table {
            "columns" => columns_of(planner, schema, &name).await.map_err(|error| {
                let message = format!("skipped the columns of `{name}`: {}", error.message());
                planner.executor.notes.add(NoteKind::Skipped, message);
            }),
            _ => Err(()),
        };
        let description = Description {
            schema: schema.unwrap_or_else(|()| Arc::new(Schema::empty())),
            table_type: if is_view { TableType::View } else { TableType::Base },
            definition: match table {
                "views" => create_statement(planner.catalog, &key).await.ok().flatten(),
                _ => None,
            },
        };
        described.register_table(name, Arc::new(description))?;
    }
    Ok(Arc::new(described))
}

/// The schema of a table or view. No data file of a stored table is opened.
pub(super) async fn columns_of(
    planner: &Planner<'_>,
    schema: &str,
    name: &str,
) -> Result<SchemaRef> {
    Ok(typed_columns_of(planner, schema, name).await?.0)
}

pub(super) async fn typed_columns_of(
    planner: &Planner<'_>,
    schema: &str,
    name: &str,
) -> Result<(SchemaRef, LogicalTypes)> {
    if let Some(table) = planner.catalog.stored_table(&TableReference::partial(schema, name))? {
        return Ok((table.schema()?, table.logical_types()));
    }
    let name = qualified_name(schema, build::name(name));
    let query = build::select_all(build::table(name, None, None));
    let statement = Statement::nested(query);
    let request = Request { statement: &statement, params: &Params::new() };
    let mut detached = planner.detached();
    detached.executor.cancellation = planner.executor.cancellation.clone();
    detached.executor.files.select_all();
    let _paused = planner.executor.timer.pause();
    detached
        .plan_for(Destination::ColumnList, &statement.parsed, request, async |planner, bound| {
            let (plan, types) = planner.logical_with_types(&bound.statement).await?;
            Ok((Arc::clone(plan.schema().inner()), types))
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
