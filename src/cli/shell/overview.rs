//! What `swath ./sales` shows at the start: the columns, files and partitions of a table, or the
//! tables of a directory, a workbook or a database.

use datafusion::arrow::util::display::array_value_to_string;
use swath_common::error::Result;
use swath_common::terminal::escape_control;
use swath_common::units::{format_count, format_counted, quote_literal};
use swath_common::word_wrap::{Lines, split_outside_quotes};
use swath_engine::Answer;
use swath_output::truncate_end;
use swath_sql::statement::table_names::quote_name;

use super::Shell;
use super::table_files::{Key, TableFiles};
use super::table_list::ListedTable;
use crate::console::{Screen, print_line};

/// The lines of the screen that the list of columns or tables leaves to the rest.
const OTHER_LINE_COUNT: usize = 12;
const COLUMNS_LABEL: &str = "  columns     ";
const PARTITIONS_LABEL: &str = "  partitions  ";
const SCRIPT_LABEL: &str = "  in scripts  ";
/// A call that lists its files may be too long to show.
const CALL_LEN_MAX: usize = 200;
/// More notes would push the table off the screen.
const NOTES_SHOWN_MAX: usize = 3;

/// A location that has a name.
pub(crate) struct OpenedTable {
    pub name: String,
    /// The names of the tables of which it consists, unless it is just one.
    pub parts: Vec<String>,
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
        if !self.is_for_people() {
            return tables.iter().try_for_each(|table| match &table.parts[..] {
                [] => self.describe_for_program(&table.name),
                [only] => self.describe_for_program(only),
                parts => self.list_for_program(parts),
            });
        }
        let mut example = None;
        for (idx, table) in tables.iter().enumerate() {
            if idx > 0 || self.is_interactive {
                print_line("");
            }
            let shown = match &table.parts[..] {
                [] => self.show_table(&table.name),
                [only] => self.show_table(only),
                _ => self.show_parts(table),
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
    fn describe_for_program(&mut self, table: &str) -> Option<()> {
        let name = to_identifier(table);
        self.run_sql(&format!("DESCRIBE {name}")).then_some(())?;
        let files = match self.find_files(table) {
            Ok(files) => files,
            Err(error) => return self.fail(error.without_place()),
        };
        let Some((files, (source, _))) =
            files.zip(self.session.whole_source(&table.to_lowercase()))
        else {
            return Some(());
        };
        let mut text = format!("The table {name} is {source}: {}", files.describe());
        if files.partition_count > 0 {
            text += &format!(", {}", format_counted(files.partition_count, "partition"));
        }
        text.extend(files.keys.iter().map(|Key { name, count, first, last, .. }| match count {
            1 => format!("\n  {name}: {first}"),
            _ => format!("\n  {name}: {count} values, from {first} to {last}"),
        }));
        self.settings.report.print(&escape_control(&text, &['\n']));
        Some(())
    }

    /// A row for each table, with what it reads.
    fn list_for_program(&mut self, tables: &[String]) -> Option<()> {
        let row = |name: &String| {
            let source = self.session.whole_source(name).map(|(source, _)| quote_literal(&source));
            format!("({}, {})", quote_literal(name), source.as_deref().unwrap_or("NULL"))
        };
        let rows = Vec::from_iter(tables.iter().map(row)).join(", ");
        self.run_sql(&format!("FROM (VALUES {rows}) AS tables (name, source)")).then_some(())
    }

    /// Returns a statement to try.
    fn show_table(&mut self, table: &str) -> Result<String> {
        let name = to_identifier(table);
        let described = self.query(&format!("DESCRIBE {name}"))?;
        let files = self.find_files(table)?;
        let totals = files.as_ref().map(TableFiles::describe).unwrap_or_default();
        print_line(format!("{}  {totals}", self.bold(&escape_control(&name, &[]))).trim_end());
        let keys = files.map(|files| files.keys).unwrap_or_default();
        let columns = text_rows(&described)
            .filter(|row| keys.iter().all(|key| key.name != row[0]))
            .map(|row| format!("{} {}", row[0], row[1]));
        print_list(COLUMNS_LABEL, &Vec::from_iter(columns), list_height());
        let ranges = keys.iter().map(|Key { name, count, first, last, .. }| match count {
            1 => format!("{name} ({first})"),
            2 => format!("{name} ({first}, {last})"),
            _ => format!("{name} ({} values, {first} to {last})", format_count(*count as u64)),
        });
        print_list(PARTITIONS_LABEL, &Vec::from_iter(ranges), list_height());
        if let Some(call) = self.find_call(table) {
            print_call(SCRIPT_LABEL, &call);
        }
        self.notes = described.notes().to_vec();
        let count = self.notes.len();
        if self.is_interactive && count > NOTES_SHOWN_MAX {
            self.settings.report.warn(&format!("{name} has {count} notes; to read them: .notes"));
        } else {
            self.settings.report.show_notes(&self.notes);
        }
        Ok(suggest_statement(&name, &keys))
    }

    /// Shows a line for each part. Returns a statement to try.
    fn show_parts(&self, table: &OpenedTable) -> Result<String> {
        let count = format_counted(table.parts.len() as u64, "table");
        print_line(&format!("{} has {count}:", escape_control(&table.name, &[])));
        let listed = |name: &String| ListedTable { name: name.clone(), sql: to_identifier(name) };
        let parts = Vec::from_iter(table.parts.iter().map(listed));
        self.show_table_list(&parts, list_height() + 2)?;
        let first = &parts[0];
        let Some(call) = self.find_call(&first.name) else {
            return Ok(suggest_statement(&first.sql, &[]));
        };
        let name = escape_control(&first.sql, &[]);
        print_line(&format!(
            "SHOW CREATE VIEW gives the call for a script, such as that of {name}:"
        ));
        print_call("  ", &call);
        for name in &table.parts {
            self.session.table_note(name).inspect(|note| self.settings.report.warn(note));
        }
        let keys = self.find_files(&first.name)?.map(|files| files.keys).unwrap_or_default();
        Ok(suggest_statement(&first.sql, &keys))
    }

    /// The call that a table stands for, unless it is only a location.
    fn find_call(&self, table: &str) -> Option<String> {
        let (source, arguments) = self.session.whole_source(&table.to_lowercase())?;
        (source != arguments).then(|| truncate_end(&source, CALL_LEN_MAX))
    }
}

fn suggest_statement(table: &str, keys: &[Key]) -> String {
    match keys.first() {
        Some(key) => {
            format!("SELECT {}, count(*) FROM {table} GROUP BY ALL", to_identifier(&key.name))
        }
        None => format!("FROM {table} LIMIT 10"),
    }
}

/// Breaks lines only between arguments, so that the call can be copied.
fn print_call(label: &str, call: &str) {
    let mut lines = Lines::new(label, label.len() + 2, width());
    let call = format!("FROM {}", escape_control(call, &[]));
    let arguments = split_outside_quotes(&call, ", ");
    for (idx, argument) in arguments.iter().enumerate() {
        lines
            .push_whole(&format!("{argument}{}", if idx + 1 < arguments.len() { "," } else { "" }));
    }
    print_line(&lines.finish().join("\n"));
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
            lines.push_whole(&format!("{}{comma}", truncate_end(&escape_control(item, &[]), room)));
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
