//! `swath convert`: a COPY statement from the paths and the output flags, or the export of a
//! database.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::Arc;

use clap::ValueHint;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::canonicalize;
use swath_common::units::quote_literal;
use swath_dataset::options::READ_ANY_FORMAT;
use swath_formats::compression::Compression;
use swath_formats::source_file::SourceFile;
use swath_formats::sqlite;
use swath_output::{OutputFormat, TableOptions};

use super::args::Args;
use super::subcommands::{Expansion, to_list};

#[derive(Debug, clap::Args)]
#[command(
    override_usage = "swath convert [OPTIONS] <PATH>... <FILE>\n       \
                      swath convert [OPTIONS] <PATH>... -o <FILE>",
    after_help = "Examples:\n  swath convert jan.csv feb.csv mar.csv q1.parquet\n  swath convert shop.sqlite lake/"
)]
pub(super) struct ConvertArgs {
    // With two arguments, clap would take a path before a flag for the last one.
    /// Files, directories or URLs to read as one table, and then the file to write, whose extension sets the format. A database and a directory export each table
    #[arg(value_name = "PATH", required = true, value_hint = ValueHint::AnyPath)]
    paths: Vec<String>,
}

impl ConvertArgs {
    /// # Errors
    /// When the file to write is missing, or may be one of the files to read.
    pub(super) fn expand(&self, args: &Args, table: &TableOptions) -> Result<Expansion> {
        if let Some(output) = &args.output {
            check_not_source(output, &self.paths)?;
            return Ok(Expansion::from_statement(format_query(&self.paths)));
        }
        let Some((target, sources @ [_, ..])) = self.paths.split_last() else {
            return Err(Error::usage("`swath convert` needs a file to write")
                .hint("usage: swath convert PATH... FILE"));
        };
        if let [source] = sources
            && is_database(source)
            && is_directory(target, args.format.is_some())
        {
            return Ok(export_database(source, target, args.format.as_deref()));
        }
        let query = format_query(sources);
        if target == "-" || target == "/dev/stdout" {
            let format = Some(OutputFormat::Csv);
            return Ok(Expansion { format, ..Expansion::from_statement(query) });
        }
        check_not_source(Path::new(target), sources)?;
        check_not_from_pattern(target, sources)?;
        let options = copy_options(target, args.format.as_deref(), table);
        let target = quote_literal(target);
        Ok(Expansion::from_statement(format!("COPY ({query}) TO {target}{options}")))
    }
}

fn is_database(source: &str) -> bool {
    let path = Path::new(source);
    if let Ok(metadata) = path.metadata()
        && sqlite::is_local_database(&Arc::new(SourceFile::local(source, path.into(), &metadata)))
    {
        return true;
    }
    let name = source.split('?').next().unwrap_or_default();
    let extension = Compression::strip_extension(name).rsplit('.').next().unwrap_or_default();
    ["postgresql://", "postgres://"].iter().any(|scheme| source.starts_with(scheme))
        || !path.is_dir() && !name.contains('*') && sqlite::EXTENSIONS.contains(&extension)
}

/// With a format, a new name without an extension is that of a file.
fn is_directory(target: &str, has_format: bool) -> bool {
    let path = Path::new(target);
    let is_new_name = path.extension().is_none() && !path.exists() && target != "-";
    target.ends_with(std::path::is_separator) || path.is_dir() || is_new_name && !has_format
}

fn export_database(source: &str, target: &str, format_name: Option<&str>) -> Expansion {
    let options = format_name.map_or_default(|name| format!(" (FORMAT {})", quote_literal(name)));
    Expansion::from_statements(vec![
        format!("ATTACH {} AS source", quote_literal(source)),
        format!("EXPORT DATABASE source TO {}{options}", quote_literal(target)),
    ])
}

fn format_query(sources: &[String]) -> String {
    match sources {
        [source] => format!("SELECT * FROM {}", quote_literal(source)),
        _ => format!("SELECT * FROM {READ_ANY_FORMAT}({})", to_list(sources)),
    }
}

/// A second run of `swath convert * all.csv` must not read its own output.
fn check_not_source(target: &Path, sources: &[String]) -> Result<()> {
    let Ok(resolved) = canonicalize(target) else { return Ok(()) };
    let is_target = |source: &String| {
        Path::new(source).file_name() == target.file_name()
            && canonicalize(source).is_ok_and(|source| source == resolved)
    };
    if sources.len() > 1 && sources.iter().any(is_target) {
        let target = target.display();
        return Err(Error::usage(format!("{target} is both a file to read and the file to write"))
            .hint("write to another directory, or delete the file first"));
    }
    Ok(())
}

/// The shell expands `swath convert *.csv` before we see it, so the last file of a pattern looks
/// like the file to write. An existing file is replaced only if its path shows that it is an
/// earlier output: it has another extension than the sources, and lies in another directory or is
/// named after the only source.
fn check_not_from_pattern(target: &str, sources: &[String]) -> Result<()> {
    let path = Path::new(target);
    let extension = |path: &Path| path.extension().map(OsStr::to_ascii_lowercase);
    let directory = |path: &Path| canonicalize(Path::new(".").join(path.parent()?)).ok();
    let has_same_stem = |source: &Path| sources.len() == 1 && stem(source) == stem(path);
    let may_share_pattern = |source: &Path| {
        // The shell has not expanded a quoted pattern or a URL.
        source.exists()
            && (extension(source) == extension(path)
                || directory(source) == directory(path) && !has_same_stem(source))
    };
    if path.is_file() && sources.iter().map(Path::new).any(may_share_pattern) {
        return Err(Error::usage(format!("{target} exists, and may be one of the files to read"))
            .hint(
                "to convert all the files, add the one to write: swath convert PATH... all.parquet",
            )
            .hint(format!("to replace it, name it with -o: swath convert PATH... -o {target}")));
    }
    Ok(())
}

/// The name of a file without the extensions of its format and its compression.
fn stem(path: &Path) -> Option<&str> {
    let name = Compression::strip_extension(path.file_name()?.to_str()?);
    Some(name.rsplit_once('.').map_or(name, |(stem, _)| stem))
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
