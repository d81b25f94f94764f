//! The flags of DuckDB's and SQLite's shells, such as `-csv`, translated into ours.
//!
//! They have one dash, so the argument parser would read `-csv` as `-c sv`. Only whole arguments in
//! the position of a flag are translated: never the value of a flag, or anything after `--`.

use std::ffi::OsString;

use clap::Command;
use clap::error::ErrorKind;

/// The equivalent of a flag of DuckDB.
enum Meaning {
    /// An output format. The last one applies.
    Format(&'static str),
    /// Whether column names are written. The last one applies.
    Header(bool),
    /// One of our flags.
    Flag(&'static str),
    /// What swath does in any case.
    Default,
    /// Nothing that swath has, with a hint.
    Unsupported(&'static str),
}

fn meaning(name: &str) -> Option<Meaning> {
    Some(match name {
        "box" | "table" => Meaning::Format("box"),
        "column" => Meaning::Format("table"),
        "csv" => Meaning::Format("csv"),
        "html" => Meaning::Format("html"),
        "json" => Meaning::Format("json"),
        "jsonlines" => Meaning::Format("jsonl"),
        "line" => Meaning::Format("line"),
        "list" => Meaning::Format("list"),
        "markdown" => Meaning::Format("markdown"),
        "header" => Meaning::Header(true),
        "noheader" => Meaning::Header(false),
        "no-init" => Meaning::Flag("--no-rc"),
        "nullvalue" => Meaning::Flag("--null"),
        "s" => Meaning::Flag("--command"),
        "separator" => Meaning::Flag("--separator"),
        "version" => Meaning::Flag("--version"),
        "bail" | "batch" => Meaning::Default,
        "ascii" | "newline" | "quote" => {
            Meaning::Unsupported("use -csv, --format tsv or -separator '|'")
        }
        "cmd" => Meaning::Unsupported("use -c, which can be repeated"),
        "init" => Meaning::Unsupported(
            "to run a file before other statements: -f FILE; the shell runs ~/.config/swath/rc.sql",
        ),
        _ => return None,
    })
}

/// Replaces DuckDB's flags in the arguments of the process, which start with the program name.
///
/// # Errors
/// When one of them has no equivalent.
pub(super) fn translate(
    command: &mut Command,
    mut arguments: impl Iterator<Item = OsString>,
) -> Result<Vec<OsString>, clap::Error> {
    let mut translated: Vec<OsString> = arguments.next().into_iter().collect();
    let (mut format, mut has_header) = (None, true);
    while let Some(argument) = arguments.next() {
        let word = argument.to_str().unwrap_or_default();
        let name = word.strip_prefix("--").or_else(|| word.strip_prefix('-'));
        let passed = match name.and_then(meaning) {
            None => argument,
            Some(Meaning::Flag(flag)) => flag.into(),
            Some(Meaning::Format(name)) => {
                format = Some(name);
                continue;
            }
            Some(Meaning::Header(is_on)) => {
                has_header = is_on;
                continue;
            }
            Some(Meaning::Default) => continue,
            Some(Meaning::Unsupported(hint)) => {
                let message = format!("the flag {word} is not supported\nhint: {hint}");
                return Err(command.error(ErrorKind::UnknownArgument, message));
            }
        };
        let value_count = match passed.to_str() {
            Some("--") => usize::MAX,
            Some(word) => usize::from(expects_value(command, word)),
            None => 0,
        };
        translated.push(passed);
        translated.extend(arguments.by_ref().take(value_count));
    }
    let format = format.map(|name| OsString::from(format!("--format={name}")));
    let no_header = (!has_header).then(|| OsString::from("--no-header"));
    let rest = translated.split_off(translated.len().min(1));
    Ok(translated.into_iter().chain(format).chain(no_header).chain(rest).collect())
}

/// Whether the argument after `word` is the value of a flag.
pub(super) fn expects_value(command: &Command, word: &str) -> bool {
    let flags = || command.get_arguments().filter(|flag| flag.get_action().takes_values());
    if let Some(name) = word.strip_prefix("--") {
        return flags().any(|flag| flag.get_long() == Some(name));
    }
    // In `-qc`, the first letter that takes a value takes the rest of the word, if there is any.
    let takes_value = |letter: char| flags().any(|flag| flag.get_short() == Some(letter));
    word.starts_with('-') && word.split_once(takes_value).is_some_and(|(_, rest)| rest.is_empty())
}
