//! An emulation of `pg_catalog` and `information_schema`, for psql's `\d` and for table browsers.
//!
//! A query that reads only system tables is translated to swath's dialect and runs in a second,
//! read-only session. That session gets the tables, views and functions that the query names.
//! Users' queries are never translated.
//!
//! `pg_catalog` does not list functions, constraints other than keys, defaults, comments,
//! dependencies or sizes. Temporary tables are listed in the schema in which they were created, and
//! only for their own connection. In `information_schema`, a materialized view is a view, and
//! `views.definition` has the whole statement.

mod activity;
mod definitions;
mod dialect;
mod empty_tables;
mod format;
mod from_clause;
mod functions;
mod objects;
mod recognize;
mod syntax;
mod translate;
mod user_tables;
mod vectors;

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchIterator};
use parking_lot::Mutex;
use swath_engine::{Params, Session};

use self::activity::BACKENDS;
use self::definitions::{DEFINITIONS, Definition};
use self::objects::Objects;
pub(super) use self::recognize::CatalogQuery;
use self::user_tables::{COLUMNS, DEFAULTS, KEYS, RELATIONS, SCHEMAS, SETTINGS};
use super::settings::Settings;
use crate::client::Client;
use crate::error::Result;
use crate::execution::Execution;
use crate::tables;

pub(super) struct Catalog {
    database: String,
    settings: Arc<Mutex<Settings>>,
    objects: Arc<Mutex<Objects>>,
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
            objects: Arc::default(),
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
        search_path: &[String],
        execution: &mut Execution,
    ) -> Result<Session> {
        let session = self.session(client)?;
        let keyless = query.keyless_sql.as_deref().unwrap_or_default();
        let needed = definitions::needed_by(&format!("{} {keyless}", query.sql));
        self.objects.lock().set_search_path(search_path);
        if needed.contains(&SCHEMAS) {
            let names = tables::list_schemas(execution, &client.session).await?;
            self.objects.lock().set_schemas(names);
            register(&session, SCHEMAS, user_tables::schemas(&self.objects.lock())?)?;
        }
        if needed.contains(&RELATIONS) {
            let tables =
                tables::list_all(execution, &client.session, needed.contains(&COLUMNS)).await?;
            let keys = tables::list_keys(execution, &client.session).await?;
            self.objects.lock().set_relations(tables);
            self.objects.lock().set_keys(keys);
            register(&session, KEYS, user_tables::keys(&self.objects.lock())?)?;
            register(&session, RELATIONS, user_tables::relations(&self.objects.lock())?)?;
            register(&session, COLUMNS, user_tables::columns(&self.objects.lock())?)?;
        }
        if needed.contains(&DEFAULTS.0) {
            register(
                &session,
                DEFAULTS.0,
                read_all(execution, &client.session, DEFAULTS.1).await?,
            )?;
        }
        if needed.contains(&BACKENDS) {
            register(&session, BACKENDS, activity::backends(&client.activity().backends())?)?;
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

    /// Whether any table had a key when the tables were last loaded.
    pub(super) fn has_keys(&self) -> bool {
        !self.objects.lock().keys.is_empty()
    }

    fn session(&mut self, client: &Client) -> Result<Session> {
        if let Some(session) = &self.session {
            return Ok(session.clone());
        }
        let session = client.server.new_session(true);
        #[cfg(feature = "cluster")]
        session.connect(None)?;
        functions::register(&session, self, client)?;
        Ok(self.session.insert(session).clone())
    }
}

/// The result of one query as a batch, which has its columns even if there are no rows.
async fn read_all(execution: &mut Execution, session: &Session, sql: &str) -> Result<RecordBatch> {
    let statement = session.parse(sql)?.remove(0);
    let schema = Arc::clone(execution.start(session, &statement, Params::new()).await?.schema());
    let mut batches = Vec::new();
    while let Some(batch) = execution.next_batch().await? {
        batches.push(batch);
    }
    Ok(arrow::compute::concat_batches(&schema, &batches)?)
}

fn register(session: &Session, name: &str, batch: RecordBatch) -> Result<()> {
    let schema = batch.schema();
    Ok(session.register_reader(name, RecordBatchIterator::new([Ok(batch)], schema))?)
}
