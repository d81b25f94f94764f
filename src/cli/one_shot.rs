//! One-shot (non-interactive) execution: runs statements from arguments, files or stdin, and writes
//! the results to stdout or a file.

use std::io::IsTerminal;
use std::io::{self, Read};
use std::path::Path;

use swath_common::error::Detail;
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::units::BOM;
use swath_engine::{Engine, Session, Statement};
use swath_formats::database_error;
use swath_output::{OutputFormat, TableOptions};

use super::args::Args;
use super::subcommands::{self, Task};
use crate::console::{
    Destination, Failure, Interrupt, OpenTransaction, Report, Script, Settings, StatementRunner,
};
use crate::shell;

/// Runs everything that the arguments name; errors are shown here, where the text is known.
///
/// # Errors
/// The kind of the first error, which ends the run.
pub(super) fn run(
    args: &Args,
    task: Option<Task>,
    engine: &Engine,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<(), ErrorKind> {
    let failed = |error: &Error, script: Option<&Script>| report_error(settings, error, script);
    if let Some(error) = args.sql.first().and_then(|word| database_argument(word, engine)) {
        return Err(failed(&error, None));
    }
    let (subcommand_sql, is_check, subcommand_format) = match task {
        Some(Task::Statements { sql, format }) => (Some(sql), false, format),
        Some(Task::Check { sql }) => (Some(sql), true, None),
        _ => (None, false, None),
    };
    let checked_count = subcommand_sql.as_ref().filter(|_| is_check).map_or(0, Vec::len);
    let is_subcommand = subcommand_sql.is_some();
    let scripts = scripts(args, subcommand_sql).map_err(|error| failed(&error, None))?;
    if scripts.iter().any(|script| shell::has_commands(&script.text)) {
        if args.output.is_some() {
            let error = Error::sql("-o cannot be combined with dot-commands or \\G");
            return Err(failed(&error.hint("use .output FILE in the script"), None));
        }
        if args.agent {
            let error = Error::usage("--agent cannot be combined with dot-commands or \\G");
            return Err(failed(&error.hint("use SQL, such as SHOW TABLES or DESCRIBE"), None));
        }
        if args.single_transaction {
            let error =
                Error::usage("--single-transaction cannot be combined with dot-commands or \\G");
            return Err(failed(&error.hint("use BEGIN and COMMIT in the script"), None));
        }
        if args.explain_html.is_some() {
            settings.report.warn("--explain-html: no file is written with dot-commands or \\G");
        }
        return shell::run_scripts(engine, settings.clone(), interrupt, &scripts);
    }
    let session = engine.default_session();
    let statements = parse_scripts(session, &scripts, settings)?;
    let last = last_with_rows(args, &statements).map_err(|error| failed(&error, None))?;
    let output = args.output.as_deref().filter(|_| last.is_some());
    let last = last.unwrap_or(statements.len() - 1);
    // A program that reads the output would take the row count of a write for one more row.
    let has_data = is_subcommand && !std::io::stdout().is_terminal()
        || settings.format.is_some_and(OutputFormat::is_data)
            && statements.iter().any(|(one, _)| one.gives_rows() && !one.gives_count());
    let control = |sql: &str| match args.single_transaction {
        true => session.query(sql).map(drop).map_err(|error| failed(&error, None)),
        false => Ok(()),
    };
    control("BEGIN")?;
    let _end = OpenTransaction { session, report: &settings.report };
    let mut found_any = false;
    for (idx, (statement, script)) in statements.iter().enumerate() {
        let job = StatementRunner {
            session,
            params: &settings.params,
            destination: match output.filter(|_| idx == last) {
                Some(path) if args.rows_if_any => Destination::JobResult(path),
                Some(path) => Destination::File(path),
                None if has_data && !args.agent && statement.gives_count() => Destination::Nowhere,
                None => Destination::Stdout,
            },
            // The extension of the output file applies only to the last result.
            format: settings
                .format
                .filter(|_| idx == last || args.format.is_some())
                .or(subcommand_format.filter(|_| args.output.is_none())),
            table: settings.table.clone(),
            stage_page: args.explain_html.as_deref().filter(|_| idx == last),
            last_result: None,
        };
        // The statements of `swath check` come first, one for each path.
        let is_check = idx < checked_count;
        let mut result = job.run(statement, &settings.report, interrupt);
        if is_check && matches!(result, Err(Failure::ClosedPipe)) {
            // The exit code must report the findings, even if nobody reads them.
            let silent = StatementRunner { destination: Destination::Nowhere, ..job };
            result = silent.run(statement, &settings.report, interrupt);
        }
        match result {
            Ok(ran) => found_any |= is_check && ran.row_count > 0,
            // Nobody reads the rest of the output, but later statements may write or commit.
            Err(Failure::ClosedPipe) => {}
            Err(Failure::Error(error)) => return Err(failed(&error, Some(script))),
        }
    }
    control("COMMIT")?;
    // `swath check` is for scripts: any finding makes it fail.
    if found_any { Err(ErrorKind::Data) } else { Ok(()) }
}

/// Runs the statements of `-c` and `-f`. Their results are discarded, because stdout is for those
/// of the watched statement.
///
/// # Errors
/// As [`run`].
pub(super) fn run_before_watch(
    args: &Args,
    session: &Session,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<(), ErrorKind> {
    if args.commands.is_empty() && args.files.is_empty() {
        return Ok(());
    }
    let failed = |error: Error| report_error(settings, &error, None);
    let scripts = scripts(args, Some(Vec::new())).map_err(failed)?;
    if scripts.iter().any(|script| shell::has_commands(&script.text)) {
        let error = Error::usage("`swath watch` cannot be combined with dot-commands or \\G");
        return Err(failed(error.hint("use .watch SQL at the end of the script")));
    }
    let job = StatementRunner {
        session,
        params: &settings.params,
        destination: Destination::Nowhere,
        format: None,
        table: TableOptions::default(),
        stage_page: None,
        last_result: None,
    };
    for (statement, script) in parse_scripts(session, &scripts, settings)? {
        if let Err(Failure::Error(error)) = job.run(&statement, &settings.report, interrupt) {
            return Err(report_error(settings, &error, Some(script)));
        }
    }
    Ok(())
}

/// Shows an error, with its position in the script.
fn report_error(settings: &Settings, error: &Error, script: Option<&Script>) -> ErrorKind {
    let file = script.and_then(|script| script.file.clone());
    let report = Report { script: file, ..settings.report.clone() };
    report.error(error, script.map(|script| script.text.as_str()));
    error.kind()
}

/// The statements of all scripts, each with its script. Shows the first syntax error.
fn parse_scripts<'a>(
    session: &Session,
    scripts: &'a [Script],
    settings: &Settings,
) -> Result<Vec<(Statement, &'a Script)>, ErrorKind> {
    let mut statements = Vec::new();
    for script in scripts {
        let parsed = parse(session, &script.text)
            .map_err(|error| report_error(settings, &error, Some(script)))?;
        statements.extend(parsed.into_iter().map(|statement| (statement, script)));
    }
    Ok(statements)
}

/// The error for `swath sales.duckdb`, which is how other programs open a database.
fn database_argument(word: &str, engine: &Engine) -> Option<Error> {
    let path = Path::new(word);
    if !path.is_file() || engine.default_session().sandbox().check(path).is_err() {
        return None;
    }
    let mut head = [0; 16];
    std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut head)).ok()?;
    // The argument is parsed as SQL, so the exit code is that of an invalid statement.
    let error = database_error(&head, word)?;
    let invalid = Error::sql(error.message()).with_code(error.code());
    Some(error.hints().iter().fold(invalid, |invalid, hint| invalid.hint(hint)))
}

/// Parses a script, and suggests a subcommand if the script does not start like SQL.
fn parse(session: &Session, text: &str) -> Result<Vec<Statement>> {
    session.parse(text).map_err(|error| match subcommands::suggest(text) {
        Some(hint) if error.has_detail(&Detail::ExpectedStatement) => error.hint(hint),
        _ => error,
    })
}

/// The index of the last statement that returns rows, which is the one that `-o` writes.
///
/// # Errors
/// When there is no statement, or `-o` has no rows to write.
fn last_with_rows(args: &Args, statements: &[(Statement, &Script)]) -> Result<Option<usize>> {
    if statements.is_empty() {
        return Err(Error::sql("no statement given").hint("example: swath \"SELECT 42\""));
    }
    let last = statements.iter().rposition(|(statement, _)| statement.gives_rows());
    if let (None, false, Some(path)) = (last, args.rows_if_any, &args.output) {
        return Err(Error::usage(format!(
            "no statement returns rows to write to {}",
            path.display()
        ))
        .hint("-o writes the result of the last query; add a query or remove -o"));
    }
    Ok(last)
}

/// The scripts to run: those of a subcommand, then the arguments, `-c` and `-f` in the order given.
/// Without any, stdin.
fn scripts(args: &Args, subcommand_sql: Option<Vec<String>>) -> Result<Vec<Script>> {
    let [sql, commands, files] = &args.positions;
    let mut given: Vec<(usize, String)> = match subcommand_sql {
        Some(statements) => statements.into_iter().map(|text| (0, text)).collect(),
        None => sql.iter().copied().zip(args.sql.iter().cloned()).collect(),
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
