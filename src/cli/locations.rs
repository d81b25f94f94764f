//! `swath ./sales`: the locations among the arguments become temporary views. So do the entries of
//! a directory of different tables, and the sheets of a workbook.

use std::collections::HashSet;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use swath_common::error::{Error, ErrorKind, Result, nearest};
use swath_common::notes::NoteTag;
use swath_common::platform::paths::canonicalize;
use swath_common::units::quote_literal;
use swath_engine::Session;
use swath_formats::compression::Compression;
use swath_formats::source_file::SourceFile;
use swath_formats::{InputFormat, database_error, sqlite};
use swath_sql::locations::export::{LOAD_SCRIPT, SCHEMA_SCRIPT};
use swath_sql::locations::sources::stem;
use swath_storage::object_store::is_url;

use crate::console::{Interrupt, Report, Settings, query_with_notes, query_with_progress};
use crate::shell::{self, OpenedTable, Part, PartKind, to_identifier};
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
    InputFormat::all().find(|format| format.reader().extensions().contains(&extension))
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
    let opener = Opener { session, report: &settings.report, interrupt };
    // The names of the locations themselves are chosen before those of any parts.
    let opened = locations.iter().map(|location| opener.open_whole(location));
    let mut tables: Vec<OpenedTable> = opened.collect::<Result<_>>()?;
    let mut taken: HashSet<String> = HashSet::new();
    if tables.iter().any(|table| !table.parts.is_empty()) {
        taken.extend(session.table_names().iter().map(|name| name.to_lowercase()));
    }
    for part in tables.iter_mut().flat_map(|table| &mut table.parts) {
        let name = free_name(&part.name, |name| !taken.contains(name));
        session.add_implicit_view(&name, &format!("SELECT * FROM {}", part.source))?;
        part.name = name.clone();
        taken.insert(name);
    }
    Ok(tables)
}

struct Opener<'a> {
    session: &'a Session,
    report: &'a Report,
    interrupt: &'a Interrupt,
}

impl Opener<'_> {
    /// Creates the view of a whole location, and finds its parts.
    fn open_whole(&self, path: &str) -> Result<OpenedTable> {
        check_not_database(path, self.session)?;
        let name = choose_name(path, &self.session.table_names());
        let location = quote_literal(path);
        let parts = self.find_database_tables(path)?;
        if !parts.is_empty() {
            return Ok(OpenedTable { name, location, parts, failure: None });
        }
        let sql = format!("CREATE TEMP VIEW {} AS FROM {location}", to_identifier(&name));
        let created = query_with_notes(self.session, &sql, self.report, self.interrupt);
        let mut table = OpenedTable { name, location, parts: Vec::new(), failure: None };
        match created.map_err(Error::without_place) {
            Ok((_, notes)) if !notes.tagged(&NoteTag::Unrelated).is_empty() => {
                table.parts = several(self.find_entries(path));
            }
            Ok(_) => table.parts = self.find_sheets(path)?,
            Err(error) if !is_like_path(path) && !Path::new(path).exists() => {
                return Err(as_invalid_statement(&error));
            }
            Err(error) => {
                table.parts = several(self.find_entries(path));
                if table.parts.is_empty() || error.kind() == ErrorKind::Interrupted {
                    return Err(error);
                }
                // A statement that reads the whole gets the error.
                let whole = format!("SELECT * FROM {}", table.location);
                self.session.add_implicit_view(&table.name, &whole)?;
                table.failure = Some(error);
            }
        }
        Ok(table)
    }

    /// The tables in a directory.
    fn find_entries(&self, path: &str) -> Vec<Part> {
        let Ok(directory) = std::path::absolute(path) else { return Vec::new() };
        let entries = self.session.tables_in(&directory).into_iter().filter_map(|(name, path)| {
            Some(Part { name, source: quote_literal(path.to_str()?), kind: PartKind::Entry })
        });
        entries.collect()
    }

    /// The tables of an SQLite file or of an export. The location as a whole is none.
    fn find_database_tables(&self, path: &str) -> Result<Vec<Part>> {
        let Ok(absolute) = std::path::absolute(path) else { return Ok(Vec::new()) };
        let Ok(metadata) = absolute.metadata() else { return Ok(Vec::new()) };
        if [LOAD_SCRIPT, SCHEMA_SCRIPT].iter().all(|name| absolute.join(name).is_file()) {
            return Ok(self.find_entries(path));
        }
        let location = quote_literal(&absolute.to_string_lossy());
        let file =
            Arc::new(SourceFile::within(self.session.sandbox().clone(), path, absolute, &metadata));
        if !metadata.is_file() || !sqlite::is_local_database(&file) {
            return Ok(Vec::new());
        }
        let parts = sqlite::list_tables(&file)?.into_iter().map(|table| Part {
            name: table.name.to_lowercase(),
            source: format!("sqlite_scan({location}, {})", quote_literal(&table.name)),
            kind: PartKind::DatabaseTable,
        });
        Ok(parts.collect())
    }

    /// The sheets of a workbook, if several are visible and have values.
    fn find_sheets(&self, path: &str) -> Result<Vec<Part>> {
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
        let parts = sheets.deserialize::<(String,)>()?.into_iter().map(|(sheet,)| Part {
            name: easy_to_type(&sheet).to_lowercase(),
            source: format!("read_xlsx({location}, sheet => {})", quote_literal(&sheet)),
            kind: PartKind::Sheet,
        });
        Ok(several(parts.collect()))
    }
}

fn several(parts: Vec<Part>) -> Vec<Part> {
    if parts.len() > 1 { parts } else { Vec::new() }
}

/// A name for a location: `model_output` for `hub/model-output`.
fn choose_name(location: &str, taken: &[String]) -> String {
    let resolved = Path::new(location).file_name().is_none().then(|| canonicalize(location).ok());
    let base = stem(resolved.flatten().as_deref().and_then(Path::to_str).unwrap_or(location));
    free_name(&easy_to_type(&base), |name| !taken.iter().any(|it| it.eq_ignore_ascii_case(name)))
}

fn easy_to_type(name: &str) -> String {
    name.replace(|letter: char| !letter.is_alphanumeric(), "_")
}

/// The first of `base`, `base_2` and so on that is free.
fn free_name(base: &str, is_free: impl Fn(&String) -> bool) -> String {
    let numbered = (2..).map(|number| format!("{base}_{number}"));
    std::iter::once(base.to_string()).chain(numbered).find(is_free).unwrap_or_default()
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
