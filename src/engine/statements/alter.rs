//! ALTER TABLE, COMMENT ON, CREATE INDEX and DROP INDEX.
//!
//! A table is recreated from a query, unless it is stored and keeps its columns. A unique index is
//! a named UNIQUE constraint, and other indexes are not recorded.

use datafusion::common::TableReference;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use datafusion::sql::sqlparser::ast::{
    AlterTableOperation, CommentObject, CreateIndex, ObjectName, RenameTableNameKind,
    Statement as SqlStatement,
};

use super::alteration::Alteration;
use super::dml::{as_mem_table, check_not_view, not_a_table};
use super::query::{NewTable, plan_command};
use super::view::{rename_view, undefined_view};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::NoteKind;
use crate::engine::constraints::{all_declarations, find_column, table_declarations};
use crate::engine::executor::Executor;
use crate::engine::names::{DEFAULT_SCHEMA, qualified_name, relation_key};
use crate::engine::planner::resolve::Resolver;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::stored::ddl::redeclare_stored;
use crate::engine::stored::lock_table;
use crate::engine::stored::rows::check_stored_rows;
use crate::sql::ast::build;
use crate::sql::ast::inspect::as_identifier;
use crate::sql::binder::identifiers::{self, is_same_name, name_parts, table_reference, view_key};
use crate::sql::statement::rename_view::is_alter_view;

pub(super) async fn plan_alter_table(
    planner: &mut Planner<'_>,
    mut statement: DfStatement,
    request: Request<'_>,
) -> Result<Planned> {
    planner.resolver().bind_params(&mut statement, request.params, false)?;
    let Some(SqlStatement::AlterTable(alter)) = identifiers::sql_of(&statement) else {
        return Err(Error::internal("expected ALTER TABLE"));
    };
    let key = view_key(&alter.name);
    let is_missing = planner.catalog.relation_kind(&key).is_none()
        && !is_location(&alter.name)
        && !planner.catalog.context().table_exist(table_reference(&alter.name)?).unwrap_or(false);
    match &alter.operations[..] {
        _ if alter.if_exists && is_missing => Ok(Planned::done()),
        _ if is_alter_view(alter) && !planner.catalog.is_view(&key) => {
            Err(undefined_view(&key).hint("to rename a table, use ALTER TABLE"))
        }
        [AlterTableOperation::RenameTable { table_name: RenameTableNameKind::To(new) }] => {
            rename(planner.resolver(), &planner.executor, &alter.name, new)?;
            Ok(Planned::done())
        }
        [operation] => {
            let mut table = begin(planner.catalog, &alter.name).await?;
            table.apply(operation, &planner.executor.notes)?;
            finish(planner, &alter.name, table, request).await
        }
        _ => Err(Error::unsupported("ALTER TABLE with several operations")
            .hint("use one statement for each")),
    }
}

pub(super) async fn set_comment(
    planner: &mut Planner<'_>,
    kind: &CommentObject,
    name: &ObjectName,
    comment: Option<String>,
    request: Request<'_>,
) -> Result<Planned> {
    let mut parts = name_parts(name);
    let column = match kind {
        CommentObject::Table => None,
        CommentObject::Column if parts.len() > 1 => parts.pop(),
        _ => {
            return Err(Error::unsupported("this form of COMMENT")
                .hint("use COMMENT ON TABLE t IS 'text', or COMMENT ON COLUMN t.c IS 'text'"));
        }
    };
    let name = resolve_table(planner.catalog, &parts.into())?;
    lock_and_alter(planner, &name, request, |table| {
        match &column {
            Some(column) => {
                table.declared.columns[find_column(&table.names, column)?].comment = comment
            }
            None => table.declared.comment = comment,
        }
        Ok(())
    })
    .await
}

pub(super) async fn create_index(
    planner: &mut Planner<'_>,
    index: &CreateIndex,
    request: Request<'_>,
) -> Result<Planned> {
    let target = resolve_table(planner.catalog, &index.table_name)?;
    let schema = table_reference(&target)?.schema().unwrap_or(DEFAULT_SCHEMA).to_string();
    let name = index.name.as_ref().and_then(|name| name_parts(name).pop());
    if let Some(name) = &name
        && !tables_with_index(planner.catalog, &schema, &name.value).await.is_empty()
    {
        return match index.if_not_exists {
            true => Ok(Planned::done()),
            false => Err(Error::sql(format!("index `{}` already exists", name.value))
                .with_code(ErrorCode::DuplicateObject)),
        };
    }
    if !index.unique {
        let table = begin(planner.catalog, &target).await?;
        for column in index.columns.iter().filter_map(|it| as_identifier(&it.column.expr)) {
            find_column(&table.names, column)?;
        }
        return Ok(without_effect(planner, "CREATE"));
    }
    if index.predicate.is_some() || index.nulls_distinct == Some(false) {
        return Err(Error::unsupported("a unique index with WHERE or NULLS NOT DISTINCT"));
    }
    lock_and_alter(planner, &target, request, |table| {
        table.adds_constraint = true;
        table.declared.add_unique(name.as_ref(), &index.columns, &table.names)
    })
    .await
}

pub(super) async fn drop_index(
    planner: &mut Planner<'_>,
    names: &[ObjectName],
    request: Request<'_>,
) -> Result<Planned> {
    let mut parts: Vec<_> = names.iter().flat_map(name_parts).collect();
    let Some(index) = parts.pop().filter(|_| names.len() == 1) else {
        return Err(
            Error::unsupported("dropping several indexes").hint("use one statement for each")
        );
    };
    let schemas: Vec<String> = match parts.is_empty() {
        true => [planner.catalog.search_path(), vec![DEFAULT_SCHEMA.to_string()]].concat(),
        false => planner.catalog.find_schema(&parts).into_iter().collect(),
    };
    for schema in schemas {
        let tables = tables_with_index(planner.catalog, &schema, &index.value).await;
        if tables.len() > 1 {
            return Err(Error::sql(format!("several tables have a key named `{}`", index.value))
                .hint(format!("use ALTER TABLE ... DROP CONSTRAINT {index}")));
        }
        if let Some(name) = tables.first() {
            return lock_and_alter(planner, name, request, |table| {
                table.declared.drop_constraint(&index.value);
                Ok(())
            })
            .await;
        }
    }
    Ok(without_effect(planner, "DROP"))
}

fn without_effect(planner: &Planner<'_>, verb: &str) -> Planned {
    let message = format!("{verb} INDEX has no effect: only unique indexes are kept");
    planner.executor.notes.add(NoteKind::NotWritten, message);
    Planned::done()
}

async fn tables_with_index(catalog: &SessionCatalog, schema: &str, index: &str) -> Vec<ObjectName> {
    let mut tables = all_declarations(catalog).await;
    tables.retain(|(name, declared)| {
        name.schema == schema && declared.index_names().any(|it| is_same_name(it, index))
    });
    tables.into_iter().map(|(it, _)| qualified_name(schema, build::name(it.name))).collect()
}

pub(super) fn is_location(name: &ObjectName) -> bool {
    name_parts(name).iter().any(|part| part.quote_style == Some('\''))
}

/// The exact name of a table or view.
fn resolve_table(catalog: &SessionCatalog, name: &ObjectName) -> Result<ObjectName> {
    if is_location(name) {
        return Err(not_a_table(&name.to_string()));
    }
    let (key, written) = (catalog.resolve_key(name), table_reference(name)?);
    let similar = catalog.relation_names().into_iter().filter(|it| it.key() == key);
    let found = similar.max_by_key(|it| it.name == written.table());
    let found = found.ok_or_else(|| Error::undefined_table(&key))?;
    Ok(qualified_name(&found.schema, build::name(found.name)))
}

async fn lock_and_alter(
    planner: &mut Planner<'_>,
    name: &ObjectName,
    request: Request<'_>,
    change: impl FnOnce(&mut Alteration) -> Result<()>,
) -> Result<Planned> {
    let reference = table_reference(name)?;
    let _lock = match planner.catalog.is_stored(&reference) {
        true => Some(
            lock_table(planner.catalog, &mut planner.executor, &relation_key(&reference)).await?,
        ),
        false => None,
    };
    let mut table = begin(planner.catalog, name).await?;
    change(&mut table)?;
    finish(planner, name, table, request).await
}

async fn begin(catalog: &SessionCatalog, name: &ObjectName) -> Result<Alteration> {
    let (reference, shown) = (table_reference(name)?, name.to_string());
    check_not_view(catalog, &shown)?;
    let declared = table_declarations(catalog, &reference).await?;
    let provider = catalog.context().table_provider(reference).await.ok();
    let provider = provider.filter(|_| !is_location(name)).ok_or_else(|| not_a_table(&shown))?;
    Ok(Alteration::new(shown, &provider.schema(), declared))
}

async fn finish(
    planner: &mut Planner<'_>,
    name: &ObjectName,
    table: Alteration,
    request: Request<'_>,
) -> Result<Planned> {
    let Alteration { mut declared, items, adds_constraint, .. } = table;
    planner.catalog.pin_sequences(&mut declared)?;
    let reference = table_reference(name)?;
    let stored = planner.catalog.stored_table(&reference)?;
    if items.is_none() {
        let provider = planner.catalog.context().table_provider(reference.clone()).await?;
        if let Some(stored) = &stored {
            declared.bind_defaults(planner, &provider.schema(), request).await?;
            if adds_constraint {
                Box::pin(check_stored_rows(planner, stored, provider, &declared, request)).await?;
            }
            redeclare_stored(planner.catalog, &planner.executor, stored, &reference, &declared)?;
            return Ok(Planned::done());
        }
        // A copy would no longer follow the table of a program.
        as_mem_table(&provider).ok_or_else(|| not_a_table(&name.to_string()))?;
    }
    let items = items.unwrap_or_else(|| vec![build::wildcard()]);
    let query = Box::new(build::select_from(items, build::table(name.clone(), None, None)));
    let create = CreateTableBuilder::new(name.clone()).or_replace(true).query(Some(query));
    let table = NewTable { is_temporary: stored.is_none(), is_altered: true, declared };
    Box::pin(plan_command(planner, build::statement(create.build()), table, request)).await
}

fn rename(
    resolver: Resolver<'_>,
    executor: &Executor,
    old: &ObjectName,
    new: &ObjectName,
) -> Result<()> {
    let context = resolver.catalog.context();
    let (key, name) = (view_key(old), TableReference::parse_str(&new.to_string()));
    let is_view = resolver.catalog.is_view(&key);
    if resolver.view(&relation_key(&name)).is_some()
        || context.table_exist(name.clone())?
        || is_view && resolver.catalog.relation_kind(&view_key(new)).is_some()
    {
        return Err(Error::sql(format!("table or view {new} already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint(format!("choose another name, or DROP TABLE {new} first")));
    }
    if is_view {
        return rename_view(resolver.catalog, executor, &key, new);
    }
    let old = &old.to_string();
    if let Some(table) = resolver.catalog.stored_table(&TableReference::parse_str(old))? {
        return redeclare_stored(resolver.catalog, executor, &table, &name, &table.declared);
    }
    let table = context.deregister_table(TableReference::parse_str(old))?;
    context.register_table(name, table.ok_or_else(|| not_a_table(old))?)?;
    Ok(())
}
