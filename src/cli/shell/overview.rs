//! What `swath ./sales` shows at the start: the columns, files and partitions of the table.

use datafusion::arrow::util::display::array_value_to_string;
use swath_common::error::{ErrorKind, Result};
use swath_common::terminal::escape_control;
use swath_common::units::{format_bytes, format_counted};
use swath_engine::Answer;
use swath_sql::statement::table_names::quote_name;

use super::Shell;
use crate::console::query_with_progress;

/// A view of a location. Both are SQL text.
pub(crate) struct OpenedTable {
    pub name: String,
    pub location: String,
}

impl Shell<'_> {
    /// Returns `None` after an error.
    pub(super) fn show_overview(&mut self, table: &OpenedTable) -> Option<()> {
        self.run_sql(&format!("DESCRIBE {}", table.name)).then_some(())?;
        let files = match self.describe_files(&table.location) {
            Ok(files) => files,
            Err(error) => return self.fail(error.without_place()),
        };
        let text = format!("The table {} is {}: {files}", table.name, table.location);
        self.settings.report.print(&escape_control(&text, &['\n']));
        Some(())
    }

    fn describe_files(&self, location: &str) -> Result<String> {
        let query = |sql: String| {
            query_with_progress(&self.session, &sql, &self.settings.report, self.interrupt)
        };
        let sql =
            format!("SELECT count(*), coalesce(sum(bytes), 0)::BIGINT FROM files({location})");
        let (count, bytes): (u64, u64) = query(sql)?.deserialize()?.pop().unwrap_or_default();
        let mut text = format!("{}, {}", format_counted(count, "file"), format_bytes(bytes));
        let partitions = match query(format!("FROM partitions({location})")) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Err(error),
            // It has none.
            Err(_) => return Ok(text),
            Ok(partitions) => partitions,
        };
        text += &format!(", {}", format_counted(partitions.row_count() as u64, "partition"));
        let [keys @ .., _files, _bytes] = &partitions.schema().fields()[..] else {
            return Ok(text);
        };
        let ranges = keys.iter().map(|key| quote_name(key.name())).enumerate().map(|(idx, key)| {
            format!(
                "count(DISTINCT {key}) AS n{idx}, min({key}) AS min{idx}, max({key}) AS max{idx}"
            )
        });
        let ranges = query(format!(
            "SELECT {} FROM partitions({location})",
            Vec::from_iter(ranges).join(", ")
        ))?;
        for (idx, key) in keys.iter().enumerate() {
            let [count, first, last] = [0, 1, 2].map(|at| first_value(&ranges, 3 * idx + at));
            text += &match count.as_str() {
                "1" => format!("\n  {}: {first}", key.name()),
                _ => format!("\n  {}: {count} values, from {first} to {last}", key.name()),
            };
        }
        Ok(text)
    }
}

fn first_value(answer: &Answer, column: usize) -> String {
    let batch = answer.batches().iter().find(|batch| batch.num_rows() > 0);
    batch.and_then(|batch| array_value_to_string(batch.column(column), 0).ok()).unwrap_or_default()
}
