//! The client's schemas and relations by OID, and the lookup of their names in the search path.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::ObjectName;
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;

use super::definitions::system_table_oid;
use super::format::quote_ident;
use super::syntax::{last_part, schema_of};
use crate::postgres::tokens::Tokens;
use crate::tables::{Key, Table};

/// Lower OIDs belong to PostgreSQL's own objects.
const FIRST_USER_OID: u32 = 16_384;
const PUBLIC: &str = "public";
const SYSTEM_SCHEMAS: [(u32, &str); 3] =
    [(11, "pg_catalog"), (2200, PUBLIC), (13_000, "information_schema")];

#[derive(Default)]
pub(super) struct Objects {
    pub schemas: BTreeMap<u32, String>,
    pub relations: BTreeMap<u32, Relation>,
    /// A key has the OID of its index.
    pub keys: BTreeMap<u32, Key>,
    pub search_path: Vec<String>,
}

pub(super) struct Relation {
    pub schema: String,
    pub name: String,
    pub table: Table,
}

impl Objects {
    /// The engine searches `public` last, unless the path names it.
    pub(super) fn set_search_path(&mut self, path: &[String]) {
        self.search_path = path.to_vec();
        if !path.iter().any(|schema| schema == PUBLIC) {
            self.search_path.push(PUBLIC.to_string());
        }
    }

    pub(super) fn set_schemas(&mut self, names: Vec<String>) {
        self.schemas = BTreeMap::from(SYSTEM_SCHEMAS.map(|(oid, name)| (oid, name.to_string())));
        for name in names {
            if self.schema_oid(&name).is_none() {
                let oid = free_oid(&self.schemas, &name);
                self.schemas.insert(oid, name);
            }
        }
    }

    pub(super) fn set_relations(&mut self, tables: BTreeMap<(String, String), Table>) {
        self.relations.clear();
        for ((schema, name), table) in tables {
            let key = if schema == PUBLIC { name.clone() } else { format!("{schema}.{name}") };
            let oid = free_oid(&self.relations, &key);
            self.relations.insert(oid, Relation { schema, name, table });
        }
    }

    pub(super) fn set_keys(&mut self, keys: Vec<Key>) {
        self.keys.clear();
        for key in keys {
            let mut oid =
                free_oid(&self.keys, &format!("{} {} {}", key.schema, key.table, key.name));
            while self.relations.contains_key(&oid) || self.keys.contains_key(&oid) {
                oid += 1;
            }
            self.keys.insert(oid, key);
        }
    }

    /// The statement for the index of a key, or its clause in CREATE TABLE.
    pub(super) fn key_definition(&self, oid: u32, is_index: bool) -> Option<String> {
        let Key { schema, table, name, is_primary, columns } = self.keys.get(&oid)?;
        let columns = Vec::from_iter(columns.iter().map(|it| quote_ident(it))).join(", ");
        let [name, schema, table] = [name, schema, table].map(|it| quote_ident(it));
        Some(match (is_index, is_primary) {
            (true, _) => {
                format!("CREATE UNIQUE INDEX {name} ON {schema}.{table} USING btree ({columns})")
            }
            (false, true) => format!("PRIMARY KEY ({columns})"),
            (false, false) => format!("UNIQUE ({columns})"),
        })
    }

    pub(super) fn schema_oid(&self, name: &str) -> Option<u32> {
        self.schemas.iter().find(|(_, known)| *known == name).map(|(oid, _)| *oid)
    }

    /// The OID for a number, or for a name that may be quoted and qualified.
    pub(super) fn relation_oid(&self, text: &str) -> Option<u32> {
        let by_parts = || {
            let mut parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(text).ok()?;
            let parts = ObjectName::from(parser.parse_multipart_identifier().ok()?);
            let name = last_part(&parts);
            match schema_of(&parts).as_deref() {
                None => self.find_in_path(&name).or_else(|| system_table_oid(&name)),
                Some("pg_catalog") => system_table_oid(&name),
                Some(schema) => self.find(schema, &name).or_else(|| self.find_index(schema, &name)),
            }
        };
        let unquoted = || self.find_in_path(text.strip_prefix("public.").unwrap_or(text));
        text.parse().ok().or_else(by_parts).or_else(unquoted)
    }

    /// The name of a relation, with its schema unless it is visible.
    pub(super) fn relation_name(&self, oid: u32) -> Option<String> {
        if let Some(key) = self.keys.get(&oid) {
            return Some(key.name.clone());
        }
        let Relation { schema, name, .. } = self.relations.get(&oid)?;
        Some(if self.is_visible(oid) { name.clone() } else { format!("{schema}.{name}") })
    }

    /// Whether its unqualified name refers to this relation, as that of a system table does.
    pub(super) fn is_visible(&self, oid: u32) -> bool {
        self.relations.get(&oid).is_none_or(|Relation { schema, name, .. }| {
            let mut earlier = self.search_path.iter().take_while(|other| *other != schema);
            self.search_path.contains(schema) && earlier.all(|it| self.find(it, name).is_none())
        })
    }

    fn find_in_path(&self, name: &str) -> Option<u32> {
        let table = self.search_path.iter().find_map(|schema| self.find(schema, name));
        table.or_else(|| self.search_path.iter().find_map(|schema| self.find_index(schema, name)))
    }

    fn find_index(&self, schema: &str, name: &str) -> Option<u32> {
        let schema = schema.to_lowercase();
        let name = name.to_lowercase();
        self.keys.iter().find_map(|(oid, it)| {
            (it.name.to_lowercase() == name && it.schema.to_lowercase() == schema).then_some(*oid)
        })
    }

    pub(super) fn find(&self, schema: &str, name: &str) -> Option<u32> {
        let (schema, name) = (schema.to_lowercase(), name.to_lowercase());
        self.relations.iter().find_map(|(oid, it)| {
            (it.name.to_lowercase() == name && it.schema.to_lowercase() == schema).then_some(*oid)
        })
    }
}

impl Relation {
    /// The query of a view, without the CREATE VIEW before it.
    pub(super) fn query(&self) -> Option<&str> {
        let definition = self.table.view_definition.as_deref()?;
        let Ok(mut tokens) = Tokens::new(definition) else { return Some(definition) };
        tokens.until(|token| token.to_string().eq_ignore_ascii_case("as"));
        tokens.advance();
        Some(tokens.rest())
    }

    pub(super) fn kind(&self) -> &'static str {
        let Some(definition) = &self.table.view_definition else { return "r" };
        let mut words =
            definition.split_whitespace().take_while(|word| !word.eq_ignore_ascii_case("view"));
        if words.any(|word| word.eq_ignore_ascii_case("materialized")) { "m" } else { "v" }
    }
}

/// An OID is a hash of the name, so that it is the same in every query and connection.
fn free_oid<T>(taken: &BTreeMap<u32, T>, name: &str) -> u32 {
    // Some drivers hold an OID in a signed integer.
    let mut oid = FIRST_USER_OID + (crc32fast::hash(name.as_bytes()) >> 2);
    while taken.contains_key(&oid) {
        oid += 1;
    }
    oid
}
