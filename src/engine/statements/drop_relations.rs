//! DROP TABLE and DROP VIEW, with CASCADE and RESTRICT.
//!
//! A view depends on whatever has the names in its query now, so it does not follow a table that is
//! renamed. All stored objects of a statement are dropped in one commit. The temporary views of
//! other sessions are not considered.

use datafusion::catalog::information_schema::INFORMATION_SCHEMA;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::{table_reference, view_key};
use swath_sql::statement::table_names::{as_location, change_references};
use swath_sql::statement::{Dependents, DropObjects, ObjectKind};
use swath_storage::catalog::Kind;

use super::view::undefined_view;
use crate::catalog::ddl::drop_stored;
use crate::planner::materialized_view::discard_view_store;
use crate::planner::{Planned, Planner};

pub(super) fn drop_relations(planner: &Planner<'_>, drop: &DropObjects) -> Result<Planned> {
    let DropObjects { kind, names, if_exists, dependents } = drop;
    let (catalog, drops_tables) = (planner.catalog, *kind != ObjectKind::View);
    catalog.check_directory_table(names)?;
    let (mut keys, mut own_tables) = (Vec::<String>::new(), Vec::new());
    for name in names {
        let key = view_key(name);
        if *kind == ObjectKind::TemporaryTable && catalog.stored_kind(&key).is_some() {
            if !if_exists {
                return Err(
                    Error::undefined_table(&key).hint("the table of this name is not temporary")
                );
            }
        } else if drops_tables && catalog.kind_for(Kind::Table, &key) == Some(Kind::View) {
            return Err(Error::sql(format!("`{key}` is a view, not a table"))
                .with_code(ErrorCode::WrongObjectType)
                .hint(format!("to drop it: DROP VIEW {name}")));
        } else if catalog.is_view(&key) || drops_tables && catalog.stored_kind(&key).is_some() {
            keys.push(key);
        } else if drops_tables
            && table_reference(name)?.schema() != Some(INFORMATION_SCHEMA)
            && catalog.context().table_exist(table_reference(name)?).unwrap_or(false)
        {
            own_tables.push(table_reference(name)?);
            keys.push(key);
        } else if !if_exists {
            return Err(if drops_tables {
                Error::undefined_table(&key)
            } else {
                undefined_view(&key)
            });
        }
    }
    if *dependents != Dependents::Unstated && !keys.is_empty() {
        add_dependents(planner, &mut keys, *dependents == Dependents::Restrict)?;
    }
    let views: Vec<String> = keys.iter().filter(|key| catalog.is_view(key)).cloned().collect();
    keys.retain(|key| catalog.stored_kind(key).is_some());
    drop_stored(catalog, &planner.executor, &keys, false)?;
    for key in &views {
        // A temporary view may hide a materialized one of the catalog.
        if catalog.remove_view(key).is_some_and(|view| view.is_materialized) || keys.contains(key) {
            discard_view_store(catalog, &planner.executor.runtime, key);
        }
    }
    for table in own_tables {
        catalog.context().deregister_table(table)?;
    }
    Ok(Planned::done())
}

/// Adds the views that read one of `dropped`, directly or through others. RESTRICT fails instead.
fn add_dependents(planner: &Planner<'_>, dropped: &mut Vec<String>, restricts: bool) -> Result<()> {
    let mut views = planner.catalog.known_table_names();
    views.retain(|key| planner.catalog.is_view(key));
    let inputs: Vec<Vec<String>> = views.iter().map(|key| view_inputs(planner, key)).collect();
    let mut pending = dropped.clone();
    while let Some(key) = pending.pop() {
        for (view, inputs) in views.iter().zip(&inputs) {
            if !inputs.contains(&key) || dropped.contains(view) {
                continue;
            }
            if restricts {
                return Err(Error::sql(format!(
                    "cannot drop `{key}`: view `{view}` depends on it"
                ))
                .hint("to drop the dependent views too, use CASCADE instead of RESTRICT"));
            }
            dropped.push(view.clone());
            pending.push(view.clone());
        }
    }
    Ok(())
}

/// The keys of the tables and views that a view reads. Other sessions share a stored view, so it
/// never depends on a temporary object.
fn view_inputs(planner: &Planner<'_>, key: &str) -> Vec<String> {
    let is_stored = |key: &str| planner.catalog.stored_kind(key).is_some();
    let mut inputs: Vec<String> = Vec::new();
    if let Some(mut query) = planner.resolver().view(key) {
        change_references(&mut query, &mut |name: &mut ObjectName, _| {
            if as_location(name).is_none() {
                inputs.push(view_key(name));
            }
        });
    }
    inputs.retain(|input| !is_stored(key) || is_stored(input));
    inputs
}
