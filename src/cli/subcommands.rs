//! Subcommands. Most expand to a statement; the others manage the cache or print documentation.
//!
//! ```text
//! swath schema 'sales/*.csv'      DESCRIBE SELECT * FROM 'sales/*.csv'
//! swath convert in.csv out.parquet
//! ```

use std::io::{ErrorKind, Write};
use std::path::Path;

use clap::{Arg, Command, ValueEnum, ValueHint};
use clap_complete::Shell;
use swath_common::error::{Error, ErrorCode, Result, nearest};
use swath_common::units::quote_literal;
use swath_output::{OutputFormat, TableOptions};

use super::args::{Args, EXAMPLES};
use crate::console::inspect_queries;

/// The name, arguments and description of each subcommand.
const SUBCOMMANDS: [(&str, &str, &str); 13] = [
    ("schema", "PATH...", "Show column names and types"),
    ("head", "PATH...", "Show the first 10 rows, or as many as -n says"),
    ("summarize", "PATH...", "Show the range, quantiles and NULL percentage of each column"),
    ("files", "PATH...", "List the files with their sizes and formats"),
    ("sniff", "PATH...", "Show the detected format and, for CSV, a call that reads it explicitly"),
    ("check", "PATH...", "Validate the files; exit with code 3 if there are problems"),
    ("diff", "OLD NEW", "Show the columns, rows and values in which two tables differ"),
    ("convert", "PATH FILE", "Write all rows to FILE, in the format given by its extension"),
    ("compact", "PATH", "Merge the small files of a directory or a Delta table"),
    ("watch", "SQL", "Rerun a query whenever its files change"),
    ("cache", "stats|clear", "Show the size of the disk cache, or clear it"),
    ("completions", "SHELL", "Print a completion script for bash, zsh, fish, elvish or powershell"),
    ("man", "", "Print the man page in roff format"),
];

/// A parsed subcommand.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Task {
    /// Statements, and their default output format.
    Statements { sql: Vec<String>, format: Option<OutputFormat> },
    /// Statements that return one row for each problem.
    Check { sql: Vec<String> },
    /// A statement that returns one row for each difference.
    Diff { sql: String },
    /// The location of a dataset to compact.
    Compact(String),
    /// A statement to watch.
    Watch(String),
    /// An action on the disk caches.
    MetadataCache(String),
    /// The completion script for a shell.
    Completions(Shell),
    /// The manual page.
    Manual,
}

/// Parses the positional arguments, if they begin with a subcommand.
///
/// # Errors
/// When the arguments of the subcommand are invalid.
pub(super) fn parse_task(args: &Args, table: &TableOptions) -> Result<Option<Task>> {
    check_own_flags(args)?;
    let Some((subcommand, rest)) = args.sql.split_first() else { return Ok(None) };
    let Some((name, arguments, _)) = SUBCOMMANDS.iter().find(|(name, ..)| name == subcommand)
    else {
        return Ok(None);
    };
    let for_each = |sql: &str| -> Vec<String> {
        rest.iter().map(|path| sql.replace("{}", &quote_literal(path))).collect()
    };
    let statements = |sql: &str| Task::Statements { sql: for_each(sql), format: None };
    Ok(Some(match (*name, rest) {
        ("schema", [_, ..]) => statements(inspect_queries::SCHEMA),
        ("head", [_, ..]) => {
            statements(&format!("SELECT * FROM {{}} LIMIT {}", args.lines.unwrap_or(10)))
        }
        ("summarize", [_, ..]) => statements("SUMMARIZE SELECT * FROM {}"),
        ("files", [_, ..]) => statements(inspect_queries::FILES),
        ("sniff", [_, ..]) => Task::Statements {
            sql: for_each(inspect_queries::SNIFF),
            format: Some(OutputFormat::Line),
        },
        ("check", [_, ..]) => Task::Check { sql: for_each(inspect_queries::CHECK) },
        ("diff", [old, new]) => Task::Diff { sql: diff_query(old, new, args) },
        ("convert", [from, to]) if to == "-" || to == "/dev/stdout" => Task::Statements {
            sql: vec![format!("SELECT * FROM {}", quote_literal(from))],
            format: Some(OutputFormat::Csv),
        },
        ("convert", [from, to]) => {
            let options = copy_options(to, args.format.as_deref(), table);
            let (from, to) = (quote_literal(from), quote_literal(to));
            Task::Statements {
                sql: vec![format!("COPY (SELECT * FROM {from}) TO {to}{options}")],
                format: None,
            }
        }
        ("compact", [location]) => Task::Compact(location.clone()),
        ("watch", [sql]) => Task::Watch(sql.clone()),
        ("cache", [what]) => Task::MetadataCache(what.clone()),
        ("completions", [shell]) => {
            Task::Completions(Shell::from_str(shell, true).map_err(|_| {
                let names: Vec<_> =
                    Shell::value_variants().iter().map(ToString::to_string).collect();
                Error::usage(format!("unknown shell '{shell}'"))
                    .hint(format!("valid shells: {}", names.join(", ")))
            })?)
        }
        ("man", []) => Task::Manual,
        _ => {
            return Err(Error::usage(format!(
                "wrong arguments for `swath {name}`: expected {}",
                if arguments.is_empty() { "none" } else { arguments }
            ))
            .hint(format!("usage: swath {name} {arguments}").trim_end().to_string()));
        }
    }))
}

/// Rejects the flags of another subcommand. A statement must not write in spite of `--dry-run`.
fn check_own_flags(args: &Args) -> Result<()> {
    let flags = [
        ("compact", "--dry-run", args.dry_run),
        ("compact", "--target-size", args.target_size.is_some()),
        ("diff", "--exit-code", args.exit_code),
        ("diff", "--key", !args.key.is_empty()),
        ("diff", "--new-version", args.new_version.is_some()),
        ("diff", "--old-version", args.old_version.is_some()),
        ("head", "-n", args.lines.is_some()),
    ];
    let is_running = |name: &str| args.sql.first().is_some_and(|first| first == name);
    match flags.into_iter().find(|(name, _, is_given)| *is_given && !is_running(name)) {
        Some((name, flag, _)) => {
            Err(Error::usage(format!("{flag} applies only to `swath {name}`"))
                .hint(format!("for its usage: swath {name} --help")))
        }
        None => Ok(()),
    }
}

const DIFF_HELP: &str = "\
Options:
  --key COLUMNS          Match rows by these columns, and show each changed value [default: compare whole rows]
  --old-version VERSION  Read this version of the Delta or Iceberg table OLD
  --new-version VERSION  Read this version of NEW
  --exit-code            Exit with code 3 if there is a difference

The options listed by `swath --help` also apply, such as --format csv and -o FILE.";

fn diff_query(old: &str, new: &str, args: &Args) -> String {
    let [old, new] =
        [(old, args.old_version), (new, args.new_version)].map(|(location, version)| {
            let at = version.map(|it| format!(" AT (VERSION => {it})")).unwrap_or_default();
            format!("(FROM {}{at})", quote_literal(location))
        });
    let key = Vec::from_iter(args.key.iter().map(|name| quote_literal(name.trim())));
    let key = if key.is_empty() { String::new() } else { format!(", key => [{}]", key.join(", ")) };
    format!("FROM diff({old}, {new}{key})")
}

/// The options of COPY for the output flags of `swath convert`. It omits those that do not apply to
/// the format of the target, because COPY rejects them.
fn copy_options(target: &str, format_name: Option<&str>, table: &TableOptions) -> String {
    let path = Path::new(target);
    let format = match format_name {
        Some(name) => OutputFormat::parse(name).ok(),
        None if target.ends_with(std::path::is_separator) || path.is_dir() => None,
        None => OutputFormat::from_path(path).ok(),
    };
    let is_csv = matches!(format, Some(OutputFormat::Csv | OutputFormat::Tsv));
    let has_header_option = format.is_some_and(OutputFormat::has_optional_header);
    let null = table.null.as_deref().filter(|_| format.is_some_and(OutputFormat::has_null_text));
    let separator = table.separator.filter(|_| is_csv).map(|it| char::from(it).to_string());
    let options = [
        format_name.map(|name| format!("FORMAT {name}")),
        (has_header_option && !table.header).then(|| "HEADER false".to_string()),
        null.map(|text| format!("NULLSTR {}", quote_literal(text))),
        separator.map(|text| format!("DELIMITER {}", quote_literal(&text))),
        (is_csv && table.escapes_formulas).then(|| "ESCAPE_FORMULAS".to_string()),
    ];
    let options: Vec<String> = options.into_iter().flatten().collect();
    if options.is_empty() { String::new() } else { format!(" ({})", options.join(", ")) }
}

/// The text of `swath SUBCOMMAND --help`, if the arguments ask for it.
pub(super) fn find_help(words: &[String]) -> Option<String> {
    let (subcommand, rest) = words.split_first()?;
    let asks = rest.iter().any(|word| word == "--help" || word == "-h");
    let (name, arguments, help) =
        SUBCOMMANDS.iter().find(|(name, ..)| name == subcommand && asks)?;
    let call = format!("swath {name} {arguments}");
    let options = match *name {
        "compact" => super::compact::HELP,
        "diff" => DIFF_HELP,
        _ => "The options listed by `swath --help` also apply, such as --format csv and -o FILE.",
    };
    Some(format!("{help}\n\nUsage: {}\n\n{options}\n", call.trim_end()))
}

/// A hint for a misspelled subcommand, or for a path without one.
pub(super) fn suggest(text: &str) -> Option<String> {
    if Path::new(text).exists() {
        return Some(match text.to_lowercase().ends_with(".sql") {
            true => format!("to run it: swath -f {text}"),
            false => {
                format!("to open it as a table, put it before the statements: swath {text} SQL")
            }
        });
    }
    let word = text.split_whitespace().next()?;
    let subcommand = nearest(word, SUBCOMMANDS.iter().map(|(name, ..)| *name))?;
    Some(format!("did you mean swath {subcommand}?"))
}

/// All subcommands, including those that other modules parse.
pub(super) fn all() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    #[cfg(feature = "cluster")]
    let roles = super::cluster::ROLES;
    #[cfg(not(feature = "cluster"))]
    let roles = [("", "", ""); 0];
    #[cfg(feature = "server")]
    let serve = Some(super::serve::SUBCOMMAND);
    #[cfg(not(feature = "server"))]
    let serve = None;
    SUBCOMMANDS.into_iter().chain(serve).chain(roles)
}

/// The list of subcommands in the help text.
pub(super) fn help() -> String {
    let lines = all()
        .map(|(name, arguments, help)| format!("  {:<22} {help}\n", format!("{name} {arguments}")));
    format!(
        "Subcommands (run `swath SUBCOMMAND --help` for details):\n{}",
        lines.collect::<String>()
    )
}

/// Writes the script that completes flags and subcommands.
///
/// # Errors
/// When stdout cannot be written to.
pub(super) fn write_completions(shell: Shell) -> Result<()> {
    let mut script = Vec::new();
    let subcommands = all().map(|(name, _, help)| {
        let paths = Arg::new("path").num_args(0..).value_hint(ValueHint::AnyPath);
        Command::new(name.split(' ').next().unwrap_or(name)).about(help).arg(paths)
    });
    let mut subcommands: Vec<_> = subcommands.collect();
    subcommands.dedup_by_key(|subcommand| subcommand.get_name().to_string());
    // The positional SQL argument cannot be completed, and would hide the subcommands.
    let full = Args::full_command();
    let flags = full.get_arguments().filter(|flag| !flag.is_positional());
    let flags = flags.map(|flag| flag.clone().global(true));
    let mut command =
        Command::new("swath").args(flags).subcommands(subcommands).disable_help_subcommand(true);
    clap_complete::generate(shell, &mut command, "swath", &mut script);
    write_all(&script)
}

/// Writes to stdout. A closed pipe is not an error.
fn write_all(text: &[u8]) -> Result<()> {
    match std::io::stdout().write_all(text) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Error::data(format!("cannot write to stdout: {error}"))
                .with_code(ErrorCode::IoError))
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
    // A man page has no place for the text before the flags.
    let command = Args::full_command().after_help(format!("{}\n{EXAMPLES}", help()));
    clap_mangen::Man::new(command).render(&mut page).map_err(|error| {
        Error::data(format!("cannot render the man page: {error}")).with_code(ErrorCode::IoError)
    })?;
    write_all(&page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subcommand_precedes_its_arguments() {
        let task = |words: &[&str]| {
            let args = <Args as clap::Parser>::parse_from(["swath"].iter().chain(words));
            parse_task(&args, &TableOptions::default())
        };
        assert_eq!(task(&["SELECT 1"]).expect("fine"), None);
        assert_eq!(
            task(&["schema", "it's"]).expect("fine"),
            Some(Task::Statements {
                sql: vec!["DESCRIBE SELECT * FROM 'it''s'".into()],
                format: None
            })
        );
        assert!(task(&["schema"]).is_err());
        assert!(task(&["convert", "a.csv"]).is_err());
        assert!(task(&["completions", "cobol"]).is_err());
    }
}
