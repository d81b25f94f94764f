//! The type of one column across all files, and the notes that explain it.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::DataType;

use super::{TypeMismatches, format_widening_note, shown_names, widen};
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::{NoteKind, NoteTag, Notes};
use crate::common::sql_type::sql_type_name;
use crate::common::units::quote_literal;
use crate::dataset::options::ReadOptions;
use crate::formats::Found;
use crate::formats::csv::decode::{ColumnBuilder, ColumnSpec};
use crate::formats::text::parse::DateOrder;
use crate::formats::text::type_inference::{Decision, Evidence};

/// What all files together say of one column.
pub(super) struct Column {
    pub(super) name: String,
    evidence: Evidence,
    typed: Option<DataType>,
    /// Each type that some file has by itself, with the first such file.
    seen: Vec<(DataType, String)>,
    /// The same for files whose values say it.
    sniffed: Vec<(DataType, String)>,
    pub(super) file_count: usize,
}

impl Column {
    pub(super) fn new(name: String) -> Self {
        let (seen, sniffed) = (Vec::new(), Vec::new());
        Column { name, evidence: Evidence::default(), typed: None, seen, sniffed, file_count: 0 }
    }

    pub(super) fn add(&mut self, file: &str, found: &Found) -> Result<()> {
        self.file_count += 1;
        let (own_type, seen) = match found {
            Found::Typed(data_type) => {
                self.typed = Some(match self.typed.take() {
                    None => data_type.clone(),
                    Some(before) => {
                        widen(&before, data_type).ok_or_else(|| self.conflict(file, data_type))?
                    }
                });
                (data_type.clone(), &mut self.seen)
            }
            Found::Sniffed(evidence) => {
                self.evidence.merge(evidence);
                if evidence.is_empty() {
                    return Ok(());
                }
                (evidence.decide().data_type, &mut self.sniffed)
            }
        };
        if !seen.iter().any(|(seen, _)| *seen == own_type) {
            seen.push((own_type, file.to_string()));
        }
        Ok(())
    }

    fn conflict(&self, file: &str, data_type: &DataType) -> Error {
        let before = self.seen.last().map_or("another file", |(_, first)| first.as_str());
        let before_type =
            self.seen.last().map_or_else(String::new, |(seen, _)| sql_type_name(seen));
        Error::data(format!(
            "`{}` is {} here and {before_type} in {before}, which have no common type",
            self.name,
            sql_type_name(data_type)
        ))
        .with_code(ErrorCode::DatatypeMismatch)
        .at(Place::file(file))
        .hint("select fewer files, or read them separately and combine them with casts")
    }

    pub(super) fn decide(
        mut self,
        options: &ReadOptions,
        misfits: &TypeMismatches,
        notes: &Notes,
    ) -> Result<ColumnSpec> {
        let csv = &options.format.csv;
        let lower = self.name.to_lowercase();
        let mut spec = ColumnSpec::new(&self.name, DataType::Utf8View);
        spec.null_words = csv.null_words.clone().map(Into::into);
        spec.notation = csv.notation.clone();
        if let Some(data_type) = options.types.get(&lower) {
            spec.data_type = data_type.clone();
            spec.order = spec.notation.order_of(data_type);
            // A format of dates alone says nothing of times.
            let is_open = spec.order == DateOrder::Iso
                || csv.notation.timestamp_format.is_none()
                    && matches!(data_type, DataType::Timestamp(..));
            let found = self.evidence.decide();
            if is_open && data_type.is_temporal() && found.data_type.is_temporal() {
                // The type is given, and how it is written is found.
                spec.order = found.order;
            }
            return Ok(spec);
        }
        if let Some(texts) = misfits.get(&lower) {
            let before = self.evidence.decide();
            // The statement that met the value has said where it stands.
            let tag = NoteTag::TypeMismatch(lower.clone());
            if notes.tagged(&tag).is_empty() {
                notes.add(NoteKind::Widened, format_widening_note(&self.name, &texts[0]));
            }
            texts.iter().for_each(|text| self.evidence.observe(text, &spec.notation));
            let guess = ColumnSpec {
                data_type: before.data_type.clone(),
                order: before.order,
                guessed: true,
                // What was met is a value.
                null_words: Some([].into()),
                ..spec.clone()
            };
            let fits = |text: &String| {
                let mut column = ColumnBuilder::new(guess.clone());
                !text.is_empty() && column.push(text.as_bytes(), true).is_ok()
            };
            // It may have met a narrower type, in another statement.
            if self.evidence.decide() == before && !texts.iter().all(fits) {
                self.evidence.force_text();
            }
        }
        spec.guessed = self.typed.is_none();
        let decision = self.evidence.decide();
        spec.order = decision.order;
        spec.data_type = self.combined(&decision)?;
        if decision.ambiguous_order && self.typed.is_none() {
            notes.add_tagged(
                NoteKind::DateOrder,
                NoteTag::ReadAsString,
                format!(
                    "`{}` contains dates whose day and month order is ambiguous and is read as VARCHAR; to set the order: dateformat => '%d/%m/%{}'",
                    self.name,
                    if self.evidence.has_short_years() { 'y' } else { 'Y' }
                ),
            );
        }
        if let Some(first) = spec.order.first().filter(|_| spec.data_type.is_temporal()) {
            let note = format!(
                "`{}` is read with the {first} first: no other order matches its dates",
                self.name
            );
            notes.add_tagged(NoteKind::DateOrder, NoteTag::Routine, note);
        }
        if spec.order.is_short() && spec.data_type.is_temporal() {
            notes.add(
                NoteKind::DateOrder,
                format!(
                    "`{0}` has two-digit years, read as 1970 to 2039; to read it as a string: types => {{'{0}': 'VARCHAR'}}",
                    self.name
                ),
            );
        }
        let is_text = spec.data_type == DataType::Utf8View && self.typed.is_none();
        if is_text && !decision.ambiguous_order && !misfits.contains_key(&lower) {
            self.report_orders(notes);
        }
        self.report_widening(&spec.data_type, notes);
        Ok(spec)
    }

    /// What files say by themselves, joined with what values say.
    fn combined(&mut self, decision: &Decision) -> Result<DataType> {
        let Some(typed) = self.typed.clone() else { return Ok(decision.data_type.clone()) };
        let typed = &typed;
        if self.evidence.is_empty() {
            return Ok(typed.clone());
        }
        if let DataType::Decimal128(precision, scale) = typed
            && let Some(exact) = self.evidence.decimal_with(*precision, *scale)
        {
            // Text that fits the type that other files name is read as that type, not widened.
            self.sniffed.clear();
            return Ok(exact);
        }
        widen(typed, &decision.data_type).ok_or_else(|| {
            let file = self.sniffed.last().map_or("", |(_, file)| file.as_str());
            self.conflict(file, &decision.data_type)
        })
    }

    fn report_widening(&self, chosen: &DataType, notes: &Notes) {
        let all = || self.seen.iter().chain(&self.sniffed);
        // Types may differ in what SQL does not know, as in the names of items.
        let chosen_name = sql_type_name(chosen);
        let narrower = all().find(|(seen, _)| sql_type_name(seen) != chosen_name);
        let (Some((first_type, first_file)), true) = (narrower, all().count() > 1) else { return };
        let other = all().find(|(seen, _)| seen != first_type);
        let other = other.map_or_else(String::new, |(seen, file)| {
            format!(" and {} in {file}", sql_type_name(seen))
        });
        let is_long =
            |(seen, _): &(DataType, String)| matches!(seen, DataType::Int64 | DataType::UInt64);
        let loses = *chosen == DataType::Float64 && self.seen.iter().any(is_long);
        let loses = if loses { "; integers beyond 2^53 lose precision" } else { "" };
        notes.add(
            NoteKind::Widened,
            format!(
                "`{}` is {} in {first_file}{other}: read as {}{loses}",
                self.name,
                sql_type_name(first_type),
                chosen_name
            ),
        );
    }

    /// Files that write their dates in different orders.
    fn report_orders(&self, notes: &Notes) {
        let are_dates = |(seen, _): &(DataType, String)| {
            matches!(seen, DataType::Date32 | DataType::Timestamp(..))
        };
        if !self.sniffed.is_empty() && self.sniffed.iter().all(are_dates) {
            notes.add_tagged(
                NoteKind::DateOrder, NoteTag::ReadAsString,
                format!(
                    "`{}` is read as VARCHAR because the files use different date orders, or only some have a time zone; read the files separately",
                    self.name
                ),
            );
        }
    }
}

/// Says which few words keep columns of numbers from being read as numbers.
pub(super) fn report_words(
    columns: &[Column],
    options: &ReadOptions,
    misfits: &TypeMismatches,
    notes: &Notes,
) {
    const WORDS_SHOWN_MAX: usize = 3;
    let (mut names, mut words, mut has_null_words) = (Vec::new(), Vec::new(), false);
    let mut others = BTreeSet::new();
    for column in columns {
        let lower = column.name.to_lowercase();
        let is_open = column.typed.is_none() && !options.types.contains_key(&lower);
        let among = column.evidence.words_among_others();
        if is_open && !misfits.contains_key(&lower) && !among.is_empty() {
            names.push(column.name.as_str());
            others.insert(column.evidence.others());
            has_null_words |= column.evidence.has_null_words();
            for word in among.iter().map(String::as_str) {
                if !words.contains(&word) {
                    words.push(word);
                }
            }
        }
    }
    let (Some(name), Some(word)) = (names.first(), words.first()) else { return };
    let shown: Vec<_> =
        words.iter().take(WORDS_SHOWN_MAX).map(|word| quote_literal(word)).collect();
    let shown = shown.join(", ");
    let cure = if name == word {
        format!(
            " (possibly a repeated header); to skip it: WHERE \"{name}\" <> {}",
            quote_literal(word)
        )
    } else if words.len() > WORDS_SHOWN_MAX {
        " and others".to_string()
    } else if has_null_words {
        // Those would have to be listed as well.
        String::new()
    } else if words.len() > 1 {
        format!("; nullstr => [{shown}] reads them as NULL")
    } else {
        format!("; nullstr => {shown} reads it as NULL")
    };
    let (hold, are) = if names.len() == 1 { ("contains", "is") } else { ("contain", "are") };
    let names = shown_names(names.into_iter());
    let others = others.into_iter().collect::<Vec<_>>().join(" or ");
    notes.add_tagged(
        NoteKind::Widened,
        NoteTag::ReadAsString,
        format!("{names} {hold} {others} but {are} read as VARCHAR because of {shown}{cure}"),
    );
}
