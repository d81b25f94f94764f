//! `swath ./sales`: the locations among the arguments get names. So do the tables in a directory or
//! a database, and the sheets of a workbook.

use std::collections::HashSet;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use swath_common::error::{Error, ErrorKind, Result, nearest};
use swath_common::notes::NoteTag;
use swath_common::platform::paths::canonicalize;
use swath_common::units::quote_literal;
use swath_dataset::discovery::{free_name, is_dataset};
use swath_engine::Session;
use swath_formats::compression::Compression;
use swath_formats::source_file::SourceFile;
use swath_formats::{InputFormat, database_error, sqlite};
use swath_sql::locations::sources::stem;
use swath_storage::object_store::is_url;

use crate::console::{Interrupt, Report, Settings, query_with_notes, query_with_progress};
use crate::shell::{self, OpenedTable, to_identifier};
use crate::subcommands;

/// More are most likely a pattern that the system shell has expanded.
/// Limit (Command line): Locations that one command opens as tables
const COUNT_MAX: usize = 8;

/// The arguments before the first statement or dot-command.
pub(super) fn find_leading(words: &[String]) -> &[String] {
    &words[..words.iter().take_while(|word| is_location(word)).count()]
}

fn is_location(word: &str) -> bool {
    let is_one_word = !word.contains(char::is_whitespace) && !word.contains(['\'', '"', ';']);
    (Path::new(word).exists() || is_one_word && (is_like_path(word) || is_mistyped(word)))
        && !word.to_lowercase().ends_with(".sql")
        && !shell::is_known_command(word)
        && swath_sql::parser::parse(word).is_err()
}

fn is_like_path(word: &str) -> bool {
    word.contains(['/', '*']) || is_url(word)
}

/// Whether a word that is no path looks like the name of a data file, or nearly is an entry of the
/// current directory. Reading it gives an error with the nearest name.
fn is_mistyped(word: &str) -> bool {
    let is_near_entry = || {
        let entries = std::fs::read_dir(".").into_iter().flatten().flatten();
        let names = Vec::from_iter(entries.filter_map(|it| it.file_name().into_string().ok()));
        nearest(word, names.iter().map(String::as_str)).is_some()
    };
    let is_command = word.starts_with(['.', '\\']) || subcommands::find_nearest(word).is_some();
    !is_command && (input_format(word).is_some() || is_near_entry())
}

fn input_format(location: &str) -> Option<InputFormat> {
    let lower = location.to_lowercase();
    let (_, extension) = Compression::strip_extension(&lower).rsplit_once('.')?;
    InputFormat::for_extension(extension)
}

/// Creates a view of each location, named after it.
///
/// # Errors
/// When one of them cannot be read.
pub(super) fn open(
    locations: &[String],
    session: &Session,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<Vec<OpenedTable>> {
    if locations.len() > COUNT_MAX {
        return Err(Error::usage(format!("cannot open more than {COUNT_MAX} locations"))
            .hint("to read many files as one table, quote their pattern: swath 'data/*.csv'"));
    }
    // The names of the locations themselves are chosen before those of any parts.
    let mut names: Vec<String> = Vec::new();
    for location in locations {
        names.push(choose_name(location, &[session.table_names(), names.clone()].concat()));
    }
    let opener = Opener { session, report: &settings.report, interrupt, names: &names };
    let open = |(location, name): (&String, &String)| {
        Ok(OpenedTable { name: name.clone(), parts: opener.open(location, name)? })
    };
    locations.iter().zip(&names).map(open).collect()
}

struct Opener<'a> {
    session: &'a Session,
    report: &'a Report,
    interrupt: &'a Interrupt,
    /// Those of all locations.
    names: &'a [String],
}

impl Opener<'_> {
    /// Gives a location its name, and returns those of its parts.
    fn open(&self, path: &str, name: &str) -> Result<Vec<String>> {
        check_not_database(path, self.session)?;
        let is_directory =
            self.session.sandbox().allows(Path::new(path)) && Path::new(path).is_dir();
        let is_dataset = is_directory && is_dataset(Path::new(path), self.session.sandbox());
        let open_directory = || self.session.open_directory(path, name, self.names);
        let parts =
            if is_directory && !is_dataset { open_directory() } else { self.open_database(path)? };
        if !parts.is_empty() {
            return Ok(parts);
        }
        let view = to_identifier(name);
        let sql = format!("CREATE TEMP VIEW {view} AS FROM {}", quote_literal(path));
        let created = query_with_notes(self.session, &sql, self.report, self.interrupt);
        match created.map_err(Error::without_place) {
            // It has other tables beside the files of a dataset.
            Ok((_, notes)) if is_dataset && !notes.tagged(&NoteTag::Unrelated).is_empty() => {
                self.session.query(&format!("DROP VIEW {view}"))?;
                let parts = open_directory();
                if parts.is_empty() {
                    self.session.query(&sql)?;
                }
                Ok(parts)
            }
            Ok(_) => self.open_sheets(path),
            Err(error) if !is_like_path(path) && !Path::new(path).exists() => {
                Err(as_invalid_statement(&error))
            }
            Err(error) if is_dataset && error.kind() != ErrorKind::Interrupted => {
                Some(open_directory()).filter(|parts| !parts.is_empty()).ok_or(error)
            }
            Err(error) => Err(error),
        }
    }

    /// Opens the tables of an SQLite file. The file as a whole is none.
    fn open_database(&self, path: &str) -> Result<Vec<String>> {
        let Ok(absolute) = std::path::absolute(path) else { return Ok(Vec::new()) };
        let Ok(metadata) = absolute.metadata() else { return Ok(Vec::new()) };
        let location = quote_literal(&absolute.to_string_lossy());
        let file =
            Arc::new(SourceFile::within(self.session.sandbox().clone(), path, absolute, &metadata));
        if !metadata.is_file() || !sqlite::is_local_database(&file) {
            return Ok(Vec::new());
        }
        let tables = sqlite::list_tables(&file)?.into_iter().map(|table| {
            let call = format!("sqlite_scan({location}, {})", quote_literal(&table.name));
            (table.name, call)
        });
        self.add_parts(tables)
    }

    /// Opens the sheets of a workbook, if several are visible and have values.
    fn open_sheets(&self, path: &str) -> Result<Vec<String>> {
        let is_workbook = input_format(path) == Some(InputFormat::Excel);
        let (true, Ok(path)) =
            (is_workbook && Path::new(path).is_file(), std::path::absolute(path))
        else {
            return Ok(Vec::new());
        };
        let location = quote_literal(&path.to_string_lossy());
        let sql = format!("SELECT name FROM sheets({location}) WHERE visible AND has_values");
        let sheets = query_with_progress(self.session, &sql, self.report, self.interrupt)
            .map_err(Error::without_place)?;
        if sheets.row_count() < 2 {
            return Ok(Vec::new());
        }
        let sheets = sheets.deserialize::<(String,)>()?.into_iter().map(|(sheet,)| {
            let call = format!("read_xlsx({location}, sheet => {})", quote_literal(&sheet));
            (easy_to_type(&sheet), call)
        });
        self.add_parts(sheets)
    }

    /// Gives each call its name, or one like it that is free, and returns those.
    fn add_parts(&self, parts: impl Iterator<Item = (String, String)>) -> Result<Vec<String>> {
        let taken = self.session.table_names().into_iter().chain(self.names.iter().cloned());
        let mut taken: HashSet<String> = taken.map(|name| name.to_lowercase()).collect();
        let add = |(name, call): (String, String)| {
            let name = free_name([name.to_lowercase()], |name| !taken.contains(name));
            self.session.add_implicit_view(&name, &format!("SELECT * FROM {call}"))?;
            taken.insert(name.clone());
            Ok(name)
        };
        parts.map(add).collect()
    }
}

/// A name for a location: `model_output` for `hub/model-output`.
fn choose_name(location: &str, taken: &[String]) -> String {
    let resolved = Path::new(location).file_name().is_none().then(|| canonicalize(location).ok());
    let base = stem(resolved.flatten().as_deref().and_then(Path::to_str).unwrap_or(location));
    free_name([easy_to_type(&base)], |name| !taken.iter().any(|it| it.eq_ignore_ascii_case(name)))
}

fn easy_to_type(name: &str) -> String {
    name.replace(|letter: char| !letter.is_alphanumeric(), "_")
}

/// Fails for `swath sales.duckdb`, which is how other programs open a database.
fn check_not_database(location: &str, session: &Session) -> Result<()> {
    let (path, mut head) = (Path::new(location), [0; 16]);
    let is_read = path.is_file()
        && session.sandbox().check(path).is_ok()
        && std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut head)).is_ok();
    let Some(error) = database_error(&head, location).filter(|_| is_read) else { return Ok(()) };
    Err(as_invalid_statement(&error))
}

/// Gives an error the exit code of an argument that is neither a location nor a statement.
fn as_invalid_statement(error: &Error) -> Error {
    let invalid = Error::sql(error.message()).with_code(error.code());
    error.hints().iter().fold(invalid, |invalid, hint| invalid.hint(hint))
}
