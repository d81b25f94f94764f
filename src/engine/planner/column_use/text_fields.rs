//! Fields of text files take the type of the column that they are assigned to or compared with.
//!
//! This applies to the columns of CSV, JSON and spreadsheets, and to partition keys, whose type is
//! only inferred. A field keeps its type where the other would change what the rest of the
//! statement computes. A VARCHAR column then gets its text. For another, its values are cast, and
//! the assignment refuses those that the cast would change.
//!
//! Invariant: no field is rounded to the column that stores it.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::LogicalPlan;
use swath_common::values::rounding::{exceeds_double, may_round};
use swath_dataset::Dataset;
use swath_formats::csv::reject::OnError;
use swath_plan::field_text::find_blob_parts;

use super::overrides::{AssignedField, Override};
use super::{Inference, InferredColumn, Inputs, OpenSource, TypeChange};
use crate::planner::assignment::{AssignedQuery, Conversion, Target};
use crate::planner::lineage::{Basis, Meeting, Origin, Partner, Usage, Use};

/// The positions of the columns of a dataset that are parsed from text.
pub(super) fn find_fields(dataset: &Dataset) -> std::ops::Range<usize> {
    let mut layouts = dataset.files.iter().filter_map(|file| file.layout.as_ref().ok());
    let has_text = layouts.any(|layout| !layout.format.capabilities().is_typed);
    let count = dataset.columns.len();
    (if has_text { 0 } else { count })..count + dataset.partitions.fields.len()
}

/// Whether the type of a column is inferred from text, and not given by an option or a typed file.
pub(super) fn is_inferred(dataset: &Dataset, column: usize) -> bool {
    let name = dataset.schema.field(column).name().to_lowercase();
    dataset.columns.get(column).is_none_or(|spec| spec.guessed)
        && !dataset.options.types.contains_key(&name)
        && !dataset.options.format.csv.all_varchar
}

/// A field, with everything that a statement does with it.
struct FieldUse<'a> {
    column: InferredColumn,
    known: Option<Override>,
    usage: &'a Usage,
    /// Those that can decide its type. The items of lists and structs keep their inferred types.
    targets: Vec<Target>,
    /// Whether each of its values reaches the targets.
    is_always_assigned: bool,
}

impl Inputs {
    /// The changes that give the fields the types of their counterparts. `queries` stand for `plan`
    /// if there are any.
    pub(super) fn type_fields(
        &self,
        plan: &LogicalPlan,
        queries: &[AssignedQuery],
    ) -> Vec<TypeChange> {
        let origins = |source: &OpenSource| {
            let dataset = source.dataset.id;
            find_fields(&source.dataset).map(move |column| Origin { dataset, column })
        };
        let traced: BTreeSet<Origin> = self.sources.iter().flat_map(origins).collect();
        let plan = queries.is_empty().then_some(plan);
        let usage = Usage::analyze(plan, queries, &traced);
        let (mut changes, mut casts) = (Vec::new(), Vec::new());
        for source in &self.sources {
            for origin in origins(source) {
                if usage.assignments(origin).is_empty() && usage.partners(origin).next().is_none() {
                    continue;
                }
                let field = self.describe_field(source, origin, &usage);
                field.list_assignments().for_each(|it| self.overrides.record_assignment(it));
                let overrides = field.choose_overrides();
                changes.extend(overrides.into_iter().map(|how| field.column.change_to(how)));
                casts.extend(field.cast_types().into_iter().map(|to| (origin, to)));
            }
        }
        for AssignedQuery { plan, targets } in queries {
            let types = targets.iter().map(|it| it.as_ref().map(|it| &it.data_type));
            for (scan, at, to) in find_blob_parts(plan, types) {
                let source = self.sources.iter().find(|it| it.dataset.is_read_by(&scan));
                let source = source.filter(|it| is_inferred(&it.dataset, at));
                let column = source.map(|it| InferredColumn::new(it, at, Inference::Plain));
                changes.extend(column.map(|it| it.change_to(Override::Declared(to))));
            }
        }
        self.field_casts.get_or_init(|| casts);
        changes
    }

    fn describe_field<'a>(
        &self,
        source: &OpenSource,
        origin: Origin,
        usage: &'a Usage,
    ) -> FieldUse<'a> {
        let traced = self.columns.iter().find(|column| column.origin == origin);
        let inference = traced.map_or(Inference::Plain, |column| column.inference.clone());
        let column = InferredColumn::new(source, origin.column, inference);
        let (field_type, assignments) = (column.field().data_type(), usage.assignments(origin));
        let usable = assignments.iter().filter(|it| match field_type.is_nested() {
            true => it.given == *field_type && it.target.data_type.is_string(),
            false => !it.given.is_nested() && !it.target.data_type.is_nested(),
        });
        let targets = usable.filter(|it| !it.target.data_type.is_null()).map(|it| {
            match it.target.conversion {
                // CASE may replace the values that do not fit.
                Conversion::Parse if it.is_chosen => {
                    Target { conversion: Conversion::Lossless, ..it.target.clone() }
                }
                _ => it.target.clone(),
            }
        });
        FieldUse {
            known: self.overrides.get(source.position, column.name()),
            targets: targets.collect(),
            is_always_assigned: !usage.drops_rows && !assignments.iter().any(|it| it.is_chosen),
            column,
            usage,
        }
    }
}

impl FieldUse<'_> {
    fn field_type(&self) -> &DataType {
        self.column.field().data_type()
    }

    fn has(&self, how: Use) -> bool {
        self.usage.has(self.column.origin, &how)
    }

    fn partners(&self) -> impl Iterator<Item = &Partner> {
        self.usage.partners(self.column.origin)
    }

    /// The types of the columns that it is compared with.
    fn compared_types(&self) -> impl Iterator<Item = &DataType> {
        let compared = self.partners().filter(|it| it.meeting.is_comparison());
        compared.filter(|it| it.basis != Basis::Constants).map(|it| &it.data_type)
    }

    fn is_inferred(&self) -> bool {
        is_inferred(&self.column.source.dataset, self.column.origin.column)
    }

    /// The columns that it is assigned to, as long as it has its inferred type.
    fn list_assignments(&self) -> impl Iterator<Item = AssignedField> {
        let is_open = self.known.is_none() && self.is_inferred();
        let all = if is_open { self.usage.assignments(self.column.origin) } else { &[] };
        all.iter().map(|assignment| AssignedField {
            field: self.column.name().to_string(),
            inferred: assignment.given.clone(),
            column: assignment.target.name.clone(),
            column_type: assignment.target.data_type.clone(),
        })
    }

    fn choose_overrides(&self) -> Vec<Override> {
        let is_open = self.known.is_none() && self.is_inferred();
        if is_open && let Some(decoding) = self.choose_decoding() {
            return decoding;
        }
        let meets_strings = is_open && self.meets_strings();
        if meets_strings && let Some(strings) = self.read_text() {
            return vec![strings];
        }
        let parsed = self.targets.iter().filter(|it| it.conversion == Conversion::Parse);
        if let Some(to) = parsed.map(|it| &it.data_type).min_by_key(|to| !to.is_string()) {
            let keeps_value = meets_strings && to.is_string() && self.can_have_text();
            let is_open = is_open || matches!(self.known, Some(Override::Assumed { .. }));
            return if is_open && !keeps_value { self.declare(to) } else { Vec::new() };
        }
        if is_open && let Some(target) = self.find_adopted_target() {
            return self.declare(&target.data_type);
        }
        if is_open && self.is_real() {
            return self.declare(&DataType::Float32);
        }
        Vec::from_iter(self.find_counterpart().map(Override::Counterpart))
    }

    /// Has the reader parse it as the type of a column.
    fn declare(&self, data_type: &DataType) -> Vec<Override> {
        let is_exact = data_type.is_floating() && !self.targets.is_empty();
        let declared = Override::Declared(data_type.clone());
        [declared].into_iter().chain(is_exact.then_some(Override::Exact)).collect()
    }

    /// Has the reader decode it, if it is assigned to a column with BLOB or JSON values.
    fn choose_decoding(&self) -> Option<Vec<Override>> {
        let InferredColumn { source, origin, .. } = &self.column;
        let all = self.usage.assignments(*origin);
        let to = &all.iter().find(|it| it.given == *self.field_type())?.target;
        let is_same = all.iter().all(|it| {
            it.target.data_type == to.data_type && it.target.logical_type == to.logical_type
        });
        // An operation on a string would see its quotes.
        let is_copied = !self.has(Use::Consumed) && self.partners().next().is_none();
        let json = to.logical_type.as_ref().filter(|it| it.has_json() && is_copied);
        let found = source.dataset.find_decoding_type(origin.column, &to.data_type, json.is_some());
        let logical = json.map(|it| Override::Logical(it.without_variants()));
        is_same.then_some([Override::Declared(found?)].into_iter().chain(logical).collect())
    }

    fn can_have_text(&self) -> bool {
        !self.field_type().is_string() && !self.field_type().is_nested()
    }

    /// Whether it is assigned to, tested for equality with or merged with a column of strings.
    fn meets_strings(&self) -> bool {
        let field_type = self.field_type();
        let is_converted = self.column.inference == Inference::Converted;
        let needs_text = |it: &Partner| match it.meeting {
            Meeting::Equality | Meeting::Difference => {
                it.basis == Basis::DeclaredStrings || field_type.is_integer() || is_converted
            }
            Meeting::Merge => {
                !is_converted && !field_type.is_temporal() && !field_type.is_integer()
            }
            Meeting::Range | Meeting::Choice => false,
        };
        let is_string = |it: &&Partner| it.data_type.is_string() && it.basis > Basis::Columns;
        self.targets.iter().any(|it| it.data_type.is_string())
            || self.can_have_text() && self.partners().filter(is_string).any(needs_text)
    }

    /// Asks for its text. If nothing needs its value, it is not parsed, so that the inferred type
    /// causes no note and rejects no row.
    fn read_text(&self) -> Option<Override> {
        let (dataset, origin) = (&self.column.source.dataset, &self.column.origin);
        let is_text_only = self.targets.iter().all(|it| it.data_type.is_string())
            && self.usage.uses(*origin).all(|how| *how == Use::Consumed)
            && match self.field_type().is_nested() {
                true => !self.has(Use::Consumed),
                false => self.field_type().is_string() || !self.usage.used.contains(origin),
            };
        let has_effect = self.field_type().is_nested()
            || dataset.notes.has_column_notes()
            || self.can_have_text()
                && (!self.targets.is_empty()
                    || dataset.options.format.csv.on_error != OnError::Error);
        if is_text_only && has_effect {
            return Some(Override::Declared(DataType::Utf8View));
        }
        let is_new = !dataset.options.string_fields.contains(&self.column.name().to_lowercase());
        (is_new && self.can_have_text()).then_some(Override::WithText)
    }

    /// The target whose type the reader can produce without changing anything else in the
    /// statement.
    fn find_adopted_target(&self) -> Option<&Target> {
        let (field_type, target) = (self.field_type(), self.targets.first()?);
        let to = &target.data_type;
        let is_number = to.is_signed_integer()
            || matches!(to, DataType::Float32 | DataType::Float64 | DataType::Decimal128(_, 0..));
        let is_parsed = is_number
            || matches!(
                to,
                DataType::Boolean
                    | DataType::Date32
                    | DataType::Time64(_)
                    | DataType::Timestamp(..)
            );
        // A long stream cannot be searched later for the position of a value that does not fit.
        let is_stream = self.column.source.dataset.files.iter().any(|file| file.source.is_stream());
        let is_useful = if field_type.is_string() {
            is_parsed
        } else {
            let is_converted = field_type.is_numeric() && is_number && field_type != to;
            is_converted && (to.is_floating() || may_round(field_type, to) || is_stream)
        };
        let is_alike = |it: &Partner| {
            it.data_type == *to
                && it.basis != Basis::Constants
                && !it.is_traced
                && (it.meeting != Meeting::Equality || to.is_floating())
        };
        let mut uses = self.usage.uses(self.column.origin);
        let is_only_use = uses.all(|how| *how == Use::Typed)
            && self.partners().all(is_alike)
            && self
                .targets
                .iter()
                .all(|it| it.conversion == Conversion::Cast && it.data_type == *to)
            && self.targets.len() == self.usage.assignments(self.column.origin).len();
        // A value that does not fit must not fail the scan if its row is dropped.
        let is_safe = is_only_use && self.is_always_assigned;
        (self.column.spec().is_some() && is_useful && is_safe).then_some(target)
    }

    /// Whether it only meets REAL columns. The DOUBLE 0.1 is not equal to the REAL 0.1.
    fn is_real(&self) -> bool {
        let mut others = self.compared_types().chain(self.targets.iter().map(|it| &it.data_type));
        self.column.spec().is_some_and(|spec| spec.data_type == DataType::Float64)
            && others.next() == Some(&DataType::Float32)
            && others.all(|it| *it == DataType::Float32)
            && self.partners().all(|it| it.data_type == DataType::Float32)
            && !self.has(Use::Consumed)
    }

    /// The DECIMAL that has digits of the field which DOUBLE would lose, unless the reader already
    /// knows it.
    fn find_counterpart(&self) -> Option<DataType> {
        let counterparts = &self.column.source.dataset.options.counterparts;
        if self.column.spec().is_none_or(|spec| spec.data_type != DataType::Float64)
            || !self.is_inferred()
            || counterparts.contains_key(&self.column.name().to_lowercase())
        {
            return None;
        }
        let mut assigned = self.targets.iter().map(|it| &it.data_type);
        match assigned.find(|it| exceeds_double(it)) {
            Some(assigned) => Some(assigned.clone()),
            None if self.has(Use::Computed) => None,
            None => self.compared_types().find(|it| exceeds_double(it)).cloned(),
        }
    }

    /// The types that its values are cast to after they are read, which may fail. A string type may
    /// be that of an ENUM.
    fn cast_types(&self) -> BTreeSet<DataType> {
        let compared = self.compared_types().filter(|_| self.field_type().is_string());
        let assignments = self.usage.assignments(self.column.origin).iter();
        let types = assignments.map(|it| &it.target.data_type).chain(compared);
        types.filter(|to| *to != self.field_type() || to.is_string()).cloned().collect()
    }
}
