//! Infers the column types of an SQLite table from its first rows and its declared types.
//!
//! A declared type decides that a column is text, that its numbers are dates, and the type of one
//! without values. A later value that does not fit widens its column, as in a text file.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use rusqlite::types::ValueRef;
use swath_common::error::Result;
use swath_common::values::parse::{Notation, is_null_word};

use super::SqliteLayout;
use super::database::{Database, quote_name};
use super::dates::{Number, Unit, are_dates, format_time};
use crate::compression::Compression;
use crate::source_file::SourceFile;
use crate::text::type_inference::Evidence;
use crate::{FileColumn, FileLayout, FormatDetails, FormatOptions, Found, InputFormat};

const SAMPLE_ROWS: usize = 10_000;
/// Stands for any REAL value, whose digits must not make the column a DECIMAL.
const ANY_REAL: &str = "0.5";

/// What the declared type of a column suggests. The first rules are SQLite's for its affinity.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Declared {
    Integer,
    Text,
    Blob,
    Real,
    Boolean,
    Timestamp,
    Date,
    Unknown,
}

impl Declared {
    fn from_name(name: &str) -> Self {
        const WORDS: [(&[&str], Declared); 7] = [
            (&["INT"], Declared::Integer),
            (&["CHAR", "CLOB", "TEXT"], Declared::Text),
            (&["BLOB"], Declared::Blob),
            (&["REAL", "FLOA", "DOUB", "DEC", "NUMERIC"], Declared::Real),
            (&["BOOL"], Declared::Boolean),
            (&["DATETIME", "TIMESTAMP"], Declared::Timestamp),
            (&["DATE"], Declared::Date),
        ];
        let name = name.to_ascii_uppercase();
        let found = WORDS.iter().find(|(words, _)| words.iter().any(|word| name.contains(word)));
        found.map_or(Declared::Unknown, |(_, declared)| *declared)
    }
}

struct Column {
    name: String,
    declared: Declared,
    evidence: Evidence,
    has_blobs: bool,
    /// Those of a column that is declared to hold dates.
    numbers: Vec<Number>,
}

impl Column {
    fn observe(&mut self, value: ValueRef<'_>, notation: &Notation) {
        match (value, self.declared) {
            (ValueRef::Null, _) => {}
            (ValueRef::Blob(_), _) => self.has_blobs = true,
            (_, Declared::Text) => self.evidence.force_text(),
            (ValueRef::Integer(number), Declared::Date | Declared::Timestamp) => {
                self.numbers.push(Number::Integer(number));
            }
            (ValueRef::Real(number), Declared::Date | Declared::Timestamp) => {
                self.numbers.push(Number::Real(number));
            }
            (ValueRef::Integer(0 | 1), Declared::Boolean) => {
                self.evidence.observe("true", notation)
            }
            (ValueRef::Integer(number), declared) => {
                self.evidence.observe_number(itoa::Buffer::new().format(number));
                if declared == Declared::Real {
                    self.evidence.observe_number(ANY_REAL);
                }
            }
            (ValueRef::Real(_), _) => self.evidence.observe_number(ANY_REAL),
            (ValueRef::Text(bytes), declared) => match String::from_utf8_lossy(bytes).as_ref() {
                word if word.is_empty() || is_null_word(word) || declared == Declared::Boolean => {
                    self.evidence.observe(word, notation);
                }
                text => self.evidence.observe_text(text, notation),
            },
        }
    }

    /// Takes the numbers for dates where they can be. Returns their coarsest unit.
    fn observe_numbers(&mut self) -> Unit {
        let unit = Unit::find_coarsest(&self.numbers);
        let are_dates = are_dates(&self.numbers);
        for number in &self.numbers {
            match (number.to_time(unit), number) {
                (Some(time), _) if are_dates => {
                    let text = format_time(time, self.declared == Declared::Date);
                    self.evidence.observe_text(&text, &Notation::default());
                }
                (_, Number::Integer(number)) => {
                    self.evidence.observe_number(itoa::Buffer::new().format(*number));
                }
                (_, Number::Real(_)) => self.evidence.observe_number(ANY_REAL),
            }
        }
        unit
    }

    fn finish(mut self, options: &FormatOptions) -> FileColumn {
        let notation = &Notation::default();
        if self.has_blobs || self.declared == Declared::Blob && self.evidence.is_empty() {
            return FileColumn { name: self.name, found: Found::Typed(DataType::BinaryView) };
        }
        match self.declared {
            _ if options.csv.all_varchar => self.evidence.force_text(),
            _ if !self.evidence.is_empty() => {}
            Declared::Integer => self.evidence.observe_number("0"),
            Declared::Text => self.evidence.force_text(),
            Declared::Real => self.evidence.observe_number(ANY_REAL),
            Declared::Boolean => self.evidence.observe("true", notation),
            Declared::Timestamp => self.evidence.observe_text("2000-01-31 00:00:01", notation),
            Declared::Date => self.evidence.observe_text("2000-01-31", notation),
            Declared::Blob | Declared::Unknown => {}
        }
        FileColumn { name: self.name, found: Found::Sniffed(self.evidence) }
    }
}

pub(super) fn inspect(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &FormatOptions,
) -> Result<FileLayout> {
    let database = Database::open(file, compression)?;
    let table = database.choose_table(options.table.as_deref())?;
    let mut columns = sample(&database, &table).map_err(|error| database.error(&error))?;
    database.check_unchanged()?;
    let date_units = columns.iter_mut().map(Column::observe_numbers).collect();
    let is_view = database.is_view(&table)?;
    if is_view {
        file.forbid_caching();
    }
    Ok(FileLayout {
        format: InputFormat::Sqlite,
        compression,
        columns: columns.into_iter().map(|column| column.finish(options)).collect(),
        details: FormatDetails::Sqlite(SqliteLayout { table, is_view, date_units }),
        notes: Vec::new(),
    })
}

fn sample(database: &Database, table: &str) -> rusqlite::Result<Vec<Column>> {
    let sql = format!("SELECT * FROM {} LIMIT {SAMPLE_ROWS}", quote_name(table));
    let mut statement = database.connection().prepare(&sql)?;
    let mut columns = Vec::from_iter(statement.columns().map(|column| Column {
        name: column.name().to_string(),
        declared: Declared::from_name(column.decl_type().unwrap_or_default()),
        evidence: Evidence::default(),
        has_blobs: false,
        numbers: Vec::new(),
    }));
    let notation = Notation::default();
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        for (position, column) in columns.iter_mut().enumerate() {
            column.observe(row.get_ref(position)?, &notation);
        }
    }
    Ok(columns)
}
