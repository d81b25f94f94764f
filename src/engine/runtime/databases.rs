//! The kinds of attached databases: how each is connected to, listed and read.

use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::interruption::run_interruptibly;
use swath_dataset::listing::{self, StorageContext};
use swath_formats::{InputFormat, sqlite};
use swath_sql::locations::sources::{Purpose, Source, stem};
use swath_sql::statement::attach::{Attach, DatabaseKind};
use swath_storage::attachments::{Attachments, Database, TableNames, downcast};

use super::executor::Executor;
#[cfg(feature = "databases")]
use super::postgres::{self, PostgresDatabase};
use super::shared::blocking;

const SQLITE_SCHEMA: &str = "main";

#[derive(Debug)]
struct SqliteFile {
    location: String,
}

impl Database for SqliteFile {
    fn kind(&self) -> &'static str {
        "sqlite"
    }

    fn default_schema(&self) -> Option<&str> {
        Some(SQLITE_SCHEMA)
    }
}

impl SqliteFile {
    /// Those of the first file, if the location has several.
    fn list_tables(&self, storage: &StorageContext) -> Result<Vec<sqlite::ListedTable>> {
        let listing = listing::list(std::slice::from_ref(&self.location), storage)?;
        let Some(file) = listing.files.first() else {
            return Err(Error::data(format!("'{}' has no SQLite file", self.location))
                .with_code(ErrorCode::UndefinedFile));
        };
        if !sqlite::is_local_database(file)
            && let Some(error) = swath_formats::database_error(&file.head(16)?, &file.name)
        {
            return Err(error);
        }
        sqlite::list_tables(file)
    }
}

/// The name that a database gets without AS.
pub(crate) fn default_name(executor: &Executor, attach: &Attach) -> Result<String> {
    Ok(match attach.kind {
        DatabaseKind::Iceberg => attach.target.clone(),
        DatabaseKind::Sqlite => stem(&attach.target),
        #[cfg(feature = "databases")]
        DatabaseKind::Postgres => postgres::attach(executor, attach)?.server.database().to_string(),
        #[cfg(not(feature = "databases"))]
        DatabaseKind::Postgres => return Err(missing_postgres(executor)),
    })
}

/// Connects to a database. Its tables are listed too, unless that takes a request for each schema.
pub(crate) async fn connect(
    executor: &Executor,
    name: &str,
    attach: &Attach,
) -> Result<(Arc<dyn Database>, TableNames)> {
    let database: Arc<dyn Database> = match attach.kind {
        DatabaseKind::Iceberg => {
            return Ok((connect_iceberg(executor, name, attach).await?, vec![]));
        }
        DatabaseKind::Sqlite => {
            check_options(attach, &[])?;
            Arc::new(SqliteFile { location: attach.target.clone() })
        }
        #[cfg(feature = "databases")]
        DatabaseKind::Postgres => Arc::new(postgres::attach(executor, attach)?),
        #[cfg(not(feature = "databases"))]
        DatabaseKind::Postgres => return Err(missing_postgres(executor)),
    };
    let tables = list_tables(executor, Arc::clone(&database), Vec::new()).await?;
    Ok((database, tables))
}

#[cfg(feature = "iceberg")]
async fn connect_iceberg(
    executor: &Executor,
    name: &str,
    attach: &Attach,
) -> Result<Arc<dyn Database>> {
    use swath_storage::iceberg::RestCatalog;
    let name = name.to_string();
    let attach = attach.clone();
    let objects = executor.storage.objects.clone();
    let connect = move || RestCatalog::attach(&name, &attach.target, &attach.options.0, &objects);
    Ok(Arc::new(blocking(connect).await?))
}

#[cfg(not(feature = "iceberg"))]
async fn connect_iceberg(_: &Executor, _: &str, _: &Attach) -> Result<Arc<dyn Database>> {
    Err(swath_dataset::snapshot::missing_feature(swath_storage::table_format::TableFormat::Iceberg))
}

#[cfg(not(feature = "databases"))]
pub(crate) fn missing_postgres(_: &Executor) -> Error {
    Error::sql("this build of swath does not support PostgreSQL")
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("build it with the `databases` feature")
}

pub(super) fn check_options(attach: &Attach, known: &[&str]) -> Result<()> {
    match attach.options.0.iter().find(|(name, _)| !known.contains(&name.as_str())) {
        None => Ok(()),
        Some((name, _)) => {
            let valid = ["type", "read_only"].iter().chain(known).map(|it| it.to_uppercase());
            Err(Error::sql(format!("unknown option `{name}` for this type of database"))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint(format!("valid options: {}", Vec::from_iter(valid).join(", "))))
        }
    }
}

/// The tables in a schema, or in all if that has no parts.
pub(crate) async fn list_tables(
    executor: &Executor,
    database: Arc<dyn Database>,
    schema: Vec<String>,
) -> Result<TableNames> {
    #[cfg(feature = "iceberg")]
    if let Some(catalog) = downcast::<swath_storage::iceberg::RestCatalog>(Arc::clone(&database)) {
        return blocking(move || catalog.list_tables(&schema)).await;
    }
    let mut tables = Vec::new();
    #[cfg(feature = "databases")]
    if let Some(postgres) = downcast::<PostgresDatabase>(Arc::clone(&database)) {
        tables = postgres.list_tables(executor).await?;
    }
    if let Some(file) = downcast::<SqliteFile>(database) {
        tables = list_sqlite_tables(executor, file, |_| true).await?;
    }
    let wanted = schema.join(".");
    tables.retain(|(own, _)| schema.is_empty() || own.eq_ignore_ascii_case(&wanted));
    Ok(tables)
}

async fn list_sqlite_tables(
    executor: &Executor,
    file: Arc<SqliteFile>,
    is_wanted: fn(&sqlite::ListedTable) -> bool,
) -> Result<TableNames> {
    let storage = executor.storage.clone();
    let commit_point = executor.cancellation.commit_point.clone();
    let list = move || run_interruptibly(Some(&commit_point), || file.list_tables(&storage));
    let tables = blocking(list).await?.into_iter().filter(is_wanted);
    Ok(tables.map(|table| (SQLITE_SCHEMA.to_string(), table.name)).collect())
}

/// The tables of a database that have rows of their own, unlike views and partitions.
#[derive(Default)]
pub(crate) struct StoredTables {
    pub(crate) tables: TableNames,
    /// Those that the user may not read.
    pub(crate) denied: TableNames,
}

/// Lists the tables for a statement that reads them all, one after the other.
pub(crate) async fn lock_tables(
    executor: &Executor,
    database: Arc<dyn Database>,
) -> Result<StoredTables> {
    #[cfg(feature = "databases")]
    if let Some(postgres) = downcast::<PostgresDatabase>(Arc::clone(&database)) {
        return postgres.lock_tables(executor).await;
    }
    let tables = match downcast::<SqliteFile>(Arc::clone(&database)) {
        Some(file) => list_sqlite_tables(executor, file, |table| table.has_own_rows).await?,
        None => list_tables(executor, database, Vec::new()).await?,
    };
    Ok(StoredTables { tables, denied: Vec::new() })
}

/// What a statement reads for a name, if that begins with an attached database.
pub(crate) fn find_source(attachments: &Attachments, name: &[String]) -> Option<Source> {
    let location = attachments.location_of(name)?;
    if let Ok(Some(table)) = attachments.find_table::<SqliteFile>(&location) {
        let mut source = Source::at(&table.database.location);
        source.options.format.format = Some(InputFormat::Sqlite);
        let is_in_main = table.schema.join(".").eq_ignore_ascii_case(SQLITE_SCHEMA);
        source.options.format.table =
            Some(if is_in_main { table.name } else { name[1..].join(".") });
        return Some(source);
    }
    let is_postgres = attachments.get(&name[0]).ok()?.kind() == "postgres";
    let purpose = if is_postgres { Purpose::Postgres } else { Purpose::Read };
    Some(Source { purpose, ..Source::at(location) })
}
