//! Registration of tables, and the lists of tables and functions of a session.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions, RecordBatchReader};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;

use super::session::Session;
use super::session_catalog::SessionCatalog;
use crate::common::error::{Detail, Error, ErrorCode, Result, nearest};
use crate::common::units::format_counted;
use crate::formats::canonical_nan::one_nan;
use crate::functions::registry::{self, FunctionDoc};
use crate::sql::binder::tables;
use crate::sql::macros;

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

impl Session {
    /// The data files and the directories with data in the current directory, as SQL literals.
    #[cfg(feature = "shell")]
    pub(crate) fn data_paths(&self) -> Vec<String> {
        self.catalog.data_paths(|_| true)
    }

    /// The names of all tables and views, sorted.
    pub fn table_names(&self) -> Vec<String> {
        // The next statement reports a catalog that cannot be read.
        let _ = self.catalog.refresh_catalog();
        self.catalog.listed_table_names()
    }

    /// Names of all prepared statements, sorted.
    pub(crate) fn prepared_names(&self) -> Vec<String> {
        self.catalog.prepared_names()
    }

    /// The name and syntax of every function, such as `round(number [, decimals])`, sorted by name.
    pub fn function_signatures(&self) -> Vec<(String, String)> {
        self.catalog.function_signatures()
    }

    /// The description of every function that no macro of the user replaces, sorted by name.
    pub(crate) fn function_docs(&self) -> Vec<FunctionDoc> {
        self.catalog.function_docs()
    }

    /// Gives a location a name, as `CREATE TEMP VIEW name AS SELECT * FROM 'location'` does.
    ///
    /// # Errors
    /// When the location cannot be read.
    pub fn register(&self, name: &str, location: &str) -> Result<()> {
        let location = crate::common::units::quote_literal(location);
        let name = crate::sql::ast::build::name(name);
        let sql = format!("CREATE OR REPLACE TEMP VIEW {name} AS SELECT * FROM {location}");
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
            let own = match &error {
                ArrowError::ExternalError(cause) => cause.downcast_ref::<Error>().cloned(),
                _ => None,
            };
            own.unwrap_or_else(|| failure(error.to_string()))
        })?;
        let table = memory_table(schema, &batches)
            .map_err(|_| failure("a batch does not have the schema of the reader".into()))?;
        self.catalog.drop_own_relation(&name.to_lowercase())?;
        self.register_table(name, Arc::new(table))
    }

    /// Registers a DataFusion table provider. Its floats are compared as it returns them, so a NaN
    /// must have the bits of [`f64::NAN`] or [`f32::NAN`].
    ///
    /// # Errors
    /// When a table of that name exists.
    pub fn register_table(&self, name: &str, table: Arc<dyn TableProvider>) -> Result<()> {
        self.catalog.context().register_table(TableReference::bare(name), table)?;
        Ok(())
    }

    /// Removes a registered table, if there is one of that name.
    pub fn deregister(&self, name: &str) {
        let _ = self.catalog.context().deregister_table(TableReference::bare(name));
    }
}

impl SessionCatalog {
    /// [`Session::table_names`] as the running statement sees them.
    pub(super) fn listed_table_names(&self) -> Vec<String> {
        let mut names = self.known_table_names();
        let files = self.directory_table_names().into_iter();
        names.extend(files.filter(|name| self.relation_kind(name).is_none()));
        names.sort();
        names
    }

    fn function_signatures(&self) -> Vec<(String, String)> {
        let _ = self.refresh_catalog();
        let state = self.context().state();
        let built_in = registry::describe(&state).into_iter().map(|doc| (doc.name, doc.syntax));
        let mut signatures: BTreeMap<String, String> = built_in.collect();
        signatures.extend(macros::signatures(&self.macros()));
        signatures.into_iter().collect()
    }

    pub(super) fn function_docs(&self) -> Vec<FunctionDoc> {
        let mut docs = registry::describe(&self.context().state());
        let macros = self.macros();
        docs.retain(|doc| macros.keys().all(|(name, _)| *name != doc.name));
        docs
    }
}

/// Adds to an error about an unknown table or function the name or the syntax that was probably
/// meant.
pub(super) fn with_name_hints(catalog: &SessionCatalog, error: Error) -> Error {
    let Some(name) = error.subjects().next().map(str::to_string) else { return error };
    let name = name.as_str();
    let registered = catalog.registered_table_functions();
    let mut all: Vec<&str> = tables::TABLE_FUNCTIONS.to_vec();
    all.extend(registered.iter().map(String::as_str));
    if error.has_detail(&Detail::TableFunction) {
        return match nearest(name, all.iter().copied()) {
            Some(nearest) => error.hint(format!("did you mean {nearest}?")),
            None => error.hint(format!("available table functions: {}", all.join(", "))),
        };
    }
    if error.code() == ErrorCode::UndefinedFunction {
        if let Some(failure) = catalog.macro_failure(name) {
            return failure;
        }
        let macros = catalog.macros();
        let mut same = macros.keys().filter(|(known, _)| known.eq_ignore_ascii_case(name));
        if let Some((_, count)) = same.next() {
            let arguments = format_counted(*count as u64, "argument");
            return Error::sql(format!("`{name}` expects {arguments}"))
                .with_code(ErrorCode::UndefinedFunction);
        }
        if all.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return Error::sql(format!("`{name}` is a table function"))
                .with_code(ErrorCode::UndefinedFunction)
                .hint(format!("use it in FROM: SELECT * FROM {name}(...)"));
        }
        let signatures = catalog.function_signatures();
        let known = signatures.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
        let calls: Vec<&str> = known.map(|(_, call)| call.as_str()).collect();
        return match calls[..] {
            [] => error,
            _ => Error::sql(format!("`{name}` does not accept these arguments"))
                .with_code(ErrorCode::UndefinedFunction)
                .hint(format!("usage: {}", calls.join(" or "))),
        };
    }
    if error.code() != ErrorCode::UndefinedTable {
        return error;
    }
    let lower = name.to_lowercase();
    let paths = catalog
        .data_paths(|entry| entry == lower || entry.split('.').next() == Some(lower.as_str()));
    let error =
        paths.iter().fold(error, |error, path| error.hint(format!("did you mean FROM {path}?")));
    match nearest(name, catalog.listed_table_names().iter().map(String::as_str)) {
        Some(nearest) => error.hint(format!("did you mean {nearest}?")),
        None => error,
    }
}
