//! The Delta type for each Arrow type. Delta has no unsigned integers, times or intervals, and
//! only one unit for timestamps.

use std::sync::Arc;

use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, Schema, TimeUnit,
};
use swath_common::error::{Detail, Error, ErrorCode, Result};
use swath_common::logical_type::{LogicalType, marked_type};
use swath_common::sql_type::sql_type_name;
use swath_storage::delta::write::LOGICAL_TYPE;

/// The columns with the types that Delta stores, nullable at every level. The only metadata is
/// the logical type of a column that has a mark.
///
/// # Errors
/// When Delta has no type that holds the values of a column.
pub fn storable_schema(schema: &Schema) -> Result<Schema> {
    let storable = |field: &FieldRef| {
        let kept = LogicalType::kept_in_files(marked_type(field), field.data_type(), &mut |_| {});
        let pair = kept.map(|kept| (LOGICAL_TYPE.to_string(), serde_json::json!(kept).to_string()));
        let stored = storable_field(field.name(), field);
        stored.map(|stored| stored.with_metadata(pair.into_iter().collect())).ok_or_else(|| {
            let (name, sql_type) = (field.name(), sql_type_name(field.data_type()));
            Error::sql(format!("cannot write column `{name}`: Delta has no type for {sql_type}"))
                .with_code(ErrorCode::FeatureNotSupported)
                .with_detail(Detail::UnwritableColumn(name.clone()))
                .hint("cast it to another type, such as x::VARCHAR")
        })
    };
    Ok(Schema::new(schema.fields().iter().map(storable).collect::<Result<Vec<_>>>()?))
}

fn storable_field(name: &str, field: &Field) -> Option<Field> {
    Some(Field::new(name, storable_type(field.data_type())?, true))
}

fn storable_type(data_type: &DataType) -> Option<DataType> {
    use DataType::*;
    Some(match data_type {
        Boolean | Int8 | Int16 | Int32 | Int64 | Float32 | Float64 => data_type.clone(),
        UInt8 => Int16,
        UInt16 => Int32,
        UInt32 => Int64,
        UInt64 => Decimal128(20, 0),
        Float16 => Float32,
        Decimal32(precision, scale)
        | Decimal64(precision, scale)
        | Decimal128(precision, scale)
        | Decimal256(precision, scale) => {
            // A value with more digits is an error when it is written.
            let digits = precision.saturating_add(scale.min(&0).unsigned_abs());
            let digits = digits.min(DECIMAL128_MAX_PRECISION);
            Decimal128(digits, (*scale).clamp(0, digits.cast_signed()))
        }
        Utf8 | LargeUtf8 | Utf8View => Utf8,
        Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => Binary,
        Date32 | Date64 => Date32,
        Timestamp(_, zone) => Timestamp(TimeUnit::Microsecond, zone.as_ref().map(|_| "UTC".into())),
        Dictionary(_, values) => storable_type(values)?,
        List(item) | LargeList(item) | FixedSizeList(item, _) => {
            List(Arc::new(storable_field("element", item)?))
        }
        Struct(fields) if !fields.is_empty() => {
            let fields = fields.iter().map(|field| storable_field(field.name(), field));
            Struct(fields.collect::<Option<Vec<_>>>()?.into())
        }
        Map(entries, _) => {
            let Struct(fields) = entries.data_type() else { return None };
            let key = storable_field("key", fields.first()?)?.with_nullable(false);
            let value = storable_field("value", fields.get(1)?)?;
            Map(Arc::new(Field::new_struct("key_value", vec![key, value], false)), false)
        }
        _ => return None,
    })
}
