//! Notes on how the values of a column are written: what was converted, and what stays VARCHAR
//! or in doubt because it has two readings. Each note is shown only to statements that use its
//! column.

use datafusion::arrow::datatypes::DataType;
use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind, NoteTag, Notes};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::parse::Notation;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::text::type_inference::{Ambiguity, Decision, Evidence, SpellingRisk};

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

    /// Reports what had to be assumed to read dates and timestamps.
    pub(super) fn report_date_assumptions(&self, spec: &ColumnSpec) {
        if let Some(first) = spec.order.first()
            && self.evidence.date_separator() == Some('.')
        {
            let message =
                format!("is read with the {first} first, as is usual for dates with periods");
            self.add(NoteKind::DateOrder, Some(NoteTag::Routine), &message);
        }
        if spec.order.has_two_digit_year() {
            let message = format!(
                "has two-digit years, read as 1970 to 2039; to read it as a string: {}",
                self.types_option("VARCHAR")
            );
            self.add(NoteKind::DateOrder, None, &message);
        }
        if spec.conversion.mixes_zones {
            let message = "has values with and without a time zone; those without are in the session time zone";
            self.add(NoteKind::Widened, None, message);
        }
    }

    pub(super) fn report_truncation(&self, spec: &ColumnSpec) {
        if spec.conversion.truncates_nanos && matches!(spec.data_type, DataType::Timestamp(..)) {
            let message = format!(
                "has timestamps beyond the range of nanoseconds (1677 to 2262), so its values are \
                 truncated to microseconds; to keep all digits: {}",
                self.types_option("VARCHAR")
            );
            self.add(NoteKind::Rounded, Some(NoteTag::LossyRead), &message);
        }
    }

    /// Adds a doubt on what the fields of the column mean in a file.
    #[track_caller]
    fn add_doubt(&self, kind: NoteKind, doubt: Doubt, file: &str, predicate: &str) {
        let note = FileNote::doubting(kind, doubt, format!("`{}` {predicate}", self.name));
        self.notes.add_file_note(&note.named(file).about([self.name]));
    }

    /// Records the doubt that `1.299` may mean 1299, if it is read as a fraction.
    pub(super) fn report_thousands_periods(&self, spec: &ColumnSpec, file: &str, suits: Suits) {
        if spec.data_type.is_numeric()
            && spec.conversion.number.is_none()
            && self.evidence.may_have_thousands_periods()
            && let Some(example) = self.evidence.number_example()
        {
            let message = format!(
                "has numbers such as {}, whose period can separate thousands or decimals",
                quote_literal(example)
            );
            let doubt = Doubt::new(Doubted::Notation)
                .with_options("for thousands", &[("decimal", "','"), ("thousands", "'.'")], suits)
                .with_options("for decimals", &[("thousands", "','")], suits);
            self.add_doubt(NoteKind::Dialect, doubt, file, &message);
        }
    }

    /// Records the doubt on dates in `file` that are read like those of another writer. Each of the
    /// `formats` has the options for one order.
    pub(super) fn report_borrowed_order(&self, file: &str, sibling: &str, formats: &[String]) {
        let message = format!(
            "has dates that fit either order of day and month, and {sibling}, which shows an \
             order, has another delimiter"
        );
        let doubt = formats.iter().fold(Doubt::new(Doubted::Notation), |doubt, options| {
            doubt.with_advice(format!("read this file separately, with {options}"))
        });
        self.add_doubt(NoteKind::DateOrder, doubt, file, &message);
    }

    /// Reports what reading quoted values as numbers loses, or would lose.
    pub(super) fn report_spellings(&self, spec: &ColumnSpec) {
        let cause = match self.evidence.spelling_risk() {
            None => return self.report_equal_fractions(spec),
            Some(SpellingRisk::LostSpelling(example)) => {
                let message = format!(
                    "has quoted values such as {} and is read as {}, which does not keep their \
                     spelling; to keep it: {}",
                    quote_literal(example),
                    sql_type_name(&spec.data_type),
                    self.types_option("VARCHAR")
                );
                return self.add(NoteKind::Dialect, Some(NoteTag::Routine), &message);
            }
            Some(SpellingRisk::Collision(first, second)) => {
                format!("{} and {} are", quote_literal(first), quote_literal(second))
            }
            Some(SpellingRisk::LikelyCollision(example)) => {
                format!("the quoted value {} and another one may be", quote_literal(example))
            }
        };
        let message = format!(
            "is read as VARCHAR because {cause} different as strings but equal as numbers; to \
             read it as numbers: {}",
            self.types_option("DOUBLE")
        );
        self.add(NoteKind::Dialect, Some(NoteTag::ReadAsString), &message);
    }

    /// Reports that `3.1` and `3.10` become one value, which is a remark among amounts.
    fn report_equal_fractions(&self, spec: &ColumnSpec) {
        let found = self.evidence.equal_fractions().filter(|_| spec.data_type.is_numeric());
        let Some(([first, second], may_be_codes)) = found else { return };
        let message = format!(
            "is read as {}, in which '{first}' and '{second}' are equal; to keep them \
             apart: {}",
            sql_type_name(&spec.data_type),
            self.types_option("VARCHAR")
        );
        self.add(NoteKind::Dialect, (!may_be_codes).then_some(NoteTag::Routine), &message);
    }

    /// Reports that quoted values become equal in the numeric type that the statement needs.
    pub(super) fn report_merged_spellings(&self, data_type: &DataType) {
        let effect = match self.evidence.spelling_risk() {
            Some(SpellingRisk::Collision(first, second)) => {
                format!("{} and {} are equal", quote_literal(first), quote_literal(second))
            }
            Some(SpellingRisk::LikelyCollision(example)) => {
                format!("{} may equal a value with another spelling", quote_literal(example))
            }
            Some(SpellingRisk::LostSpelling(_)) | None => return,
        };
        let message = format!("is read as {}, in which {effect}", sql_type_name(data_type));
        self.add(NoteKind::Dialect, Some(NoteTag::Routine), &message);
    }

    /// Reports that values such as `="007"` lose their equals sign and their quotes.
    pub(super) fn report_text_formulas(&self, spec: &ColumnSpec) {
        if spec.conversion.text_formulas
            && let Some(example) = self.evidence.text_formula()
        {
            let message = format!(
                "has spreadsheet formulas such as {}, which are read as the strings in them; to \
                 read them as written: all_varchar => true",
                quote_literal(example)
            );
            self.add(NoteKind::Dialect, Some(NoteTag::Routine), &message);
        }
    }

    /// Names the cause and the option where the values of the column have two readings.
    pub(super) fn report_ambiguity(&self, decision: &Decision, notation: &Notation) {
        if decision.ambiguous_order {
            let parts = match self.evidence.may_start_with_year() {
                true => "day, month and year",
                false => "day and month",
            };
            let message = format!(
                "contains dates whose {parts} order is ambiguous and is read as VARCHAR; to set \
                 the order: {}",
                self.evidence.date_format_options().join(" or ")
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
            Some(Ambiguity::Percent) if self.evidence.has_plain_numbers() => (
                "numbers with and without percent signs".to_string(),
                format!(
                    "if '5' and '5%' both mean 5: {}",
                    units_option(notation, &["%".to_string()])
                ),
            ),
            Some(Ambiguity::Percent) => (
                "percent signs".to_string(),
                format!(
                    "to read '5%' as 5, not 0.05: {}",
                    units_option(notation, &["%".to_string()])
                ),
            ),
            Some(Ambiguity::Currencies(units)) => (
                format!("different units, such as {},", units[..2].join(" and ")),
                format!("to drop the units without converting: {}", units_option(notation, &units)),
            ),
            Some(Ambiguity::CodeOrAmount) => (
                format!("values such as {shown}, which may be codes or amounts,"),
                format!("to read them as numbers: {}", self.types_option("DOUBLE")),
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

/// The option that strips these units as well as those that the user has listed.
fn units_option(notation: &Notation, units: &[String]) -> String {
    let all: Vec<String> =
        notation.units.iter().chain(units).map(|unit| quote_literal(unit)).collect();
    format!("units => [{}]", all.join(", "))
}
