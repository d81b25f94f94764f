//! What follows from the way a statement uses its columns: their types, and the notes about them.
//!
//! Inference converts values such as `$1,200` and `15 Jan 2024`, but a statement that treats such
//! a column as a string must see it as written.
//!
//! ```text
//! bind with the inferred types -> the binder requests other types -> open with those, bind again
//!                              -> lineage finds a string use      -> open as VARCHAR, bind again
//!                              -> a field meets a typed column    -> open as that type, bind again
//! ```
//!
//! A column has one type in a statement. If only the inferred type works, it stays, with a note.

mod alternatives;
mod explain;
mod key_spellings;
mod literals;
mod overrides;
mod text_fields;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::Error;
use swath_common::values::parse::DateOrder;
use swath_dataset::Dataset;
use swath_dataset::options::ReadOptions;
use swath_dataset::stray_value::StrayValue;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::excel::ExcelOptions;
use swath_formats::parquet::viewed;
use swath_sql::binder::inferred_types::TypeRequest;
use swath_sql::locations::scan_hints::may_compare_columns;
use swath_sql::statement::Statement as SqlStatement;

use self::overrides::Override;
pub(crate) use self::overrides::{TypeChange, TypeOverrides};
use super::Planner;
use super::assignment::{AssignedQuery, Writes};
use super::lineage::{Origin, Tracing, Usage, Use};
use super::open::Registered;
use super::rebind::{Need, Planning, Unplanned};

/// The open tables of one attempt, and those of their columns whose use matters.
#[derive(Debug)]
pub(crate) struct Inputs {
    /// The statement before desugaring.
    statement: SqlStatement,
    is_summary: bool,
    sources: Vec<OpenSource>,
    columns: Vec<InferredColumn>,
    overrides: TypeOverrides,
    /// Whether a field of a text file may be assigned to or compared with a column of a table.
    may_type_fields: bool,
    /// Set once there is a logical plan.
    usage: OnceLock<Usage>,
    /// The fields that are cast after they are read, each with the type.
    field_casts: OnceLock<Vec<(Origin, DataType)>>,
}

/// A source of the statement that is a dataset.
#[derive(Debug)]
struct OpenSource {
    /// Among all sources.
    position: usize,
    locations: Arc<[String]>,
    has_options: bool,
    dataset: Arc<Dataset>,
}

/// A column whose type is open to question.
#[derive(Debug)]
struct InferredColumn {
    /// The position of its source in the statement.
    source: usize,
    locations: Arc<[String]>,
    /// Whether the source has options that decide which rows and values it has.
    has_options: bool,
    dataset: Arc<Dataset>,
    origin: Origin,
    inference: Inference,
    stray_value: OnceLock<Option<StrayValue>>,
}

#[derive(Debug, Clone, PartialEq)]
enum Inference {
    /// Nothing in its values or its name suggests another type.
    Plain,
    /// The target of the statement has a column of its name with this other type.
    Expected(DataType),
    /// Its values are converted from their notation. If it `is_final`, the statement does not
    /// work with the strings.
    Converted { is_final: bool },
    /// It is read as VARCHAR because of the statement, instead of the `inferred` type.
    AsWritten { inferred: DataType, sorts_differently: bool },
    /// A few values made it VARCHAR; the others have this type.
    MostlyTyped(DataType),
    /// It is VARCHAR because it has no values.
    NoValues,
    /// It is VARCHAR because its numbers are written as strings.
    QuotedNumbers,
    /// One of the last two, with a type that the statement needs, or a partition key that the files
    /// record as VARCHAR. These other types remain possible.
    Assumed(Vec<DataType>),
}

/// The error for fractional numbers that are added to a column with decimal commas.
pub(crate) fn decimal_comma_error(column: &str) -> Error {
    Error::sql(format!(
        "cannot add numbers to `{column}`: its files have decimal commas, but numbers are written \
         with periods"
    ))
    .hint("write strings in the same notation: replace(x::VARCHAR, '.', ',')")
}

impl InferredColumn {
    fn new(source: &OpenSource, column: usize, inference: Inference) -> Self {
        InferredColumn {
            source: source.position,
            locations: Arc::clone(&source.locations),
            has_options: source.has_options,
            dataset: Arc::clone(&source.dataset),
            origin: Origin { dataset: source.dataset.id, column },
            inference,
            stray_value: OnceLock::new(),
        }
    }

    fn field(&self) -> &Field {
        self.dataset.schema.field(self.origin.column)
    }

    fn name(&self) -> &str {
        self.field().name()
    }

    /// None for a partition key.
    fn spec(&self) -> Option<&ColumnSpec> {
        self.dataset.columns.get(self.origin.column)
    }

    /// Whether it is a partition key such as `month=01`, which has always been a number.
    fn is_padded_key(&self) -> bool {
        self.spec().is_none() && self.field().data_type().is_integer()
    }

    /// Whether its strings do not sort like its values. Converted timestamps may mix time zones.
    fn needs_conversion(&self) -> bool {
        self.spec().is_some_and(|spec| {
            spec.data_type.is_numeric()
                || spec.order != DateOrder::Iso
                || matches!(spec.data_type, DataType::Timestamp(..))
        })
    }

    /// Whether it is compared with a standard literal of a date or time type. Its strings may
    /// spell the same value differently.
    fn is_compared_as(&self, data_type: &DataType, usage: &Usage) -> bool {
        data_type.is_temporal()
            && usage.uses(self.origin).any(|how| {
                matches!(how, Use::ComparedWithLiteral(text)
                    if literals::is_standard(text, data_type, None))
            })
    }

    /// Whether it is a partition key that keeps its type while string operations look up its
    /// spelling. Other keys are read as VARCHAR, which is cheaper to plan.
    fn has_lookup(&self, usage: &Usage) -> bool {
        self.is_padded_key()
            || self.spec().is_none() && self.is_compared_as(self.field().data_type(), usage)
    }

    /// Whether a use is only meaningful with the strings as they are written.
    fn is_string_use(&self, how: &Use) -> bool {
        match how {
            Use::String | Use::PrintedAfterRanking | Use::MergedWithString => true,
            // Next to a padded key, strings are cast to numbers, so both '1' and '01' match.
            Use::ComparedWithString => !self.is_padded_key(),
            Use::Literal(text) => {
                !self.is_padded_key()
                    && !literals::is_standard(text, self.field().data_type(), self.spec())
            }
            Use::ComparedWithLiteral(_)
            | Use::Typed
            | Use::Computed
            | Use::Consumed
            | Use::Boolean
            | Use::Cast
            | Use::Ordered => false,
        }
    }

    /// Whether it is a column of the files that CREATE TABLE AS copies without using its values.
    fn is_only_stored(&self, usage: &Usage) -> bool {
        self.spec().is_some()
            && usage.stored.contains(&self.origin)
            && usage.uses(self.origin).all(|how| *how == Use::Consumed)
    }

    /// Whether it has fields that may be codes or numbers, and the statement says which: `x > 2`.
    /// JSON declares its strings, so those are cast like any others.
    fn is_used_as_number(&self, usage: &Usage) -> bool {
        let mut layouts = self.dataset.files.iter().filter_map(|file| file.layout.as_ref().ok());
        self.inference == Inference::QuotedNumbers
            && usage.has(self.origin, &Use::Typed)
            && !usage.uses(self.origin).any(|how| matches!(how, Use::ComparedWithLiteral(_)))
            && layouts.all(|layout| layout.json().is_none())
    }

    /// Whether it has the name of a VARCHAR column of the target, and is only used as a string.
    fn is_expected_string(&self, usage: &Usage) -> bool {
        matches!(&self.inference, Inference::Expected(expected) if expected.is_string())
            && !usage.has(self.origin, &Use::Typed)
            && usage.uses(self.origin).any(|how| {
                (how.is_string_operation() || matches!(how, Use::Literal(_)))
                    && self.is_string_use(how)
            })
    }

    /// The override that reads the strings.
    fn as_written(&self) -> Override {
        let inferred = self.field().data_type().clone();
        Override::AsWritten { inferred, sorts_differently: self.needs_conversion() }
    }
}

impl Inputs {
    /// None if the use of no column matters, so that such a statement is not analyzed.
    pub(super) fn new(
        statement: &SqlStatement,
        is_summary: bool,
        tables: &Registered<'_>,
        planner: &Planner<'_>,
    ) -> Option<Arc<Self>> {
        let overrides = planner.overrides.clone()?;
        let (mut sources, mut columns) = (Vec::new(), Vec::new());
        for (position, (table, source)) in tables.iter().zip(&planner.inputs.sources).enumerate() {
            let Some(dataset) = table.as_dataset().map(|table| table.dataset()) else { continue };
            let source = OpenSource {
                position,
                locations: source.locations.as_slice().into(),
                has_options: has_options(&source.options),
                dataset: Arc::clone(dataset),
            };
            let count = dataset.columns.len() + dataset.partitions.fields.len();
            columns.extend((0..count).filter_map(|column| {
                let known = overrides.get(position, dataset.schema.field(column).name());
                let inference = inference_of(dataset, column, known, &planner.expected_columns)?;
                Some(InferredColumn::new(&source, column, inference))
            }));
            sources.push(source);
        }
        let may_type_fields =
            sources.iter().any(|source| !text_fields::find_fields(&source.dataset).is_empty())
                && (planner.has_target
                    || declares_columns(statement)
                    || may_compare_columns(statement));
        let has_notes = planner.executor.notes.has_column_notes();
        (!columns.is_empty() || may_type_fields || has_notes).then(|| {
            Arc::new(Inputs {
                statement: statement.clone(),
                is_summary,
                sources,
                columns,
                overrides,
                may_type_fields,
                usage: OnceLock::new(),
                field_casts: OnceLock::new(),
            })
        })
    }

    fn tracing<'a>(&self, traced: &'a BTreeSet<Origin>, changes_rows: bool) -> Tracing<'a> {
        // SUMMARIZE itself casts the minimum and the maximum of each column to VARCHAR.
        Tracing { traced, stops_at_aggregates: self.is_summary, ignores_order: changes_rows }
    }

    /// Analyzes the plan of the statement, adds and hides notes, and returns the plan to run.
    pub(super) fn review(
        &self,
        plan: LogicalPlan,
        mut string_requests: Vec<TypeRequest>,
        writes: &Writes,
        planner: &Planner<'_>,
    ) -> Planning<LogicalPlan> {
        // DESCRIBE is about all columns, and its plan does not contain the query.
        if matches!(plan, LogicalPlan::DescribeTable(_)) {
            return Ok(plan);
        }
        let traced: BTreeSet<Origin> = self.columns.iter().map(|column| column.origin).collect();
        let mut usage = Usage::analyze(
            Some(&plan),
            &writes.queries,
            self.tracing(&traced, writes.changes_rows),
        );
        let has_own_target = declares_columns(&self.statement);
        if has_own_target {
            usage.stored.clear();
        }
        let respelled = key_spellings::restore_spellings(&plan, &self.columns, &usage)?;
        let mut changes = Vec::new();
        for column in &self.columns {
            changes.extend(Self::check_string_uses(column, &usage, respelled.is_some()));
            if column.is_used_as_number(&usage) {
                changes.extend(column.read_as(&DataType::Float64));
            } else if column.inference == Inference::NoValues
                && usage.has(column.origin, &Use::Boolean)
            {
                changes.extend(column.read_as(&DataType::Boolean));
            } else if column.is_expected_string(&usage) {
                changes.extend(column.read_as(&DataType::Utf8View));
            }
        }
        if !changes.is_empty() {
            return Err(Unplanned::Needs(Need::Types(changes)));
        }
        string_requests.retain(|request| {
            respelled.is_none() || !self.columns[request.column].has_lookup(&usage)
        });
        if let Some(unplanned) = self.resolve_requests(&string_requests) {
            return Err(unplanned);
        }
        if self.may_type_fields {
            let declared = has_own_target.then(|| AssignedQuery::from_statement(&plan)).flatten();
            let queries =
                if declared.is_some() { declared.as_slice() } else { writes.queries.as_slice() };
            let changes = self.type_fields(&plan, queries, writes.changes_rows)?;
            if !changes.is_empty() {
                return Err(Unplanned::Needs(Need::Types(changes)));
            }
        }
        for OpenSource { dataset, .. } in &self.sources {
            let used = usage.used.iter().filter(|origin| origin.dataset == dataset.id);
            let fields = used.map(|origin| dataset.schema.field(origin.column));
            dataset.notes.use_columns(fields.map(|field| field.name().as_str()));
        }
        // Finding a stray value reads files.
        let _paused = planner.executor.timer.pause();
        for column in &self.columns {
            explain::report_order(column, &usage);
            explain::report_stored(column, &usage);
        }
        self.usage.get_or_init(|| usage);
        Ok(respelled.unwrap_or(plan))
    }

    /// Asks for the strings of a converted column if the statement needs them, or says why not.
    fn check_string_uses(
        column: &InferredColumn,
        usage: &Usage,
        is_respelled: bool,
    ) -> Option<TypeChange> {
        let Inference::Converted { is_final } = column.inference else { return None };
        let is_served =
            |how: &Use| how.is_string_operation() && is_respelled && column.has_lookup(usage);
        let uses = usage.uses(column.origin);
        let uses: Vec<&Use> =
            uses.filter(|how| column.is_string_use(how) && !is_served(how)).collect();
        if uses.is_empty() {
            // Later statements may use the column as a string, and could not get it as written.
            let is_inferred = column.spec().is_some_and(|spec| spec.guessed);
            let keeps_strings = !is_final && is_inferred && column.is_only_stored(usage);
            return keeps_strings.then(|| column.change_to(column.as_written()));
        }
        // With strings, `price > 5` would fail, and `day > '2024-02-01'` and
        // `max(price)::VARCHAR` would be wrong.
        let needs_values = column.needs_conversion()
            && (usage.has(column.origin, &Use::Typed)
                || uses == [&Use::PrintedAfterRanking]
                || column.is_compared_as(column.field().data_type(), usage))
            && uses.iter().all(|how| how.is_string_operation());
        if is_final || needs_values {
            explain::report_both_ways(column);
            return None;
        }
        Some(column.change_to(column.as_written()))
    }
}

/// Whether a source has options that decide which rows and values it has.
pub(crate) fn has_options(options: &ReadOptions) -> bool {
    options.format.csv != CsvOptions::default()
        || options.format.excel != ExcelOptions::default()
        || !options.types.is_empty()
        || !options.types_in_order.is_empty()
}

fn declares_columns(statement: &SqlStatement) -> bool {
    matches!(statement, SqlStatement::CreateTable(table) if !table.columns.is_empty())
}

fn inference_of(
    dataset: &Dataset,
    column: usize,
    known: Option<Override>,
    expected_columns: &[Field],
) -> Option<Inference> {
    let converted = |is_final| Some(Inference::Converted { is_final });
    let source_field = dataset.schema.field(column);
    let is_namesake = |field: &&Field| field.name().eq_ignore_ascii_case(source_field.name());
    let expected = expected_columns.iter().find(is_namesake).map(|it| viewed(it.data_type()));
    let expected = expected.filter(|expected| {
        expected != source_field.data_type()
            && !expected.is_nested()
            && !expected.is_null()
            && text_fields::is_inferred(dataset, column)
    });
    match (known, dataset.columns.get(column)) {
        (Some(Override::AsWritten { inferred, sorts_differently }), _) => {
            Some(Inference::AsWritten { inferred, sorts_differently })
        }
        (Some(Override::Converted), _) => converted(true),
        (Some(Override::Assumed { remaining, .. }), _) => Some(Inference::Assumed(remaining)),
        (Some(Override::Declared(_) | Override::Counterpart(_)), _) => None,
        (None, Some(spec)) if spec.is_converted => converted(false),
        (None, None) if dataset.partitions.is_converted(source_field.name()) => converted(false),
        (None, Some(spec)) if spec.has_no_values => Some(Inference::NoValues),
        (None, Some(spec)) if spec.has_quoted_numbers => Some(Inference::QuotedNumbers),
        (None, _) if expected.is_some() => expected.map(Inference::Expected),
        (None, Some(spec)) => {
            Some(Inference::MostlyTyped(spec.majority.as_ref()?.data_type.clone()))
        }
        (None, None) => {
            let alternative = dataset.partitions.alternatives.iter().find(is_namesake)?;
            Some(Inference::Assumed(vec![alternative.data_type().clone()]))
        }
    }
}
