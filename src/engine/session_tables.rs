//! The methods of a session that register and compact tables, open a catalog, and list tables and
//! functions.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions, RecordBatchReader};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::values::canonical_nan::one_nan;
use swath_functions::registry::FunctionDoc;
use swath_sql::ast::Query;
use swath_sql::locations::view_location::{find_location, only_source, only_table};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::prepare::PreparedAction;

use super::catalog::memory_tables::TableDetails;
use super::catalog::shared::SharedTable;
use super::catalog::stored::Catalog;
use super::compact::{CompactOptions, CompactReport, compact};
use super::planner::statement::{OutcomeKind, Statement};
use super::runtime::handle::Handle;
use super::runtime::table_directory::TableDirectory;
use super::session::Session;

/// A table of batches from a program. Like the readers of files, it returns only the canonical NaN.
fn memory_table(
    schema: SchemaRef,
    batches: &[RecordBatch],
) -> datafusion::common::Result<MemTable> {
    let canonical = batches.iter().map(|batch| {
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let columns = batch.columns().iter().map(|column| match column.data_type().is_floating() {
            true => one_nan(column),
            false => Arc::clone(column),
        });
        RecordBatch::try_new_with_options(batch.schema(), columns.collect(), &options)
    });
    MemTable::try_new(schema, vec![canonical.collect::<Result<Vec<_>, _>>()?])
}

fn parse_query(text: &str) -> Result<Query> {
    match swath_sql::parser::parse(text)?.pop() {
        Some(SqlStatement::Query(query)) => Ok(*query),
        _ => Err(Error::internal("expected a query")),
    }
}

impl Session {
    /// The data files and the directories with data in the current directory, as SQL literals.
    #[doc(hidden)]
    pub fn data_paths(&self) -> Vec<String> {
        self.catalog.data_paths(|_| true)
    }

    /// Makes the tables in a directory available, and returns their names, those with the most
    /// files first. `name` stands for the whole directory, and `taken` are kept for other tables.
    /// Nothing happens if it is just one table without keys in the names of its files.
    #[doc(hidden)]
    pub fn open_directory(&self, path: &str, name: &str, taken: &[String]) -> Vec<String> {
        let directory = TableDirectory::opened(path, name, Arc::clone(&self.opener.layouts));
        self.catalog.open_directory(directory, taken)
    }

    /// Gives a query a name that any table or view of the user hides. Nothing is read yet.
    ///
    /// # Errors
    /// When the text is not one query.
    #[doc(hidden)]
    pub fn add_implicit_view(&self, name: &str, query: &str) -> Result<()> {
        self.catalog.add_implicit_view(name, parse_query(query)?);
        Ok(())
    }

    /// The location that a query such as `FROM sales` reads whole, through any views.
    #[doc(hidden)]
    pub fn whole_location(&self, query: &str) -> Option<String> {
        let query = parse_query(query).ok()?;
        let (name, None) = only_table(&query)? else { return None };
        find_location(name, &|key| {
            let view = self.catalog.find_view(key)?;
            (!view.is_materialized).then_some(view.query)
        })
    }

    /// If a table with this lower-case name is nothing but a location or the call of a reader: that
    /// as SQL, and its arguments.
    #[doc(hidden)]
    pub fn whole_source(&self, name: &str) -> Option<(String, String)> {
        let view = self.catalog.find_view(name).filter(|view| !view.is_materialized)?;
        let (function, args) = only_source(&view.query)?;
        Some(match args {
            None => (function.to_string(), function.to_string()),
            Some(args) => {
                let arguments = Vec::from_iter(args.iter().map(ToString::to_string)).join(", ");
                (format!("{function}({arguments})"), arguments)
            }
        })
    }

    /// The note that a statement gets when it reads the table with this lower-case name.
    #[doc(hidden)]
    pub fn table_note(&self, name: &str) -> Option<String> {
        self.catalog.find_view(name)?.note
    }

    /// The names of all tables and views, sorted.
    pub fn table_names(&self) -> Vec<String> {
        // The next statement reports a catalog that cannot be read.
        let _ = self.catalog.refresh_catalog();
        self.catalog.listed_table_names()
    }

    /// The schema and the name of each table that [`Session::table_names`] omits.
    #[doc(hidden)]
    pub fn tables_in_other_schemas(&self) -> Vec<(String, String)> {
        let _ = self.catalog.refresh_catalog();
        let tables = self.catalog.tables_in_other_schemas();
        tables.into_iter().map(|table| (table.schema, table.name)).collect()
    }

    /// The database, the schema and the name of each table that an attached database had when it
    /// was last listed.
    #[doc(hidden)]
    pub fn attached_tables(&self) -> Vec<[String; 3]> {
        self.runtime.storage().attachments.known_tables()
    }

    /// Whether a name without quotes, such as `s.t`, refers to a table or a view.
    pub fn has_relation(&self, name: &str) -> bool {
        let _ = self.catalog.refresh_catalog();
        self.catalog.find_relation(name).is_some()
    }

    /// What a statement will give if it runs after the `earlier` ones, which may prepare it.
    #[doc(hidden)]
    pub fn outcome_kind<'a>(
        &self,
        statement: &Statement,
        earlier: impl DoubleEndedIterator<Item = &'a Statement>,
    ) -> OutcomeKind {
        let SqlStatement::Prepared(PreparedAction::Run(name, _)) = &statement.parsed else {
            return OutcomeKind::of(&statement.parsed);
        };
        let prepared_earlier = earlier.rev().find_map(|earlier| match &earlier.parsed {
            SqlStatement::Prepared(PreparedAction::Keep(kept, prepared)) if kept == name => {
                Some(OutcomeKind::of(&prepared.statement))
            }
            _ => None,
        });
        let prepared = || Some(OutcomeKind::of(&self.catalog.prepared(name)?.statement));
        prepared_earlier.or_else(prepared).unwrap_or(OutcomeKind::Rows)
    }

    /// Names of all prepared statements, sorted.
    #[doc(hidden)]
    pub fn prepared_names(&self) -> Vec<String> {
        self.catalog.prepared_names()
    }

    /// The name and syntax of every function, such as `round(number [, decimals])`, sorted by name.
    pub fn function_signatures(&self) -> Vec<(String, String)> {
        self.catalog.function_signatures()
    }

    /// The description of every function that no macro of the user replaces, sorted by name.
    #[doc(hidden)]
    pub fn function_docs(&self) -> Vec<FunctionDoc> {
        self.catalog.function_docs()
    }

    /// Gives a location a name, as `CREATE TEMP VIEW name AS SELECT * FROM 'location'` does.
    ///
    /// It replaces a temporary view of that name. For [all sessions](crate::Engine::shared), it
    /// creates or replaces a view of the catalog.
    ///
    /// # Errors
    /// When the location cannot be read.
    pub fn register(&self, name: &str, location: &str) -> Result<()> {
        let location = swath_common::units::quote_literal(location);
        let name = swath_sql::ast::build::name(name);
        let kind = if self.registry.is_some() { "VIEW" } else { "TEMP VIEW" };
        let sql = format!("CREATE OR REPLACE {kind} {name} AS SELECT * FROM {location}");
        self.query(&sql).map(drop)
    }

    /// Registers batches as a table.
    ///
    /// # Errors
    /// When their schemas differ, or a table of that name exists.
    pub fn register_batches(&self, name: &str, batches: Vec<RecordBatch>) -> Result<()> {
        let schema = batches.first().map_or_else(|| Arc::new(Schema::empty()), RecordBatch::schema);
        let table = memory_table(schema, &batches)?;
        self.register_table(name, Arc::new(table))
    }

    /// Reads all batches of a reader into memory and registers them as a table with the reader's
    /// schema. It replaces the session's table or view of that name, if there is one.
    ///
    /// # Errors
    /// When the reader fails or a batch has another schema. Nothing is replaced then.
    pub fn register_reader(&self, name: &str, reader: impl RecordBatchReader) -> Result<()> {
        let failure = |cause: String| Error::data(format!("cannot register `{name}`: {cause}"));
        let schema = reader.schema();
        let batches = reader.collect::<Result<Vec<_>, _>>().map_err(|error| {
            let original = match &error {
                ArrowError::ExternalError(cause) => cause.downcast_ref::<Error>().cloned(),
                _ => None,
            };
            original.unwrap_or_else(|| failure(error.to_string()))
        })?;
        let table = memory_table(schema, &batches)
            .map_err(|_| failure("a batch does not have the schema of the reader".into()))?;
        self.catalog.drop_session_relation(&name.to_lowercase())?;
        self.register_table(name, Arc::new(table))
    }

    /// Registers a DataFusion table provider. It reads files through the stores of the engine, within
    /// its allowed directories. Its floats are compared as it returns them, so a NaN
    /// must have the bits of [`f64::NAN`] or [`f32::NAN`].
    ///
    /// # Errors
    /// When a table of that name exists, unless both are providers for
    /// [all sessions](crate::Engine::shared).
    pub fn register_table(&self, name: &str, table: Arc<dyn TableProvider>) -> Result<()> {
        let Some(registry) = &self.registry else {
            self.catalog.context().register_table(TableReference::bare(name), table)?;
            return Ok(());
        };
        let key = name.to_lowercase();
        self.catalog.refresh_catalog()?;
        if let Some(kind) = self.catalog.stored_kind(&key) {
            return Err(Error::sql(format!("{} `{name}` already exists", kind.name()))
                .with_code(ErrorCode::DuplicateObject)
                .hint("drop it, or use another name"));
        }
        let logical_types = self.catalog.default_schema().logical_types.get(&table);
        let shared = SharedTable { name: name.to_string(), provider: table, logical_types };
        registry.change(|all| drop(all.tables.insert(key, shared)));
        Ok(())
    }

    /// Removes a registered table, if there is one of that name.
    ///
    /// For a view, such as one from [`Session::register`], run `DROP VIEW`.
    pub fn deregister(&self, name: &str) {
        if let Some(registry) = &self.registry {
            return registry.change(|all| drop(all.tables.remove(&name.to_lowercase())));
        }
        if let Ok(Some(table)) = self.catalog.context().deregister_table(TableReference::bare(name))
        {
            let details = &self.catalog.default_schema().details;
            details.set(&table, TableDetails { is_deregistered: true, ..details.get(&table) });
        }
    }
}

impl Session {
    /// Keeps views, macros and tables in a directory from now on, and makes those that it holds
    /// available; see [`crate::EngineBuilder::catalog`]. It replaces the catalog that was open.
    /// Objects that the session created without a catalog stay temporary.
    ///
    /// # Errors
    /// When the directory is outside the allowed ones, holds something other than a catalog, or has
    /// a newer format version.
    pub fn open_catalog(&self, directory: impl AsRef<Path>) -> Result<()> {
        let sandbox = &self.runtime.storage().sandbox;
        sandbox.check(directory.as_ref())?;
        self.catalog.check_no_transaction("open a catalog")?;
        self.catalog.use_catalog(&Catalog::open(directory.as_ref(), sandbox.is_confined())?);
        Ok(())
    }

    /// Like [`Session::open_catalog`], with a new [catalog in memory](crate::EngineBuilder::memory_catalog).
    /// It ends with the last session that has it open.
    ///
    /// # Errors
    /// Inside a transaction.
    pub fn open_memory_catalog(&self) -> Result<()> {
        self.catalog.check_no_transaction("open a catalog")?;
        self.catalog.use_catalog(&Catalog::in_memory());
        Ok(())
    }

    /// Like [`Session::open_catalog`], with the catalog of another session of any engine.
    ///
    /// # Errors
    /// Inside a transaction, or when the other session has no catalog.
    pub fn open_catalog_of(&self, other: &Session) -> Result<()> {
        self.catalog.check_no_transaction("open a catalog")?;
        let catalog = other.catalog.committed_catalog();
        self.catalog
            .use_catalog(&catalog.ok_or_else(|| Error::usage("the other session has no catalog"))?);
        Ok(())
    }

    /// Whether it has a catalog, in a directory or in memory.
    pub fn has_catalog(&self) -> bool {
        self.catalog.has_catalog()
    }

    /// The directory of the open catalog, as an absolute path. A catalog in memory has none.
    pub fn catalog_directory(&self) -> Option<PathBuf> {
        self.catalog.catalog_directory()
    }

    /// The directory in the open catalog for files that can be recomputed. It may not exist yet.
    pub fn catalog_cache_directory(&self) -> Option<PathBuf> {
        self.catalog.catalog_cache_directory()
    }

    /// Whether a name still refers to the table that was registered under it.
    pub fn is_registered(&self, name: &str, table: &Arc<dyn TableProvider>) -> bool {
        use super::catalog::zoned_table::ZonedTable;
        if let Some(registry) = &self.registry {
            let latest = registry.latest();
            let shared = latest.tables.get(&name.to_lowercase());
            return shared.is_some_and(|shared| Arc::ptr_eq(&shared.provider, table));
        }
        let context = self.catalog.context();
        let found =
            futures::FutureExt::now_or_never(context.table_provider(TableReference::bare(name)));
        matches!(found, Some(Ok(found)) if Arc::ptr_eq(ZonedTable::stored(&found), table))
    }

    /// The names of the tables, views and macros that end with the session.
    #[doc(hidden)]
    pub fn temporary_names(&self) -> Vec<String> {
        self.catalog.temporary_names()
    }
}

impl Session {
    /// [`crate::Engine::compact`] with a handle that cancels it.
    ///
    /// # Errors
    /// As [`crate::Engine::compact`].
    pub fn compact(
        &self,
        location: &str,
        options: &CompactOptions,
        cancel: &Handle,
    ) -> Result<CompactReport> {
        compact(&self.runtime, location, options, cancel)
    }
}
