//! Schema merging (union by name): one schema for all files of a dataset.
//!
//! ```text
//! columns of each file -> match names case-insensitively -> merge type evidence, widen types
//! ```
//!
//! Invariant: the order of the files affects only the order of the columns, and the chosen type
//! changes no value in any sampled file.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Fields, TimeUnit};

use super::options::ReadOptions;
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::NoteTag;
use crate::common::notes::{NoteKind, Notes};
use crate::common::sql_type::sql_type_name;
use crate::common::units::quote_literal;
use crate::formats::csv::decode::{ColumnBuilder, ColumnSpec};
use crate::formats::text::parse::DateOrder;
use crate::formats::text::type_inference::{Decision, Evidence};
use crate::formats::{FileLayout, Found};

/// Texts that did not fit a guessed type, by lower-case column name.
pub(crate) type TypeMismatches = BTreeMap<String, Vec<String>>;

/// What is said of a column whose type had to give way to a text.
pub(crate) fn format_widening_note(column: &str, text: &str) -> String {
    format!("widened the type of `{column}`: found {text:?}")
}

/// What all files together say of one column.
struct Column {
    name: String,
    evidence: Evidence,
    typed: Option<DataType>,
    /// Each type that some file has by itself, with the first such file.
    seen: Vec<(DataType, String)>,
    /// The same for files whose values say it.
    sniffed: Vec<(DataType, String)>,
    file_count: usize,
}

/// Merges the columns of all files; `spelling` gives names that the statement uses elsewhere. Those in
/// `partitions` come from folders: no file lacks them.
///
/// # Errors
/// When two files have types that nothing wider holds; both are named.
pub(crate) fn merge_schemas(
    files: &[(&str, &FileLayout)],
    options: &ReadOptions,
    misfits: &TypeMismatches,
    spelling: &HashMap<String, String>,
    partitions: &[Field],
    notes: &Notes,
) -> Result<Vec<ColumnSpec>> {
    let mut columns: Vec<Column> = Vec::new();
    let mut positions: HashMap<String, usize> = HashMap::new();
    let mut left_out: BTreeSet<&str> = BTreeSet::new();
    // Of each column, the last file that had it.
    let mut last_files: Vec<Option<usize>> = Vec::new();
    for (file_idx, (file, layout)) in files.iter().enumerate() {
        last_files.resize(columns.len() + layout.columns.len(), None);
        for column in &layout.columns {
            let lower = column.name.to_lowercase();
            if options.first_schema && file_idx > 0 && !positions.contains_key(&lower) {
                left_out.insert(&column.name);
                continue;
            }
            let idx = *positions.entry(lower.clone()).or_insert_with(|| {
                columns.push(Column {
                    name: spelling.get(&lower).unwrap_or(&column.name).clone(),
                    evidence: Evidence::default(),
                    typed: None,
                    seen: Vec::new(),
                    sniffed: Vec::new(),
                    file_count: 0,
                });
                columns.len() - 1
            });
            if last_files[idx].replace(file_idx) == Some(file_idx) {
                return Err(Error::data(format!(
                    "column names that differ only by case are not supported: `{}`",
                    column.name
                ))
                .with_code(ErrorCode::FeatureNotSupported)
                .at(Place::file(*file))
                .hint(layout.format.reader().duplicate_column_hint()));
            }
            columns[idx].add(file, &column.found)?;
        }
    }
    if !left_out.is_empty() {
        let names = shown_names(left_out.into_iter());
        notes.add(NoteKind::Layout, format!("skipped {names}: not in the first file"));
    }
    let is_partition =
        |name: &str| partitions.iter().any(|field| field.name().eq_ignore_ascii_case(name));
    let in_files: Vec<&Column> =
        columns.iter().filter(|column| !is_partition(&column.name)).collect();
    report_missing(&in_files, files.len(), notes);
    report_words(&columns, options, misfits, notes);
    let specs: Vec<ColumnSpec> = columns
        .into_iter()
        .map(|column| column.decide(options, misfits, notes))
        .collect::<Result<_>>()?;
    let notation = &options.format.csv.notation;
    if let Some(format) = notation.date_format.as_ref().or(notation.timestamp_format.as_ref())
        && specs.iter().all(|spec| spec.order != DateOrder::Given)
    {
        notes.add(NoteKind::DateOrder, format!("no column matches the date format {format}"));
    }
    Ok(specs)
}

impl Column {
    fn add(&mut self, file: &str, found: &Found) -> Result<()> {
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

    fn decide(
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

/// Columns that some files lack, in one note for each set of files.
fn report_missing(columns: &[&Column], file_count: usize, notes: &Notes) {
    let mut groups: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
    for column in columns {
        if column.file_count < file_count {
            groups.entry(file_count - column.file_count).or_default().push(&column.name);
        }
    }
    for (missing, names) in groups {
        let names = shown_names(names.into_iter());
        notes.add(
            NoteKind::MissingColumn,
            format!("{names} missing in {missing} of {file_count} files; filled with NULL"),
        );
    }
}

/// Says which few words keep columns of numbers from being read as numbers.
fn report_words(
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

/// The first names, and how many more there are.
fn shown_names<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    const NAMES_SHOWN_MAX: usize = 8;
    let more = names.len().saturating_sub(NAMES_SHOWN_MAX);
    let shown: Vec<_> = names.take(NAMES_SHOWN_MAX).map(|name| format!("`{name}`")).collect();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("{}{more}", shown.join(", "))
}

/// The narrowest type that holds all values of two types unchanged, if there is one.
pub(crate) fn widen(a: &DataType, b: &DataType) -> Option<DataType> {
    use DataType::{
        BinaryView, Boolean, Date32, Decimal128, FixedSizeBinary, Float16, Float32, Float64, Int8,
        Int16, Int32, Int64, LargeList, List, Null, Struct, Timestamp, UInt8, UInt16, UInt32,
        UInt64, Utf8View,
    };
    if a == b {
        return Some(a.clone());
    }
    match (a, b) {
        (Null, other) | (other, Null) => Some(other.clone()),
        (DataType::Dictionary(_, values), other) | (other, DataType::Dictionary(_, values)) => {
            widen(&crate::formats::parquet::viewed(values), other)
        }
        (Int8, Int16) | (Int16, Int8) => Some(Int16),
        (Int8 | Int16, Int32) | (Int32, Int8 | Int16) => Some(Int32),
        (UInt8 | UInt16 | UInt32, UInt8 | UInt16 | UInt32) => Some(UInt32),
        (UInt64, UInt8 | UInt16 | UInt32) | (UInt8 | UInt16 | UInt32, UInt64) => Some(UInt64),
        (UInt64, Int8 | Int16 | Int32 | Int64) | (Int8 | Int16 | Int32 | Int64, UInt64) => {
            Some(Decimal128(20, 0))
        }
        (
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32,
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32,
        ) => Some(Int64),
        (Float16 | Float32 | Float64, Float16 | Float32 | Float64) => Some(Float64),
        (
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64,
            Float16 | Float32 | Float64,
        )
        | (
            Float16 | Float32 | Float64,
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64,
        ) => Some(Float64),
        (Decimal128(p1, s1), Decimal128(p2, s2)) => {
            let scale = (*s1).max(*s2);
            let integer = (i16::from(*p1) - i16::from(*s1)).max(i16::from(*p2) - i16::from(*s2));
            let precision = integer + i16::from(scale);
            (precision <= 38).then_some(Decimal128(precision as u8, scale))
        }
        (Decimal128(p, s), Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64)
        | (Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64, Decimal128(p, s)) => {
            widen(&Decimal128(*p, *s), &Decimal128(20, 0))
        }
        (Decimal128(..), Float16 | Float32 | Float64)
        | (Float16 | Float32 | Float64, Decimal128(..)) => Some(Float64),
        (Date32, Timestamp(unit, zone)) | (Timestamp(unit, zone), Date32) if zone.is_none() => {
            Some(Timestamp(*unit, None))
        }
        (Timestamp(u1, z1), Timestamp(u2, z2)) if z1 == z2 => {
            Some(Timestamp(finer(*u1, *u2), z1.clone()))
        }
        // One moment whatever the zone: UTC tells it without the clock changes of either.
        (Timestamp(u1, Some(_)), Timestamp(u2, Some(_))) => {
            Some(Timestamp(finer(*u1, *u2), Some("UTC".into())))
        }
        (BinaryView, FixedSizeBinary(_)) | (FixedSizeBinary(_), BinaryView) => Some(BinaryView),
        (List(a) | LargeList(a), List(b) | LargeList(b)) => widen(a.data_type(), b.data_type())
            .map(|item| {
                List(Arc::new(a.as_ref().clone().with_data_type(item).with_nullable(true)))
            }),
        (Struct(a), Struct(b)) => widen_structs(a, b).map(Struct),
        (Utf8View, scalar) | (scalar, Utf8View) if is_printable(scalar) => Some(Utf8View),
        (Boolean, other) | (other, Boolean) if is_printable(other) => Some(Utf8View),
        (a, b) if is_printable(a) && is_printable(b) => Some(Utf8View),
        _ => None,
    }
}

fn finer(a: TimeUnit, b: TimeUnit) -> TimeUnit {
    a.max(b)
}

/// Scalars whose text says all there is.
fn is_printable(data_type: &DataType) -> bool {
    !data_type.is_nested() && !data_type.is_binary() && !matches!(data_type, DataType::Interval(_))
}

fn widen_structs(a: &Fields, b: &Fields) -> Option<Fields> {
    let mut fields: Vec<Field> = Vec::with_capacity(a.len());
    for field in a {
        let field = field.as_ref().clone().with_nullable(true);
        match b.iter().find(|other| other.name() == field.name()) {
            Some(other) => {
                let data_type = widen(field.data_type(), other.data_type())?;
                fields.push(field.with_data_type(data_type));
            }
            None => fields.push(field),
        }
    }
    for field in b {
        if !a.iter().any(|other| other.name() == field.name()) {
            fields.push(field.as_ref().clone().with_nullable(true));
        }
    }
    Some(fields.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_widen_without_loss() {
        let check = |a: DataType, b: DataType, expected: Option<DataType>| {
            assert_eq!(widen(&a, &b), expected, "{a} and {b}");
            assert_eq!(widen(&b, &a), expected, "{b} and {a}");
        };
        check(DataType::Int32, DataType::Int64, Some(DataType::Int64));
        check(DataType::UInt64, DataType::Int64, Some(DataType::Decimal128(20, 0)));
        check(DataType::Int64, DataType::Float64, Some(DataType::Float64));
        check(DataType::Int64, DataType::Utf8View, Some(DataType::Utf8View));
        check(
            DataType::Decimal128(10, 2),
            DataType::Decimal128(12, 4),
            Some(DataType::Decimal128(12, 4)),
        );
        check(
            DataType::Date32,
            DataType::Timestamp(TimeUnit::Microsecond, None),
            Some(DataType::Timestamp(TimeUnit::Microsecond, None)),
        );
        let zoned = |zone: &str| DataType::Timestamp(TimeUnit::Microsecond, Some(zone.into()));
        check(zoned("Europe/Berlin"), zoned("Asia/Tokyo"), Some(zoned("UTC")));
        check(DataType::new_list(DataType::Int64, true), DataType::Int64, None);
    }
}
