//! Describes what a statement did, for the log of a job.

use datafusion::arrow::array::AsArray;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, UInt64Type};
use swath_common::units::{format_counted, quote_literal};
use swath_sql::ast::ObjectName;
use swath_sql::ast::inspect::text_in;
use swath_sql::statement::change::Verb;
use swath_sql::statement::create::IfExists;
use swath_sql::statement::maintain::{Command, MaintainedTable, Maintenance};
use swath_sql::statement::table_names::as_location;
use swath_sql::statement::{ObjectKind, Statement};
use swath_storage::object_store::shown;

use crate::catalog::temporary_tables::shown_name;
use crate::planner::Planned;

/// The name of a table, or its location in quotes and without credentials.
pub(super) fn shown_table(name: &ObjectName) -> String {
    as_location(name).map_or_else(|| shown_name(name), |location| quote_literal(&shown(location)))
}

/// `None` for a statement that changes no table or view. COPY INTO describes itself.
pub(super) fn describe_outcome(statement: &Statement, result: &Planned) -> Option<String> {
    let counted = |column: &str, noun: &str| {
        let counts = result.ready.first().and_then(|batch| batch.column_by_name(column));
        let counts = counts.and_then(|counts| cast(counts, &DataType::UInt64).ok());
        let total = counts.map(|it| it.as_primitive::<UInt64Type>().iter().flatten().sum());
        total.map_or_else(|| format!("{noun}s"), |total| format_counted(total, noun))
    };
    let created = |kind: &str, name: &ObjectName, if_exists: IfExists| {
        let condition = if if_exists == IfExists::Keep { ", unless it existed" } else { "" };
        format!("created {kind} {}{condition}", shown_table(name))
    };
    Some(match statement {
        Statement::Change(change) => {
            let (verb, preposition) = match change.verb() {
                Verb::Insert => ("inserted", "into"),
                Verb::Update => ("updated", "in"),
                Verb::Delete | Verb::Truncate => ("deleted", "from"),
                Verb::Merge => ("merged", "into"),
            };
            format!(
                "{verb} {} {preposition} {}",
                counted("count", "row"),
                shown_table(&change.table)
            )
        }
        Statement::CopyTo(copy) => {
            format!("wrote {} to {}", counted("count", "row"), quote_literal(&shown(&copy.target)))
        }
        Statement::CreateTable(table) => created("table", &table.name, table.if_exists),
        Statement::CreateView(view) => created("view", &view.name, view.if_exists),
        Statement::AlterTable(alter) => format!("altered table {}", shown_table(&alter.table)),
        Statement::Rename(rename) => {
            let condition = if rename.if_exists { ", if it existed" } else { "" };
            format!(
                "renamed {} to {}{condition}",
                shown_table(&rename.old),
                shown_table(&rename.new)
            )
        }
        Statement::Comment(comment) => format!("set a comment in {}", shown_table(&comment.table)),
        Statement::CreateIndex(index) if index.is_unique => {
            format!("created a unique index on {}", shown_table(&index.table))
        }
        Statement::RefreshView(name) => format!("refreshed view {}", shown_table(name)),
        Statement::Drop(drop) if matches!(drop.kind, ObjectKind::Table | ObjectKind::View) => {
            let names: Vec<String> = drop.names.iter().map(shown_table).collect();
            format!("dropped {}", names.join(", "))
        }
        Statement::Maintenance(maintenance) => {
            let Maintenance { table, command } = maintenance.as_ref();
            let table = match table {
                MaintainedTable::Name(name) => shown_table(name),
                MaintainedTable::Location(location) => text_in(location)
                    .map_or_else(|| "the table".to_string(), |it| quote_literal(&shown(it))),
            };
            let [removed, added, deleted] =
                ["files_removed", "files_added", "files_deleted"].map(|it| counted(it, "file"));
            match command {
                Command::Optimize { .. } => format!("combined {removed} of {table} into {added}"),
                Command::Vacuum { is_dry_run: false, .. } => {
                    format!("deleted {deleted} that {table} no longer needs")
                }
                Command::RestoreVersion(_) | Command::RestoreTimestamp(_) => {
                    format!("restored {table}")
                }
                Command::SetProperties(_) | Command::UnsetProperties { .. } => {
                    format!("changed the properties of {table}")
                }
                Command::Vacuum { .. } | Command::ShowProperties => return None,
            }
        }
        _ => return None,
    })
}
