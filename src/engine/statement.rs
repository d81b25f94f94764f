//! A parsed statement.

use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;
use parking_lot::Mutex;

use super::description::ParameterTypes;
use crate::sql::binder::references;
use crate::sql::parser::location_parameters::unmark;
use crate::sql::parser::{ExplainView, with_stack};
use crate::sql::statement::leading_with::skip_with;
use crate::sql::statement::maintain::Command;
use crate::sql::statement::returning::returned_items;

/// One parsed statement.
#[derive(Debug, Clone)]
pub struct Statement {
    pub(super) parsed: DfStatement,
    pub(super) view: ExplainView,
    pub(super) summarize: bool,
    /// The SQL text that contains it. Error positions refer to this text.
    pub(super) text: Arc<str>,
    /// Its own part of that text, if it defines a view or a macro.
    pub(super) source: Option<Arc<str>>,
    /// Its share of the time that the text took to parse.
    pub(super) parsed_in: Duration,
    /// Set if it is the query of a materialized view.
    pub(super) refresh: Option<Arc<super::materialized_view::Refresh>>,
    pub(super) mode: Mode,
}

/// What a statement is planned for.
#[derive(Debug, Clone)]
pub(super) enum Mode {
    Run,
    /// To run only if its result has this schema.
    Expect(SchemaRef),
    /// For the schema of its result. The types of its parameters are stored here.
    Describe(Arc<Mutex<ParameterTypes>>),
    /// For the types of the parameters that have no value, which stay in the plan.
    KeepPlaceholders,
}

impl Statement {
    pub(super) fn new(parsed: DfStatement, text: Arc<str>) -> Self {
        Statement {
            parsed,
            view: ExplainView::default(),
            summarize: false,
            text,
            source: None,
            parsed_in: Duration::ZERO,
            refresh: None,
            mode: Mode::Run,
        }
    }

    /// The distinct keys that it looks up in [`crate::Params`], in order of appearance: `day` for
    /// `$day`, and `1` for `$1` or the first `?`. A variable of the session can also supply one.
    /// Those that stand for a location or a BATCH name come first.
    pub fn parameters(&self) -> Vec<String> {
        with_stack(|| references::parameters(&self.parsed))
    }

    /// The distinct unqualified names of the tables and views that it reads, as written but without
    /// quotes. CTEs, locations and table functions are not included.
    pub fn table_names(&self) -> Vec<String> {
        with_stack(|| references::table_names(&self.parsed))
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
        matches!(&self.parsed, DfStatement::Statement(sql) if returned_items(sql).is_some())
    }

    /// Whether it is a SUMMARIZE.
    pub fn is_summary(&self) -> bool {
        self.summarize
    }

    /// Whether its result is the number of rows that it wrote or changed.
    pub fn gives_count(&self) -> bool {
        match &self.parsed {
            DfStatement::CopyTo(copy) => {
                !copy.options.iter().any(|(name, _)| name.eq_ignore_ascii_case("return_stats"))
            }
            DfStatement::Statement(_) if self.has_returning() => false,
            DfStatement::Statement(statement) => matches!(
                skip_with(statement),
                SqlStatement::Delete(_)
                    | SqlStatement::Insert(_)
                    | SqlStatement::Merge(_)
                    | SqlStatement::Truncate(_)
                    | SqlStatement::Update(_)
            ),
            _ => false,
        }
    }

    /// Whether it returns rows, as opposed to only taking effect.
    pub fn gives_rows(&self) -> bool {
        if let Some((command, _)) = Command::of(&self.parsed) {
            return command.gives_rows();
        }
        let DfStatement::Statement(statement) = &self.parsed else {
            return !matches!(self.parsed, DfStatement::CreateExternalTable(_));
        };
        !matches!(
            statement.as_ref(),
            SqlStatement::AlterTable(_)
                | SqlStatement::Analyze(_)
                | SqlStatement::Call(_)
                | SqlStatement::CreateFunction(_)
                | SqlStatement::CreateMacro { .. }
                | SqlStatement::CreateTable(_)
                | SqlStatement::CreateView(_)
                | SqlStatement::Deallocate { .. }
                | SqlStatement::Drop { .. }
                | SqlStatement::DropFunction(_)
                | SqlStatement::Install { .. }
                | SqlStatement::Load { .. }
                | SqlStatement::Prepare { .. }
                | SqlStatement::Set(_)
                | SqlStatement::Use(_)
        )
    }
}

impl std::fmt::Display for Statement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&unmark(&self.parsed.to_string()))
    }
}
