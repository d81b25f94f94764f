//! VARIANT columns, shredded or not, which are read as JSON.
//!
//! The `parquet` crate reads a VARIANT as a struct of its stored parts. That struct is marked in
//! the Arrow schema of the footer, and converted by [`super::raw_types`].

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayData, ArrayRef, AsArray, StringViewBuilder};
use datafusion::arrow::compute::{cast, nullif};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::arrow::error::ArrowError;
use parquet::basic::LogicalType;
use parquet::schema::types::Type;
use parquet_variant::{Variant, VariantMetadata};
use parquet_variant_compute::{VariantArray, unshred_variant};
use parquet_variant_json::VariantToJson;
use swath_common::notes::{FileNote, NoteKind};
use swath_common::values::json_number::Number;

use super::raw_types::{children, map_children};

const MARK: &str = "swath:variant";
/// The fields that the struct may have.
pub(super) const PARTS: [&str; 3] = ["metadata", "value", "typed_value"];
/// The library validates and copies values recursively.
///
/// Limit (Reading): Nesting depth of a `VARIANT` value in a Parquet file
const DEPTH_MAX: usize = 128;

/// The note for a column that contains VARIANT values.
pub fn json_note(column: &str) -> FileNote {
    let message = format!(
        "the VARIANT values in column `{column}` are read as JSON: dates, times, timestamps, UUIDs, \
         binary values, NaN and infinities become strings, and numbers lose their types"
    );
    FileNote::new(NoteKind::Widened, message).about([column])
}

pub(super) fn is_annotated(node: &Type) -> bool {
    matches!(node.get_basic_info().logical_type_ref(), Some(LogicalType::Variant(_)))
}

pub(super) fn is_marked(field: &Field) -> bool {
    field.metadata().contains_key(MARK) && matches!(field.data_type(), DataType::Struct(_))
}

/// Whether a column of a file contains VARIANT values.
pub fn has_variants(field: &FieldRef) -> bool {
    is_marked(field) || children(field.data_type()).iter().any(has_variants)
}

/// For each leaf of a schema, whether it is the first of a VARIANT.
pub(super) fn find_first_leaves(node: &Type, mut is_first: bool, leaves: &mut Vec<bool>) {
    let Type::GroupType { fields, .. } = node else { return leaves.push(is_first) };
    is_first |= is_annotated(node);
    for field in fields {
        find_first_leaves(field, std::mem::take(&mut is_first), leaves);
    }
}

/// Marks the VARIANTs in a column, and removes the leaves of the column from `leaves`.
pub(super) fn mark(field: &FieldRef, leaves: &mut &[bool]) -> FieldRef {
    let parts = children(field.data_type());
    if parts.is_empty() {
        leaves.split_off_first();
        return Arc::clone(field);
    }
    // A struct around a VARIANT has the same first leaf, but no such child.
    let is_variant = leaves.first() == Some(&true)
        && parts.iter().any(|part| part.name() == "metadata" && !part.data_type().is_nested())
        && parts.iter().all(|part| PARTS.contains(&part.name().as_str()));
    let marked = map_children(field, &mut |part| mark(part, leaves));
    if !is_variant {
        return marked;
    }
    let mut metadata = field.metadata().clone();
    metadata.insert(MARK.to_string(), String::new());
    Arc::new(field.as_ref().clone().with_metadata(metadata))
}

/// A column with its VARIANTs as the structs that they are stored as.
pub(super) fn unmark(field: &FieldRef) -> FieldRef {
    let mut unmarked = Arc::unwrap_or_clone(map_children(field, &mut unmark));
    unmarked.metadata_mut().remove(MARK);
    Arc::new(unmarked)
}

/// Converts the stored values of a marked field to JSON strings.
pub(super) fn decode(stored: &ArrayRef, field: &Field) -> Result<ArrayData, ArrowError> {
    // The library panics on some malformed values.
    let decoded = catch_unwind(AssertUnwindSafe(|| convert_to_json(stored, field.is_nullable())));
    decoded.unwrap_or_else(|_| Err(malformed("malformed value"))).map_err(|error| {
        let reason = match error {
            ArrowError::InvalidArgumentError(reason) => reason,
            other => other.to_string(),
        };
        let message = format!("cannot read the VARIANT `{}`: {reason}", field.name());
        let cause = swath_common::error::Error::data(message)
            .with_code(swath_common::error::ErrorCode::BadFileFormat);
        ArrowError::ExternalError(Box::new(cause))
    })
}

fn malformed(reason: impl Into<String>) -> ArrowError {
    ArrowError::InvalidArgumentError(reason.into())
}

fn convert_to_json(stored: &ArrayRef, is_nullable: bool) -> Result<ArrayData, ArrowError> {
    check_nesting(stored)?;
    let metadata = stored.as_struct().column_by_name("metadata");
    let metadata = cast(metadata.ok_or_else(|| malformed("no metadata"))?, &DataType::BinaryView)?;
    let metadata = metadata.as_binary_view();
    // A required VARIANT has placeholders where a struct around it is NULL.
    let is_missing =
        metadata.iter().map(|it| Some(!is_nullable && it.is_none_or(<[u8]>::is_empty)));
    let variants =
        unshred_variant(&VariantArray::try_new(&nullif(stored, &is_missing.collect())?)?)?;
    let values = cast(variants.value_column(), &DataType::BinaryView)?;
    let (mut strings, mut json) = (StringViewBuilder::with_capacity(stored.len()), Vec::new());
    let mut last_metadata: Option<(&[u8], VariantMetadata<'_>)> = None;
    for (row, value) in values.as_binary_view().iter().enumerate() {
        match value {
            _ if variants.is_null(row) => strings.append_null(),
            // The byte 0 is the null of a VARIANT, which DuckDB writes for NULL.
            None | Some([0]) if is_nullable => strings.append_null(),
            None => strings.append_value("null"),
            Some(value) => {
                let bytes = metadata.value(row);
                let keys = match last_metadata.take().filter(|(last, _)| *last == bytes) {
                    Some((_, keys)) => keys,
                    None => VariantMetadata::try_new(bytes)?,
                };
                json.clear();
                write_json(&Variant::try_new_with_metadata(keys.clone(), value)?, &mut json)?;
                strings.try_append_value(String::from_utf8_lossy(&json))?;
                last_metadata = Some((bytes, keys));
            }
        }
    }
    Ok(strings.finish().into_data())
}

/// Writes the canonical form, in which equal values are equal strings and so form one group.
///
/// The library writes NaN and infinities as invalid JSON, and 1e300 with all its digits.
fn write_json(value: &Variant<'_, '_>, json: &mut Vec<u8>) -> Result<(), ArrowError> {
    let failed = |error: serde_json::Error| malformed(error.to_string());
    let start = json.len();
    match *value {
        Variant::Float(number) if number.is_finite() => {
            serde_json::to_writer(&mut *json, &number).map_err(failed)?
        }
        Variant::Float(number) => write_json(&Variant::Double(number.into()), json)?,
        Variant::Double(number) if number.is_nan() => json.extend(b"\"NaN\""),
        Variant::Double(f64::INFINITY) => json.extend(b"\"Infinity\""),
        Variant::Double(f64::NEG_INFINITY) => json.extend(b"\"-Infinity\""),
        Variant::Double(number) => serde_json::to_writer(&mut *json, &number).map_err(failed)?,
        Variant::Object(ref object) => {
            json.push(b'{');
            let mut members = Vec::from_iter(object.iter());
            members.sort_by_key(|member| member.0);
            for (idx, (key, member)) in members.into_iter().enumerate() {
                json.extend((idx > 0).then_some(b','));
                serde_json::to_writer(&mut *json, key).map_err(failed)?;
                json.push(b':');
                write_json(&member, json)?;
            }
            json.push(b'}');
        }
        Variant::List(ref list) => {
            json.push(b'[');
            for (idx, item) in list.iter().enumerate() {
                json.extend((idx > 0).then_some(b','));
                write_json(&item, json)?;
            }
            json.push(b']');
        }
        _ => value.to_json(json)?,
    }
    let written = &json[start..];
    if matches!(written, [b'-' | b'0'..=b'9', ..]) && !written.iter().all(u8::is_ascii_digit) {
        let mut canonical = String::new();
        Number::parse(&String::from_utf8_lossy(written)).write(&mut canonical);
        json.truncate(start);
        json.extend(canonical.as_bytes());
    }
    Ok(())
}

/// Checks the encoded values at all levels of a shredded VARIANT.
fn check_nesting(stored: &ArrayRef) -> Result<(), ArrowError> {
    let parts = stored.to_data();
    for (field, part) in children(stored.data_type()).iter().zip(parts.child_data()) {
        let part = datafusion::arrow::array::make_array(part.clone());
        if part.data_type().is_nested() {
            check_nesting(&part)?;
        } else if field.name() == "value" {
            let values = cast(&part, &DataType::BinaryView)?;
            for value in values.as_binary_view().iter().flatten().filter(|it| !it.is_empty()) {
                visit_parts(value, DEPTH_MAX, &mut value.len()).ok_or_else(|| {
                    malformed(format!("a value is malformed or has more than {DEPTH_MAX} levels"))
                })?;
            }
        }
    }
    Ok(())
}

/// Visits the parts of an encoded value; `None` if they are nested deeper than `depth`, or if they
/// overlap so that there are more than `count`.
fn visit_parts(value: &[u8], depth: usize, count: &mut usize) -> Option<()> {
    const OBJECT: u8 = 2;
    const ARRAY: u8 = 3;
    *count = count.checked_sub(1)?;
    let (header, rest) = value.split_first()?;
    let two_bits = |shift: u8| usize::from(header >> shift & 3);
    let (id_len, is_large) = match header & 3 {
        OBJECT => (two_bits(4) + 1, header & 0x40 != 0),
        ARRAY => (0, header & 0x10 != 0),
        _ => return Some(()),
    };
    let number = |bytes: &[u8]| bytes.iter().rfold(0, |sum, byte| sum << 8 | usize::from(*byte));
    let (len, rest) = rest.split_at_checked(if is_large { 4 } else { 1 })?;
    let (len, offset_len, depth) = (number(len), two_bits(2) + 1, depth.checked_sub(1)?);
    let (offsets, parts) = rest.get(len * id_len..)?.split_at_checked((len + 1) * offset_len)?;
    let mut offsets = offsets.chunks(offset_len).take(len);
    offsets.try_for_each(|offset| visit_parts(parts.get(number(offset)..)?, depth, count))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nesting_is_bounded() {
        let wrap = |inner: Vec<u8>| {
            let len = (inner.len() as u16).to_le_bytes();
            [&[0b0111, 1, 0, 0], &len[..], &inner].concat()
        };
        let visit = |value: &[u8]| visit_parts(value, DEPTH_MAX, &mut value.len());
        let deepest = (0..DEPTH_MAX).fold(vec![0], |inner, _| wrap(inner));
        assert_eq!((visit(&deepest), visit(&wrap(deepest.clone()))), (Some(()), None));
        // Both fields of each object are the same bytes.
        let share =
            |inner: Vec<u8>, _| [&[2, 2, 0, 1, 0, 0, inner.len() as u8], &inner[..]].concat();
        assert_eq!(visit(&(0..30).fold(vec![0], share)), None);
    }
}
