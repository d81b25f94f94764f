//! Type planner: maps the SQL type names of DuckDB, PostgreSQL and other systems to Arrow types,
//! where DataFusion does not know the name or maps it differently.

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::sql::ast::visit::visit_expressions;
use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, TimeUnit};
use datafusion::common::Result;
use datafusion::logical_expr::planner::TypePlanner;
use datafusion::sql::sqlparser::ast::{DataType as SqlType, Expr, Statement, TimezoneInfo};

/// The zone of times with one, where the session names no other.
pub(crate) const UTC: &str = "+00:00";

/// Plans types that DataFusion knows under one name only.
#[derive(Debug)]
pub(crate) struct SqlTypePlanner;

impl TypePlanner for SqlTypePlanner {
    fn plan_type_field(&self, sql_type: &SqlType) -> Result<Option<FieldRef>> {
        Ok(to_arrow_type(sql_type).map(|data_type| Arc::new(Field::new("", data_type, true))))
    }
}

/// The first type of texts in a statement that says how long they may be.
pub(crate) fn find_length_limited_type(statement: &Statement) -> Option<String> {
    let is_limited = |sql_type: &SqlType| {
        matches!(
            sql_type,
            SqlType::Varchar(Some(_))
                | SqlType::Nvarchar(Some(_))
                | SqlType::Char(Some(_))
                | SqlType::Character(Some(_))
                | SqlType::CharVarying(Some(_))
                | SqlType::CharacterVarying(Some(_))
        )
    };
    if let Statement::CreateTable(table) = statement
        && let Some(column) = table.columns.iter().find(|column| is_limited(&column.data_type))
    {
        return Some(column.data_type.to_string());
    }
    let found = visit_expressions(statement, |expr| match expr {
        Expr::Cast { data_type, .. } if is_limited(data_type) => {
            ControlFlow::Break(data_type.to_string())
        }
        _ => ControlFlow::Continue(()),
    });
    found.break_value()
}

fn to_arrow_type(sql_type: &SqlType) -> Option<DataType> {
    Some(match sql_type {
        SqlType::HugeInt | SqlType::UHugeInt | SqlType::Int128 => {
            DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0)
        }
        SqlType::UTinyInt | SqlType::UInt8 => DataType::UInt8,
        SqlType::USmallInt | SqlType::UInt16 => DataType::UInt16,
        SqlType::UInt32 => DataType::UInt32,
        SqlType::UBigInt | SqlType::UInt64 => DataType::UInt64,
        SqlType::Int16 => DataType::Int16,
        SqlType::MediumInt(_) | SqlType::Int32 => DataType::Int32,
        SqlType::Int64 => DataType::Int64,
        SqlType::Float32 => DataType::Float32,
        SqlType::Float64 | SqlType::Double(_) => DataType::Float64,
        SqlType::Blob(_) | SqlType::Binary(_) | SqlType::Varbinary(_) | SqlType::Bytes(_) => {
            DataType::Binary
        }
        SqlType::JSON
        | SqlType::JSONB
        | SqlType::Uuid
        | SqlType::Varchar(_)
        | SqlType::Nvarchar(_)
        | SqlType::Character(_)
        | SqlType::CharacterVarying(_)
        | SqlType::CharVarying(_)
        | SqlType::Clob(_)
        | SqlType::TinyText
        | SqlType::MediumText
        | SqlType::LongText => DataType::Utf8View,
        // As in PostgreSQL and DuckDB: nanoseconds would end in the year 2262.
        SqlType::Datetime(None)
        | SqlType::Timestamp(None, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
            DataType::Timestamp(TimeUnit::Microsecond, None)
        }
        SqlType::Custom(name, arguments) if arguments.is_empty() => {
            custom_to_arrow_type(&name.to_string().to_lowercase())?
        }
        _ => return None,
    })
}

fn custom_to_arrow_type(name: &str) -> Option<DataType> {
    Some(match name {
        "byte" | "int1" => DataType::Int8,
        "short" => DataType::Int16,
        "long" => DataType::Int64,
        "uinteger" | "uint" => DataType::UInt32,
        "timestamp_s" => DataType::Timestamp(TimeUnit::Second, None),
        "timestamp_ms" => DataType::Timestamp(TimeUnit::Millisecond, None),
        "timestamp_us" | "timestamp_ntz" => DataType::Timestamp(TimeUnit::Microsecond, None),
        "timestamp_ns" => DataType::Timestamp(TimeUnit::Nanosecond, None),
        "logical" => DataType::Boolean,
        _ => return None,
    })
}
