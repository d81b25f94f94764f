//! A parsed statement.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use parking_lot::Mutex;
use swath_common::error::Result;
use swath_common::notes::{Note, NoteCheck, NoteKind};
use swath_common::secrets::mask_option_secrets;
use swath_common::units::format_first;
use swath_sql::ast::Query;
use swath_sql::binder::references;
use swath_sql::params::Params;
use swath_sql::parser::location_parameters::unmark;
use swath_sql::parser::{self, with_stack_for};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::{complexity_limits, error_span, unsupported};

use super::materialized_view::Refresh;
use super::scope::{Scope, apply_scope};
use crate::catalog::session_catalog::SessionCatalog;
use crate::runtime::parse_cache::ParsedText;
use crate::runtime::session_runtime::SessionRuntime;
use crate::runtime::update_check::UpdateCheck;

/// The parameters of a statement by key, with the types that planning found.
pub(crate) type ParameterTypes = HashMap<String, Option<DataType>>;

/// One parsed statement.
#[derive(Debug, Clone)]
pub struct Statement {
    pub(crate) parsed: SqlStatement,
    /// The SQL text that contains it. Error positions refer to this text.
    pub(crate) text: Arc<str>,
    /// Its number among the statements of that text, if it was parsed from there.
    pub(crate) index: Option<usize>,
    /// False if it was parsed from a text without `$` and `?`.
    pub(crate) has_parameter_marks: bool,
    /// Its own part of that text, if it defines a view or a macro.
    pub(crate) source: Option<Arc<str>>,
    /// A bound of the depth of its syntax. `usize::MAX` if it is not as it was parsed.
    pub(crate) token_count: usize,
    /// Its share of the time that the text took to parse.
    pub(crate) parsed_in: Duration,
    /// Set if it is the query of a materialized view.
    pub(crate) refresh: Option<Arc<Refresh>>,
    pub(crate) mode: Mode,
    pub(crate) note_check: Option<NoteCheck>,
    pub(crate) update_check: Option<UpdateCheck>,
}

/// What a statement gives to whoever runs it.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutcomeKind {
    Rows,
    /// It writes to a table or a file. Its result, if any, only counts what it wrote.
    Write,
    Nothing,
}

impl OutcomeKind {
    pub(crate) fn of(statement: &SqlStatement) -> Self {
        match statement {
            _ if statement.gives_count() => OutcomeKind::Write,
            SqlStatement::CreateTable(table) if table.query.is_some() => OutcomeKind::Write,
            SqlStatement::ExportDatabase(_) => OutcomeKind::Write,
            _ if !statement.gives_rows() => OutcomeKind::Nothing,
            SqlStatement::Maintenance(it) if !it.command.only_reads() => OutcomeKind::Write,
            _ => OutcomeKind::Rows,
        }
    }
}

/// What a statement is planned for.
#[derive(Debug, Clone)]
pub(crate) enum Mode {
    Run,
    /// To run only if its result has this schema.
    Expect(SchemaRef),
    /// For the schema of its result. The types of its parameters are stored here.
    Describe(Arc<Mutex<ParameterTypes>>),
    /// For the types of the parameters that have no value, which stay in the plan.
    KeepPlaceholders,
}

impl Statement {
    pub(crate) fn new(parsed: SqlStatement, text: Arc<str>) -> Self {
        Statement {
            parsed,
            text,
            index: None,
            has_parameter_marks: true,
            source: None,
            token_count: usize::MAX,
            parsed_in: Duration::ZERO,
            refresh: None,
            mode: Mode::Run,
            note_check: None,
            update_check: None,
        }
    }

    /// A query that is part of another statement.
    pub(crate) fn nested(query: Query) -> Self {
        Statement::new(query.into(), "".into())
    }

    /// A copy that is made with enough stack, whatever the caller's thread has.
    pub(crate) fn copy(&self) -> Self {
        with_stack_for(self.token_count, || self.clone())
    }

    /// Changes its syntax in a way that makes it no more than a little deeper.
    pub(crate) fn rewrite<T>(&mut self, rewrite: impl FnOnce(&mut SqlStatement) -> T) -> T {
        with_stack_for(self.token_count, || rewrite(&mut self.parsed))
    }

    /// Replaces the names of a scope.
    pub(crate) fn apply_scope(&mut self, scope: &Scope, catalog: &SessionCatalog) {
        if apply_scope(scope, catalog, &mut self.parsed, self.token_count) > 0 {
            self.token_count = usize::MAX;
        }
    }

    /// Only the text of a parsed query can tell that it has none.
    pub(crate) fn may_have_parameters(&self) -> bool {
        !matches!(self.parsed, SqlStatement::Query(_)) || self.has_parameter_marks
    }

    /// Parses a text within the planning limit of a session.
    pub(crate) fn parse_all(sql: &str, runtime: &SessionRuntime) -> Result<Vec<Statement>> {
        if let Some(ParsedText { text, parsed, token_count }) = runtime.parse_cache.find(sql) {
            return Ok(vec![Statement {
                index: Some(0),
                token_count,
                ..Statement::new(parsed, text)
            }]);
        }
        let statements = Self::parse_anew(sql, runtime)?;
        if let [only] = &statements[..]
            && only.has_parameter_marks
        {
            runtime.parse_cache.offer(&only.text, &only.parsed, only.token_count);
        }
        Ok(statements)
    }

    fn parse_anew(sql: &str, runtime: &SessionRuntime) -> Result<Vec<Statement>> {
        let started = std::time::Instant::now();
        complexity_limits::check_len(sql, runtime.settings().planning_limit)?;
        let (statements, token_counts): (Vec<_>, Vec<_>) =
            parser::parse_counted(sql)?.into_iter().unzip();
        with_stack_for(token_counts.iter().copied().max().unwrap_or(0), || {
            for (idx, statement) in statements.iter().enumerate() {
                unsupported::check(statement)
                    .map_err(|it| error_span::locate(it, sql, Some(idx)))?;
            }
            let text: Arc<str> = sql.into();
            let parsed_in = started.elapsed().div_f64(statements.len().max(1) as f64);
            let has_parameter_marks = sql.contains(['$', '?']);
            let defines = statements.iter().any(SqlStatement::is_definition);
            let sources = if defines { parser::split_statements(sql) } else { Vec::new() };
            let statement = |(idx, parsed): (usize, SqlStatement)| Statement {
                index: Some(idx),
                has_parameter_marks,
                source: sources
                    .get(idx)
                    .filter(|_| parsed.is_definition())
                    .map(|it| Arc::from(*it)),
                token_count: token_counts[idx],
                parsed_in,
                ..Statement::new(parsed, Arc::clone(&text))
            };
            Ok(statements.into_iter().enumerate().map(statement).collect())
        })
    }

    /// The distinct keys that it looks up in [`crate::Params`], in order of appearance: `day` for
    /// `$day`, and `1` for `$1` or the first `?`. A variable of the session can also supply one.
    /// Those that stand for a location or a BATCH name come first.
    pub fn parameters(&self) -> Vec<String> {
        with_stack_for(self.token_count, || references::parameters(&self.parsed))
    }

    /// The distinct unqualified names of the tables and views that it reads, as written but without
    /// quotes. CTEs, locations and table functions are not included.
    pub fn table_names(&self) -> Vec<String> {
        with_stack_for(self.token_count, || references::table_names(&self.parsed))
    }

    /// The same statement, which returns batches of this schema or fails before its first row with
    /// [`crate::ErrorCode::SchemaChanged`]. A column of type `Null` accepts any type.
    ///
    /// The result of a statement that writes or changes something is not checked.
    #[must_use]
    pub fn with_expected_schema(&self, schema: SchemaRef) -> Statement {
        Statement { mode: Mode::Expect(schema), ..self.clone() }
    }

    /// Whether it changes rows, and returns them through a RETURNING clause.
    pub fn has_returning(&self) -> bool {
        matches!(&self.parsed, SqlStatement::Change(change) if change.returning.is_some())
    }

    /// Whether it gives this name to a table or a view, and cannot replace or hide a table for that.
    #[doc(hidden)]
    pub fn needs_free_name(&self, key: &str) -> bool {
        use swath_sql::statement::create::IfExists;
        let name = match &self.parsed {
            SqlStatement::CreateTable(new)
                if !new.is_temporary && new.if_exists != IfExists::Replace =>
            {
                &new.name
            }
            SqlStatement::CreateExternalTable(new) => &new.name,
            SqlStatement::CreateView(new) => &new.name,
            SqlStatement::Rename(rename) => &rename.new,
            _ => return false,
        };
        swath_sql::binder::identifiers::view_key(name) == key
    }

    /// Whether it changes or drops an existing table.
    #[doc(hidden)]
    pub fn changes_table(&self) -> bool {
        self.parsed.written_table().is_some()
            && !matches!(self.parsed, SqlStatement::CreateTable(_) | SqlStatement::Rename(_))
    }

    /// Whether it lists tables or settings, or shows a definition.
    #[doc(hidden)]
    pub fn is_show(&self) -> bool {
        self.parsed.only_inspects() && !self.is_describe()
    }

    /// Whether it lists the columns of a table or a query.
    #[doc(hidden)]
    pub fn is_describe(&self) -> bool {
        matches!(self.parsed, SqlStatement::Describe(_))
    }

    /// Whether it is a SUMMARIZE.
    pub fn is_summary(&self) -> bool {
        matches!(self.parsed, SqlStatement::Summarize(_))
    }

    /// Whether its result is the number of rows that it wrote or changed.
    pub fn gives_count(&self) -> bool {
        self.parsed.gives_count()
    }

    /// Whether it returns rows, as opposed to only taking effect.
    pub fn gives_rows(&self) -> bool {
        self.parsed.gives_rows()
    }
}

/// A note about the parameters that no statement of a script uses.
pub(crate) fn note_unused_parameters(script: &[Statement], params: &Params) -> Option<Note> {
    // EXECUTE passes them on to its prepared statement.
    if params.is_empty() || script.iter().any(|it| matches!(it.parsed, SqlStatement::Prepared(_))) {
        return None;
    }
    let used = BTreeSet::from_iter(script.iter().flat_map(Statement::parameters));
    let unused = Vec::from_iter(params.keys().filter(|key| !used.contains(*key)));
    let is_positional = unused.first()?.parse::<usize>().is_ok();
    let names = format_first(unused.iter().map(|key| format!("${key}")), 5);
    let mut message = format!("no statement uses the value of {names}");
    if is_positional && script.len() > 1 {
        message += "; each statement numbers its ? from 1, so write $1, $2 and so on";
    }
    Some(Note { kind: NoteKind::NoEffect, message })
}

/// A query prints in its normal form, and any other statement as it was written, without its secrets.
impl std::fmt::Display for Statement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(query) = self.parsed.as_query() {
            return f.write_str(&unmark(&query.to_string()));
        }
        let written =
            self.index.and_then(|idx| parser::split_statements(&self.text).get(idx).copied());
        f.write_str(&mask_option_secrets(written.unwrap_or(&self.text)))
    }
}
