//! Notes on how the values of a column are written: what was converted, and what stays VARCHAR
//! because it has two readings. Each note is shown only to statements that use its column.

use datafusion::arrow::datatypes::DataType;

use crate::common::notes::{FileNote, NoteKind, NoteTag, Notes};
use crate::common::sql_type::sql_type_name;
use crate::common::units::quote_literal;
use crate::formats::csv::decode::ColumnSpec;
use crate::formats::text::type_inference::{Ambiguity, Decision, Evidence};

/// Adds notes about one column.
pub(super) struct ColumnNotes<'a> {
    pub(super) name: &'a str,
    pub(super) evidence: &'a Evidence,
    pub(super) notes: &'a Notes,
}

impl ColumnNotes<'_> {
    /// Adds a note that starts with the name of the column.
    pub(super) fn add(&self, kind: NoteKind, tag: Option<NoteTag>, predicate: &str) {
        let note = FileNote::new(kind, format!("`{}` {predicate}", self.name));
        self.notes.add_file_note(&FileNote { tag, ..note }.about([self.name]));
    }

    /// The option that gives the column a type.
    pub(super) fn types_option(&self, type_name: &str) -> String {
        format!("types => {{{}: '{type_name}'}}", quote_literal(self.name))
    }

    /// Names the notation from which the column is converted, if there is one.
    pub(super) fn report_conversion(&self, decision: &Decision, data_type: &DataType) {
        if let Some(notation) = self.evidence.describe_notation(decision) {
            let kind =
                if data_type.is_temporal() { NoteKind::DateOrder } else { NoteKind::Dialect };
            let message = format!("is read as {} with {notation}", sql_type_name(data_type));
            self.add(kind, Some(NoteTag::Routine), &message);
        }
    }

    /// Says what had to be assumed to read dates and timestamps.
    pub(super) fn report_date_assumptions(&self, spec: &ColumnSpec) {
        if let Some(first) = spec.order.first() {
            let message =
                format!("is read with the {first} first: no other order matches its dates");
            self.add(NoteKind::DateOrder, Some(NoteTag::Routine), &message);
        }
        if spec.order.is_short() {
            let message = format!(
                "has two-digit years, read as 1970 to 2039; to read it as a string: {}",
                self.types_option("VARCHAR")
            );
            self.add(NoteKind::DateOrder, None, &message);
        }
        if spec.conversion.assumes_utc {
            let message = "has values with and without a time zone; those without are taken as UTC";
            self.add(NoteKind::Widened, None, message);
        }
    }

    /// Warns that `1.299` may mean 1299, if it is read as a fraction.
    pub(super) fn report_thousands_periods(&self, spec: &ColumnSpec) {
        if spec.data_type.is_numeric()
            && spec.conversion.number.is_none()
            && self.evidence.may_have_thousands_periods()
            && let Some(example) = self.evidence.number_example()
        {
            let message = format!(
                "has three digits after every period, and {} is read as a fraction; if the period \
                 is a thousands separator: decimal => ',', thousands => '.'",
                quote_literal(example)
            );
            self.add(NoteKind::Dialect, None, &message);
        }
    }

    /// Names the cause and the option where the values of the column have two readings.
    pub(super) fn report_ambiguity(&self, decision: &Decision) {
        if decision.ambiguous_order {
            let year = if self.evidence.has_short_years() { 'y' } else { 'Y' };
            let message = format!(
                "contains dates whose day and month order is ambiguous and is read as VARCHAR; to \
                 set the order: dateformat => '%d/%m/%{year}'"
            );
            return self.add(NoteKind::DateOrder, Some(NoteTag::ReadAsString), &message);
        }
        let Some(example) = self.evidence.number_example() else { return };
        let shown = quote_literal(example);
        let (cause, cure) = match self.evidence.ambiguity() {
            None | Some(Ambiguity::Identifier) => return,
            Some(Ambiguity::Separator) => (
                format!("numbers such as {shown}, which have two readings,"),
                "if the comma separates thousands and the period decimals: thousands => ','; if \
                 it is the other way round: decimal => ','"
                    .to_string(),
            ),
            Some(Ambiguity::Percent) => (
                "percent signs".to_string(),
                "to read '5%' as 5, not 0.05: units => ['%']".to_string(),
            ),
            Some(Ambiguity::Currencies(first, second)) => (
                format!("different units, such as {first} and {second},"),
                format!("to drop the units without converting: units => ['{first}', '{second}']"),
            ),
            Some(Ambiguity::Lookalike) => (
                format!("values such as {shown}, which may be codes, lists or footnotes,"),
                format!("to read them as numbers: {}", self.types_option("DOUBLE")),
            ),
        };
        let message = format!("has {cause} and is read as VARCHAR; {cure}");
        self.add(NoteKind::Dialect, Some(NoteTag::ReadAsString), &message);
    }
}
