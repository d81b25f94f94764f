//! The system functions that cannot be macros, because they need the state of the connection or
//! PostgreSQL's names of types.

use std::sync::Arc;

use pgwire::api::Type;

use super::Catalog;
use super::definitions::system_table_oid;
use super::user_tables::{RELATIONS, RelationsByOid};
use crate::server::postgres::settings::{canonical_name, unknown};
use crate::server::postgres::values::types;
use crate::{Result, Session};

/// The functions, with the tables that must be current when they run.
pub(super) const PROVIDED: [(&str, &str); 10] = [
    ("format_type", ""),
    ("pg_backend_pid", ""),
    ("set_config", ""),
    ("server_database", ""),
    ("server_relation_name", RELATIONS),
    ("server_relation_oid", RELATIONS),
    ("server_setting", ""),
    ("server_view_definition", RELATIONS),
    ("to_regclass", RELATIONS),
    ("to_regtype", ""),
];

pub(super) fn register(session: &Session, catalog: &Catalog, process_id: i32) -> Result<()> {
    let database = catalog.database.clone();
    // A function without arguments would be volatile.
    session.register_function("server_database", move |_: bool| database.clone())?;
    session.register_function("pg_backend_pid", move || process_id)?;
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

    let relations = Arc::clone(&catalog.relations);
    session
        .register_function("to_regclass", move |name: String| find_oid(&relations.lock(), &name))?;
    let relations = Arc::clone(&catalog.relations);
    session.register_function("server_relation_oid", move |name: String| {
        find_oid(&relations.lock(), &name).ok_or_else(|| format!("table `{name}` does not exist"))
    })?;
    let relations = Arc::clone(&catalog.relations);
    session.register_function("server_relation_name", move |oid: i64| {
        let name = |oid: u32| Some(relations.lock().get(&oid)?.name.clone());
        oid.try_into().ok().and_then(name).unwrap_or_else(|| oid.to_string())
    })?;
    let relations = Arc::clone(&catalog.relations);
    session.register_function("server_view_definition", move |name: String| {
        let relations = relations.lock();
        Some(relations.get(&find_oid(&relations, &name)?)?.query()?.to_string())
    })
}

/// The OID for a number, or for a name that may be quoted and qualified.
fn find_oid(relations: &RelationsByOid, text: &str) -> Option<u32> {
    if let Ok(oid) = text.parse() {
        return Some(oid);
    }
    let schemas = ["public.", "\"public\".", "pg_catalog."];
    let name = schemas.iter().find_map(|schema| text.strip_prefix(schema)).unwrap_or(text);
    let quoted = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
    let name = quoted.map_or(name.to_string(), |name| name.replace("\"\"", "\"")).to_lowercase();
    let own = relations.iter().find(|(_, relation)| relation.name.to_lowercase() == name);
    own.map(|(oid, _)| *oid).or_else(|| system_table_oid(&name))
}
