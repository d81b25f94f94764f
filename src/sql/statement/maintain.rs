//! VACUUM, OPTIMIZE, RESTORE and the statements for table properties.

use datafusion::sql::sqlparser::ast::{Expr, ObjectName};

#[derive(Debug, Clone, PartialEq)]
pub struct Maintenance {
    pub table: MaintainedTable,
    pub command: Command,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MaintainedTable {
    Name(ObjectName),
    /// A string or a parameter.
    Location(Box<Expr>),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    Vacuum { hours: Option<Expr>, is_forced: bool, is_dry_run: bool },
    Optimize { is_forced: bool },
    RestoreVersion(Expr),
    RestoreTimestamp(Expr),
    SetProperties(Vec<(String, Expr)>),
    UnsetProperties { keys: Vec<String>, if_exists: bool },
    ShowProperties,
}

impl Command {
    pub fn gives_rows(&self) -> bool {
        !matches!(self, Command::SetProperties(_) | Command::UnsetProperties { .. })
    }

    pub fn only_reads(&self) -> bool {
        matches!(self, Command::ShowProperties | Command::Vacuum { is_dry_run: true, .. })
    }
}
