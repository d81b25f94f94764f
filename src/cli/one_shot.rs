//! One-shot (non-interactive) execution: collects the scripts from arguments, files or stdin, and
//! translates the flags for the runner of [`shell::Batch`].

use std::io::{self, IsTerminal, Read};
use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::units::BOM;
use swath_engine::Session;

use super::args::Args;
use super::subcommands::{self, Expansion};
use super::{locations, report_error};
use crate::console::{Interrupt, Script, Settings, query_with_progress};
use crate::shell::{self, Batch, ResultFile, without_statement};

/// Runs everything that the arguments name, and shows its errors.
///
/// # Errors
/// The kind of the first error, which ends the run.
pub(super) fn run(
    args: &Args,
    expansion: Option<Expansion>,
    locations: &[String],
    session: &Session,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<(), ErrorKind> {
    let failed = |error: Error| report_error(settings, &error);
    let mut settings = settings.clone();
    // The extension of the output file applies only to the last result.
    let file_format = settings.format;
    settings.format = match args.output {
        Some(_) => file_format.filter(|_| args.format.is_some()),
        None => file_format.or(expansion.as_ref().and_then(|it| it.format)),
    };
    let tables = locations::open(locations, session, &settings, interrupt).map_err(failed)?;
    let expansion = match expansion {
        Some(mut expansion) if expansion.is_gathered => {
            let gathered = gather(&expansion.statements, session, &settings, interrupt);
            expansion.statements = vec![gathered.map_err(without_statement).map_err(failed)?];
            expansion.generated.statement_count = 1;
            Some(expansion)
        }
        other => other,
    };
    let (subcommand_sql, generated) = expansion.map(|it| (it.statements, it.generated)).unzip();
    let batch = Batch {
        result_file: args
            .output
            .clone()
            .map(|path| ResultFile::new(path, file_format, args.rows_if_any)),
        stage_page: args.explain_html.clone(),
        is_one_transaction: args.single_transaction,
        is_for_program: subcommand_sql.is_some() && !io::stdout().is_terminal(),
        generated: generated.unwrap_or_default(),
        suggest: Some(subcommands::suggest),
        tables,
        discards_results: false,
    };
    let scripts = scripts(args, subcommand_sql, locations.len()).map_err(failed)?;
    shell::run_scripts(session, settings, interrupt, &scripts, batch).map(drop)
}

/// Runs queries, and returns one that has the rows of all, with their columns matched by name. A
/// shell pattern can give more of them than a UNION takes.
fn gather(
    queries: &[String],
    session: &Session,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<String> {
    let mut batches = Vec::new();
    for sql in queries {
        let answer = query_with_progress(session, sql, &settings.report, interrupt)?;
        settings.report.show_notes(answer.notes());
        batches.push(RecordBatch::new_empty(Arc::clone(answer.schema())));
        batches.extend_from_slice(answer.batches());
    }
    let mut parts = Vec::new();
    for same_schema in batches.chunk_by(|one, other| one.schema() == other.schema()) {
        let name = format!("__swath_gathered_{}", parts.len());
        let rows = concat_batches(&same_schema[0].schema(), same_schema)
            .map_err(|error| Error::internal(error.to_string()))?;
        session.register_batches(&name, vec![rows])?;
        parts.push(format!("FROM {name}"));
    }
    Ok(parts.join(" UNION ALL BY NAME "))
}

/// Runs the scripts of `-c` and `-f`, and returns the settings that they leave. Their results are
/// discarded, because stdout is for those of the watched statement.
///
/// # Errors
/// As [`run`].
pub(super) fn run_before_watch(
    args: &Args,
    session: &Session,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<Settings, ErrorKind> {
    if !args.has_script_flags() {
        return Ok(settings.clone());
    }
    let scripts = scripts(args, Some(Vec::new()), 0).map_err(|it| report_error(settings, &it))?;
    let batch = Batch { discards_results: true, ..Batch::default() };
    shell::run_scripts(session, settings.clone(), interrupt, &scripts, batch)
}

/// The scripts to run: those of a subcommand, then the arguments, `-c` and `-f` in the order given.
/// Without any, stdin.
fn scripts(
    args: &Args,
    subcommand_sql: Option<Vec<String>>,
    location_count: usize,
) -> Result<Vec<Script>> {
    let [sql, commands, files] = &args.positions;
    let mut given: Vec<(usize, String)> = match subcommand_sql {
        Some(statements) => statements.into_iter().map(|text| (0, text)).collect(),
        None => sql.iter().copied().zip(args.sql.iter().cloned()).skip(location_count).collect(),
    };
    given.extend(commands.iter().copied().zip(args.commands.iter().cloned()));
    if given.is_empty() && args.files.is_empty() {
        given.push((0, read_stdin()?));
    }
    let mut given: Vec<_> =
        given.into_iter().map(|(position, text)| (position, Script { text, file: None })).collect();
    for (position, path) in files.iter().zip(&args.files) {
        let file = (path.as_os_str() != "-").then(|| path.display().to_string());
        given.push((*position, Script { text: read_text(path)?, file }));
    }
    given.sort_by_key(|(position, _)| *position);
    Ok(given.into_iter().map(|(_, script)| script).collect())
}

fn read_text(path: &Path) -> Result<String> {
    if path.as_os_str() == "-" {
        return read_stdin();
    }
    std::fs::read_to_string(path)
        .map(|text| text.trim_start_matches(BOM).to_string())
        .map_err(|error| Error::usage(format!("cannot read {}: {error}", path.display())))
}

fn read_stdin() -> Result<String> {
    let mut text = String::new();
    io::stdin()
        .read_to_string(&mut text)
        .map_err(|error| Error::usage(format!("cannot read stdin: {error}")))?;
    Ok(text.trim_start_matches(BOM).to_string())
}
