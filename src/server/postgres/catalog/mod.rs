//! An emulation of `pg_catalog`, for psql's `\d` and the table browsers of drivers.
//!
//! A query that reads only system tables is translated to swath's dialect and runs in a second,
//! read-only session. That session gets the tables, views and functions that the query names.
//! Users' queries are never translated.

mod definitions;
mod dialect;
mod empty_tables;
mod functions;
mod recognize;
mod syntax;
mod translate;
mod user_tables;

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchIterator};
use parking_lot::Mutex;

use self::definitions::{DEFINITIONS, Definition};
pub(super) use self::recognize::CatalogQuery;
use self::user_tables::{COLUMNS, RELATIONS, RelationsByOid, SETTINGS};
use super::settings::Settings;
use crate::Session;
use crate::server::client::Client;
use crate::server::error::Result;
use crate::server::execution::Execution;
use crate::server::tables;

pub(super) struct Catalog {
    database: String,
    settings: Arc<Mutex<Settings>>,
    relations: Arc<Mutex<RelationsByOid>>,
    /// Created when it is first needed.
    session: Option<Session>,
    /// The time zone that the session has.
    pub time_zone: String,
    defined: BTreeSet<&'static str>,
}

impl Catalog {
    pub(super) fn new(database: &str, settings: Arc<Mutex<Settings>>) -> Self {
        Catalog {
            database: database.to_string(),
            settings,
            relations: Arc::default(),
            session: None,
            time_zone: "UTC".to_string(),
            defined: BTreeSet::new(),
        }
    }

    /// Returns a session that can run the query, and knows the client's current tables.
    pub(super) async fn load(
        &mut self,
        query: &CatalogQuery,
        client: &Client,
        execution: &mut Execution,
    ) -> Result<Session> {
        let session = self.session(client)?;
        let needed = definitions::needed_by(&query.sql);
        if needed.contains(&RELATIONS) || needed.contains(&COLUMNS) {
            let tables =
                tables::list(execution, &client.session, needed.contains(&COLUMNS)).await?;
            let relations = user_tables::assign_oids(tables);
            register(&session, RELATIONS, user_tables::relations(&relations)?)?;
            register(&session, COLUMNS, user_tables::columns(&relations)?)?;
            *self.relations.lock() = relations;
        }
        if needed.contains(&SETTINGS) {
            register(&session, SETTINGS, user_tables::settings(&self.settings.lock())?)?;
        }
        for name in needed {
            match DEFINITIONS.get(name).filter(|_| !self.defined.contains(name)) {
                Some(Definition::Sql(sql)) => drop(execution.query(&session, sql).await?),
                Some(Definition::Table(batch)) => register(&session, name, batch.clone())?,
                Some(Definition::Provided(_)) | None => {}
            }
            self.defined.insert(name);
        }
        Ok(session)
    }

    fn session(&mut self, client: &Client) -> Result<Session> {
        if let Some(session) = &self.session {
            return Ok(session.clone());
        }
        let session = client.server.new_session(true);
        #[cfg(feature = "cluster")]
        session.connect(None)?;
        functions::register(&session, self, client.id)?;
        Ok(self.session.insert(session).clone())
    }
}

fn register(session: &Session, name: &str, batch: RecordBatch) -> Result<()> {
    let schema = batch.schema();
    Ok(session.register_reader(name, RecordBatchIterator::new([Ok(batch)], schema))?)
}
