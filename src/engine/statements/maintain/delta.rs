//! VACUUM, RESTORE and table properties of a Delta table: their arguments and results.

use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::{Int64Array, StringArray};
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::snapshot::table_log::parse_timestamp_ms;
use swath_sql::statement::maintain::Command;
use swath_storage::delta::write::DeltaTable;

use super::{blocking, count_row, evaluate, result_rows};
use crate::planner::{Planned, Planner, Request};
use crate::runtime::executor::Executor;

const HOUR_SECONDS: f64 = 3600.0;

/// `None` if there is no Delta table at the path or URL.
pub(super) async fn open_table(planner: &Planner<'_>, path: &str) -> Result<Option<DeltaTable>> {
    let path = path.to_string();
    blocking(planner, move |executor| {
        let Some(log) = executor.storage.find_delta_log(&path)? else { return Ok(None) };
        let table = DeltaTable::from_log(&path, log)?;
        if table.version().is_none() {
            return Err(Error::sql(format!(
                "the Delta table {} has no version yet",
                table.shown()
            ))
            .with_code(ErrorCode::UndefinedTable));
        }
        Ok(Some(table))
    })
    .await
}

pub(super) async fn run_command(
    planner: &Planner<'_>,
    table: DeltaTable,
    command: &Command,
    request: Request<'_>,
) -> Result<Planned> {
    let arguments = match command {
        Command::Vacuum { hours, .. } => hours.iter().collect(),
        Command::RestoreVersion(value) | Command::RestoreTimestamp(value) => vec![value],
        Command::SetProperties(properties) => properties.iter().map(|(_, value)| value).collect(),
        _ => Vec::new(),
    };
    let (command, zone, mut values) = (command.clone(), planner.catalog.time_zone(), Vec::new());
    for argument in arguments {
        values.push(evaluate(planner, argument, request).await?);
    }
    blocking(planner, move |executor| run(executor, &table, &command, &values, &zone)).await
}

/// `values` are those of the expressions in the command.
fn run(
    executor: &Executor,
    table: &DeltaTable,
    command: &Command,
    values: &[String],
    zone: &str,
) -> Result<Planned> {
    let (commit_point, notes) = (&executor.cancellation.commit_point, &executor.notes);
    match (command, values) {
        (&Command::Vacuum { is_forced, is_dry_run, .. }, hours) => {
            let retention = match hours {
                [hours] => parse_retention(table, hours, is_dry_run || is_forced)?,
                _ => table.retention()?,
            };
            let files = table.vacuum(retention, is_dry_run, commit_point, notes)?;
            let sizes = files.iter().map(|(_, size)| *size);
            if !is_dry_run {
                return count_row(command, &[files.len() as u64, sizes.sum()]);
            }
            let root = table.shown().trim_end_matches('/');
            let names = files.iter().map(|(name, _)| format!("{root}/{name}"));
            let sizes = Int64Array::from_iter_values(sizes.map(u64::cast_signed));
            result_rows(
                command,
                vec![Arc::new(StringArray::from_iter_values(names)), Arc::new(sizes)],
            )
        }
        (Command::RestoreVersion(_), [version]) => {
            let version = version.parse().map_err(|_| invalid("a version number", version))?;
            count_row(command, &table.restore(version, commit_point, notes)?)
        }
        (Command::RestoreTimestamp(_), [time]) => {
            let version = table.version_at(parse_timestamp_ms(time, zone)?)?;
            count_row(command, &table.restore(version, commit_point, notes)?)
        }
        (Command::SetProperties(properties), _) => {
            let mut alteration = table.alter()?;
            for ((key, _), value) in properties.iter().zip(values) {
                alteration.set_property(key, value)?;
            }
            alteration.commit(commit_point, notes).map(|()| Planned::done())
        }
        (Command::UnsetProperties { keys, if_exists }, _) => {
            let mut alteration = table.alter()?;
            keys.iter().try_for_each(|key| alteration.unset_property(key, *if_exists))?;
            alteration.commit(commit_point, notes).map(|()| Planned::done())
        }
        (Command::ShowProperties, []) => {
            let properties = table.properties();
            let keys = StringArray::from_iter_values(properties.keys());
            let values = StringArray::from_iter_values(properties.values());
            result_rows(command, vec![Arc::new(keys), Arc::new(values)])
        }
        _ => Err(Error::internal("not a command for a Delta table")),
    }
}

fn parse_retention(table: &DeltaTable, hours: &str, may_be_short: bool) -> Result<Duration> {
    let seconds = hours.parse::<f64>().unwrap_or(f64::NAN) * HOUR_SECONDS;
    let retention =
        Duration::try_from_secs_f64(seconds).map_err(|_| invalid("a number of hours", hours))?;
    if may_be_short || retention >= table.retention()? {
        return Ok(retention);
    }
    let minimum = table.retention()?.as_secs_f64() / HOUR_SECONDS;
    Err(Error::sql(format!(
        "RETAIN {hours} HOURS is less than the {minimum} hours that the table keeps"
    ))
    .with_code(ErrorCode::InvalidParameterValue)
    .hint("add FORCE; older versions are then lost, and queries that still read them fail"))
}

fn invalid(expected: &str, found: &str) -> Error {
    Error::sql(format!("expected {expected} from 0, found {found}"))
        .with_code(ErrorCode::InvalidParameterValue)
}
