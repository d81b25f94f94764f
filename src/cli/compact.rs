//! `swath compact`: runs a compaction and prints its report as one row.

use std::sync::Arc;
use std::time::Instant;

use clap::ValueHint;
use datafusion::arrow::array::{ArrayRef, RecordBatch, UInt64Array};
use swath_common::error::{Error, Result};
use swath_common::notes::Notes;
use swath_common::units::parse_bytes;
use swath_engine::{CompactOptions, Engine};
use swath_output::OutputFormat;

use super::args::Args;
use crate::console::{Bar, Interrupt, Settings, show_rows};

#[derive(Debug, clap::Args)]
pub(super) struct CompactArgs {
    /// Directory or Delta table
    #[arg(value_name = "PATH", value_hint = ValueHint::DirPath)]
    location: String,
    /// Size limit of merged files; files under half of it are merged [default: 128MB]
    #[arg(long, value_name = "SIZE")]
    target_size: Option<String>,
    /// Report what would be merged, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Also merge files whose names may say something, such as 2024-01-01.csv
    #[arg(long)]
    force: bool,
}

/// Rejects flags that would be ignored.
fn check_flags(args: &Args) -> Result<()> {
    let flags = [
        ("-o", args.output.is_some()),
        ("-c", !args.commands.is_empty()),
        ("-f", !args.files.is_empty()),
        ("--csv-* options", !args.csv_options.is_empty()),
    ];
    let Some((flag, _)) = flags.into_iter().find(|(_, is_given)| *is_given) else { return Ok(()) };
    Err(Error::usage(format!("`swath compact` does not support {flag}"))
        .hint("usage: swath compact PATH [--target-size SIZE] [--dry-run] [--force]"))
}

pub(super) fn run(
    compact: &CompactArgs,
    args: &Args,
    engine: &Engine,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<()> {
    check_flags(args)?;
    let started = Instant::now();
    let mut options = CompactOptions::default().dry_run(compact.dry_run).force(compact.force);
    if let Some(size) = &compact.target_size {
        options = options.target_size(parse_bytes(size)? as u64);
    }
    let handle = interrupt.start();
    let bar = Bar::start(settings.report.progress, &handle);
    let report = engine.default_session().compact(&compact.location, &options, &handle);
    drop(bar);
    interrupt.end();
    let report = report?;
    let columns = [
        ("files_removed", report.files_removed),
        ("files_added", report.files_added),
        ("bytes_removed", report.bytes_removed),
        ("bytes_added", report.bytes_added),
    ];
    let column =
        |(name, count): (_, u64)| (name, Arc::new(UInt64Array::from(vec![count])) as ArrayRef);
    let row = RecordBatch::try_from_iter(columns.map(column))
        .map_err(|error| Error::internal(error.to_string()))?;
    let format = settings.format.unwrap_or(OutputFormat::Table);
    show_rows(&row.schema(), &[row], format, &settings.table, None)?;
    let notes = Notes::default();
    report.notes.into_iter().for_each(|note| notes.add(note.kind, note.message));
    if compact.dry_run {
        let message = "dry run: nothing was changed, and the added files and bytes are estimates";
        notes.add(swath_common::notes::NoteKind::NotWritten, message);
    }
    settings.report.statement(&notes, 1, started.elapsed(), None);
    Ok(())
}
