//! ALTER TABLE, COMMENT ON, CREATE INDEX and DROP INDEX.
//!
//! A unique index is a named UNIQUE constraint, and other indexes are not recorded.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use futures::FutureExt;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::NoteKind;
use swath_sql::ast::inspect::as_identifier;
use swath_sql::ast::{ObjectName, build};
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::binder::identifiers::{
    is_same_name, name_parts, normalize, table_reference, view_key,
};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::alter::{AlterOperation, ColumnChange, Comment, CreateIndex, Rename};
use swath_sql::statement::alteration::Alteration;
use swath_sql::statement::declarations::find_column;
use swath_sql::statement::table_names::{as_location, other_schema};
use swath_sql::types::assignment::TargetColumn;

use super::find_table::{find_table, names_files};
use super::view::{rename_view, undefined_view};
use crate::catalog::ddl::redeclare_stored;
use crate::catalog::memory_tables::all_declarations;
use crate::catalog::names::{DEFAULT_SCHEMA, qualified_name, relation_key};
use crate::catalog::session_catalog::SessionCatalog;
use crate::catalog::stored::lock_table;
use crate::catalog::temporary_tables::HIDING_SCHEMA;
use crate::planner::{Planned, Planner, Request};
use crate::runtime::remote::Remote;
use crate::table::alter::{AlterStep, BoundAlter};
use crate::table::context::with_defaults;
use crate::table::create::NewTable;
use crate::table::files::check_not_generated;
use crate::table::not_a_table;

pub(super) async fn alter_table(planner: &Planner<'_>, request: Request<'_>) -> Result<Planned> {
    let mut statement = request.statement.parsed.clone();
    planner.resolver().bind_params(&mut statement, request.params)?;
    let SqlStatement::AlterTable(statement) = statement else {
        return Err(Error::internal("expected ALTER TABLE"));
    };
    if statement.if_exists && is_missing(planner.catalog, &statement.table)? {
        return Ok(Planned::done());
    }
    alter(planner, &statement.table, &statement.operations).await
}

async fn alter(
    planner: &Planner<'_>,
    name: &ObjectName,
    operations: &[AlterOperation],
) -> Result<Planned> {
    let name = &exact_name(planner.catalog, name);
    let bind = |old, rows, is_delta| {
        bind_alter(planner, name, operations, (old, rows, is_delta)).boxed_local()
    };
    find_table(planner, name).await?.alter(planner, &bind).await?.commit().await?;
    Ok(Planned::done())
}

async fn bind_alter(
    planner: &Planner<'_>,
    name: &ObjectName,
    operations: &[AlterOperation],
    (old, rows, is_delta): (Definition, Arc<dyn TableProvider>, bool),
) -> Result<BoundAlter> {
    use AlterOperation::{AddColumn, AlterColumn, DropColumn, DropConstraint, RenameColumn};
    let mut nested = planner.clone();
    nested.executor.remote = Remote::default();
    nested.catalog.default_schema().logical_types.set(&rows, old.logical_types());
    let alias = name_parts(name).pop().filter(|_| as_location(name).is_none());
    let alias = alias.map(|alias| build::alias_in_schema(alias, other_schema(name)));
    let rows = build::table(nested.add_hidden_table(rows), None, alias);
    let plan = async |new: &Alteration| {
        let (mut planner, query) = (nested.clone(), new.select_rows(rows.clone()).into());
        let table = planner.plan_part(query, async |planner, bound| {
            let (query, types) = planner.logical_with_types(&bound.statement).await?;
            let rows = planner.runnable(&query, true).await?;
            let (schema, declared) = (rows.schema(), new.declared.clone());
            Ok(NewTable::new(old.name.clone(), old.kind, (&schema, &types), declared, Some(rows)))
        });
        table.await
    };
    let mut new = Alteration::new(old.name.clone(), &old.schema, old.declared.clone());
    let mut steps = Vec::new();
    for operation in operations {
        match operation {
            AddColumn { column, if_not_exists: true } if new.has_column(&column.name) => continue,
            DropColumn { name, if_exists: true } if !new.has_column(name) => continue,
            DropConstraint { name, if_exists }
                if is_delta && !new.declared.has_constraint(&name.value) =>
            {
                steps.push(AlterStep::DropCheck(name.value.clone(), *if_exists));
            }
            RenameColumn { old, new } if is_delta && is_same_name(&old.value, &new.value) => {}
            _ => new.apply(operation, &planner.executor.notes)?,
        }
        if old.kind != TableKind::Files {
            continue;
        }
        check_not_generated(&new.declared)?;
        let typed = async |name: &str| -> Result<TargetColumn> {
            let table = plan(&new).await?.definition;
            Ok(table.columns[table.find_column(name)?].clone())
        };
        steps.push(match operation {
            AddColumn { column, .. } => {
                AlterStep::Add(column.name.value.clone(), typed(&column.name.value).await?)
            }
            AlterColumn(name, ColumnChange::Type(..)) => {
                AlterStep::Retype(name.value.clone(), typed(&name.value).await?)
            }
            DropColumn { name, .. } => AlterStep::Drop(name.value.clone()),
            RenameColumn { old, new } => AlterStep::Rename(old.value.clone(), new.value.clone()),
            _ => continue,
        });
    }
    let mut table = plan(&new).await?;
    planner.catalog.pin_sequences(&mut table.definition.declared)?;
    table.definition = with_defaults(planner, table.definition).await?;
    let (changes_columns, Alteration { changes_values, adds_constraint, .. }) =
        (new.changes_columns(), new);
    Ok(BoundAlter { table, steps, changes_columns, changes_values, adds_constraint })
}

/// The name of a table in the case in which it was created.
fn exact_name(catalog: &SessionCatalog, name: &ObjectName) -> ObjectName {
    let (key, mut parts) = (view_key(name), name_parts(name));
    let mut similar = catalog.relation_names();
    similar.retain(|it| it.key() == key && as_location(name).is_none());
    if let ([only], Some(written)) = (&similar[..], parts.last_mut())
        && only.name != normalize(written)
    {
        *written = build::name(&only.name);
    }
    parts.into()
}

fn is_missing(catalog: &SessionCatalog, name: &ObjectName) -> Result<bool> {
    Ok(as_location(name).is_none()
        && catalog.relation_kind(&view_key(name)).is_none()
        && !catalog.context().table_exist(table_reference(name)?).unwrap_or(false))
}

pub(super) async fn set_comment(planner: &Planner<'_>, comment: &Comment) -> Result<Planned> {
    if comment.if_exists && is_missing(planner.catalog, &comment.table)? {
        return Ok(Planned::done());
    }
    alter(
        planner,
        &comment.table,
        &[AlterOperation::SetComment(comment.column.clone(), comment.text.clone())],
    )
    .await
}

pub(super) async fn create_index(planner: &Planner<'_>, index: &CreateIndex) -> Result<Planned> {
    let schema =
        other_schema(&index.table).map_or_else(|| DEFAULT_SCHEMA.to_string(), |it| it.value);
    if let Some(name) = &index.name
        && !tables_with_index(planner.catalog, &schema, &name.value).await.is_empty()
    {
        return match index.if_not_exists {
            true => Ok(Planned::done()),
            false => Err(Error::sql(format!("index `{}` already exists", name.value))
                .with_code(ErrorCode::DuplicateObject)),
        };
    }
    if index.is_unique {
        let (name, columns) = (index.name.clone(), index.columns.clone());
        let operation =
            AlterOperation::AddUnique { name, columns, if_not_exists: index.if_not_exists };
        let planned = alter(planner, &index.table, &[operation]).await?;
        if let Some(name) = &index.name
            && names_files(planner, &index.table)
        {
            let mut indexed = planner.catalog.indexed_files.lock();
            indexed.insert(name.value.to_lowercase(), index.table.clone());
        }
        return Ok(planned);
    }
    let schema = find_table(planner, &exact_name(planner.catalog, &index.table))
        .await?
        .scan(planner)
        .await?
        .schema();
    let names: Vec<String> = schema.fields().iter().map(|field| field.name().clone()).collect();
    for column in index.columns.iter().filter_map(as_identifier) {
        find_column(&names, column)?;
    }
    Ok(without_effect(planner, "CREATE INDEX has no effect: only unique indexes are kept"))
}

pub(super) async fn drop_index(planner: &mut Planner<'_>, names: &[ObjectName]) -> Result<Planned> {
    let mut parts: Vec<_> = names.iter().flat_map(name_parts).collect();
    let Some(index) = parts.pop().filter(|_| names.len() == 1) else {
        return Err(
            Error::unsupported("dropping several indexes").hint("use one statement for each")
        );
    };
    let schemas: Vec<String> = match parts.is_empty() {
        true => [
            planner.catalog.search_path(),
            [HIDING_SCHEMA, DEFAULT_SCHEMA].map(String::from).into(),
        ]
        .concat(),
        false => planner.catalog.find_schema(&parts).into_iter().collect(),
    };
    for schema in schemas {
        let tables = tables_with_index(planner.catalog, &schema, &index.value).await;
        if tables.len() > 1 {
            return Err(Error::sql(format!("several tables have a key named `{}`", index.value))
                .hint(format!("use ALTER TABLE ... DROP CONSTRAINT {index}")));
        }
        if let Some(name) = tables.first() {
            let key = view_key(name);
            let _lock = match planner.catalog.stored_kind(&key) {
                Some(_) => Some(lock_table(planner.catalog, &mut planner.executor, &key).await?),
                None => None,
            };
            return alter(
                planner,
                name,
                &[AlterOperation::DropConstraint { name: index, if_exists: true }],
            )
            .await;
        }
    }
    let key = index.value.to_lowercase();
    let indexed = planner.catalog.indexed_files.lock().get(&key).cloned();
    if let Some(table) = indexed
        && parts.is_empty()
    {
        let operation = AlterOperation::DropConstraint { name: index, if_exists: true };
        return alter(planner, &table, &[operation]).await;
    }
    let message = "DROP INDEX has no effect: no table in memory or in the catalog has such a unique \
                   index; for one that another session has created on files, use ALTER TABLE \
                   'location' DROP CONSTRAINT name";
    Ok(without_effect(planner, message))
}

fn without_effect(planner: &Planner<'_>, message: &str) -> Planned {
    planner.executor.notes.add(NoteKind::NotWritten, message.to_string());
    Planned::done()
}

async fn tables_with_index(catalog: &SessionCatalog, schema: &str, index: &str) -> Vec<ObjectName> {
    let mut tables = all_declarations(catalog).await;
    tables.retain(|(name, declared)| {
        name.schema == schema && declared.index_names().any(|it| is_same_name(it, index))
    });
    tables.into_iter().map(|(it, _)| qualified_name(schema, build::name(it.name))).collect()
}

pub(super) fn rename(planner: &Planner<'_>, rename: &Rename) -> Result<Planned> {
    let (catalog, executor, Rename { old, new, .. }) = (planner.catalog, &planner.executor, rename);
    let (context, key, name) = (catalog.context(), view_key(old), table_reference(new)?);
    let is_view = catalog.is_view(&key);
    if rename.if_exists && is_missing(catalog, old)? {
        return Ok(Planned::done());
    }
    if rename.is_view_only && !is_view {
        return Err(undefined_view(&key).hint("to rename a table, use ALTER TABLE"));
    }
    if planner.resolver().view(&relation_key(&name)).is_some()
        || context.table_exist(name.clone())?
        || is_view && catalog.relation_kind(&view_key(new)).is_some()
    {
        return Err(Error::sql(format!("table or view {new} already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint(format!("choose another name, or DROP TABLE {new} first")));
    }
    if is_view {
        rename_view(catalog, executor, &key, new)?;
    } else if as_location(old).is_some() {
        return Err(not_a_table(&old.to_string()));
    } else if let Some(table) = catalog.stored_table(&table_reference(old)?)? {
        redeclare_stored(
            &catalog.open_snapshot()?.catalog,
            executor,
            &table,
            &name,
            &table.declared,
        )?;
    } else {
        let table = context.deregister_table(table_reference(old)?)?;
        context.register_table(name, table.ok_or_else(|| Error::undefined_table(&key))?)?;
    }
    Ok(Planned::done())
}
