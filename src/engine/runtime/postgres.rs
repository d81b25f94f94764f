//! PostgreSQL as a source: which server a session may reach, and with which parameters.

use swath_common::error::{Error, ErrorCode, Result};
use swath_postgres::{Defaults, ListedTable, PostgresTable, Relation, Server, VARIABLES};
use swath_sql::statement::attach::Attach;
use swath_storage::attachments::{Database, TableNames, downcast};

use super::databases::{StoredTables, check_options};
use super::executor::Executor;

#[derive(Debug)]
pub(crate) struct PostgresDatabase {
    pub(super) server: Server,
    /// The SCHEMA of its ATTACH.
    schema: Option<String>,
}

impl Database for PostgresDatabase {
    fn kind(&self) -> &'static str {
        "postgres"
    }

    fn default_schema(&self) -> Option<&str> {
        Some(self.schema.as_deref().unwrap_or("public"))
    }
}

impl PostgresDatabase {
    /// The tables and views that the user may read.
    pub(super) async fn list_tables(&self, executor: &Executor) -> Result<TableNames> {
        let tables = self.list_all(executor).await?.into_iter().filter(|it| it.is_readable);
        Ok(tables.map(|table| (table.schema, table.name)).collect())
    }

    /// The tables with rows of their own. The first scan of the statement locks them all.
    pub(super) async fn lock_tables(&self, executor: &Executor) -> Result<StoredTables> {
        let mut found = StoredTables::default();
        for ListedTable { schema, name, has_own_rows, is_readable } in
            self.list_all(executor).await?
        {
            if has_own_rows && is_readable {
                executor.moment.postgres.plan_lock(&self.server, &schema, &name).await?;
                found.tables.push((schema, name));
            } else if has_own_rows {
                found.denied.push((schema, name));
            }
        }
        Ok(found)
    }

    async fn list_all(&self, executor: &Executor) -> Result<Vec<ListedTable>> {
        check_allowed(executor, &self.server)?;
        let mut tables = executor.moment.postgres.list_tables(&self.server).await?;
        if let Some(only) = &self.schema {
            tables.retain(|table| table.schema.eq_ignore_ascii_case(only));
        }
        Ok(tables)
    }
}

/// It does not connect.
pub(super) fn attach(executor: &Executor, attach: &Attach) -> Result<PostgresDatabase> {
    check_options(attach, &["schema", "secret"])?;
    let option = |name: &str| attach.options.0.iter().rfind(|it| it.0 == name).map(|it| &it.1);
    let server = resolve_server(executor, &attach.target, option("secret").map(String::as_str))?;
    Ok(PostgresDatabase { server, schema: option("schema").cloned() })
}

fn is_confined(executor: &Executor) -> bool {
    executor.runtime.options().is_restricted || executor.storage.sandbox.is_confined()
}

fn resolve_server(executor: &Executor, text: &str, secret_name: Option<&str>) -> Result<Server> {
    let objects = &executor.storage.objects;
    let secret = objects.postgres_secret(secret_name);
    if secret.is_none() && secret_name.is_some() {
        return Err(Error::sql("the SECRET is not the name of a secret of type postgres")
            .with_code(ErrorCode::UndefinedObject)
            .hint("create it first: CREATE SECRET name (TYPE postgres, HOST '...', USER '...', PASSWORD '...')"));
    }
    let variables = objects.service_settings("pg", &VARIABLES.map(|(_, variable)| variable));
    let environment = VARIABLES.iter().filter_map(|(parameter, variable)| {
        Some((parameter.to_string(), variables.get(*variable)?.clone()))
    });
    let defaults = Defaults {
        secret: secret.unwrap_or_default(),
        environment: environment.collect(),
        home: executor.storage.home.clone(),
        is_confined: is_confined(executor),
    };
    Server::new(text, defaults)
}

/// A confined session reaches only the servers that its sandbox names.
fn check_allowed(executor: &Executor, server: &Server) -> Result<()> {
    let sandbox = &executor.storage.sandbox;
    let is_allowed = |url: &String| {
        let spellings = [url.clone(), url.replacen("postgresql:", "postgres:", 1)];
        sandbox.is_confined() && spellings.iter().any(|url| sandbox.check_url(url).is_ok())
    };
    match server.urls().find(|url| is_confined(executor) && !is_allowed(url)) {
        None => Ok(()),
        Some(url) => Err(Error::sql(format!("permission denied to connect to {url}"))
            .with_code(ErrorCode::InsufficientPrivilege)
            .hint(format!("to allow it, start swath with --allow-dir {url}"))),
    }
}

/// Opens a source whose purpose is `Purpose::Postgres`.
pub(crate) async fn open_table(executor: &Executor, arguments: &[String]) -> Result<PostgresTable> {
    let attachments = &executor.storage.attachments;
    let (server, relation) = match arguments {
        [text, schema, name] => (
            resolve_server(executor, text, None)?,
            Relation::Table { schema: schema.clone(), name: name.clone() },
        ),
        [name, query] => {
            let database = attachments.get(name).ok().and_then(downcast::<PostgresDatabase>);
            let database = database.ok_or_else(|| {
                Error::sql(
                    "the first argument of postgres_query is not an attached PostgreSQL database",
                )
                .with_code(ErrorCode::UndefinedObject)
                .hint("attach one first: ATTACH 'postgresql://user@host/database' AS name")
            })?;
            (database.server.clone(), Relation::Query(query.clone()))
        }
        _ => {
            let table = attachments.find_table::<PostgresDatabase>(&arguments.concat())?;
            let table = table.ok_or_else(|| Error::internal("expected a PostgreSQL table"))?;
            let relation = Relation::Table { schema: table.schema.join("."), name: table.name };
            (table.database.server.clone(), relation)
        }
    };
    check_allowed(executor, &server)?;
    let config = executor.runtime.context().copied_config();
    let zone = config.options().execution.time_zone.as_deref();
    let zone = zone.unwrap_or(swath_common::time_zone::UTC);
    let thread_count = executor.runtime.fit_task_count(config.target_partitions());
    let Executor { moment, notes, .. } = executor;
    let _paused = executor.timer.pause();
    PostgresTable::open(&moment.postgres, &server, &relation, zone, thread_count, notes.clone())
        .await
}
