//! What the shell tells of the files of a table: how many there are, and their partition keys.

use std::collections::HashSet;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::{SortOptions, concat_batches, sort};
use datafusion::arrow::datatypes::UInt64Type;
use datafusion::arrow::util::display::array_value_to_string;
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::units::{format_bytes, format_counted};
use swath_engine::Answer;

use super::Shell;
use crate::console::query_with_progress;

/// The rows of a workbook take this many times as long to count as as many bytes of CSV.
const WORKBOOK_FACTOR: u64 = 64;

pub(super) struct TableFiles {
    pub count: u64,
    pub bytes: u64,
    /// What counting its rows costs, in bytes of CSV.
    pub counted_bytes: u64,
    pub partition_count: u64,
    pub keys: Vec<Key>,
}

/// A partition key, with the number of its values and their range.
pub(super) struct Key {
    pub name: String,
    pub count: usize,
    pub first: String,
    pub last: String,
    pub is_text: bool,
}

impl TableFiles {
    /// `8 files, 6.68 kB`
    pub(super) fn describe(&self) -> String {
        format!("{}, {}", format_counted(self.count, "file"), format_bytes(self.bytes))
    }
}

impl Shell<'_> {
    pub(super) fn query(&self, sql: &str) -> Result<Answer> {
        query_with_progress(&self.session, sql, &self.settings.report, self.interrupt)
    }

    /// `None` unless the table is nothing but files that can be listed.
    ///
    /// # Errors
    /// When the user interrupts it.
    pub(super) fn find_files(&self, table: &str) -> Result<Option<TableFiles>> {
        let Some((source, arguments)) = self.session.whole_source(&table.to_lowercase()) else {
            return Ok(None);
        };
        let try_query = |sql: String| match self.query(&sql) {
            Err(error) if error.kind() == ErrorKind::Interrupted => Err(error),
            answer => Ok(answer.ok()),
        };
        let (answer, partition_count) = match try_query(format!("FROM partitions({arguments})"))? {
            Some(partitions) => (partitions.clone(), partitions.row_count() as u64),
            None => {
                let sql = format!(
                    "SELECT count(bytes)::UBIGINT, coalesce(sum(bytes), 0)::UBIGINT FROM files({arguments})"
                );
                let Some(totals) = try_query(sql)? else { return Ok(None) };
                (totals, 0)
            }
        };
        let rows = concat_batches(answer.schema(), answer.batches())
            .map_err(|error| Error::internal(error.to_string()))?;
        // The last columns count the files and the bytes.
        let [keys @ .., counts, lens] = rows.columns() else { return Ok(None) };
        let [count, bytes] =
            [counts, lens].map(|it| it.as_primitive::<UInt64Type>().iter().flatten().sum::<u64>());
        let names = answer.schema().fields().iter().map(|field| field.name());
        let keys = names.zip(keys).map(|(name, values)| describe_key(name, values)).collect();
        let is_of = |format: &str| {
            source.starts_with(&format!("read_{format}("))
                || source.ends_with(&format!(".{format}'"))
        };
        let counted_bytes = if is_of("parquet") {
            0
        } else if is_of("xlsx") {
            bytes.saturating_mul(WORKBOOK_FACTOR)
        } else {
            bytes
        };
        Ok(Some(TableFiles { count, bytes, counted_bytes, partition_count, keys }))
    }
}

fn describe_key(name: &str, values: &ArrayRef) -> Key {
    let options = SortOptions { descending: false, nulls_first: false };
    let sorted = sort(values, Some(options)).unwrap_or_else(|_| values.clone());
    let present = 0..sorted.len() - sorted.logical_null_count();
    let texts =
        Vec::from_iter(present.map(|row| array_value_to_string(&sorted, row).unwrap_or_default()));
    Key {
        name: name.to_string(),
        count: HashSet::<_>::from_iter(&texts).len(),
        first: texts.first().cloned().unwrap_or_default(),
        last: texts.last().cloned().unwrap_or_default(),
        is_text: values.data_type().is_string(),
    }
}
