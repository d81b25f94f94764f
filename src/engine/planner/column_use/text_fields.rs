//! Fields of text files take the type of the column that they are assigned to or compared with.
//!
//! This applies to the columns of CSV, JSON and spreadsheets, and to partition keys, whose type is
//! only inferred. A field has one type in a statement, so it keeps the inferred one where the other
//! would change what the rest of the statement computes. Its values are then cast, and the reader
//! still reports those that the cast rounds.
//!
//! Invariant: no field is rounded because of a comparison alone, or before it is matched with `=`.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::Result;
use swath_common::values::parse::DateOrder;
use swath_common::values::rounding::{exceeds_double, may_round};
use swath_dataset::Dataset;
use swath_dataset::options::Counterpart;
use swath_formats::InputFormat;

use super::overrides::Override;
use super::{Inference, InferredColumn, Inputs, OpenSource, TypeChange, explain};
use crate::planner::assignment::{AssignedQuery, Conversion, Target};
use crate::planner::lineage::{Basis, Meeting, Origin, Partner, Usage, Use};

/// The positions of the columns of a dataset that are parsed from text.
pub(super) fn find_fields(dataset: &Dataset) -> std::ops::Range<usize> {
    let mut layouts = dataset.files.iter().filter_map(|file| file.layout.as_ref().ok());
    let has_text = layouts.any(|layout| {
        matches!(layout.format, InputFormat::Csv | InputFormat::Json | InputFormat::Excel)
    });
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
        changes_rows: bool,
    ) -> Result<Vec<TypeChange>> {
        let origins = |source: &OpenSource| {
            let dataset = source.dataset.id;
            find_fields(&source.dataset).map(move |column| Origin { dataset, column })
        };
        let traced: BTreeSet<Origin> = self.sources.iter().flat_map(origins).collect();
        let plan = queries.is_empty().then_some(plan);
        let usage = Usage::analyze(plan, queries, self.tracing(&traced, changes_rows));
        let (mut changes, mut casts) = (Vec::new(), Vec::new());
        for source in &self.sources {
            for origin in origins(source) {
                if usage.assignments(origin).is_empty() && usage.partners(origin).next().is_none() {
                    continue;
                }
                let field = self.describe_field(source, origin, &usage);
                let overrides = field.choose_overrides(changes_rows)?;
                changes.extend(overrides.into_iter().map(|how| field.column.change_to(how)));
                casts.extend(field.cast_types().into_iter().map(|to| (origin, to)));
            }
        }
        self.field_casts.get_or_init(|| casts);
        Ok(changes)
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
                    Target::new(&it.target.data_type, Conversion::Lossless)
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
        is_inferred(&self.column.dataset, self.column.origin.column)
    }

    fn choose_overrides(&self, changes_rows: bool) -> Result<Vec<Override>> {
        let parsed = self.targets.iter().filter(|it| it.conversion == Conversion::Parse);
        if let Some(target) = parsed.min_by_key(|it| !it.data_type.is_string()) {
            let is_open = match self.known {
                Some(Override::Declared(_)) => false,
                Some(_) => true,
                None => self.is_inferred(),
            };
            let declared = is_open.then(|| Override::Declared(target.data_type.clone()));
            return Ok(Vec::from_iter(declared));
        }
        if self.known.is_none() && self.is_inferred() {
            if let Some(strings) = self.read_as_strings(changes_rows)? {
                return Ok(vec![strings]);
            }
            if let Some(target) = self.find_adopted_target() {
                let data_type = target.data_type.clone();
                let counterpart = Counterpart { data_type: data_type.clone(), is_assigned: true };
                let rounding = data_type.is_numeric().then_some(Override::Counterpart(counterpart));
                return Ok([Override::Declared(data_type)].into_iter().chain(rounding).collect());
            }
            if let Some(data_type) = self.find_adopted_reading() {
                return Ok(vec![Override::Declared(data_type)]);
            }
        }
        Ok(Vec::from_iter(self.find_counterpart().map(Override::Counterpart)))
    }

    /// Reads the field as written if it meets a VARCHAR column, or says why it cannot be.
    fn read_as_strings(&self, changes_rows: bool) -> Result<Option<Override>> {
        let (field_type, column) = (self.field_type(), &self.column);
        let is_assigned = self.targets.iter().any(|it| it.data_type.is_string());
        if field_type.is_string() {
            // Notes on why it is VARCHAR would be about a guess that no longer matters.
            let is_settled = is_assigned
                && column.dataset.notes.has_column_notes()
                && self.usage.uses(column.origin).all(|how| {
                    matches!(how, Use::MergedWithString | Use::ComparedWithString | Use::Consumed)
                })
                && self.targets.iter().all(|it| it.data_type.is_string());
            return Ok(is_settled.then_some(Override::Declared(DataType::Utf8View)));
        }
        // Any use as a string decides about a converted column.
        if matches!(column.inference, Inference::Converted { .. }) {
            return Ok(None);
        }
        let strings =
            || self.partners().filter(|it| it.data_type.is_string() && !field_type.is_nested());
        let is_compared = strings().any(|it| match it.basis {
            Basis::DeclaredStrings => it.meeting.is_comparison(),
            Basis::InferredStrings => {
                field_type.is_integer()
                    && matches!(it.meeting, Meeting::Equality | Meeting::Difference)
            }
            _ => false,
        });
        let is_merged = !field_type.is_temporal()
            && !field_type.is_integer()
            && strings().any(|it| it.meeting == Meeting::Merge && it.basis > Basis::Columns);
        if !is_compared && !is_assigned && !is_merged {
            return Ok(None);
        }
        // A cast of the strings gives the same integers and dates, and the reverse.
        let is_canonical = field_type.is_integer()
            || *field_type == DataType::Date32
                && column.spec().is_none_or(|it| it.order == DateOrder::Iso);
        // Another field of this type is read as strings too, once this one is.
        let follows = |it: &Partner| it.is_traced && it.meeting != Meeting::Range;
        let meets_values = self.has(Use::Cast)
            || self.partners().any(|it| !it.data_type.is_string() && !follows(it))
            || self.targets.iter().any(|it| !it.data_type.is_string());
        let needs_values = self.has(Use::Computed)
            || column.is_compared_as(field_type, self.usage)
            || match (is_canonical, is_compared) {
                (true, true) => false,
                (true, false) => meets_values || self.has(Use::Ordered),
                (false, _) => meets_values,
            };
        if !needs_values {
            return Ok(Some(column.as_written()));
        }
        if is_compared && field_type.is_numeric() {
            explain::report_compared_as_number(column, changes_rows)?;
        } else if !is_canonical && (is_assigned || is_merged) {
            explain::report_both_ways(column);
        }
        Ok(None)
    }

    /// The target whose type the reader can produce without changing anything else in the
    /// statement.
    fn find_adopted_target(&self) -> Option<&Target> {
        let (field_type, target) = (self.field_type(), self.targets.first()?);
        let to = &target.data_type;
        let is_number = to.is_signed_integer()
            || matches!(to, DataType::Float32 | DataType::Float64 | DataType::Decimal128(_, 0..));
        let is_parsed = is_number
            || matches!(to, DataType::Boolean | DataType::Date32 | DataType::Timestamp(..))
            || *to == DataType::Time64(TimeUnit::Nanosecond);
        // A value that does not fit must not fail the scan if its row is dropped. A long stream
        // cannot be searched for it later.
        let is_stream = self.column.dataset.files.iter().any(|file| file.source.is_stream());
        let is_useful = match field_type.is_string() {
            true => is_parsed && self.is_always_assigned,
            false => {
                field_type.is_numeric()
                    && is_number
                    && (may_round(field_type, to)
                        || field_type != to && is_stream && self.is_always_assigned)
            }
        };
        let is_alike = |it: &Partner| {
            it.data_type == *to
                && it.basis != Basis::Constants
                && !it.is_traced
                && (it.meeting != Meeting::Equality || to.is_floating())
        };
        let mut uses = self.usage.uses(self.column.origin);
        let is_only_use = uses.all(|how| matches!(how, Use::Typed | Use::Boolean))
            && self.partners().all(is_alike)
            && self
                .targets
                .iter()
                .all(|it| it.conversion == Conversion::Cast && it.data_type == *to)
            && self.targets.len() == self.usage.assignments(self.column.origin).len();
        (self.column.spec().is_some() && is_useful && is_only_use).then_some(target)
    }

    /// A type with which the field means what it would in its counterpart, where inference differs.
    fn find_adopted_reading(&self) -> Option<DataType> {
        let (field_type, spec) = (self.field_type(), self.column.spec()?);
        let mut others = self.compared_types().chain(self.targets.iter().map(|it| &it.data_type));
        if spec.conversion.assumes_utc {
            // With a declared type, a timestamp without an offset is in the session time zone.
            let is_zoned = others.any(|it| matches!(it, DataType::Timestamp(_, Some(_))));
            return is_zoned.then(|| field_type.clone());
        }
        // The DOUBLE 0.1 is not equal to the REAL 0.1.
        let is_real = *field_type == DataType::Float64
            && others.next() == Some(&DataType::Float32)
            && others.all(|it| *it == DataType::Float32)
            && self.partners().all(|it| it.data_type == DataType::Float32)
            && !self.has(Use::Consumed);
        is_real.then_some(DataType::Float32)
    }

    /// The column that the field would lose digits to, unless the reader already knows it.
    fn find_counterpart(&self) -> Option<Counterpart> {
        let (field_type, name) = (self.field_type(), self.column.name().to_lowercase());
        if self.column.spec().is_none()
            || self.column.dataset.options.counterparts.contains_key(&name)
        {
            return None;
        }
        let cast = self.targets.iter().filter(|it| it.conversion == Conversion::Cast);
        let rounding = cast.map(|it| &it.data_type).filter(|to| may_round(field_type, to));
        if let Some(to) =
            rounding.reduce(|one, other| if may_round(one, other) { other } else { one })
        {
            return Some(Counterpart { data_type: to.clone(), is_assigned: true });
        }
        let compared = self.compared_types().find(|it| exceeds_double(it))?;
        (*field_type == DataType::Float64 && self.is_inferred() && !self.has(Use::Computed))
            .then(|| Counterpart { data_type: compared.clone(), is_assigned: false })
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
