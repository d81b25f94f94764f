//! What a statement changes, resolved once before its handler runs.
//!
//! The checks of read-only sessions, attached databases, locks, isolation and lost updates all ask
//! this value, so they agree on the target. What a statement reads is recorded where its tables are
//! opened, because views and macros decide that.

use datafusion::catalog::MemTable;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::inspect::text_in;
use swath_sql::ast::{ObjectName, build};
use swath_sql::binder::identifiers::view_key;
use swath_sql::statement::change::{Change, ChangeKind, Insert, Verb};
use swath_sql::statement::copy::WrittenOptions;
use swath_sql::statement::create::IfExists;
use swath_sql::statement::maintain::{Command, MaintainedTable, Maintenance};
use swath_sql::statement::on_conflict::{OnConflict, Resolution};
use swath_sql::statement::table_names::{as_location, location_name};
use swath_sql::statement::{ObjectKind, Statement as SqlStatement};
use swath_storage::catalog::Kind;

use super::effect::{Effect, effect_of};
use super::find_table::names_files;
use crate::planner::Planner;
use crate::write::options::OptionValue;

pub(super) struct Access {
    pub(super) effect: Effect,
    pub(super) action: Action,
    /// Only DROP has several.
    pub(super) targets: Vec<Target>,
}

/// What a statement does to its targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// It has no target.
    None,
    /// It has no target, but keeps a value that it reads for later statements.
    SetVariable,
    /// INSERT, and COPY that keeps all rows.
    Append,
    /// UPDATE, DELETE and TRUNCATE.
    Edit,
    /// MERGE, and other writes that both add and replace rows.
    Merge,
    /// CREATE TABLE.
    Create {
        replaces: bool,
        is_temporary: bool,
    },
    /// ALTER TABLE, which keeps all rows but may convert them.
    Alter,
    /// COMMENT and CREATE INDEX.
    Annotate,
    CreateView,
    DropView,
    /// DROP TABLE and RENAME.
    Remove,
    /// CREATE or DROP of a schema, a macro, a type, a sequence or an index.
    Define,
    /// RESTORE of an earlier version.
    Restore,
    /// OPTIMIZE, VACUUM and the properties of a table, which leave its rows as they are.
    Maintain,
}

pub(super) struct Target {
    pub(super) name: ObjectName,
    pub(super) home: Home,
}

/// Where a target is, or will be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Home {
    /// A location, or those of a view whose rows are written.
    Files(Vec<String>),
    /// The table of the catalog with this key.
    Catalog(String),
    /// A provider that the program has registered for all sessions.
    Shared(String),
    /// A table of the session, a view, another kind of object, or a name that the handler will
    /// report as invalid.
    Other,
}

impl Access {
    /// Also resolves the names in the statement. That can move a temporary table, so it fails before
    /// if the session may not run the statement.
    pub(super) fn resolve(planner: &Planner<'_>, statement: &mut SqlStatement) -> Result<Self> {
        let effect = effect_of(planner.catalog, statement);
        if effect == Effect::Write && planner.executor.runtime.is_read_only() {
            return Err(Error::sql(
                "cannot run this statement in a read-only session or transaction",
            )
            .with_code(ErrorCode::ReadOnlySession)
            .hint("to name a query for this session, use CREATE TEMP VIEW"));
        }
        super::attach::check_not_attached(planner, classify(statement))?;
        planner.catalog.resolve_names(statement)?;
        let (action, names) = classify(statement);
        let locate = |name| Target { home: find_home(planner, action, &name), name };
        let access = Access { effect, action, targets: names.into_iter().map(locate).collect() };
        access.check_shared_providers(planner, statement)?;
        Ok(access)
    }

    pub(super) fn adds_rows(&self) -> bool {
        matches!(self.action, Action::Append | Action::Merge | Action::Create { .. })
    }

    /// Whether rows that a target has may be gone afterwards.
    pub(super) fn removes_rows(&self) -> bool {
        use Action::{Create, Edit, Merge, Remove, Restore};
        matches!(self.action, Edit | Merge | Create { replaces: true, .. } | Remove | Restore)
    }

    /// Whether it may overwrite what another writer has done to the rows of a target.
    pub(super) fn replaces_rows(&self) -> bool {
        self.removes_rows() || self.action == Action::Alter
    }

    /// Whether what it reads may outlive it.
    pub(super) fn copies_rows(&self) -> bool {
        self.adds_rows() || self.removes_rows() || self.action == Action::SetVariable
    }

    /// Whether it may take tables away under their names.
    pub(super) fn drops_tables(&self) -> bool {
        matches!(self.action, Action::Remove | Action::DropView | Action::Define)
    }

    /// Whether the default of a column may be gone afterwards.
    pub(super) fn may_drop_defaults(&self) -> bool {
        self.drops_tables() || matches!(self.action, Action::Alter | Action::Create { .. })
    }

    /// The key of the stored table whose lock it takes.
    pub(super) fn stored_key(&self) -> Option<&str> {
        match &self.targets.first()?.home {
            Home::Catalog(key) => Some(key),
            _ => None,
        }
    }

    /// The location whose rows or declarations it changes. Maintenance leaves the transaction.
    pub(super) fn location(&self) -> Option<&str> {
        match (self.action, &self.targets.first()?.home) {
            (Action::CreateView | Action::DropView | Action::Maintain | Action::Remove, _) => None,
            (_, Home::Files(locations)) => locations.last().map(String::as_str),
            _ => None,
        }
    }

    /// A shared provider may take new rows itself. Any other change would reach only one session,
    /// or escape its transaction.
    fn check_shared_providers(
        &self,
        planner: &Planner<'_>,
        statement: &SqlStatement,
    ) -> Result<()> {
        for Target { name, home } in &self.targets {
            let Home::Shared(key) = home else { continue };
            let is_allowed = match statement {
                SqlStatement::Change(_) => {
                    planner.catalog.shared_table(key).is_some_and(|table| !table.is::<MemTable>())
                }
                SqlStatement::CreateTable(new) => {
                    new.is_temporary || new.if_exists == IfExists::Keep
                }
                SqlStatement::CreateView(new) => new.is_temporary,
                _ => false,
            };
            if !is_allowed {
                return Err(Error::sql(format!(
                    "cannot change {name}: the program has registered it for all sessions"
                ))
                .with_code(ErrorCode::FeatureNotSupported)
                .hint(format!("change a copy: CREATE TABLE copy AS FROM {name}")));
            }
        }
        Ok(())
    }
}

/// What the syntax says that a statement does, and to which objects.
fn classify(statement: &SqlStatement) -> (Action, Vec<ObjectName>) {
    let (action, name) = match statement {
        SqlStatement::AlterTable(alter) => (Action::Alter, alter.table.clone()),
        SqlStatement::Change(change) => (classify_change(change), change.table.clone()),
        SqlStatement::Comment(comment) => (Action::Annotate, comment.table.clone()),
        SqlStatement::CopyInto(copy) => {
            let replaces = find_option(&copy.options, "on_changed")
                .is_some_and(|it| it.text().eq_ignore_ascii_case("replace"));
            (if replaces { Action::Merge } else { Action::Append }, copy.table.clone())
        }
        SqlStatement::CopyTo(copy) => {
            let appends =
                find_option(&copy.options, "append").is_some_and(|it| it.flag().unwrap_or(false));
            let action = if appends { Action::Append } else { Action::Merge };
            (action, location_name(copy.target.as_str()))
        }
        SqlStatement::CreateIndex(index) => (Action::Annotate, index.table.clone()),
        SqlStatement::CreateSchema { name, .. } => (Action::Define, name.clone()),
        SqlStatement::CreateTable(table) => {
            let replaces = table.if_exists == IfExists::Replace;
            (Action::Create { replaces, is_temporary: table.is_temporary }, table.name.clone())
        }
        SqlStatement::CreateView(view) => (Action::CreateView, view.name.clone()),
        SqlStatement::Drop(drop) => {
            let action = match drop.kind {
                ObjectKind::Table | ObjectKind::TemporaryTable => Action::Remove,
                ObjectKind::View => Action::DropView,
                _ => Action::Define,
            };
            return (action, drop.names.clone());
        }
        SqlStatement::Maintenance(maintenance) => return classify_maintenance(maintenance),
        SqlStatement::Rename(rename) => (Action::Remove, rename.old.clone()),
        SqlStatement::SetVariable(..) => return (Action::SetVariable, Vec::new()),
        _ => return (Action::None, Vec::new()),
    };
    (action, vec![name])
}

fn classify_change(change: &Change) -> Action {
    match &change.kind {
        ChangeKind::Insert(Insert {
            on_conflict: None | Some(OnConflict { resolution: Resolution::Ignore, .. }),
            ..
        }) => Action::Append,
        _ if matches!(change.verb(), Verb::Insert | Verb::Merge) => Action::Merge,
        _ => Action::Edit,
    }
}

fn classify_maintenance(maintenance: &Maintenance) -> (Action, Vec<ObjectName>) {
    let action = match maintenance.command {
        Command::RestoreVersion(_) | Command::RestoreTimestamp(_) => Action::Restore,
        _ => Action::Maintain,
    };
    let name = match &maintenance.table {
        MaintainedTable::Name(name) => Some(name.clone()),
        MaintainedTable::Location(path) => text_in(path).map(location_name),
    };
    (action, Vec::from_iter(name))
}

fn find_option<'a>(options: &'a WrittenOptions, name: &'a str) -> Option<OptionValue<'a>> {
    let found = options.values.iter().rfind(|it| it.0.trim_start_matches("format.") == name);
    found.map(|(_, value)| OptionValue { name, value })
}

fn find_home(planner: &Planner<'_>, action: Action, name: &ObjectName) -> Home {
    let catalog = planner.catalog;
    if action == Action::Define {
        return Home::Other;
    }
    if let Some(location) = as_location(name) {
        return Home::Files(vec![location.to_string()]);
    }
    let key = view_key(name);
    if catalog.shared_table(&key).is_some() {
        return Home::Shared(key);
    }
    let is_stored = match action {
        Action::Create { is_temporary, .. } => !is_temporary && catalog.has_catalog(),
        Action::CreateView | Action::Maintain | Action::Restore => false,
        _ => catalog.stored_kind(&key) == Some(Kind::Table),
    };
    if is_stored {
        return Home::Catalog(key);
    }
    // These replace or remove a view, and leave its files alone.
    let is_about_name = matches!(
        action,
        Action::Create { .. } | Action::CreateView | Action::DropView | Action::Remove
    );
    if is_about_name || !names_files(planner, name) {
        return Home::Other;
    }
    let sources = planner.resolver().bind(&mut build::select_table(name.clone()).into());
    Home::Files(sources.iter().flatten().flat_map(|it| &it.locations).cloned().collect())
}
