//! The system functions that cannot be macros, because they need the state of the connection or
//! PostgreSQL's names of types.

use std::sync::Arc;

use pgwire::api::Type;
use swath_engine::{Result, Session};

use super::user_tables::{RELATIONS, SCHEMAS};
use super::{Catalog, format};
use crate::client::Client;
use crate::postgres::settings::{canonical_name, unknown};
use crate::postgres::values::types;

/// The functions, with the tables that must be current when they run.
pub(super) const PROVIDED: [(&str, &str); 16] = [
    ("format_type", ""),
    ("pg_backend_pid", ""),
    ("pg_table_is_visible", RELATIONS),
    ("set_config", ""),
    ("server_cancel", ""),
    ("server_database", ""),
    ("server_key_definition", RELATIONS),
    ("server_namespace_name", SCHEMAS),
    ("server_namespace_oid", SCHEMAS),
    ("server_relation_name", RELATIONS),
    ("server_relation_oid", RELATIONS),
    ("server_search_path", ""),
    ("server_setting", ""),
    ("server_view_definition", RELATIONS),
    ("to_regclass", RELATIONS),
    ("to_regtype", ""),
];

pub(super) fn register(session: &Session, catalog: &Catalog, client: &Client) -> Result<()> {
    let database = catalog.database.clone();
    // A function without arguments would be volatile.
    session.register_function("server_database", move |_: bool| database.clone())?;
    let (process_id, activity) = (client.id, client.activity());
    session.register_function("pg_backend_pid", move || process_id)?;
    session.register_volatile_function("server_cancel", move |pid: i32| activity.cancel(pid))?;
    session.register_function("format_type", |oid: i64, modifier: Option<i64>| {
        let known = Type::from_oid(oid.try_into().ok()?)?;
        Some(types::sql_name(
            &known,
            modifier.and_then(|value| value.try_into().ok()).unwrap_or(-1),
        ))
    })?;
    session.register_function("to_regtype", |name: String| Some(types::by_name(&name)?.oid()))?;

    let settings = Arc::clone(&catalog.settings);
    session.register_function("server_setting", move |name: String, may_be_missing: bool| {
        match canonical_name(&name) {
            None if !may_be_missing => Err(unknown(&name).message.clone()),
            known => Ok(known.map(|name| settings.lock().get(name).to_string())),
        }
    })?;
    let settings = Arc::clone(&catalog.settings);
    let set_config = move |name: String, value: Option<String>, is_local: bool| {
        let mut settings = settings.lock();
        let name = canonical_name(&name).ok_or_else(|| unknown(&name));
        let set =
            name.and_then(|name| settings.set(name, value.as_deref(), is_local).map(|()| name));
        set.map(|name| settings.get(name).to_string()).map_err(|error| error.message.clone())
    };
    session.register_volatile_function("set_config", set_config)?;
    format::register(session)?;
    register_lookups(session, catalog)
}

fn register_lookups(session: &Session, catalog: &Catalog) -> Result<()> {
    let objects = Arc::clone(&catalog.objects);
    session.register_function("server_search_path", move |separator: String| {
        objects.lock().search_path.join(separator.as_str())
    })?;
    let objects = Arc::clone(&catalog.objects);
    session.register_function("server_namespace_oid", move |name: String| {
        let objects = objects.lock();
        objects.schema_oid(&name).or_else(|| objects.schema_oid(name.trim_matches('"')))
    })?;
    let objects = Arc::clone(&catalog.objects);
    session.register_function("server_namespace_name", move |oid: i64| {
        objects.lock().schemas.get(&u32::try_from(oid).ok()?).cloned()
    })?;
    let objects = Arc::clone(&catalog.objects);
    session.register_function("pg_table_is_visible", move |oid: i64| {
        u32::try_from(oid).is_ok_and(|oid| objects.lock().is_visible(oid))
    })?;
    let objects = Arc::clone(&catalog.objects);
    session
        .register_function("to_regclass", move |name: String| objects.lock().relation_oid(&name))?;
    let objects = Arc::clone(&catalog.objects);
    session.register_function("server_relation_oid", move |name: String| {
        objects.lock().relation_oid(&name).ok_or_else(|| format!("table `{name}` does not exist"))
    })?;
    let objects = Arc::clone(&catalog.objects);
    session.register_function("server_relation_name", move |oid: i64| {
        let name = |oid: u32| objects.lock().relation_name(oid);
        oid.try_into().ok().and_then(name).unwrap_or_else(|| oid.to_string())
    })?;
    let objects = Arc::clone(&catalog.objects);
    session.register_function(
        "server_key_definition",
        move |oid: i64, is_index: bool, column: i64| {
            let (objects, oid) = (objects.lock(), u32::try_from(oid).ok()?);
            match usize::try_from(column).ok()?.checked_sub(1) {
                Some(idx) => objects.keys.get(&oid)?.columns.get(idx).cloned(),
                None => objects.key_definition(oid, is_index),
            }
        },
    )?;
    let objects = Arc::clone(&catalog.objects);
    session.register_function("server_view_definition", move |name: String| {
        let objects = objects.lock();
        Some(objects.relations.get(&objects.relation_oid(&name)?)?.query()?.to_string())
    })
}
