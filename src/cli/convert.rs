//! `swath convert`: a COPY statement from the paths and the output flags.

use std::path::Path;

use clap::ValueHint;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::canonicalize;
use swath_common::units::quote_literal;
use swath_dataset::options::READ_ANY_FORMAT;
use swath_output::{OutputFormat, TableOptions};

use super::args::Args;
use super::subcommands::{Expansion, to_list};

#[derive(Debug, clap::Args)]
#[command(
    override_usage = "swath convert [OPTIONS] <PATH>... <FILE>",
    after_help = "Example:\n  swath convert jan.csv feb.csv mar.csv q1.parquet"
)]
pub(super) struct ConvertArgs {
    // With two arguments, clap would take a path before a flag for the last one.
    /// Files, directories or URLs to read as one table, and then the file to write, whose extension sets the format
    #[arg(value_name = "PATH", required = true, value_hint = ValueHint::AnyPath)]
    paths: Vec<String>,
}

impl ConvertArgs {
    /// # Errors
    /// When the file to write is missing, or may be one of the files to read.
    pub(super) fn expand(&self, args: &Args, table: &TableOptions) -> Result<Expansion> {
        let (source, target) = match &self.paths[..] {
            [] | [_] => {
                return Err(Error::usage("`swath convert` needs a file to write")
                    .hint("usage: swath convert PATH... FILE"));
            }
            [source, target] => (quote_literal(source), target),
            [sources @ .., target] => {
                check_not_source(target, sources)?;
                (format!("{READ_ANY_FORMAT}({})", to_list(sources)), target)
            }
        };
        let query = format!("SELECT * FROM {source}");
        if target == "-" || target == "/dev/stdout" {
            let format = Some(OutputFormat::Csv);
            return Ok(Expansion { format, ..Expansion::from_statement(query) });
        }
        let options = copy_options(target, args.format.as_deref(), table);
        let target = quote_literal(target);
        Ok(Expansion::from_statement(format!("COPY ({query}) TO {target}{options}")))
    }
}

/// `swath convert *.csv` must not overwrite the last file of the pattern, and a second run of
/// `swath convert * all.csv` must not read its own output.
fn check_not_source(target: &str, sources: &[String]) -> Result<()> {
    let path = Path::new(target);
    let Ok(resolved) = canonicalize(path) else { return Ok(()) };
    let is_target = |source: &String| {
        Path::new(source).file_name() == path.file_name()
            && canonicalize(source).is_ok_and(|source| source == resolved)
    };
    if sources.iter().any(is_target) {
        return Err(Error::usage(format!("{target} is both a file to read and the file to write"))
            .hint("write to another directory, or delete the file first"));
    }
    let is_alike = |source: &String| {
        let source = Path::new(source);
        source.extension() == path.extension() && source.parent() == path.parent()
    };
    if path.is_file() && sources.iter().any(is_alike) {
        return Err(Error::usage(format!("{target} exists, and may be one of the files to read"))
            .hint("name the file to write last: swath convert PATH... all.parquet")
            .hint(format!("to replace {target}, delete it first")));
    }
    Ok(())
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
