//! `swath ./sales`: the locations among the arguments become temporary views.

use std::io::Read;
use std::path::Path;

use swath_common::error::{Error, Result};
use swath_common::platform::paths::canonicalize;
use swath_common::units::quote_literal;
use swath_engine::Session;
use swath_formats::database_error;
use swath_sql::locations::sources::stem;
use swath_sql::statement::table_names::quote_name;
use swath_storage::object_store::is_url;

use crate::console::{Interrupt, Settings, query_with_progress};
use crate::shell::{self, OpenedTable};

/// More are most likely a pattern that the system shell has expanded.
/// Limit (Command line): Locations that one command opens as tables
const COUNT_MAX: usize = 8;

/// The arguments before the first statement or dot-command.
pub(super) fn find_leading(words: &[String]) -> &[String] {
    &words[..words.iter().take_while(|word| is_location(word)).count()]
}

fn is_location(word: &str) -> bool {
    let is_one_word = !word.contains(char::is_whitespace) && !word.contains(['\'', '"', ';']);
    let is_like_path = word.contains(['/', '*']) || is_url(word);
    (Path::new(word).exists() || is_one_word && is_like_path)
        && !word.to_lowercase().ends_with(".sql")
        && !shell::is_known_command(word)
        && swath_sql::parser::parse(word).is_err()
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
    let mut tables = Vec::new();
    for location in locations {
        check_not_database(location, session)?;
        let name = choose_name(location, &session.table_names());
        let location = quote_literal(location);
        let sql = format!("CREATE TEMP VIEW {name} AS FROM {location}");
        query_with_progress(session, &sql, &settings.report, interrupt)
            .map_err(Error::without_place)?;
        tables.push(OpenedTable { name, location });
    }
    Ok(tables)
}

/// A name that is easy to type: `model_output` for `hub/model-output`.
fn choose_name(location: &str, taken: &[String]) -> String {
    let resolved = Path::new(location).file_name().is_none().then(|| canonicalize(location).ok());
    let base = stem(resolved.flatten().as_deref().and_then(Path::to_str).unwrap_or(location));
    let base = base.replace(|letter: char| !letter.is_alphanumeric(), "_");
    let numbered = (2..).map(|number| format!("{base}_{number}"));
    let is_free = |name: &String| !taken.iter().any(|it| it.eq_ignore_ascii_case(name));
    let name = std::iter::once(base.clone()).chain(numbered).find(is_free).unwrap_or_default();
    // Most keywords, such as `data`, need no quotes.
    let is_plain = name.starts_with(char::is_alphabetic)
        && swath_sql::parser::parse(&format!("SELECT {name}.a FROM {name} WHERE true")).is_ok();
    if is_plain { name } else { quote_name(&name) }
}

/// Fails for `swath sales.duckdb`, which is how other programs open a database.
fn check_not_database(location: &str, session: &Session) -> Result<()> {
    let (path, mut head) = (Path::new(location), [0; 16]);
    let is_read = path.is_file()
        && session.sandbox().check(path).is_ok()
        && std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut head)).is_ok();
    let Some(error) = database_error(&head, location).filter(|_| is_read) else { return Ok(()) };
    // The exit code is that of an invalid statement.
    let invalid = Error::sql(error.message()).with_code(error.code());
    Err(error.hints().iter().fold(invalid, |invalid, hint| invalid.hint(hint)))
}
