//! The definition of the whole command line, and its parser.
//!
//! Flags may come before a subcommand, and statements and paths stand where a subcommand would. So
//! the subcommand is found first, and clap then parses the other words with its definition alone.

use std::ffi::OsString;
use std::path::Path;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, Command, FromArgMatches, Subcommand};

use super::args::Args;
use super::duckdb_flags::{expects_value, translate};
use super::help::{self, Detail};
use super::subcommands::Task;

/// The ID of the positional arguments of the command itself.
const STATEMENTS: &str = "sql";

/// The flags that may come before a service, as they do before a statement.
const FLAGS_BEFORE_SERVICE: [&str; 3] = ["--catalog", "--cluster", "--allow-dir"];

/// What the command line asks for.
pub(super) enum Invocation {
    /// The shell, statements, or a subcommand that takes the same flags.
    General(Box<Args>, Option<Task>),
    Service(Service),
}

// The subcommands that have only their own flags.
#[derive(Debug, Subcommand)]
pub(super) enum Service {
    #[cfg(feature = "server")]
    Serve(Box<super::serve::Args>),
    #[cfg(feature = "cluster")]
    #[command(flatten)]
    Cluster(Box<super::cluster::Role>),
}

fn root() -> Command {
    Command::new("swath").bin_name("swath").max_term_width(100).disable_help_subcommand(true)
}

/// Each subcommand with only its own arguments.
pub(super) fn subcommands() -> Vec<Command> {
    let all = Service::augment_subcommands(Task::augment_subcommands(root()));
    all.get_subcommands().cloned().collect()
}

/// The command without a subcommand.
pub(super) fn main_command() -> Command {
    let statements = Arg::new(STATEMENTS)
        .value_name("SQL")
        .action(ArgAction::Append)
        .help("Files or directories to open as tables, then statements to run in order");
    with_general_flags(root().arg(statements))
}

/// Adds the flags that the command shares with its tasks.
pub(super) fn with_general_flags(command: Command) -> Command {
    // The long form of clap's help has three lines for each flag.
    let help = Arg::new("help").short('h').long("help").action(ArgAction::HelpShort);
    let version = Arg::new("version").short('V').long("version").action(ArgAction::Version);
    Args::add_to(command)
        .display_name("swath")
        .version(crate::console::VERSION)
        .disable_help_flag(true)
        .disable_version_flag(true)
        .arg(help.help("Print a summary with -h, or all options with --help"))
        .arg(version.help("Print the version"))
}

/// Parses the arguments of the process, which start with the program name.
///
/// # Errors
/// When they are invalid, or ask for help or for the version.
pub(super) fn parse(words: Vec<OsString>) -> Result<Invocation, clap::Error> {
    let mut words: Vec<OsString> = words.into_iter().map(escape_comment).collect();
    // A directory may have that name.
    if words.get(1).is_some_and(|word| word == "help" && !Path::new(word).exists()) {
        words.remove(1);
        words.push("--help".into());
    }
    if let Some(position) = find_service(&words) {
        words[1..=position].rotate_right(1);
        let matches = Service::augment_subcommands(root()).try_get_matches_from(words)?;
        return Service::from_arg_matches(&matches).map(Invocation::Service);
    }
    let tasks = Task::augment_subcommands(root());
    let own_flags = tasks.get_subcommands().flat_map(Command::get_opts).cloned();
    let mut all_flags = main_command().args(own_flags.filter(|flag| !flag.is_positional()));
    let mut words = translate(&mut all_flags, words.into_iter())?;
    let position = find_positional(&all_flags, &words);
    let task = position.and_then(|position| tasks.find_subcommand(&words[position]));
    let parsed = match position.zip(task) {
        Some((position, task)) => {
            words[1..=position].rotate_right(1);
            parse_task(task.clone(), words)
        }
        None => parse_statements(words),
    };
    parsed.map_err(|error| name_owner(error, &tasks))
}

fn parse_task(task: Command, words: Vec<OsString>) -> Result<Invocation, clap::Error> {
    let command = root().subcommand(help::describe_task(task));
    let matches = command.try_get_matches_from(words)?;
    let flags = matches.subcommand().map_or(&matches, |(_, flags)| flags);
    let task = Task::from_arg_matches(&matches)?;
    Ok(Invocation::General(Box::new(Args::from_matches(flags)?), Some(task)))
}

fn parse_statements(words: Vec<OsString>) -> Result<Invocation, clap::Error> {
    let detail = if words.iter().any(|word| word == "-h") { Detail::Summary } else { Detail::Full };
    let matches = help::describe_main(main_command(), detail).try_get_matches_from(words)?;
    let args = Args::from_matches(&matches)?.with_statements(&matches, STATEMENTS);
    Ok(Invocation::General(Box::new(args), None))
}

/// The position of a service's name. After other flags, the word is a path or a statement.
fn find_service(words: &[OsString]) -> Option<usize> {
    let mut position = 1;
    loop {
        let word = words.get(position)?.to_str()?;
        let flag = word.split_once('=').map_or(word, |(flag, _)| flag);
        if !FLAGS_BEFORE_SERVICE.contains(&flag) {
            return Service::has_subcommand(word).then_some(position);
        }
        position += if flag == word { 2 } else { 1 };
    }
}

/// The position of the first word that is neither a flag nor its value.
fn find_positional(flags: &Command, words: &[OsString]) -> Option<usize> {
    let mut position = 1;
    loop {
        match words.get(position)?.to_string_lossy().as_ref() {
            "--" => return Some(position + 1).filter(|next| *next < words.len()),
            flag if flag.len() > 1 && flag.starts_with('-') => {
                position += 1 + usize::from(expects_value(flags, flag));
            }
            _ => return Some(position),
        }
    }
}

/// Replaces the error for an unknown flag, if it is that of another subcommand.
fn name_owner(error: clap::Error, tasks: &Command) -> clap::Error {
    let (ErrorKind::UnknownArgument, Some(ContextValue::String(given))) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    else {
        return error;
    };
    let is_given = |flag: &Arg| {
        flag.get_long().is_some_and(|long| *given == format!("--{long}"))
            || flag.get_short().is_some_and(|short| *given == format!("-{short}"))
    };
    let Some(owner) = tasks.get_subcommands().find(|task| task.get_arguments().any(is_given))
    else {
        return error;
    };
    let name = owner.get_name();
    let message =
        format!("{given} applies only to `swath {name}`\nhint: for its usage: swath help {name}\n");
    clap::Error::raw(ErrorKind::UnknownArgument, message)
}

/// Prefixes a space to a statement that begins with a `--` comment, so that it is not parsed as a
/// flag. `--command=SELECT ...` stays a flag, even if it has several lines.
fn escape_comment(argument: OsString) -> OsString {
    let first_line = argument.to_str().and_then(|text| text.strip_prefix("--")?.split_once('\n'));
    let is_comment = first_line.is_some_and(|(line, _)| {
        line.split_once('=').is_none_or(|(name, _)| name.contains(char::is_whitespace))
    });
    if !is_comment {
        return argument;
    }
    let mut escaped = OsString::from(" ");
    escaped.push(argument);
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_words(words: &[&str]) -> Result<Invocation, clap::Error> {
        parse(["swath"].iter().chain(words).map(OsString::from).collect())
    }

    #[test]
    fn all_definitions_are_consistent() {
        Service::augment_subcommands(root()).debug_assert();
        for detail in [Detail::Summary, Detail::Full] {
            help::describe_main(main_command(), detail).debug_assert();
        }
        for task in Task::augment_subcommands(root()).get_subcommands() {
            help::describe_task(task.clone()).debug_assert();
        }
    }

    #[test]
    fn flags_may_stand_anywhere_around_a_subcommand() {
        let positional = ["diff", "old.csv", "new.csv"];
        let flags = [&["--key", "head"][..], &["--key=head"], &["-csv", "-q", "--key", "head"]];
        for position in 0..=positional.len() {
            for flag in flags {
                let words = [&positional[..position], flag, &positional[position..]].concat();
                let Ok(Invocation::General(_, Some(Task::Diff(diff)))) = parse_words(&words) else {
                    panic!("{words:?} is not a diff");
                };
                assert_eq!(diff.key, ["head"], "{words:?}");
                assert_eq!([diff.old, diff.new], ["old.csv", "new.csv"], "{words:?}");
            }
        }
    }

    #[test]
    fn the_name_of_a_subcommand_is_an_ordinary_word_elsewhere() {
        for (words, expected) in [
            (&["./sales", "head"][..], &["./sales", "head"][..]),
            (&["-c", "head"], &[]),
            (&["-qo", "files", "SELECT 1"], &["SELECT 1"]),
            (&["-csv", "jobs", "FROM jobs"], &["jobs", "FROM jobs"]),
        ] {
            let Ok(Invocation::General(args, None)) = parse_words(words) else {
                panic!("{words:?} has a subcommand");
            };
            assert_eq!(args.sql, expected);
        }
    }

    #[test]
    fn a_flag_of_another_subcommand_is_rejected() {
        for words in [&["--dry-run", "DELETE FROM t"][..], &["head", "a.csv", "--dry-run"]] {
            let error = parse_words(words).err().expect("an error").to_string();
            assert!(error.contains("--dry-run applies only to `swath compact`"), "{error}");
        }
    }
}
