//! A line for each table, as `.tables` and `swath DIRECTORY` show them on a terminal.

use swath_common::error::Result;
use swath_common::terminal::escape_control;
use swath_common::units::{format_bytes, format_count, format_counted};
use swath_output::truncate_end;
use unicode_width::UnicodeWidthStr;

use super::Shell;
use super::table_files::{Key, TableFiles};
use crate::console::{Screen, print_line};

/// Rows are counted until this much has been read, which takes a fraction of a second.
const COUNTED_BYTES_MAX: u64 = 256 << 20;
const COUNTED_FILES_MAX: u64 = 1000;
const HEADER: [&str; 4] = ["table", "files", "size", "keys"];
const SEPARATOR: &str = " │ ";
/// The keys give way so that the columns have this much room.
const COLUMNS_WIDTH_MIN: usize = "1,000 columns".len();

/// A table by its name, and by the SQL for that name.
pub(super) struct ListedTable {
    pub name: String,
    pub sql: String,
}

impl Shell<'_> {
    /// Prints at most `line_count` lines.
    pub(super) fn show_table_list(&self, tables: &[ListedTable], line_count: usize) -> Result<()> {
        let room = line_count.saturating_sub(2).max(2);
        let shown = if tables.len() > room { &tables[..room - 1] } else { tables };
        let mut rows = vec![HEADER.map(String::from)];
        let mut budget = (COUNTED_BYTES_MAX, COUNTED_FILES_MAX);
        for table in shown {
            let files = self.find_files(&table.name)?;
            let size = files.as_ref().map(|files| self.describe_size(table, files, &mut budget));
            rows.push([
                escape_control(&table.sql, &[]).into_owned(),
                files.as_ref().map(|files| format_count(files.count)).unwrap_or_default(),
                size.unwrap_or_default(),
                files.as_ref().map(|files| describe_keys(&files.keys)).unwrap_or_default(),
            ]);
        }
        let width = Screen::from_terminal_or_default().width;
        let widths = choose_widths(&rows, width);
        let room = width.saturating_sub(used_width(&widths));
        print_line(&format!(" {}columns", join_cells(&rows[0], &widths)));
        let rules = widths.iter().filter(|it| **it > 0).map(|it| "─".repeat(it + 2) + "┼");
        print_line(&format!("{}{}", String::from_iter(rules), "─".repeat(room)));
        for (table, row) in shown.iter().zip(&rows[1..]) {
            let columns = self.session.column_names(&format!("FROM {}", table.sql));
            let line = format!(" {}{}", join_cells(row, &widths), fit_on_line(&columns, room));
            print_line(line.trim_end());
        }
        if let hidden @ 1.. = tables.len() - shown.len() {
            print_line(&format!("and {} more; SHOW TABLES lists all", format_count(hidden as u64)));
        }
        Ok(())
    }

    /// The rows if they are cheap to count, and otherwise the bytes. `budget` has the bytes and the
    /// files that may still be read.
    fn describe_size(
        &self,
        table: &ListedTable,
        files: &TableFiles,
        budget: &mut (u64, u64),
    ) -> String {
        let left = budget.0.checked_sub(files.counted_bytes).zip(budget.1.checked_sub(files.count));
        let row_count = left.and_then(|left| {
            *budget = left;
            let answer = self.query(&format!("SELECT count(*) FROM {}", table.sql)).ok()?;
            answer.deserialize::<(u64,)>().ok()?.pop()
        });
        row_count.map_or_else(|| format_bytes(files.bytes), |(count,)| format_counted(count, "row"))
    }
}

/// `year 1968–2024, part`
fn describe_keys(keys: &[Key]) -> String {
    let describe = |key: &Key| match key {
        Key { name, first, last, count: 2.., is_text: false } => format!("{name} {first}–{last}"),
        Key { name, .. } => name.clone(),
    };
    escape_control(&Vec::from_iter(keys.iter().map(describe)).join(", "), &[]).into_owned()
}

/// A column without values has no width.
fn choose_widths(rows: &[[String; 4]], available: usize) -> [usize; 4] {
    let mut widths = std::array::from_fn(|column| {
        let widest = rows[1..].iter().map(|row| row[column].width()).max().unwrap_or(0);
        if widest == 0 { 0 } else { widest.max(HEADER[column].len()) }
    });
    for column in [3, 0] {
        let excess = (used_width(&widths) + COLUMNS_WIDTH_MIN).saturating_sub(available);
        let narrowest = widths[column].min(HEADER[column].len());
        widths[column] = widths[column].saturating_sub(excess).max(narrowest);
    }
    widths
}

fn used_width(widths: &[usize; 4]) -> usize {
    1 + widths.iter().filter(|it| **it > 0).map(|it| it + SEPARATOR.width()).sum::<usize>()
}

fn join_cells(row: &[String; 4], widths: &[usize; 4]) -> String {
    let cells = row.iter().zip(widths).enumerate().filter(|(_, (_, width))| **width > 0);
    let cells = cells.map(|(column, (text, width))| {
        let text = truncate_end(text, *width);
        let padding = " ".repeat(width - text.width());
        match HEADER[column] {
            "files" | "size" => format!("{padding}{text}{SEPARATOR}"),
            _ => format!("{text}{padding}{SEPARATOR}"),
        }
    });
    cells.collect()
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
    match names.len() {
        0 => "cannot be read".to_string(),
        count => fitting.unwrap_or_else(|| format_counted(count as u64, "column")),
    }
}
