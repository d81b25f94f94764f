//! Type inference for partition keys, with the inference and the parsers of text files.
//!
//! A directory name is written by a program and identifies its partition, so only plain notations
//! are converted: `NA`, `t` and `1,5` stay strings, as do the versions `1.9` and `1.10`. Unlike in
//! a CSV file, `month=01` is a number, because parts of dates are padded that way. `state=06` is a
//! string.
//!
//! `key=NULL` is a missing value unless the key has strings, whether its type is inferred or
//! declared.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, Date32Array, Int64Array, StringViewArray, UInt64Array, new_null_array,
};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use swath_common::notes::{FileNote, NoteKind, NoteTag};
use swath_common::values::parse::{DateOrder, Notation, parse_date, parse_integer};
use swath_formats::csv::decode::{ColumnBuilder, ColumnSpec};
use swath_formats::text::type_inference::{Evidence, Ordering, StringOrder};
use swath_output::{DATE_PARTS, is_code, is_code_of_key, is_null_partition_word};

/// The distinct values of a key, in its type.
pub(crate) struct TypedKey {
    pub values: ArrayRef,
    /// See `Partitions::is_converted`.
    pub is_converted: bool,
}

impl TypedKey {
    /// Whether this is a key such as `month=01`. It is usually written from a formatted date, and
    /// must stay usable as a number.
    pub(crate) fn is_date_part(&self, name: &str, values: &[&str]) -> bool {
        let is_part = |word: &str| DATE_PARTS.iter().any(|part| part.eq_ignore_ascii_case(word));
        *self.values.data_type() == DataType::Int64
            && name.split('_').any(is_part)
            && values.iter().all(|value| value.len() == "01".len())
    }

    /// The same instants in the session time zone.
    pub(crate) fn in_zone(mut self, zone: Option<&Arc<str>>) -> Self {
        if let (DataType::Timestamp(unit, Some(_)), Some(zone)) = (self.values.data_type(), zone)
            && let Ok(values) =
                cast(&self.values, &DataType::Timestamp(*unit, Some(Arc::clone(zone))))
        {
            self.values = values;
        }
        self
    }
}

/// Infers the type of a key from its name and its distinct values; `None` if they are strings, and
/// none is missing.
pub(crate) fn infer_named(name: &str, values: &[&str]) -> Option<TypedKey> {
    if values.iter().any(|value| is_short_code(name, value)) {
        return strings_with_nulls(values);
    }
    infer(values)
}

/// Whether a value is an identifier only because of the name of its key.
fn is_short_code(name: &str, value: &str) -> bool {
    is_code_of_key(name, value) && !is_code(value)
}

/// The type that the values allow under any name; `None` if they are strings.
fn infer(values: &[&str]) -> Option<TypedKey> {
    let present = without_null_words(values);
    if present.is_empty() && !values.is_empty() {
        // The rows must stay NULL when all other partitions are deleted.
        let values = new_null_array(&DataType::Utf8View, values.len());
        return Some(TypedKey { values, is_converted: false });
    }
    let key = infer_present(&present)?;
    Some(TypedKey { values: insert_nulls(&key.values, values)?, is_converted: key.is_converted })
}

/// The values as they are written, with NULL where [`infer`] has it; `None` if it has none.
pub(crate) fn strings_with_nulls(values: &[&str]) -> Option<TypedKey> {
    infer(values).filter(|key| key.values.null_count() > 0)?;
    let strings = values.iter().map(|value| (!is_null_partition_word(value)).then_some(*value));
    Some(TypedKey { values: Arc::new(strings.collect::<StringViewArray>()), is_converted: false })
}

fn without_null_words<'a>(values: &[&'a str]) -> Vec<&'a str> {
    values.iter().copied().filter(|value| !is_null_partition_word(value)).collect()
}

/// One element for each of `values`: NULL for a null word, or else the next one of `present`.
fn insert_nulls(present: &ArrayRef, values: &[&str]) -> Option<ArrayRef> {
    let mut positions = 0_u64..;
    let indices: UInt64Array = values
        .iter()
        .map(|value| if is_null_partition_word(value) { None } else { positions.next() })
        .collect();
    take(present.as_ref(), &indices, None).ok()
}

/// Like [`infer`], for values of which none is missing.
fn infer_present(values: &[&str]) -> Option<TypedKey> {
    if values.is_empty() || values.iter().any(|value| value.is_empty() || value.trim() != *value) {
        return None;
    }
    if let Some(typed) = integers_or_dates(values) {
        let is_converted = !is_written_as(&typed, values, |written, value| written == value);
        return Some(TypedKey { values: typed, is_converted });
    }
    let evidence = gather_evidence(values, &Notation::default());
    let is_boolean =
        |value: &&str| value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false");
    // `16:10` could also be a ratio or a score.
    let has_seconds = |value: &&str| value.matches(':').count() == 2;
    let typed = match evidence.decide().data_type {
        DataType::Boolean if values.iter().all(is_boolean) => parse(values, DataType::Boolean),
        time @ DataType::Time64(_) if values.iter().all(has_seconds) => parse(values, time),
        timestamp @ DataType::Timestamp(..) => parse(values, timestamp),
        DataType::Float64 | DataType::Decimal128(..) => {
            doubles(values).or_else(|| decimals(values))
        }
        _ => None,
    };
    Some(TypedKey { values: typed?, is_converted: true })
}

/// What a text column would make of values that are dates or timestamps in another notation than ISO
/// 8601.
pub(crate) enum OtherDates {
    Read(TypedKey, DateOrder),
    /// They fit several orders. With the options that choose one.
    Ambiguous(Vec<String>),
}

pub(crate) fn infer_other_dates(values: &[&str], notation: &Notation) -> Option<OtherDates> {
    let present = without_null_words(values);
    let evidence = gather_evidence(&present, notation);
    let decision = evidence.decide();
    if decision.ambiguous_order {
        return Some(OtherDates::Ambiguous(evidence.date_format_options()));
    }
    // With two digits for the year, it could as well be a version.
    let is_date = matches!(decision.data_type, DataType::Date32 | DataType::Timestamp(..));
    if !is_date || decision.order.has_two_digit_year() {
        return None;
    }
    let dates = decode(&present, decision.column_spec("", notation)).ok()?;
    let key = TypedKey { values: insert_nulls(&dates, values)?, is_converted: true };
    Some(OtherDates::Read(key, decision.order))
}

/// What the values of a VARCHAR key are, if they must not be ordered as strings. They are never
/// ordered by value, because `1.10` may be a version, and filters on keys also prune the listing.
pub(crate) fn string_order(values: &[&str], notation: &Notation) -> Option<StringOrder> {
    let order = gather_evidence(&without_null_words(values), notation).string_order()?;
    let is_wrong = order.ordering != Ordering::EitherWay;
    is_wrong.then_some(StringOrder { ordering: Ordering::Unknown, ..order })
}

fn gather_evidence(values: &[&str], notation: &Notation) -> Evidence {
    let mut evidence = Evidence::default();
    values.iter().for_each(|value| evidence.observe(value, notation));
    evidence
}

/// The type of a key that has only this string; `None` for VARCHAR.
pub fn infer_key_type(name: &str, value: &str) -> Option<DataType> {
    if is_short_code(name, value) {
        return None;
    }
    Some(infer_present(&[value])?.values.data_type().clone())
}

/// Whether a key with these distinct values is read as VARCHAR.
pub fn is_string_key(values: &[&str]) -> bool {
    infer(values).is_none()
}

/// Converts the values of a key to the type that the user gave it, or returns one that does not
/// fit. Dates and timestamps may be in ISO 8601, in the format of `notation`, or in an order that they prove.
pub(crate) fn declared<'a>(
    values: &[&'a str],
    data_type: &DataType,
    notation: &Notation,
) -> Result<TypedKey, &'a str> {
    let mut iso = ColumnSpec::new("", data_type.clone());
    let null_words = values.iter().copied().filter(|value| is_null_partition_word(value));
    iso.null_words = Some(null_words.map(str::to_string).collect());
    let mut given = iso.clone();
    (given.order, given.notation) = (notation.order_of(data_type), notation.clone());
    if data_type.is_temporal() && given.order != DateOrder::Given {
        given.order =
            gather_evidence(&without_null_words(values), notation).decide_for_type(data_type).order;
    }
    let values = decode(values, given).or_else(|value| decode(values, iso).map_err(|_| value))?;
    Ok(TypedKey { values, is_converted: false })
}

/// An inferred key, with the local times among its instants read in the session time zone.
pub(crate) fn with_local_times(
    key: TypedKey,
    values: &[&str],
    zone: Option<&Arc<str>>,
) -> TypedKey {
    let (DataType::Timestamp(unit, Some(_)), Some(_)) = (key.values.data_type(), zone) else {
        return key;
    };
    let instants = DataType::Timestamp(*unit, zone.cloned());
    let local = declared(values, &instants, &Notation::default());
    TypedKey { values: local.map_or(key.values, |it| it.values), is_converted: key.is_converted }
}

/// A note on the inferred type of a key, if it may surprise.
pub(crate) fn describe(name: &str, values: &[&str], key: Option<&TypedKey>) -> Option<FileNote> {
    let note = match key.map(|key| key.values.data_type()) {
        None => {
            let stray = find_stray(&without_null_words(values))?;
            let message = format!(
                "partition {name}={stray} does not match the type of the others; `{name}` is read as VARCHAR"
            );
            FileNote::tagged(NoteKind::Layout, NoteTag::ReadAsString, message)
        }
        Some(DataType::Int64) => {
            let mut unpadded = values.iter().filter_map(|value| value.strip_prefix('0'));
            let short = unpadded.find(|short| values.contains(short))?;
            let message = format!(
                "partitions {name}=0{short} and {name}={short} are read as the same number"
            );
            FileNote::new(NoteKind::Layout, message)
        }
        Some(DataType::Timestamp(_, Some(_))) => {
            let notation = Notation::default();
            let local = values.iter().find(|value| {
                notation.moment(value.as_bytes(), DateOrder::Iso).is_some_and(|found| !found.zoned)
            })?;
            let message = format!(
                "partition {name}={local} has no time zone, unlike others; it is in the session time zone"
            );
            FileNote::new(NoteKind::Widened, message)
        }
        Some(_) => return None,
    };
    Some(note.about([name]))
}

/// The first of the few values that keep a key from having a type.
fn find_stray<'a>(values: &[&'a str]) -> Option<&'a str> {
    let is_stray = |value: &&str| {
        !value.bytes().all(|byte| byte.is_ascii_digit()) && infer_present(&[*value]).is_none()
    };
    let strays_max = values.len() / 3;
    let strays: Vec<&str> = values.iter().copied().filter(is_stray).take(strays_max + 1).collect();
    strays.first().copied().filter(|_| strays.len() <= strays_max)
}

fn integers_or_dates(values: &[&str]) -> Option<ArrayRef> {
    let integer = |value: &&str| parse_integer(value.as_bytes(), false).filter(|_| !is_code(value));
    if let Some(integers) = values.iter().map(integer).collect::<Option<Vec<_>>>() {
        return Some(Arc::new(Int64Array::from(integers)));
    }
    let dates = values.iter().map(|value| parse_date(value.as_bytes(), DateOrder::Iso));
    Some(Arc::new(Date32Array::from(dates.collect::<Option<Vec<_>>>()?)))
}

/// The values as DOUBLE, if each is the shortest form of its number and no two are equal.
fn doubles(values: &[&str]) -> Option<ArrayRef> {
    let typed = parse(values, DataType::Float64)?;
    let distinct: HashSet<&str> =
        values.iter().map(|value| value.strip_suffix(".0").unwrap_or(value)).collect();
    let has_digits = values.iter().any(|value| value.contains(|c: char| c.is_ascii_digit()));
    let is_same =
        |written: &str, value: &str| written == value || written.strip_suffix(".0") == Some(value);
    (has_digits && distinct.len() == values.len() && is_written_as(&typed, values, is_same))
        .then_some(typed)
}

/// The values as DECIMAL, if all have the same scale.
fn decimals(values: &[&str]) -> Option<ArrayRef> {
    let scale = values.first()?.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let scale = u8::try_from(scale).ok().filter(|scale| *scale <= DECIMAL128_MAX_PRECISION)?;
    let typed = parse(values, DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale.cast_signed()))?;
    is_written_as(&typed, values, |written, value| written == value).then_some(typed)
}

/// Whether the directory names that COPY would write for `typed` match `values`.
fn is_written_as(typed: &ArrayRef, values: &[&str], matches: impl Fn(&str, &str) -> bool) -> bool {
    let Ok(written) = cast(typed, &DataType::Utf8) else { return false };
    let mut pairs = written.as_string::<i32>().iter().zip(values);
    pairs.all(|(written, value)| written.is_some_and(|written| matches(written, value)))
}

/// Parses values in the default notation, none of which stands for NULL.
fn parse(values: &[&str], data_type: DataType) -> Option<ArrayRef> {
    let mut spec = ColumnSpec::new("", data_type);
    spec.null_words = Some([].into());
    decode(values, spec).ok()
}

/// Decodes values as the fields of a CSV column, or returns the first that does not fit.
fn decode<'a>(values: &[&'a str], spec: ColumnSpec) -> Result<ArrayRef, &'a str> {
    let mut column = ColumnBuilder::new(spec);
    for value in values {
        column.push(value.as_bytes(), true).map_err(|_| *value)?;
    }
    column.finish().map_err(|_| values.first().copied().unwrap_or_default())
}
