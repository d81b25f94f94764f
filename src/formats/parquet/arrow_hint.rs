//! The Arrow schema that writers embed in a footer, as a hint at the types of the columns.
//!
//! Polars describes its 128-bit integers there and nowhere else. Arrow has no such type and rejects
//! the whole schema, so they are found here and hidden from it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use datafusion::arrow::ipc;

/// An encapsulated IPC message starts with this, followed by its length.
const CONTINUATION: [u8; 4] = [0xff; 4];
const PREFIX_LEN_BYTES: usize = 8;

pub(super) struct ArrowHint {
    /// The hint in a form that Arrow accepts.
    pub(super) encoded: String,
    /// One for each leaf column.
    pub(super) leaves: Vec<HintedType>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HintedType {
    Int128,
    UInt128,
    /// An interval of months alone, or one without months.
    PartialInterval,
    Other,
}

impl ArrowHint {
    /// `None` if the string is not an encoded Arrow schema.
    pub(super) fn parse(encoded: &str) -> Option<Self> {
        let bytes = STANDARD.decode(encoded).ok()?;
        let start = if bytes.starts_with(&CONTINUATION) { PREFIX_LEN_BYTES } else { 0 };
        let schema = ipc::root_as_message(bytes.get(start..)?).ok()?.header_as_schema()?;
        let (mut leaves, mut width_offsets) = (Vec::new(), Vec::new());
        for field in schema.fields()? {
            collect_leaves(field, &mut leaves, &mut width_offsets);
        }
        if width_offsets.is_empty() {
            return Some(ArrowHint { encoded: encoded.to_string(), leaves });
        }
        // The `parquet` crate ignores the hint that a column of bytes has 64-bit integers.
        let mut accepted = bytes.clone();
        for offset in width_offsets {
            *accepted.get_mut(start + offset..)?.first_chunk_mut()? = 64_i32.to_le_bytes();
        }
        Some(ArrowHint { encoded: STANDARD.encode(accepted), leaves })
    }
}

/// Adds the leaves of a field, and where the message has the width of each 128-bit integer.
/// Verifying the message has bounded its depth.
fn collect_leaves(
    field: ipc::Field<'_>,
    leaves: &mut Vec<HintedType>,
    width_offsets: &mut Vec<usize>,
) {
    if let Some(children) = field.children().filter(|children| !children.is_empty()) {
        for child in children {
            collect_leaves(child, leaves, width_offsets);
        }
    } else if let Some(integer) = field.type_as_int().filter(|integer| integer.bitWidth() == 128) {
        let table = integer._tab;
        width_offsets.push(table.loc() + usize::from(table.vtable().get(ipc::Int::VT_BITWIDTH)));
        leaves.push(if integer.is_signed() { HintedType::Int128 } else { HintedType::UInt128 });
    } else {
        let unit = field.type_as_interval().map(|interval| interval.unit());
        let is_partial = unit.is_some_and(|unit| unit != ipc::IntervalUnit::MONTH_DAY_NANO);
        leaves.push(if is_partial { HintedType::PartialInterval } else { HintedType::Other });
    }
}
