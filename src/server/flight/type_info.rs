//! The result of GetXdbcTypeInfo: the SQL types that have a counterpart in JDBC and ODBC.

use arrow::array::RecordBatch;
use arrow_flight::sql::metadata::{XdbcTypeInfo, XdbcTypeInfoDataBuilder};
use arrow_flight::sql::{CommandGetXdbcTypeInfo, Nullable, Searchable, XdbcDataType as Type};

use super::listings::invalid;
use crate::error::Result;

/// Each with its precision in decimal digits.
const NUMBERS: [(&str, Type, i32); 11] = [
    ("TINYINT", Type::XdbcTinyint, 3),
    ("SMALLINT", Type::XdbcSmallint, 5),
    ("INTEGER", Type::XdbcInteger, 10),
    ("BIGINT", Type::XdbcBigint, 19),
    ("UTINYINT", Type::XdbcTinyint, 3),
    ("USMALLINT", Type::XdbcSmallint, 5),
    ("UINTEGER", Type::XdbcInteger, 10),
    ("UBIGINT", Type::XdbcBigint, 20),
    ("FLOAT", Type::XdbcReal, 7),
    ("DOUBLE", Type::XdbcDouble, 15),
    ("DECIMAL", Type::XdbcDecimal, 38),
];

/// Each with the start of its literals, if they are quoted.
const OTHERS: [(&str, Type, Option<&str>); 8] = [
    ("BOOLEAN", Type::XdbcBit, None),
    ("VARCHAR", Type::XdbcVarchar, Some("'")),
    ("BLOB", Type::XdbcVarbinary, Some("X'")),
    ("DATE", Type::XdbcDate, Some("DATE '")),
    ("TIME", Type::XdbcTime, Some("TIME '")),
    ("TIMESTAMP", Type::XdbcTimestamp, Some("TIMESTAMP '")),
    ("TIMESTAMPTZ", Type::XdbcTimestamp, Some("TIMESTAMPTZ '")),
    ("INTERVAL", Type::XdbcInterval, Some("INTERVAL '")),
];

pub(super) fn types(command: CommandGetXdbcTypeInfo) -> Result<RecordBatch> {
    let mut builder = XdbcTypeInfoDataBuilder::new();
    for (name, data_type, digits) in NUMBERS {
        let is_decimal = data_type == Type::XdbcDecimal;
        builder.append(XdbcTypeInfo {
            column_size: Some(digits),
            num_prec_radix: Some(10),
            unsigned_attribute: Some(name.starts_with('U')),
            create_params: is_decimal.then(|| vec!["precision".into(), "scale".into()]),
            minimum_scale: is_decimal.then_some(0),
            maximum_scale: is_decimal.then_some(digits),
            ..describe_type(name, data_type)
        });
    }
    for (name, data_type, prefix) in OTHERS {
        builder.append(XdbcTypeInfo {
            literal_prefix: prefix.map(str::to_string),
            literal_suffix: prefix.map(|_| "'".to_string()),
            ..describe_type(name, data_type)
        });
    }
    builder.build().and_then(|all| all.record_batch(command.data_type)).map_err(invalid)
}

fn describe_type(name: &str, data_type: Type) -> XdbcTypeInfo {
    let is_string = data_type == Type::XdbcVarchar;
    XdbcTypeInfo {
        type_name: name.to_string(),
        data_type,
        sql_data_type: data_type,
        nullable: Nullable::NullabilityNullable,
        case_sensitive: is_string,
        searchable: if is_string { Searchable::Full } else { Searchable::Basic },
        ..XdbcTypeInfo::default()
    }
}
