//! What `swath ./sales` shows at the start: the columns, files and partitions of a table, or the
//! tables of a directory or a workbook.

use std::io::IsTerminal;

use datafusion::arrow::util::display::array_value_to_string;
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::terminal::escape_control;
use swath_common::units::{format_bytes, format_count, format_counted};
use swath_common::word_wrap::{Lines, split_at_width};
use swath_engine::Answer;
use swath_sql::statement::table_names::quote_name;
use unicode_width::UnicodeWidthStr;

use super::Shell;
use crate::console::{Screen, print_line, query_with_progress};

/// The lines of the screen that the list of columns or tables leaves to the rest.
const OTHER_LINE_COUNT: usize = 12;
const COLUMNS_LABEL: &str = "  columns     ";
const PARTITIONS_LABEL: &str = "  partitions  ";

/// A view of a location.
pub(crate) struct OpenedTable {
    pub name: String,
    /// An SQL literal.
    pub location: String,
    /// The tables of which it consists, if they are different ones.
    pub parts: Vec<Part>,
    /// Why its parts cannot be read as one table.
    pub failure: Option<Error>,
}

/// An entry of a directory, or a sheet.
pub(crate) struct Part {
    pub name: String,
    /// What follows FROM in its view.
    pub source: String,
    pub kind: PartKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartKind {
    /// A file or a directory within a directory.
    Entry,
    Sheet,
    DatabaseTable,
}

/// A partition key, with the number of its values and their range.
struct Key {
    name: String,
    count: String,
    first: String,
    last: String,
}

/// A table name as it is typed. Most keywords, such as `data`, need no quotes.
pub(crate) fn to_identifier(name: &str) -> String {
    let is_plain = name.starts_with(char::is_alphabetic)
        && name.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
        && swath_sql::parser::parse(&format!("SELECT {name}.a FROM {name} WHERE true")).is_ok();
    if is_plain { name.to_string() } else { quote_name(name) }
}

impl Shell<'_> {
    /// Returns `None` after an error.
    pub(super) fn show_overview(&mut self, tables: &[OpenedTable]) -> Option<()> {
        if !std::io::stdout().is_terminal() || self.settings.format.is_some() || self.is_agent() {
            return tables.iter().try_for_each(|table| self.describe_for_program(table));
        }
        let mut example = None;
        for (idx, table) in tables.iter().enumerate() {
            if idx > 0 || self.is_interactive {
                print_line("");
            }
            let shown = match table.parts.is_empty() {
                true => self.show_table(table),
                false => self.show_parts(table),
            };
            match shown {
                Ok(statement) => example = example.or(Some(statement)),
                Err(error) => return self.fail(error.without_place()),
            }
        }
        if let (Some(statement), true) = (example, self.is_interactive) {
            print_line(&format!("\nTry: {};", escape_control(&statement, &[])));
        }
        Some(())
    }

    /// The columns as rows, and a sentence about the files.
    fn describe_for_program(&mut self, table: &OpenedTable) -> Option<()> {
        if let Some(error) = &table.failure {
            return self.fail(error.clone());
        }
        let name = to_identifier(&table.name);
        self.run_sql(&format!("DESCRIBE {name}")).then_some(())?;
        let described = self.describe_files(&table.location).and_then(|mut text| {
            if let Some((count, keys)) = self.find_partitions(&table.location)? {
                text += &format!(", {}", format_counted(count, "partition"));
                text.extend(keys.iter().map(|Key { name, count, first, last }| match &**count {
                    "1" => format!("\n  {name}: {first}"),
                    _ => format!("\n  {name}: {count} values, from {first} to {last}"),
                }));
            }
            Ok(text)
        });
        let mut text = match described {
            Ok(files) => format!("The table {name} is {}: {files}", table.location),
            Err(error) => return self.fail(error.without_place()),
        };
        if !table.parts.is_empty() {
            let names = Vec::from_iter(table.parts.iter().map(|part| to_identifier(&part.name)));
            text += &format!("\nIts parts are the tables {}", names.join(", "));
        }
        self.settings.report.print(&escape_control(&text, &['\n']));
        Some(())
    }

    /// Returns a statement to try.
    fn show_table(&mut self, table: &OpenedTable) -> Result<String> {
        let name = to_identifier(&table.name);
        let files = self.describe_files(&table.location)?;
        print_line(&format!("{}  {files}", self.bold(&escape_control(&name, &[]))));
        let described = self.query(&format!("DESCRIBE {name}"))?;
        let keys = self.find_partitions(&table.location)?.unwrap_or_default().1;
        let columns = text_rows(&described)
            .filter(|row| keys.iter().all(|key| key.name != row[0]))
            .map(|row| format!("{} {}", row[0], row[1]));
        print_list(COLUMNS_LABEL, &Vec::from_iter(columns), list_height());
        let ranges = keys.iter().map(|Key { name, count, first, last }| match &**count {
            "1" => format!("{name} ({first})"),
            "2" => format!("{name} ({first}, {last})"),
            _ => format!("{name} ({count} values, {first} to {last})"),
        });
        print_list(PARTITIONS_LABEL, &Vec::from_iter(ranges), list_height());
        self.notes = described.notes().to_vec();
        self.settings.report.show_notes(&self.notes);
        Ok(match keys.first() {
            Some(key) => {
                format!("SELECT {}, count(*) FROM {name} GROUP BY ALL", to_identifier(&key.name))
            }
            None => format!("FROM {name} LIMIT 10"),
        })
    }

    /// Shows a line for each part. Returns a statement to try.
    fn show_parts(&self, table: &OpenedTable) -> Result<String> {
        let kind = if table.parts[0].kind == PartKind::Sheet { "sheet" } else { "table" };
        let count = format_counted(table.parts.len() as u64, kind);
        print_line(&format!("{} has {count}:", escape_control(&table.name, &[])));
        let shown = &table.parts[..table.parts.len().min(list_height())];
        let mut rows = Vec::new();
        for part in shown {
            let name = escape_control(&to_identifier(&part.name), &[]).into_owned();
            let files = if part.kind == PartKind::Entry {
                self.describe_files(&part.source).ok()
            } else {
                None
            };
            rows.push((name, files.map(|files| files + "  ").unwrap_or_default()));
        }
        let name_width = rows.iter().map(|(name, _)| name.width()).max().unwrap_or(0);
        let files_width = rows.iter().map(|(_, files)| files.len()).max().unwrap_or(0);
        let room = width().saturating_sub(4 + name_width + files_width);
        for (part, (name, files)) in shown.iter().zip(rows) {
            let columns = self.session.column_names(&format!("FROM {}", part.source));
            let columns = fit_on_line(&columns, room);
            let gap = " ".repeat(name_width - name.width());
            let line = format!("  {}{gap}  {files:files_width$}{columns}", self.bold(&name));
            print_line(line.trim_end());
        }
        if let hidden @ 1.. = table.parts.len() - shown.len() {
            print_line(&format!("  and {} more; .tables lists all", format_count(hidden as u64)));
        }
        if let Some(error) = &table.failure {
            let message = format!("they cannot be read as one table: {}", error.message());
            self.settings.report.warn(&message);
        }
        Ok(format!("FROM {} LIMIT 10", to_identifier(&table.parts[0].name)))
    }

    fn query(&self, sql: &str) -> Result<Answer> {
        query_with_progress(&self.session, sql, &self.settings.report, self.interrupt)
    }

    /// `8 files, 6.68 kB`
    fn describe_files(&self, location: &str) -> Result<String> {
        let sql =
            format!("SELECT count(*), coalesce(sum(bytes), 0)::BIGINT FROM files({location})");
        let (count, bytes): (u64, u64) = self.query(&sql)?.deserialize()?.pop().unwrap_or_default();
        Ok(format!("{}, {}", format_counted(count, "file"), format_bytes(bytes)))
    }

    /// The number of partitions and their keys, if there are any.
    fn find_partitions(&self, location: &str) -> Result<Option<(u64, Vec<Key>)>> {
        let partitions = match self.query(&format!("FROM partitions({location})")) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Err(error),
            Err(_) => return Ok(None),
            Ok(partitions) => partitions,
        };
        let fields = partitions.schema().fields();
        // The last columns count the files and the bytes.
        let fields = &fields[..fields.len().saturating_sub(2)];
        let ranges = fields.iter().map(|key| quote_name(key.name())).enumerate().map(|(idx, key)| {
            format!(
                "count(DISTINCT {key}) AS n{idx}, min({key}) AS min{idx}, max({key}) AS max{idx}"
            )
        });
        let ranges = Vec::from_iter(ranges).join(", ");
        let ranges = self.query(&format!("SELECT {ranges} FROM partitions({location})"))?;
        let values = text_rows(&ranges).next().unwrap_or_default();
        let keys = fields.iter().zip(values.as_chunks().0).map(|(field, values)| {
            let [count, first, last] = values.clone();
            Key { name: field.name().clone(), count, first, last }
        });
        Ok(Some((partitions.row_count() as u64, keys.collect())))
    }
}

fn text_rows(answer: &Answer) -> impl Iterator<Item = Vec<String>> {
    answer.batches().iter().flat_map(|batch| {
        (0..batch.num_rows()).map(|row| {
            let text = |column| array_value_to_string(column, row).unwrap_or_default();
            batch.columns().iter().map(|column| text(column.as_ref())).collect()
        })
    })
}

fn width() -> usize {
    Screen::from_terminal_or_default().width
}

fn list_height() -> usize {
    Screen::from_terminal_or_default().height.saturating_sub(OTHER_LINE_COUNT).max(4)
}

/// Prints items after a label, on at most `height` lines. Prints nothing without items.
fn print_list(label: &str, items: &[String], height: usize) {
    let room = width().saturating_sub(label.len() + ",".len()).max(10);
    let lay_out = |count: usize| {
        let mut lines = Lines::new(label, label.len(), width());
        for (idx, item) in items[..count].iter().enumerate() {
            let comma = if idx + 1 < count { "," } else { "" };
            lines.push_whole(&format!("{}{comma}", shorten(&escape_control(item, &[]), room)));
        }
        if count < items.len() {
            lines.push_whole(&format!("and {} more", format_count((items.len() - count) as u64)));
        }
        lines.finish()
    };
    let counts = Vec::from_iter(1..=items.len());
    match counts.partition_point(|count| lay_out(*count).len() <= height) {
        0 => {}
        count => print_line(&lay_out(count).join("\n")),
    }
}

/// `a, b and 4 more`, with as many names as fit.
fn fit_on_line(names: &[String], room: usize) -> String {
    let text = |count: usize| {
        let shown = escape_control(&names[..count].join(", "), &[]).into_owned();
        match names.len() - count {
            0 => shown,
            hidden => format!("{shown} and {hidden} more"),
        }
    };
    let fitting = (1..=names.len().min(room)).rev().map(text).find(|line| line.width() <= room);
    fitting.unwrap_or_else(|| format_counted(names.len() as u64, "column"))
}

fn shorten(text: &str, room: usize) -> String {
    if text.width() <= room {
        return text.to_string();
    }
    format!("{}…", split_at_width(text, room - 1).0)
}
