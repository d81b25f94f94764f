//! What follows from the way a statement uses its columns: their types, and the notes about them.
//!
//! ```text
//! bind with the inferred types -> the binder requests other types -> open with those, bind again
//!                              -> a field meets a typed column    -> open for that, bind again
//! ```

mod alternatives;
mod explain;
mod new_columns;
mod order;
mod overrides;
mod text_fields;

use std::collections::{BTreeSet, HashSet};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::logical_expr::{DdlStatement, Expr, LogicalPlan, cast};
use swath_common::error::Error;
use swath_dataset::Dataset;
use swath_dataset::columns::stray_value::StrayValue;
use swath_dataset::options::ReadOptions;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::excel::ExcelOptions;
use swath_formats::parquet::viewed;
use swath_plan::builders::{columns_of, projected};
use swath_plan::field_text::{find_sources, text_type};
use swath_sql::locations::fields::find_fields;
use swath_sql::survey::Survey;

use self::overrides::Override;
pub(crate) use self::overrides::{AssignedField, TypeChange, TypeOverrides};
use super::Planner;
use super::assignment::AssignedQuery;
use super::destination::Destination;
use super::lineage::{Basis, Origin, Partner, Usage, Use};
use super::needs::{Need, Planning, Unplanned};
use super::open::Registered;

/// The open tables of one attempt, and those of their columns whose use matters.
#[derive(Debug)]
pub(crate) struct Inputs {
    /// The statement before desugaring.
    /// The parts of the names in the statement, in lower case.
    mentioned: HashSet<String>,
    pub(super) is_summary: bool,
    sources: Vec<OpenSource>,
    columns: Vec<InferredColumn>,
    overrides: TypeOverrides,
    /// Whether a field of a text file may be assigned to or compared with a column of a table.
    may_type_fields: bool,
    /// Set once there is a logical plan.
    usage: OnceLock<Usage>,
    /// The fields that are cast after they are read, each with the type.
    field_casts: OnceLock<Vec<(Origin, DataType)>>,
    /// The names of the new columns of a table that are VARCHAR only for lack of values.
    untyped_columns: OnceLock<Vec<String>>,
}

/// A source of the statement that is a dataset.
#[derive(Debug, Clone)]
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
    source: OpenSource,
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
    /// Its values are converted from a notation such as `$1,200`.
    Converted,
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
        let origin = Origin { dataset: source.dataset.id, column };
        InferredColumn { source: source.clone(), origin, inference, stray_value: OnceLock::new() }
    }

    fn field(&self) -> &Field {
        self.source.dataset.schema.field(self.origin.column)
    }

    fn name(&self) -> &str {
        self.field().name()
    }

    /// None for a partition key.
    fn spec(&self) -> Option<&ColumnSpec> {
        self.source.dataset.columns.get(self.origin.column)
    }

    fn is_compared_with_literal(&self, usage: &Usage) -> bool {
        let is_literal = |it: &Partner| it.basis == Basis::Constants && it.data_type.is_string();
        usage.partners(self.origin).any(|it| is_literal(it) && it.meeting.is_comparison())
    }

    /// Whether it has fields that may be codes or numbers, and the statement says which: `x > 2`.
    /// JSON declares its strings, so those are cast like any others.
    fn is_used_as_number(&self, usage: &Usage) -> bool {
        let mut layouts =
            self.source.dataset.files.iter().filter_map(|file| file.layout.as_ref().ok());
        self.inference == Inference::QuotedNumbers
            && usage.has(self.origin, &Use::Typed)
            && !self.is_compared_with_literal(usage)
            && layouts.all(|layout| layout.json().is_none())
    }
}

impl Inputs {
    /// None if the use of no column matters, so that such a statement is not analyzed.
    pub(super) fn new(
        survey: &Survey,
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
                let inference =
                    inference_of(dataset, column, known, planner.destination.expected_columns())?;
                Some(InferredColumn::new(&source, column, inference))
            }));
            sources.push(source);
        }
        let may_type_fields =
            sources.iter().any(|source| !text_fields::find_fields(&source.dataset).is_empty())
                && (planner.destination.is_table() || survey.may_compare_columns());
        let has_notes = planner.executor.notes.has_column_notes();
        let has_orders = sources.iter().any(|source| source.dataset.has_string_orders());
        (!columns.is_empty() || may_type_fields || has_notes || has_orders).then(|| {
            Arc::new(Inputs {
                mentioned: survey.mentioned_parts(),
                is_summary,
                sources,
                columns,
                overrides,
                may_type_fields,
                usage: OnceLock::new(),
                field_casts: OnceLock::new(),
                untyped_columns: OnceLock::new(),
            })
        })
    }

    /// Analyzes the plan of the statement, adds and hides notes, and returns the plan to run.
    pub(super) fn review(
        &self,
        mut plan: LogicalPlan,
        writes: &[AssignedQuery],
        planner: &Planner<'_>,
    ) -> Planning<LogicalPlan> {
        // DESCRIBE is about all columns, and its plan does not contain the query.
        if matches!(plan, LogicalPlan::DescribeTable(_)) {
            return Ok(plan);
        }
        let traced: BTreeSet<Origin> = self.columns.iter().map(|column| column.origin).collect();
        let usage = Usage::analyze(Some(&plan), writes, &traced);
        let is_boolean = |it: &Partner| it.data_type == DataType::Boolean && !it.is_traced;
        let mut changes = Vec::new();
        for column in &self.columns {
            if column.is_used_as_number(&usage) {
                changes.extend(column.read_as(&DataType::Float64));
            } else if column.inference == Inference::NoValues
                && usage.partners(column.origin).any(is_boolean)
            {
                changes.extend(column.read_as(&DataType::Boolean));
            }
        }
        if changes.is_empty() && self.may_type_fields {
            changes = self.type_fields(&plan, writes);
        }
        if !changes.is_empty() {
            return Err(Unplanned::Needs(Need::Types(changes)));
        }
        if let LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(new)) = &mut plan {
            new.input = Arc::new(self.define_columns(&new.input, &[])?);
        } else if matches!(planner.destination, Destination::NewTable) {
            plan = self.define_columns(&plan, &[])?;
        } else if let ([query], Some(_)) = (writes, planner.destination.as_load()) {
            plan = self.define_columns(&plan, &query.targets)?;
            // The writer of a load converts its columns after the plan has run.
            plan = cast_to_text(&plan, |idx, value| {
                query.targets[idx].as_ref().is_some_and(|it| it.data_type.is_string())
                    && find_fields(&find_sources(value, &[&plan], &[]))
                        .iter()
                        .any(|it| it.has_text())
            })?;
        }
        for OpenSource { dataset, .. } in &self.sources {
            let used = usage.used.iter().filter(|origin| origin.dataset == dataset.id);
            let fields = used.map(|origin| dataset.schema.field(origin.column));
            dataset.notes.use_columns(fields.map(|field| field.name().as_str()));
        }
        // Finding a stray value reads files.
        let _paused = planner.executor.timer.pause();
        self.check_order(&plan, &usage)?;
        for query in writes {
            self.check_order(&query.plan, &usage)?;
        }
        self.usage.get_or_init(|| usage);
        Ok(plan)
    }
}

/// Replaces some columns of a query by their text.
fn cast_to_text(
    rows: &LogicalPlan,
    mut is_chosen: impl FnMut(usize, &Expr) -> bool,
) -> Planning<LogicalPlan> {
    let mut items = columns_of(rows.schema());
    for (idx, (table, field)) in rows.schema().iter().enumerate() {
        if !field.data_type().is_string() && is_chosen(idx, &items[idx]) {
            let text = cast(items[idx].clone(), text_type(field.data_type()));
            items[idx] = text.alias_qualified(table.cloned(), field.name());
        }
    }
    let is_same = items.iter().all(|item| item.try_as_col().is_some());
    Ok(if is_same { rows.clone() } else { projected(rows.clone(), items)? })
}

/// Whether a source has options that decide which rows and values it has.
pub(crate) fn has_options(options: &ReadOptions) -> bool {
    options.format.csv != CsvOptions::default()
        || options.format.excel != ExcelOptions::default()
        || !options.types.is_empty()
        || !options.renames.is_empty()
        || !options.types_in_order.is_empty()
}

fn inference_of(
    dataset: &Dataset,
    column: usize,
    known: Option<Override>,
    expected_columns: &[Field],
) -> Option<Inference> {
    let source_field = dataset.schema.field(column);
    let is_namesake = |field: &&Field| field.name().eq_ignore_ascii_case(source_field.name());
    let expected = expected_columns.iter().find(is_namesake).map(|it| viewed(it.data_type()));
    let expected = expected.filter(|expected| {
        expected != source_field.data_type()
            && !expected.is_nested()
            && !expected.is_string()
            && !expected.is_null()
            && text_fields::is_inferred(dataset, column)
    });
    match (known, dataset.columns.get(column)) {
        (Some(Override::Assumed { remaining, .. }), _) => Some(Inference::Assumed(remaining)),
        (Some(_), _) => None,
        (None, _) if dataset.is_converted(column) => Some(Inference::Converted),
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
