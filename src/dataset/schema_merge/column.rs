//! The type of one column across all files, and the notes that explain it.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use swath_common::error::{Result, Suits};
use swath_common::notes::{FileNote, NoteKind, NoteTag, Notes};
use swath_common::sql_type::sql_type_name;
use swath_common::values::parse::{DateOrder, SpellingRule};
use swath_formats::Found;
use swath_formats::convert::Drift;
use swath_formats::csv::decode::{ColumnBuilder, ColumnSpec};
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::csv::reject::OnError;
use swath_formats::file_notation::FileReading;
use swath_formats::text::type_inference::{Decision, Evidence, Ordering, Remedy, StringOrder};
use swath_storage::load_record::SourceColumn;

use super::column_notes::ColumnNotes;
use super::conflict::{choose_type, holds};
use super::notations::{self, Group, Notations};
use super::widen::{Loss, find_loss};
use super::{TypeMismatches, format_widening_note, widen};
use crate::columns::earlier_loads::EarlierLoads;
use crate::options::ReadOptions;

/// The type information about one column, collected from all files.
pub(super) struct Column {
    pub(super) name: String,
    pub(super) evidence: Evidence,
    pub(super) notations: Notations,
    /// The common type of the declared types, or the chosen type if there is a conflict.
    pub(super) typed: Option<DataType>,
    /// A type that does not go with the chosen one, with its first file.
    conflict: Option<(DataType, String)>,
    /// Each type that a file declares, with the first such file.
    seen: Vec<(DataType, String)>,
    /// The same for types that are inferred from values.
    sniffed: Vec<(DataType, String)>,
    /// The types in `seen`, of which structs can have as many as there are files.
    distinct: HashSet<DataType>,
    /// Whether a scan has found values beyond the sample that changed the type.
    pub(super) has_mismatches: bool,
    /// Whether options for its notation suit all files, or would misread those in another notation.
    suits: Suits,
}

impl Column {
    pub(super) fn new(name: String) -> Self {
        Column {
            name,
            evidence: Evidence::default(),
            notations: Notations::default(),
            typed: None,
            seen: Vec::new(),
            sniffed: Vec::new(),
            distinct: HashSet::new(),
            conflict: None,
            has_mismatches: false,
            suits: Suits::AllFiles,
        }
    }

    pub(super) fn add(&mut self, file: &str, found: &Found) {
        match found {
            Found::Typed(data_type) => {
                if self.distinct.insert(data_type.clone()) {
                    self.seen.push((data_type.clone(), file.to_string()));
                }
            }
            Found::Sniffed(evidence) => {
                self.evidence.merge(evidence);
                let own = evidence.decide().data_type;
                if !evidence.is_empty() && self.sniffed.iter().all(|(seen, _)| *seen != own) {
                    self.sniffed.push((own, file.to_string()));
                }
            }
        }
    }

    /// Finds the common type of the files, after all are added. If there is none, only the files
    /// that go with the `preferred` type count from here on.
    pub(super) fn unify_types(&mut self, preferred: impl FnOnce() -> Option<DataType>) {
        if self.seen.is_empty() {
            return;
        }
        let declared = || self.seen.iter().map(|(seen, _)| seen);
        let inferred = (!self.evidence.is_empty()).then(|| self.evidence.decide().data_type);
        let all: Vec<&DataType> = declared().chain(&inferred).collect();
        let common = declared().try_fold(DataType::Null, |common, next| widen(&common, next));
        // An INTEGER goes with a VARCHAR, and that with a BLOB, but the first not with the last.
        self.typed = common.filter(|common| all.iter().all(|it| widen(common, it).is_some()));
        if self.typed.is_some() {
            return;
        }
        let chosen = choose_type(&all, preferred().as_ref());
        let conflict = self.file_types().find(|(seen, _)| !holds(&chosen, seen)).cloned();
        self.conflict = conflict;
        self.seen.retain(|(seen, _)| holds(&chosen, seen));
        self.sniffed.retain(|(seen, _)| holds(&chosen, seen));
        self.typed = Some(chosen);
    }

    pub(super) fn decide(
        &mut self,
        options: &ReadOptions,
        type_mismatches: &TypeMismatches,
        notes: &Notes,
    ) -> Result<ColumnSpec> {
        let by_notation = match self.notations.separate(&self.evidence) {
            Some(groups) => self.decide_by_notation(groups, options, type_mismatches, notes)?,
            None => None,
        };
        let spec = match by_notation {
            Some(spec) => spec,
            None => self.decide_for_all(options, type_mismatches, notes)?,
        };
        if let Some((open, sibling)) = self.notations.find_borrowed_order()
            && spec.data_type.is_temporal()
            && spec.order != DateOrder::Given
        {
            let formats = open.evidence.date_format_options();
            self.notes(notes).report_borrowed_order(&open.first_file, sibling, &formats);
        }
        Ok(spec)
    }

    fn decide_for_all(
        &mut self,
        options: &ReadOptions,
        type_mismatches: &TypeMismatches,
        notes: &Notes,
    ) -> Result<ColumnSpec> {
        let csv = &options.format.csv;
        let lower = self.name.to_lowercase();
        let mut spec = match options.types.get(&lower) {
            Some(data_type) => {
                if data_type.is_numeric() {
                    self.evidence.compare_spellings();
                    self.notes(notes).report_merged_spellings(data_type);
                }
                let mut spec = self.spec_for_type(data_type, csv, notes);
                if data_type.is_numeric() {
                    spec.conversion.leading_zeros = options.leading_zeros(&self.name);
                    spec.conversion.is_exact = options.exact_fields.contains(&lower);
                }
                if let Some(earlier) = &options.earlier_loads {
                    earlier.adapt(&self.evidence, &mut spec)?;
                }
                spec
            }
            None => {
                let mismatches = type_mismatches.get(&lower).map_or(&[][..], Vec::as_slice);
                self.observe_mismatches(mismatches, csv, notes);
                match self.typed {
                    Some(_) => self.evidence.ignore_spellings(),
                    None => self.evidence.compare_spellings(),
                }
                let candidates = options.type_candidates.as_ref().filter(|_| self.typed.is_none());
                match candidates.and_then(|all| substitute(&self.evidence.decide().data_type, all))
                {
                    Some(data_type) => self.spec_for_type(&data_type, csv, notes),
                    None => match self.find_earlier(options) {
                        Some((loads, earlier)) => {
                            self.follow_earlier(loads, earlier, csv, notes)?
                        }
                        None => self.infer_spec(csv, notes),
                    },
                }
            }
        };
        if let Some(counterpart) = options.counterparts.get(&lower) {
            self.adapt_to(counterpart, &mut spec);
        }
        spec.conversion.logical_type = options.logical_types.get(&lower).cloned().map(Box::new);
        spec.conversion.text_formulas = self.evidence.text_formula().is_some() && !csv.all_varchar;
        spec.is_typed_by_use = options.types_from_use.contains(&lower);
        spec.has_no_values |=
            spec.is_typed_by_use && self.evidence.is_empty() && self.typed.is_none();
        if options.earlier_loads.is_some() {
            spec.seen_notation = self.evidence.seen_notation(&spec);
            spec.seen_type = Some(self.find_seen_type(&spec, options));
        }
        self.notes(notes).report_truncation(&spec);
        if !self.has_known_fractions(&spec, options)
            && let Some((_, file)) = self.sniffed.iter().find(|(seen, _)| seen.is_floating())
        {
            self.notes(notes).report_thousands_periods(&spec, file, self.suits);
        }
        self.notes(notes).report_text_formulas(&spec);
        if csv.all_varchar && spec.data_type == DataType::Utf8View {
            // Every value is read as written, even `\N`.
            spec.null_words.get_or_insert_default();
        }
        Ok(spec)
    }

    /// What earlier loads know of the column, if it had values in them.
    fn find_earlier<'a>(
        &self,
        options: &'a ReadOptions,
    ) -> Option<(&'a EarlierLoads, &'a SourceColumn)> {
        if options.format.csv.all_varchar {
            return None;
        }
        let loads = options.earlier_loads.as_deref()?;
        Some((loads, loads.column(&self.name).filter(|it| !it.data_type.is_null())?))
    }

    /// The type that a listing of the files of all loads would show. Where that is VARCHAR, but the
    /// statement needs the values, it is their type.
    fn find_seen_type(&self, spec: &ColumnSpec, options: &ReadOptions) -> DataType {
        let earlier = self.find_earlier(options).map(|(_, earlier)| earlier);
        if spec.has_no_values {
            return earlier.map_or(DataType::Null, |it| it.data_type.clone());
        }
        if !spec.is_typed_by_use || self.typed.is_some() {
            return spec.data_type.clone();
        }
        let listed = match earlier {
            Some(earlier) => self.find_types(earlier).0,
            None => self.evidence.decide().data_type,
        };
        if listed.is_string() { spec.data_type.clone() } else { listed }
    }

    /// Whether the user has declared a type with fractions, or an earlier load has shown some.
    fn has_known_fractions(&self, spec: &ColumnSpec, options: &ReadOptions) -> bool {
        let is_declared =
            options.types.contains_key(&self.name.to_lowercase()) && !spec.is_typed_by_use;
        is_declared && !spec.data_type.is_integer()
            || options
                .earlier_loads
                .as_ref()
                .is_some_and(|it| it.has_decimal_points(&self.name, &self.evidence))
    }

    /// Reads each group of files in its own notation. `None` if they have no type in common.
    fn decide_by_notation(
        &mut self,
        mut groups: Vec<Group>,
        options: &ReadOptions,
        type_mismatches: &TypeMismatches,
        notes: &Notes,
    ) -> Result<Option<ColumnSpec>> {
        let lower = self.name.to_lowercase();
        let data_type = match options.types.get(&lower) {
            Some(declared) => declared.clone(),
            None => {
                let notation = &options.format.csv.notation;
                let mut mismatches = type_mismatches.get(&lower).into_iter().flatten();
                let are_read =
                    mismatches.all(|text| notations::observe_mismatch(&mut groups, text, notation));
                let inferred = if are_read { notations::merge_types(&groups) } else { None };
                let common = match &self.typed {
                    Some(typed) => inferred.and_then(|inferred| widen(typed, &inferred)),
                    None => inferred,
                };
                let Some(common) = common.filter(|common| !common.is_string()) else {
                    self.keep_as_written(notes);
                    return Ok(None);
                };
                common
            }
        };
        let mut specs = Vec::new();
        for Group { key, evidence, first_file } in groups {
            let mut column = Column { suits: Suits::OneFile, ..Column::new(self.name.clone()) };
            column.add(&first_file, &Found::Sniffed(evidence));
            specs.push((key, column.decide(options, &TypeMismatches::new(), notes)?));
        }
        let readings = specs.iter().map(|(key, spec)| {
            let mut conversion = spec.conversion.clone();
            conversion.mixes_zones |= spec.guessed && self.mixes_zones(&data_type);
            FileReading { key: *key, order: spec.order, decimal: spec.notation.decimal, conversion }
        });
        let file_readings = readings.collect();
        let mut filled = specs.iter().map(|(_, spec)| spec).filter(|spec| !spec.has_no_values);
        let Some(first) = filled.next() else { return Ok(None) };
        let guessed = first.guessed && self.typed.is_none();
        let mut merged = ColumnSpec { data_type, guessed, file_readings, ..first.clone() };
        for spec in filled {
            merged.is_converted |= spec.is_converted;
            merged.seen_notation.merge(spec.seen_notation);
        }
        if self.find_earlier(options).is_some() && !options.types.contains_key(&lower) {
            // Each group has followed the earlier loads.
            let types = specs.iter().map(|(_, spec)| &spec.data_type);
            let widest = types.fold(DataType::Null, |all, next| widen(&all, next).unwrap_or(all));
            merged.data_type = widest;
            merged.refused_type = specs.iter().find_map(|(_, spec)| spec.refused_type.clone());
            merged.guessed &= merged.refused_type.is_none();
        }
        merged.seen_type = merged.seen_type.map(|_| merged.data_type.clone());
        Ok(Some(merged))
    }

    /// Makes the column VARCHAR, because no one notation reads all of its files as they are meant.
    fn keep_as_written(&mut self, notes: &Notes) {
        if !self.evidence.decide().data_type.is_string() {
            self.evidence.force_text();
        }
        if self.sniffed.iter().any(|(seen, _)| !seen.is_string()) && self.typed.is_none() {
            let has_dates = self.sniffed.iter().any(|(seen, _)| seen.is_temporal());
            let kind = if has_dates { NoteKind::DateOrder } else { NoteKind::Dialect };
            let message = "is read as VARCHAR because its files have different notations, and some \
                           values fit several or none of them; read the files separately";
            self.notes(notes).add(kind, Some(NoteTag::ReadAsString), message);
        }
    }

    /// Keeps the digits that a DECIMAL counterpart has room for.
    fn adapt_to(&self, counterpart: &DataType, spec: &mut ColumnSpec) {
        if let DataType::Decimal128(precision, scale) = *counterpart
            && spec.guessed
            && spec.data_type == DataType::Float64
            && let Some(exact) = self.evidence.decimal_with(precision, scale)
        {
            spec.data_type = exact;
        }
    }

    pub(super) fn spec_from(&self, decision: &Decision, csv: &CsvOptions) -> ColumnSpec {
        let null_words = csv.null_words.clone().map(Into::into);
        ColumnSpec { null_words, ..decision.column_spec(&self.name, &csv.notation) }
    }

    fn notes<'a>(&'a self, notes: &'a Notes) -> ColumnNotes<'a> {
        ColumnNotes { name: &self.name, evidence: &self.evidence, notes }
    }

    /// The user gives the type, and the values show how it is written.
    pub(super) fn spec_for_type(
        &self,
        data_type: &DataType,
        csv: &CsvOptions,
        notes: &Notes,
    ) -> ColumnSpec {
        let mut decision = self.evidence.decide_for_type(data_type);
        // A format of dates alone says nothing about timestamps.
        let lacks_format =
            csv.notation.timestamp_format.is_none() && matches!(data_type, DataType::Timestamp(..));
        let is_found = lacks_format && self.evidence.decide().data_type.is_temporal();
        if csv.notation.order_of(data_type) == DateOrder::Given && !is_found {
            decision.order = DateOrder::Given;
        }
        self.notes(notes).report_conversion(&decision, data_type);
        let mut spec = ColumnSpec { guessed: false, ..self.spec_from(&decision, csv) };
        // A declared type accepts values without an offset anyway.
        spec.conversion.mixes_zones = false;
        spec
    }

    /// Adds the values beyond the sample that did not fit the type in an earlier scan.
    fn observe_mismatches(&mut self, strings: &[String], csv: &CsvOptions, notes: &Notes) {
        let Some(first) = strings.first() else { return };
        self.has_mismatches = true;
        strings.iter().for_each(|text| self.evidence.observe_mismatch(text, &csv.notation));
        // The scan took these for values, even if they look like NULL words.
        let spec = self.evidence.decide().column_spec(&self.name, &csv.notation);
        let mut column = ColumnBuilder::new(ColumnSpec { null_words: Some([].into()), ..spec });
        let fits = |text: &String| !text.is_empty() && column.push(text.as_bytes(), true).is_ok();
        if self.evidence.is_empty() || !strings.iter().all(fits) {
            self.evidence.force_text();
        }
        // The statement that met the value has already reported its position.
        let reported = notes.tagged(&NoteTag::TypeMismatch(self.name.to_lowercase()));
        let mut messages: Vec<String> = reported.into_iter().map(|note| note.message).collect();
        if messages.is_empty() {
            messages.push(format_widening_note(&self.name, first));
        }
        // In the sample, only a value that makes the column VARCHAR would have caused a warning.
        let tag = (!self.evidence.decide().data_type.is_string()).then_some(NoteTag::Routine);
        for message in messages {
            let note = FileNote { tag: tag.clone(), ..FileNote::new(NoteKind::Widened, message) };
            notes.add_file_note(&note.about([self.name.as_str()]));
        }
    }

    pub(super) fn infer_spec(&mut self, csv: &CsvOptions, notes: &Notes) -> ColumnSpec {
        let decision = self.evidence.decide();
        let data_type = self.combined(&decision);
        let is_string = data_type == DataType::Utf8View;
        if !is_string && !data_type.is_binary() {
            // A file whose values have two readings has no type of its own to report.
            self.sniffed.retain(|(seen, _)| *seen != DataType::Utf8View);
        }
        // Beside VARCHAR in another file, the values are read as written.
        let as_written = Decision::plain(DataType::Utf8View);
        let reading = if is_string { &as_written } else { &decision };
        let mut spec = ColumnSpec { data_type, ..self.spec_from(reading, csv) };
        spec.guessed = self.typed.is_none();
        spec.is_converted |= self.mixes_zones(&spec.data_type);
        if spec.data_type.is_floating() || spec.data_type.is_decimal() {
            // With `on_error`, a mismatch would lose the value instead of changing the type.
            spec.conversion.spelling = self.evidence.spelling_rule().map(|rule| SpellingRule {
                is_enforced: rule.is_enforced && csv.on_error == OnError::Error,
                ..rule
            });
        }
        spec.needs_all_spellings = self.evidence.needs_all_spellings();
        let column_notes = self.notes(notes);
        column_notes.report_spellings(&spec);
        if !is_string {
            column_notes.report_conversion(&decision, &spec.data_type);
        }
        if spec.data_type.is_temporal() {
            column_notes.report_date_assumptions(&spec);
        }
        if is_string && spec.guessed && !csv.all_varchar {
            column_notes.report_ambiguity(&decision, &csv.notation);
            if decision.ambiguous_order {
                spec.date_order_options = self.evidence.date_format_options();
            }
            spec.has_no_values = self.evidence.is_empty();
            spec.has_quoted_numbers = self.evidence.has_only_quoted_numbers();
            spec.string_orders.extend(self.evidence.string_order().map(|it| (Vec::new(), it)));
            let majority = self.evidence.decide_for_majority();
            spec.majority = majority.map(|majority| Arc::new(self.spec_from(&majority, csv)));
        }
        if is_string {
            spec.string_orders.extend(self.find_declared_order().map(|it| (Vec::new(), it)));
        }
        spec.drift = self.find_drift(&spec.data_type);
        self.report_widening(&spec, &column_notes);
        self.report_conflict(&spec, &column_notes);
        // Set after the notes, which would otherwise report it twice.
        spec.conversion.mixes_zones |= self.mixes_zones(&spec.data_type);
        spec
    }

    /// What a VARCHAR column holds if some file declares numbers or times for it.
    fn find_declared_order(&self) -> Option<StringOrder> {
        let declared = self.seen.iter().map(|(seen, _)| seen);
        let mut ordered = declared.filter(|seen| seen.is_numeric() || is_date_or_timestamp(seen));
        let first = ordered.next()?.clone();
        let data_type = ordered.fold(first, |all, seen| widen(&all, seen).unwrap_or(all));
        let (description, data_type) = match data_type {
            DataType::Timestamp(_, Some(_)) => ("times in some files", data_type),
            _ if data_type.is_temporal() => {
                ("dates in some files", DataType::Timestamp(TimeUnit::Microsecond, None))
            }
            _ => ("numbers in some files", DataType::Float64),
        };
        Some(StringOrder {
            ordering: Ordering::Unknown,
            description,
            data_type,
            has_words: false,
            remedies: vec![Remedy::Type],
        })
    }

    /// The types that the files have by themselves, each with the first such file.
    fn file_types(&self) -> impl Iterator<Item = &(DataType, String)> {
        self.seen.iter().chain(&self.sniffed)
    }

    /// Whether the chosen type has a time zone that the values of some file lack.
    fn mixes_zones(&self, chosen: &DataType) -> bool {
        matches!(chosen, DataType::Timestamp(_, Some(_)))
            && self
                .file_types()
                .any(|(seen, _)| matches!(seen, DataType::Date32 | DataType::Timestamp(_, None)))
    }

    /// The common type of the declared types and the inferred one.
    fn combined(&mut self, decision: &Decision) -> DataType {
        let Some(typed) = self.typed.clone() else { return decision.data_type.clone() };
        let typed = &typed;
        if self.evidence.is_empty() {
            return typed.clone();
        }
        if let DataType::Decimal128(precision, scale) = typed
            && let Some(exact) = self.evidence.decimal_with(*precision, *scale)
        {
            // Text that fits the type that other files declare is read as that type, not widened.
            self.sniffed.clear();
            return exact;
        }
        widen(typed, &decision.data_type).unwrap_or_else(|| typed.clone())
    }

    /// What each file loses by the chosen type, beyond what it would if all rows were in one.
    fn find_losses(&self, chosen: &DataType) -> Vec<Loss> {
        // Inference gives text the type that holds its values, and as VARCHAR it is read as written.
        let inferred = self.sniffed.iter().filter(|(seen, _)| {
            self.typed.is_some()
                && !chosen.is_string()
                && !(seen.is_integer() && self.has_exact_doubles(chosen))
        });
        self.seen.iter().chain(inferred).map(|(seen, _)| find_loss(seen, chosen)).collect()
    }

    /// Whether the text values would be DOUBLE beside a fraction too.
    fn has_exact_doubles(&self, chosen: &DataType) -> bool {
        let mut with_fraction = self.evidence.clone();
        with_fraction.observe_number("0.5");
        chosen.is_floating() && with_fraction.decide().data_type == *chosen
    }

    pub(super) fn find_drift(&self, chosen: &DataType) -> Drift {
        if self.conflict.is_some() {
            Drift::Conflict
        } else if self.find_losses(chosen).contains(&Loss::LargeIntegers) {
            Drift::LargeIntegers
        } else {
            Drift::None
        }
    }

    /// This is no warning, because a scan of a conflicting value fails.
    fn report_conflict(&self, spec: &ColumnSpec, notes: &ColumnNotes<'_>) {
        if let Some((other, file)) = &self.conflict {
            let (chosen, other) = (sql_type_name(&spec.data_type), sql_type_name(other));
            let message = format!("is read as {chosen}, but is {other} in {file}");
            notes.add(NoteKind::Widened, Some(NoteTag::Routine), &message);
        }
    }

    /// Names the types of the files. It is a warning only if values may change.
    fn report_widening(&self, spec: &ColumnSpec, notes: &ColumnNotes<'_>) {
        // Text files have no types of their own: how a table is split would decide on the note.
        if self.typed.is_none() && !self.mixes_zones(&spec.data_type) {
            return;
        }
        let chosen = &spec.data_type;
        // Types may differ in what SQL does not show, such as the names of list items.
        let chosen_name = sql_type_name(chosen);
        let narrower = self.file_types().find(|(seen, _)| sql_type_name(seen) != chosen_name);
        let (Some((first_type, first_file)), 2..) = (narrower, self.file_types().count()) else {
            return;
        };
        let other = self.file_types().find(|(seen, _)| seen != first_type);
        let other = other.map_or_else(String::new, |(seen, file)| {
            format!(" and {} in {file}", sql_type_name(seen))
        });
        // The scan checks the size of integers.
        let is_routine = !self.find_losses(chosen).contains(&Loss::Meaning);
        let consequence = if self.mixes_zones(chosen) && !spec.conversion.mixes_zones {
            "; values without a time zone are in the session time zone, or UTC beside INT96"
        } else {
            ""
        };
        let first_type = sql_type_name(first_type);
        let message =
            format!("is {first_type} in {first_file}{other}: read as {chosen_name}{consequence}");
        notes.add(NoteKind::Widened, is_routine.then_some(NoteTag::Routine), &message);
    }
}

/// The type to use in place of an inferred one that is not among the candidates.
fn substitute(inferred: &DataType, candidates: &[DataType]) -> Option<DataType> {
    use DataType::{Date32, Time32, Time64, Timestamp, Utf8View};
    if *inferred == Utf8View || candidates.contains(inferred) {
        return None;
    }
    let fits = |candidate: &&DataType| match (inferred, candidate) {
        (Date32, Timestamp(..)) | (Time32(_) | Time64(_), Time32(_) | Time64(_)) => true,
        (Timestamp(_, zone), Timestamp(_, other)) => zone.is_none() || other.is_some(),
        _ if inferred.is_integer() => candidate.is_numeric(),
        _ => inferred.is_numeric() && candidate.is_floating(),
    };
    // The widest integer, or else the widest other type. A TIMESTAMP comes before a TIMESTAMPTZ.
    let rank =
        |it: &&DataType| (it.is_integer(), it.primitive_width(), matches!(it, Timestamp(_, None)));
    Some(candidates.iter().filter(fits).max_by_key(rank).cloned().unwrap_or(Utf8View))
}

fn is_date_or_timestamp(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Date32 | DataType::Timestamp(..))
}
