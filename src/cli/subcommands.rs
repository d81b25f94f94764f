//! Verbs: words before a path that stand for a statement, or for something besides statements.
//!
//! ```text
//! swath schema 'sales/*.csv'      DESCRIBE SELECT * FROM 'sales/*.csv'
//! swath convert in.csv out.parquet
//! ```

use std::io::{ErrorKind, Write};

use clap::{Arg, Command, ValueEnum, ValueHint};
use clap_complete::Shell;

use super::args::Args;
use crate::common::error::{Error, Result, nearest};
use crate::common::units::quote_literal;
use crate::console::inspect_queries;
use crate::output::OutputFormat;

/// Name, arguments, what it does.
const VERBS: [(&str, &str, &str); 11] = [
    ("schema", "PATH...", "columns and types"),
    ("head", "PATH...", "the first ten rows"),
    ("summarize", "PATH...", "each column's range, quantiles and NULLs"),
    ("files", "PATH...", "the files, their sizes and formats"),
    ("sniff", "PATH...", "how files are written, and the call that reads them so"),
    ("check", "PATH...", "all that is wrong with files; exit code 3 if anything"),
    ("convert", "PATH FILE", "writes all rows into one file, by its extension"),
    ("watch", "SQL", "answers again whenever files change"),
    ("cache", "stats|clear", "what is kept of files"),
    ("completions", "SHELL", "a script that completes flags: bash, zsh, fish, ..."),
    ("man", "", "the manual page, as roff"),
];

/// What a verb asks for.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Task {
    /// Statements, and what they are shown as if nothing else is asked for.
    Statements { texts: Vec<String>, format: Option<OutputFormat> },
    /// The same; each row that they find is something wrong.
    Check { texts: Vec<String> },
    /// A statement to watch.
    Watch(String),
    /// Something to do with the cache.
    MetadataCache(String),
    /// Something about the program itself.
    Completions(Shell),
    /// The manual page.
    Manual,
}

/// What the plain arguments ask for, if they begin with a verb.
///
/// # Errors
/// When the verb's arguments are wrong.
pub(super) fn task(words: &[String], format: Option<&str>) -> Result<Option<Task>> {
    let Some((verb, rest)) = words.split_first() else { return Ok(None) };
    let Some((name, arguments, _)) = VERBS.iter().find(|(name, ..)| name == verb) else {
        return Ok(None);
    };
    let for_each = |sql: &str| -> Vec<String> {
        rest.iter().map(|path| sql.replace("{}", &quote_literal(path))).collect()
    };
    let statements = |sql: &str| Task::Statements { texts: for_each(sql), format: None };
    Ok(Some(match (*name, rest) {
        ("schema", [_, ..]) => statements(inspect_queries::SCHEMA),
        ("head", [_, ..]) => statements("SELECT * FROM {} LIMIT 10"),
        ("summarize", [_, ..]) => statements("SUMMARIZE SELECT * FROM {}"),
        ("files", [_, ..]) => statements(inspect_queries::FILES),
        ("sniff", [_, ..]) => Task::Statements {
            texts: for_each(inspect_queries::SNIFF),
            format: Some(OutputFormat::Line),
        },
        ("check", [_, ..]) => Task::Check { texts: for_each(inspect_queries::CHECK) },
        ("convert", [from, to]) if to == "-" || to == "/dev/stdout" => Task::Statements {
            texts: vec![format!("SELECT * FROM {}", quote_literal(from))],
            format: Some(OutputFormat::Csv),
        },
        ("convert", [from, to]) => {
            let (from, to) = (quote_literal(from), quote_literal(to));
            let format = format.map(|name| format!(" (FORMAT {name})")).unwrap_or_default();
            Task::Statements {
                texts: vec![format!("COPY (SELECT * FROM {from}) TO {to}{format}")],
                format: None,
            }
        }
        ("watch", [sql]) => Task::Watch(sql.clone()),
        ("cache", [what]) => Task::MetadataCache(what.clone()),
        ("completions", [shell]) => {
            Task::Completions(Shell::from_str(shell, true).map_err(|_| {
                let names: Vec<_> =
                    Shell::value_variants().iter().map(ToString::to_string).collect();
                Error::usage(format!("no completions for {shell}"))
                    .hint(format!("there are {}", names.join(", ")))
            })?)
        }
        ("man", []) => Task::Manual,
        _ => {
            return Err(Error::usage(format!(
                "swath {name} takes {}",
                if arguments.is_empty() { "nothing more" } else { arguments }
            ))
            .hint(format!("swath {name} {arguments}").trim_end().to_string()));
        }
    }))
}

/// What `swath VERB --help` shows, if these are its words.
pub(super) fn help_of(words: &[String]) -> Option<String> {
    let (verb, rest) = words.split_first()?;
    let asks = rest.iter().any(|word| word == "--help" || word == "-h");
    let (name, arguments, help) = VERBS.iter().find(|(name, ..)| name == verb && asks)?;
    let call = format!("swath {name} {arguments}");
    Some(format!(
        "{}: {help}\n\nThe flags of `swath --help` go with it, such as --format csv, -o FILE and --max-rows 100.\n",
        call.trim_end()
    ))
}

/// The verb that may have been meant, or what to do with a path alone.
pub(super) fn meant(text: &str) -> Option<String> {
    if std::path::Path::new(text).exists() {
        return Some(format!("to look at it: swath head {text}"));
    }
    let word = text.split_whitespace().next()?;
    let verb = nearest(word, VERBS.iter().map(|(name, ..)| *name))?;
    Some(format!("did you mean swath {verb}?"))
}

/// The verbs, with those of clusters.
fn all() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    #[cfg(feature = "cluster")]
    let roles = super::cluster::ROLES;
    #[cfg(not(feature = "cluster"))]
    let roles = [("", "", ""); 0];
    VERBS.into_iter().chain(roles)
}

/// The verbs for the help text.
pub(super) fn help() -> String {
    let lines = all()
        .map(|(name, arguments, help)| format!("  {:<22} {help}\n", format!("{name} {arguments}")));
    format!("Instead of SQL:\n{}", lines.collect::<String>())
}

/// Writes the script that completes flags and verbs.
///
/// # Errors
/// When stdout cannot be written to.
pub(super) fn write_completions(shell: Shell) -> Result<()> {
    let mut script = Vec::new();
    let verbs = all().map(|(name, _, help)| {
        let paths = Arg::new("path").num_args(0..).value_hint(ValueHint::AnyPath);
        Command::new(name.split(' ').next().unwrap_or(name)).about(help).arg(paths)
    });
    let mut verbs: Vec<_> = verbs.collect();
    verbs.dedup_by_key(|verb| verb.get_name().to_string());
    // A statement is nothing that could be completed, and would take the place of the verb.
    let whole = Args::whole_command();
    let flags = whole.get_arguments().filter(|flag| !flag.is_positional());
    let flags = flags.map(|flag| flag.clone().global(true));
    let mut command =
        Command::new("swath").args(flags).subcommands(verbs).disable_help_subcommand(true);
    clap_complete::generate(shell, &mut command, "swath", &mut script);
    write_all(&script)
}

/// Writes to stdout, until whoever reads has seen enough.
fn write_all(text: &[u8]) -> Result<()> {
    match std::io::stdout().write_all(text) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Error::data(format!("cannot write to stdout: {error}")))
        }
        _ => Ok(()),
    }
}

/// Writes the manual page.
///
/// # Errors
/// When stdout cannot be written to.
pub(super) fn write_manual() -> Result<()> {
    let mut page = Vec::new();
    clap_mangen::Man::new(Args::whole_command())
        .render(&mut page)
        .map_err(|error| Error::data(format!("cannot write the manual: {error}")))?;
    write_all(&page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verb_stands_before_what_it_needs() {
        let task =
            |words: &[&str]| task(&words.iter().map(ToString::to_string).collect::<Vec<_>>(), None);
        assert_eq!(task(&["SELECT 1"]).expect("fine"), None);
        assert_eq!(
            task(&["schema", "it's"]).expect("fine"),
            Some(Task::Statements {
                texts: vec!["DESCRIBE SELECT * FROM 'it''s'".into()],
                format: None
            })
        );
        assert!(task(&["schema"]).is_err());
        assert!(task(&["convert", "a.csv"]).is_err());
        assert!(task(&["completions", "cobol"]).is_err());
    }
}
