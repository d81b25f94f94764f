//! The type of a column in the new files of a load, given the one that it had in earlier loads.
//!
//! ```text
//! the values fit the earlier type     that type
//! they need a wider number or time    that, unless earlier results depend on the exact type
//! they need VARCHAR                   that, unless earlier loads have computed with the values
//! otherwise                           the earlier type, so the scan stops at the first other value
//! ```
//!
//! Invariant: the rows of earlier loads are those that one query over all files would have given.

use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::parse::{DateOrder, LeadingZeros};
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::text::type_inference::Decision;
use swath_storage::load_record::SourceColumn;

use super::column::Column;
use super::widen;
use crate::columns::earlier_loads::{EarlierLoads, suggest_source_type};

impl Column {
    /// Decides on a column that had values in earlier loads, and whose type is not given.
    pub(super) fn follow_earlier(
        &mut self,
        loads: &EarlierLoads,
        earlier: &SourceColumn,
        csv: &CsvOptions,
        notes: &Notes,
    ) -> Result<ColumnSpec> {
        if self.typed.is_some() {
            return self.follow_with_declared_types(earlier, csv, notes);
        }
        let (wanted, kept) = self.find_types(earlier);
        if !wanted.is_string() && may_widen(earlier, &wanted) {
            let checkpoint = notes.checkpoint();
            if let Some(spec) = self.read_as_inferred(&wanted, loads, csv, notes) {
                if spec.is_converted && !earlier.is_converted && earlier.uses.is_printed {
                    return Err(new_notation_error(&spec));
                }
                let is_converted = spec.is_converted || earlier.is_converted;
                return Ok(ColumnSpec { is_converted, ..spec });
            }
            // A conflict of notations stops only a load that needs the values.
            notes.restore(&checkpoint);
        }
        let wanted = if may_widen(earlier, &wanted) { DataType::Utf8View } else { wanted };
        if may_widen(earlier, &wanted) {
            if self.evidence.decide().data_type.is_string() && !self.evidence.is_empty() {
                return Ok(self.infer_spec(csv, notes));
            }
            return Ok(self.spec_from(&Decision::plain(wanted), csv));
        }
        let mut spec = self.spec_for_type(&kept, csv, notes);
        spec.conversion.leading_zeros = LeadingZeros::Reject;
        loads.adapt(&self.evidence, &mut spec)?;
        Ok(ColumnSpec { refused_type: Some(wanted), ..spec })
    }

    /// The type that holds the earlier values and all new ones, and the type to keep if the column
    /// may not have that.
    pub(super) fn find_types(&self, earlier: &SourceColumn) -> (DataType, DataType) {
        let old = &earlier.data_type;
        if self.evidence.is_empty() {
            return (old.clone(), old.clone());
        }
        let Some((new, are_all)) = self.evidence.find_type_like(old) else {
            return (DataType::Utf8View, old.clone());
        };
        // The type of numbers has taken the earlier one into account.
        let wider = if new.is_numeric() { new } else { widen(old, &new).unwrap_or(new) };
        let kept = if may_widen(earlier, &wider) { wider.clone() } else { old.clone() };
        // A scan has shown that what earlier loads say of the notation does not read all values.
        let is_unread = self.has_mismatches && self.evidence.decide().data_type.is_string();
        (if are_all && !is_unread { wider } else { DataType::Utf8View }, kept)
    }

    /// `None` if the notation of the values conflicts with that of earlier loads, or stays open.
    fn read_as_inferred(
        &mut self,
        data_type: &DataType,
        loads: &EarlierLoads,
        csv: &CsvOptions,
        notes: &Notes,
    ) -> Option<ColumnSpec> {
        let own = self.evidence.decide();
        let mut spec = if own.data_type == *data_type {
            self.infer_spec(csv, notes)
        } else {
            let mut spec = self.spec_for_type(data_type, csv, notes);
            spec.conversion.mixes_zones = matches!(data_type, DataType::Timestamp(_, Some(_)));
            ColumnSpec { guessed: true, is_converted: own.is_converted, ..spec }
        };
        loads.adapt(&self.evidence, &mut spec).ok()?;
        spec.is_converted |= spec.conversion.number.is_some();
        let is_open = own.ambiguous_order && spec.order == DateOrder::Iso;
        (!is_open).then_some(spec)
    }

    /// The table converts the values that are only copied, so those keep the type of their files.
    fn follow_with_declared_types(
        &mut self,
        earlier: &SourceColumn,
        csv: &CsvOptions,
        notes: &Notes,
    ) -> Result<ColumnSpec> {
        let spec = self.infer_spec(csv, notes);
        let wider = widen(&spec.data_type, &earlier.data_type);
        let Some(wider) = wider.filter(|it| *it != spec.data_type || *it != earlier.data_type)
        else {
            return Ok(spec);
        };
        if !earlier.uses.is_operand {
            return Ok(spec);
        }
        if !may_widen(earlier, &wider) {
            let message = format!(
                "the type of `{}` has changed to {}",
                self.name,
                sql_type_name(&spec.data_type)
            );
            return Err(Error::data(message)
                .with_code(ErrorCode::DatatypeMismatch)
                .hint(suggest_source_type(&self.name, &earlier.data_type, &wider)));
        }
        Ok(ColumnSpec { drift: self.find_drift(&wider), data_type: wider, ..spec })
    }
}

/// The error for a column that gets a notation, because a cast of such a column gives its text.
fn new_notation_error(spec: &ColumnSpec) -> Error {
    let types = format!("{{{}: '{}'}}", quote_literal(&spec.name), sql_type_name(&spec.data_type));
    let message = format!(
        "`{}` has a new notation, so it would not become strings in the way that it did in earlier loads",
        spec.name
    );
    Error::data(message)
        .with_code(ErrorCode::AmbiguousInput)
        .hint(format!("to convert its values as before, add types => {types} to the read function"))
}

/// Whether earlier loads would have stored the same rows if the column had had this type.
fn may_widen(earlier: &SourceColumn, wider: &DataType) -> bool {
    use DataType::Timestamp;
    match (&earlier.data_type, wider) {
        (old, new) if old == new || old.is_string() || old.is_nested() => true,
        (old, new) if old.is_integer() && new.is_integer() => true,
        (Timestamp(_, old), Timestamp(_, new)) if old.is_some() == new.is_some() => true,
        (_, new) if new.is_string() => !earlier.uses.is_computed && !earlier.uses.is_printed,
        _ => !earlier.uses.is_type_sensitive,
    }
}
