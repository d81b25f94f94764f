//! The tables whose rows a statement replaces, and the locations of a target.

use swath_sql::ast::inspect::text_in;
use swath_sql::ast::{ObjectName, build};
use swath_sql::statement::change::{ChangeKind, Insert};
use swath_sql::statement::copy::WrittenOptions;
use swath_sql::statement::create::IfExists;
use swath_sql::statement::maintain::{Command, MaintainedTable};
use swath_sql::statement::on_conflict::{OnConflict, Resolution};
use swath_sql::statement::table_names::{as_location, location_name};
use swath_sql::statement::{ObjectKind, Statement as SqlStatement};

use super::find_table::names_files;
use crate::planner::Planner;
use crate::write::options::OptionValue;

/// The tables whose existing rows a statement can change or remove.
pub(super) fn find_replaced(statement: &SqlStatement) -> Vec<ObjectName> {
    let replaces = |options: &WrittenOptions| {
        find_option(options, "on_changed")
            .is_some_and(|it| it.text().eq_ignore_ascii_case("replace"))
    };
    let appends = |options: &WrittenOptions| {
        find_option(options, "append").is_some_and(|it| it.flag().unwrap_or(false))
    };
    match statement {
        SqlStatement::Change(change) => match &change.kind {
            ChangeKind::Insert(Insert {
                on_conflict: None | Some(OnConflict { resolution: Resolution::Ignore, .. }),
                ..
            }) => Vec::new(),
            _ => vec![change.table.clone()],
        },
        SqlStatement::AlterTable(alter) => vec![alter.table.clone()],
        SqlStatement::CopyInto(copy) if replaces(&copy.options) => {
            vec![copy.table.clone()]
        }
        SqlStatement::CopyTo(copy) if !appends(&copy.options) => {
            vec![location_name(copy.target.as_str())]
        }
        SqlStatement::CreateTable(table) if table.if_exists == IfExists::Replace => {
            vec![table.name.clone()]
        }
        SqlStatement::Drop(drop) if drop.kind.is_relation() && drop.kind != ObjectKind::View => {
            drop.names.clone()
        }
        SqlStatement::Maintenance(it)
            if matches!(it.command, Command::RestoreVersion(_) | Command::RestoreTimestamp(_)) =>
        {
            match &it.table {
                MaintainedTable::Name(name) => vec![name.clone()],
                MaintainedTable::Location(path) => Vec::from_iter(text_in(path).map(location_name)),
            }
        }
        SqlStatement::Rename(rename) => vec![rename.old.clone()],
        _ => Vec::new(),
    }
}

fn find_option<'a>(options: &'a WrittenOptions, name: &'a str) -> Option<OptionValue<'a>> {
    let found = options.values.iter().rfind(|it| it.0.trim_start_matches("format.") == name);
    found.map(|(_, value)| OptionValue { name, value })
}

/// The location that a name is, or those of a view. The handler reports a name that is invalid.
pub(super) fn find_locations(planner: &Planner<'_>, name: &ObjectName) -> Vec<String> {
    if let Some(location) = as_location(name) {
        return vec![location.to_string()];
    }
    if !names_files(planner, name) {
        return Vec::new();
    }
    let sources = planner.resolver().bind(&mut build::select_table(name.clone()).into());
    sources.iter().flatten().flat_map(|it| &it.locations).cloned().collect()
}
