//! The subcommands that take the general flags. Most expand to statements:
//!
//! ```text
//! swath schema 'sales/*.csv'      DESCRIBE SELECT * FROM 'sales/*.csv'
//! ```

use std::io::IsTerminal;
use std::path::Path;

use clap::{Subcommand, ValueEnum, ValueHint};
use clap_complete::Shell;
use swath_common::error::{Result, nearest};
use swath_common::units::quote_literal;
use swath_output::OutputFormat;

use super::args::Args;
use super::compact::CompactArgs;
use super::convert::ConvertArgs;
use super::invocation;
use crate::console::{Settings, inspect_queries};
use crate::shell::Generated;

// The doc comments are the help text.
#[derive(Debug, Subcommand)]
pub(super) enum Task {
    /// Show column names and types
    Schema(Paths),
    /// Show the first rows
    Head {
        #[command(flatten)]
        paths: Paths,
        /// Number of rows to show of each path
        #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 10)]
        lines: u64,
    },
    /// Show the range, quantiles and NULL percentage of each column
    Summarize(Paths),
    /// List the files with their sizes and formats
    Files(Paths),
    /// Show the detected format and, for CSV, a call that reads it
    Sniff(Paths),
    /// Validate the files; exit with code 3 if there are problems
    Check(Paths),
    /// Show the columns, rows and values in which two tables differ
    Diff(DiffArgs),
    /// Write the rows of files to one file, in another format
    Convert(ConvertArgs),
    /// Merge the small files of a directory or a Delta table
    Compact(CompactArgs),
    /// Rerun a query whenever its files change
    #[command(after_help = "Example:\n  swath watch \"SELECT count(*) FROM 'incoming'\"")]
    Watch {
        /// Query to run
        #[arg(value_name = "SQL")]
        query: String,
    },
    /// Show the size of the disk cache, or clear it
    Cache {
        /// What to do with the cache
        #[arg(value_name = "ACTION")]
        action: CacheAction,
    },
    /// Print a completion script for a shell
    Completions {
        /// Shell for which to write the script
        #[arg(value_name = "SHELL", ignore_case = true)]
        shell: Shell,
    },
    /// Print the man page in roff format
    Man,
}

#[derive(Debug, clap::Args)]
pub(super) struct Paths {
    /// Files, directories or URLs; a quoted pattern, such as '*.csv', is one table
    #[arg(value_name = "PATH", required = true, value_hint = ValueHint::AnyPath)]
    paths: Vec<String>,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  swath diff monday.csv tuesday.csv --key id")]
pub(super) struct DiffArgs {
    /// File, directory or table to compare with
    #[arg(value_name = "OLD", value_hint = ValueHint::AnyPath)]
    pub(super) old: String,
    /// File, directory or table that may have changed
    #[arg(value_name = "NEW", value_hint = ValueHint::AnyPath)]
    pub(super) new: String,
    /// Match rows by these columns, such as id or day,region, and show each changed value [default: compare whole rows]
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(super) key: Vec<String>,
    /// Version of the Delta or Iceberg table OLD [default: the latest]
    #[arg(long, value_name = "VERSION")]
    old_version: Option<u64>,
    /// Version of the table NEW [default: the latest]
    #[arg(long, value_name = "VERSION")]
    new_version: Option<u64>,
    /// Exit with code 3 if there is a difference
    #[arg(long)]
    exit_code: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum CacheAction {
    Stats,
    Clear,
}

/// The statements of a subcommand.
pub(super) struct Expansion {
    pub statements: Vec<String>,
    /// Whether the rows of all statements form one result.
    pub is_gathered: bool,
    /// The output format, unless a flag sets one.
    pub format: Option<OutputFormat>,
    pub generated: Generated,
}

impl Expansion {
    pub(super) fn from_statement(sql: String) -> Self {
        Expansion::from_statements(vec![sql])
    }

    pub(super) fn from_statements(statements: Vec<String>) -> Self {
        let generated = Generated { statement_count: statements.len(), ..Generated::default() };
        Expansion { statements, is_gathered: false, format: None, generated }
    }
}

/// How the rows about one path are told from those about another.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// Each row names its file.
    InRows,
    /// The rows describe the path, so one result for all paths gets a column with it.
    Described,
    /// The rows are the data, to which nothing is added.
    Data,
}

impl Task {
    /// The statements of the task, if it consists of statements.
    ///
    /// # Errors
    /// When its arguments are invalid.
    pub(super) fn expand(&self, args: &Args, settings: &Settings) -> Result<Option<Expansion>> {
        let for_each = |paths: &Paths, sql: &str, origin| paths.expand(sql, origin, args, settings);
        let mut expansion = match self {
            Task::Schema(paths) => for_each(paths, inspect_queries::SCHEMA, Origin::Described),
            Task::Head { paths, lines } => {
                for_each(paths, &format!("SELECT * FROM {{}} LIMIT {lines}"), Origin::Data)
            }
            Task::Summarize(paths) => {
                for_each(paths, "SUMMARIZE SELECT * FROM {}", Origin::Described)
            }
            Task::Files(paths) => {
                let template = inspect_queries::files(settings.shown_width());
                match for_each(paths, template, Origin::InRows) {
                    // One listing is much faster than a statement for each path.
                    Expansion { is_gathered: true, .. } => {
                        Expansion::from_statement(template.replace("{}", &to_list(&paths.paths)))
                    }
                    separate => separate,
                }
            }
            Task::Sniff(paths) => for_each(paths, inspect_queries::SNIFF, Origin::InRows),
            Task::Check(paths) => for_each(paths, inspect_queries::CHECK, Origin::InRows),
            Task::Diff(diff) => Expansion::from_statement(diff.to_sql()),
            Task::Convert(convert) => convert.expand(args, &settings.table)?,
            _ => return Ok(None),
        };
        match self {
            Task::Sniff(_) => expansion.format = Some(OutputFormat::Line),
            Task::Check(_) => {
                expansion.generated.is_check = true;
                expansion.generated.fails_with_rows = true;
            }
            Task::Diff(diff) => {
                expansion.generated.is_diff = true;
                expansion.generated.fails_with_rows = diff.exit_code;
            }
            _ => {}
        }
        Ok(Some(expansion))
    }
}

impl Paths {
    /// A statement for each path, from a template in which `{}` stands for it. A file, and a list on
    /// a terminal, get one result for all paths. Other tables on a terminal get titles.
    fn expand(
        &self,
        template: &str,
        origin: Origin,
        args: &Args,
        settings: &Settings,
    ) -> Expansion {
        let for_path = |path: &String| template.replace("{}", &quote_literal(path));
        let is_for_people = std::io::stdout().is_terminal()
            && !args.agent
            && !settings.format.is_some_and(OutputFormat::is_data);
        let has_many = self.paths.len() > 1;
        if has_many && (args.output.is_some() || is_for_people && origin == Origin::InRows) {
            let parts = self.paths.iter().map(|path| match origin {
                Origin::Described => {
                    format!("SELECT {} AS path, * FROM ({})", quote_literal(path), for_path(path))
                }
                Origin::InRows | Origin::Data => for_path(path),
            });
            return Expansion { is_gathered: true, ..Expansion::from_statements(parts.collect()) };
        }
        let mut expansion = Expansion::from_statements(self.paths.iter().map(for_path).collect());
        if has_many && is_for_people {
            expansion.generated.titles.clone_from(&self.paths);
        }
        expansion
    }
}

/// Strings as an SQL list.
pub(super) fn to_list(items: &[String]) -> String {
    format!("[{}]", Vec::from_iter(items.iter().map(|item| quote_literal(item))).join(", "))
}

impl DiffArgs {
    fn to_sql(&self) -> String {
        let side = |location: &str, version: Option<u64>| {
            let at = version.map(|it| format!(" AT (VERSION => {it})")).unwrap_or_default();
            format!("(FROM {}{at})", quote_literal(location))
        };
        let old = side(&self.old, self.old_version);
        let new = side(&self.new, self.new_version);
        let names = Vec::from_iter(self.key.iter().map(|name| name.trim().to_string()));
        match names.is_empty() {
            true => format!("FROM diff({old}, {new})"),
            false => format!("FROM diff({old}, {new}, key => {})", to_list(&names)),
        }
    }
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
    Some(format!("did you mean swath {}?", find_nearest(text.split_whitespace().next()?)?))
}

/// The subcommand of which a word may be a misspelling.
pub(super) fn find_nearest(word: &str) -> Option<String> {
    let subcommands = invocation::subcommands();
    nearest(word, subcommands.iter().map(clap::Command::get_name)).map(str::to_string)
}
