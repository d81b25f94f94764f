//! EXPORT DATABASE: a directory for each table, and the scripts that IMPORT DATABASE runs.
//!
//! Invariant: all tables are read at one moment, and replaced in one transaction. The scripts
//! follow its commit.

mod contents;
mod target;

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Schema, UInt64Type};
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::logical_type::LogicalType;
use swath_common::notes::NoteKind;
use swath_common::units::{format_counted, quote_literal};
use swath_sql::ast::{Query, build};
use swath_sql::locations::export::{
    ExportFormat, ExportedColumn, format_load, name_directories, select_columns, without_rows,
};
use swath_sql::params::Params;
use swath_sql::parser::markers::as_written;
use swath_sql::statement::copy::ExportDatabase;
use swath_sql::statement::table_names::quote_name;
use swath_sql::statement::transaction::IsolationLevel;

use self::contents::{Contents, ExportedTable};
use self::target::Target;
use super::commit::end;
use super::transaction::SessionGuard;
use crate::catalog::transaction::TransactionStatus;
use crate::planner::statement::Statement;
use crate::planner::{Planned, Planner};
use crate::results::answer::Answer;

/// The columns of the result, which has a row for each table.
pub(super) fn result_schema() -> Schema {
    Schema::new(vec![
        Field::new("table", DataType::Utf8, false),
        Field::new("location", DataType::Utf8, false),
        Field::new("count", DataType::UInt64, false),
    ])
}

pub(super) async fn export_database(
    planner: &mut Planner<'_>,
    export: &ExportDatabase,
) -> Result<Planned> {
    if planner.catalog.transaction_status() != TransactionStatus::Idle {
        return Err(Error::unsupported("EXPORT DATABASE in a transaction")
            .hint("run it after COMMIT; it has a transaction of its own"));
    }
    let target = Target::inspect(planner, export)?;
    let guard = SessionGuard::enter(planner, IsolationLevel::RepeatableRead).await?;
    let planner = &mut *guard.planner;
    planner.inherited.moment = Some(planner.executor.moment.borrow());
    let contents = Contents::find(planner, export.database.as_deref()).await?;
    let names = Vec::from_iter(contents.tables.iter().map(ExportedTable::shown));
    let directories = name_directories(&names);
    target.check_replaceable(&directories)?;

    let writer = Writer { planner, export, format: target.format };
    let mut definitions = contents.definitions.clone();
    let mut loads = Vec::new();
    let mut counts = Vec::new();
    for (position, (table, directory)) in contents.tables.iter().zip(&directories).enumerate() {
        let step = format!("table {} of {}: {}", position + 1, names.len(), names[position]);
        writer.planner.executor.cancellation.handle.set_step(Some(step));
        let written = writer.write_table(table, directory).await;
        let (count, definition) = written.map_err(|error| explain(error, &names[position]))?;
        counts.push(count);
        definitions.push(definition);
        loads.push(format_load(&table.qualified_name(), directory, target.format));
    }
    writer.planner.executor.cancellation.handle.set_step(None);
    definitions.extend(contents.views.iter().cloned());
    let dropped = target.list_dropped(&directories);
    for directory in &dropped {
        // This refuses to delete what no export has written.
        writer.copy(without_rows(build::select_value(build::number(0))), directory).await?;
    }
    let scripts = target.stage_scripts(&definitions, &loads)?;
    let checkpoint = planner.executor.notes.checkpoint();
    end(planner, true).await?;
    // The note of the commit lists every directory.
    planner.executor.notes.restore(&checkpoint);
    target.finish(scripts, &dropped)?;
    summarize(planner, export, names, &directories, counts)
}

struct Writer<'a, 'b> {
    planner: &'a Planner<'b>,
    export: &'a ExportDatabase,
    format: ExportFormat,
}

impl Writer<'_, '_> {
    /// Returns the number of rows, and the statement that creates the table.
    async fn write_table(&self, table: &ExportedTable, directory: &str) -> Result<(u64, String)> {
        let described = self.describe(table).await?;
        let fields = described.schema().fields().iter().enumerate();
        let stored = fields.filter(|(position, _)| !table.declared.is_generated(*position));
        let mut columns = Vec::from_iter(stored.map(|(_, field)| ExportedColumn {
            name: field.name().clone(),
            data_type: field.data_type().clone(),
            is_text: false,
        }));
        let count = loop {
            let error = match self.copy(select_columns(&table.source, &columns), directory).await {
                Ok(count) => break count,
                Err(error) => error,
            };
            // An export has no query in which the user could cast the column.
            let is_refused = |it: &&mut ExportedColumn| {
                !it.is_text && error.unwritable_column() == Some(it.name.as_str())
            };
            let Some(column) = columns.iter_mut().find(is_refused) else { return Err(error) };
            column.is_text = true;
            let message = format!(
                "exported `{}` of {} as text, because the format {} cannot hold its values; \
                 IMPORT DATABASE restores its type",
                column.name,
                table.shown(),
                self.format.name(),
            );
            self.planner.executor.notes.add(NoteKind::Lost, message);
        };
        // The copy may have widened a column.
        Ok((count, define_table(table, &self.describe(table).await?)))
    }

    /// A result with the columns of a table.
    async fn describe(&self, table: &ExportedTable) -> Result<Answer> {
        let query = without_rows(build::select_table(table.source.clone()));
        self.planner.collect_nested(Statement::nested(query), &Params::new()).await
    }

    async fn copy(&self, query: Query, directory: &str) -> Result<u64> {
        let copy = Statement::new(self.export.copy_to(query, directory, self.format), "".into());
        let answer = self.planner.collect_nested(copy, &Params::new()).await?;
        for note in answer.notes().iter().filter(|note| note.kind != NoteKind::Replaced) {
            if note.kind == NoteKind::Lost && self.format == ExportFormat::Csv {
                return Err(Error::data(format!("CSV cannot hold its values: {}", note.message))
                    .hint("export in the format parquet"));
            }
            self.planner.executor.notes.add(note.kind, note.message.clone());
        }
        let mut count = 0;
        for batch in answer.batches() {
            let counts = cast(batch.column(0), &DataType::UInt64)?;
            count += counts.as_primitive::<UInt64Type>().iter().flatten().sum::<u64>();
        }
        Ok(count)
    }
}

fn define_table(table: &ExportedTable, described: &Answer) -> String {
    let columns = described.schema().fields().iter().enumerate().map(|(position, field)| {
        let logical_type = described.types.get(position).and_then(Option::as_ref);
        let type_name = LogicalType::column_type_name(logical_type, field.data_type());
        format!("{} {type_name}", quote_name(field.name()))
    });
    let ExportedTable { declared, .. } = table;
    let items =
        as_written(&declared.format_items(columns.collect(), described.schema()).join(", "));
    format!("CREATE TABLE {} ({items}){}", table.qualified_name(), declared.format_options())
}

fn explain(error: Error, table: &str) -> Error {
    if error.kind() == ErrorKind::Interrupted || error.code() == ErrorCode::QueryCanceled {
        return error;
    }
    let message = format!("cannot export {table}: {}", error.message());
    error.reworded(message, str::to_string)
}

fn summarize(
    planner: &Planner<'_>,
    export: &ExportDatabase,
    names: Vec<String>,
    directories: &[String],
    counts: Vec<u64>,
) -> Result<Planned> {
    planner.executor.notes.set_outcome(format!(
        "exported {} with {} to {}",
        format_counted(names.len() as u64, "table"),
        format_counted(counts.iter().sum(), "row"),
        quote_literal(&export.target),
    ));
    let locations = directories.iter().map(|directory| export.locate(directory));
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from(names)),
        Arc::new(StringArray::from_iter_values(locations)),
        Arc::new(UInt64Array::from(counts)),
    ];
    let result = RecordBatch::try_new(Arc::new(result_schema()), columns)?;
    Ok(Planned { is_written: true, ..Planned::from_batch(result) })
}
