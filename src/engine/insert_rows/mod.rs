//! Inserts rows of a program, which implement `Serialize`, with one INSERT.
//!
//! The rows are first written to a temporary file. That bounds the memory, lets the iterator stay on
//! its thread, and lets the statement run again after a conflict with another writer.

mod columns;
mod row;

use std::io::{BufReader, BufWriter};
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::ipc::reader::StreamReader;
use datafusion::arrow::ipc::writer::StreamWriter;
use datafusion::catalog::TableProvider;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::streaming::PartitionStream;
use serde::Serialize;
use swath_common::error::{Error, Result};
use swath_common::units::quote_literal;
use swath_sql::ast::build;
use swath_sql::params::Params;
use tempfile::NamedTempFile;

use self::columns::Columns;
use super::results::answer::Answer;
use super::runtime::handle::Handle;
use super::session::Session;

const BATCH_ROWS: usize = 8192;
/// The name of the rows in the INSERT.
const ROWS: &str = "__inserted_rows";

impl Session {
    /// Inserts rows into a table, a directory or a Delta table, all or none. `table` is a name
    /// without quotes, such as `orders` or `shop.orders`, or else a location.
    ///
    /// The fields of a struct or a map are matched with the columns by name, and those of a tuple by
    /// position. A column that no row has gets its default; one that only some rows lack is NULL in
    /// those. Values are converted as INSERT converts their text, so dates can be strings. A time
    /// with a UTC offset other than zero needs a `TIMESTAMPTZ` column. A JSON column takes any value,
    /// as `serde_json` writes it.
    ///
    /// # Errors
    /// When a field has no column, a value does not fit its column, or the INSERT fails.
    pub fn insert<T: Serialize>(
        &self,
        table: &str,
        rows: impl IntoIterator<Item = T>,
    ) -> Result<Answer> {
        let target = match self.has_relation(table) {
            true => {
                Vec::from_iter(table.split('.').map(|it| build::name(it).to_string())).join(".")
            }
            false => quote_literal(table),
        };
        let described =
            self.describe(&self.parse(&format!("FROM {target}"))?[0], &Params::new())?;
        let mut columns = Columns::new(&described)?;
        let spooled: Arc<dyn TableProvider> = Arc::new(self.spool(&mut columns, rows)?);
        self.declare_logical_types(&spooled, &columns.logical_types())?;
        let names = Vec::from_iter(columns.given_names().map(|it| build::name(it).to_string()));
        let sql = format!("INSERT INTO {target} BY NAME SELECT {} FROM {ROWS}", names.join(", "));
        let session = self.with_table(ROWS, spooled);
        let stream = session.query_stream(&sql, &Params::new(), &Handle::default());
        stream.map_err(Error::without_place)?.collect_all()
    }

    fn spool<T: Serialize>(
        &self,
        columns: &mut Columns,
        rows: impl IntoIterator<Item = T>,
    ) -> Result<StreamingTable> {
        let (directory, schema) = (self.runtime.engine().spill_directory.path(), columns.schema());
        let file =
            NamedTempFile::new_in(directory).map_err(|it| Error::cannot_write(directory, &it))?;
        let mut writer = StreamWriter::try_new(BufWriter::new(&file), &schema)?;
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            writer.write(&columns.convert(rows.by_ref().take(BATCH_ROWS))?)?;
        }
        writer.finish()?;
        drop(writer);
        let spool = Spool { schema: Arc::clone(&schema), file };
        Ok(StreamingTable::try_new(schema, vec![Arc::new(spool)])?)
    }
}

#[derive(Debug)]
struct Spool {
    schema: SchemaRef,
    file: NamedTempFile,
}

impl PartitionStream for Spool {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let mut builder = RecordBatchReceiverStreamBuilder::new(Arc::clone(&self.schema), 2);
        let (sender, file) = (builder.tx(), self.file.reopen());
        builder.spawn_blocking(move || {
            for batch in StreamReader::try_new(BufReader::new(file?), None)? {
                if sender.blocking_send(Ok(batch?)).is_err() {
                    break;
                }
            }
            Ok(())
        });
        builder.build()
    }
}
