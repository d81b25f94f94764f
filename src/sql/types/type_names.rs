//! Type planner: maps the SQL type names of DuckDB, PostgreSQL and other systems to Arrow types,
//! where DataFusion does not know the name or maps it differently.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, TimeUnit};
use datafusion::common::{DFSchema, Result};
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::ExprSchemable;
use datafusion::logical_expr::planner::TypePlanner;
use datafusion::prelude::SessionConfig;
use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, DataType as SqlType, EnumMember, ExactNumberInfo, Expr, ExprWithAlias,
    StructField, TimezoneInfo,
};
use swath_common::error::{Error, ErrorCode};
pub use swath_common::time_zone::UTC;

use crate::ast::build;
use crate::ast::visit::visit_expressions;
use crate::parser;
use crate::statement::Statement;

/// The name of a TIMESTAMPTZ whose arguments are its zone and its precision; see [`bind_time_zone`].
const ZONED: &str = "swath_timestamptz";

/// Plans types that DataFusion knows under one name only.
#[derive(Debug)]
pub struct SqlTypePlanner;

impl TypePlanner for SqlTypePlanner {
    fn plan_type_field(&self, sql_type: &SqlType) -> Result<Option<FieldRef>> {
        let data_type = match sql_type {
            SqlType::Tuple(fields) => Some(plan_struct(fields)?),
            SqlType::Map(key, value) => {
                let key = Field::new("key", plan_element(key)?, false);
                let value = Field::new("value", plan_element(value)?, true);
                let entries = DataType::Struct(vec![key, value].into());
                Some(DataType::Map(Arc::new(Field::new("entries", entries, false)), false))
            }
            SqlType::Enum(members, None) => Some(plan_enum(members)?),
            SqlType::Dec(digits) => Some(plan_element(&SqlType::Decimal(*digits))?),
            other => to_arrow_type(other),
        };
        Ok(data_type.map(|data_type| Arc::new(Field::new("", data_type, true))))
    }
}

/// The values of an ENUM are strings. Its labels must be distinct and have no numbers.
pub(crate) fn plan_enum(members: &[EnumMember]) -> Result<DataType> {
    let mut seen = HashSet::new();
    for member in members {
        let error = match member {
            EnumMember::Name(label) if seen.insert(label) => continue,
            EnumMember::Name(label) => {
                Error::sql(format!("the ENUM has the label `{label}` twice"))
                    .with_code(ErrorCode::DuplicateObject)
            }
            EnumMember::NamedValue(..) => Error::unsupported("a number for the label of an ENUM")
                .hint("list the labels in their order"),
        };
        return Err(error.into());
    }
    Ok(DataType::Utf8View)
}

/// Plans `STRUCT(a T, ..)`. Names keep their case, as in the keys of a struct literal.
fn plan_struct(fields: &[StructField]) -> Result<DataType> {
    let mut planned: Vec<Field> = Vec::new();
    for (position, field) in fields.iter().enumerate() {
        let name = field.field_name.as_ref().map(|name| name.value.clone());
        let name = name.unwrap_or_else(|| format!("c{position}"));
        if planned.iter().any(|other| *other.name() == name) {
            let error = Error::sql(format!("the struct type has two fields named `{name}`"));
            return Err(error.with_code(ErrorCode::DuplicateObject).into());
        }
        planned.push(Field::new(name, plan_element(&field.field_type)?, true));
    }
    Ok(DataType::Struct(planned.into()))
}

/// Plans a type within another. A type planner cannot call the planner that called it.
pub(crate) fn plan_element(sql_type: &SqlType) -> Result<DataType> {
    static STATE: LazyLock<SessionState> = LazyLock::new(|| {
        let mut config = SessionConfig::new();
        config.options_mut().execution.time_zone = Some(UTC.to_string());
        let builder = SessionStateBuilder::new().with_config(config);
        builder.with_type_planner(Arc::new(SqlTypePlanner)).build()
    });
    plan_type(sql_type.clone(), &STATE)
}

pub fn plan_type(mut sql_type: SqlType, state: &SessionState) -> Result<DataType> {
    // Only DataFusion knows the zone of the session, and it would choose nanoseconds.
    set_open_precisions(&mut sql_type, 6);
    let cast = ExprWithAlias { expr: build::cast(build::null(), sql_type), alias: None };
    let schema = DFSchema::empty();
    state.create_logical_expr_from_sql_expr(cast, &schema)?.get_type(&schema)
}

/// The type that a name such as `STRUCT(a INTEGER)[]` stands for.
pub fn parse_type(name: &str, state: &SessionState) -> Option<DataType> {
    plan_type(parse_sql_type(name, state, |_| {})?, state).ok()
}

/// The argument of a type that is written as `name(argument)`.
pub fn argument_of(sql_type: &SqlType, name: &str) -> Option<String> {
    let SqlType::Custom(written, arguments) = sql_type else { return None };
    (written.to_string() == name).then(|| arguments.concat())
}

/// The syntax of a type. `expand` gets a statement that casts to it, to replace named types.
pub fn parse_sql_type(
    name: &str,
    state: &SessionState,
    expand: impl FnOnce(&mut Statement),
) -> Option<SqlType> {
    let mut parsed = parser::parse(&format!("SELECT CAST(NULL AS {name})")).ok()?;
    let mut statement = parsed.pop()?;
    expand(&mut statement);
    let found = visit_expressions(&statement, |expr| match expr {
        Expr::Cast { data_type, .. } => ControlFlow::Break(data_type.clone()),
        _ => ControlFlow::Continue(()),
    });
    let mut sql_type = found.break_value()?;
    let zone = state.config_options().execution.time_zone.as_deref();
    bind_time_zone(&mut sql_type, zone.unwrap_or(UTC));
    Some(sql_type)
}

/// Writes the session time zone into each TIMESTAMPTZ within a struct or a map, where the type
/// planner has no session to ask.
pub(crate) fn bind_time_zone(sql_type: &mut SqlType, zone: &str) {
    if zone == UTC {
        return;
    }
    visit_times(sql_type, false, &|instant, is_inside| {
        if is_inside && let SqlType::Timestamp(precision, _) = instant {
            let arguments = [format!("'{zone}'")].into_iter();
            let arguments = arguments.chain(precision.map(|digits| digits.to_string()));
            *instant = SqlType::Custom(build::object_name(ZONED), arguments.collect());
        }
    });
}

/// Whether a type is or contains a TIME or a TIMESTAMPTZ without a precision. A cast to it keeps the
/// nanoseconds that a time or a timestamp has.
pub fn has_open_precision(sql_type: &SqlType) -> bool {
    use ArrayElemTypeDef::{AngleBracket, SquareBracket};
    match sql_type {
        SqlType::Time(None, _)
        | SqlType::Timestamp(None, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => true,
        SqlType::Custom(name, arguments) => arguments.len() == 1 && name.to_string() == ZONED,
        SqlType::Array(AngleBracket(item) | SquareBracket(item, _)) => has_open_precision(item),
        SqlType::Tuple(fields) | SqlType::Struct(fields, _) => {
            fields.iter().any(|field| has_open_precision(&field.field_type))
        }
        SqlType::Map(key, value) => has_open_precision(key) || has_open_precision(value),
        _ => false,
    }
}

/// Gives this many decimals to each TIME and TIMESTAMPTZ of a type that has no precision.
pub fn set_open_precisions(sql_type: &mut SqlType, digit_count: u64) {
    visit_times(sql_type, false, &|time, _| {
        if let SqlType::Time(precision, _) | SqlType::Timestamp(precision, _) = time {
            precision.get_or_insert(digit_count);
        }
    });
}

/// Calls `change` with each TIME and TIMESTAMPTZ of a type, and whether it is within a struct or a
/// map.
fn visit_times(sql_type: &mut SqlType, is_inside: bool, change: &dyn Fn(&mut SqlType, bool)) {
    use ArrayElemTypeDef::{AngleBracket, SquareBracket};
    match sql_type {
        SqlType::Time(_, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone)
        | SqlType::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => {
            change(sql_type, is_inside);
        }
        SqlType::Array(AngleBracket(item) | SquareBracket(item, _)) => {
            visit_times(item, is_inside, change);
        }
        SqlType::Tuple(fields) | SqlType::Struct(fields, _) => {
            fields.iter_mut().for_each(|it| visit_times(&mut it.field_type, true, change));
        }
        SqlType::Map(key, value) => {
            visit_times(key, true, change);
            visit_times(value, true, change);
        }
        _ => {}
    }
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
        SqlType::MediumInt(_) | SqlType::Signed | SqlType::Int32 => DataType::Int32,
        SqlType::Int64 => DataType::Int64,
        SqlType::Float32 => DataType::Float32,
        SqlType::Float64 | SqlType::Double(_) => DataType::Float64,
        // The precision counts bits, which DataFusion ignores.
        SqlType::Float(ExactNumberInfo::Precision(bits))
            if *bits > u64::from(f32::MANTISSA_DIGITS) =>
        {
            DataType::Float64
        }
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
        SqlType::Time(None | Some(6), TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
            DataType::Time64(TimeUnit::Microsecond)
        }
        SqlType::Time(Some(9), TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
            DataType::Time64(TimeUnit::Nanosecond)
        }
        SqlType::Custom(name, arguments) if arguments.is_empty() => {
            custom_to_arrow_type(&name.to_string().to_lowercase())?
        }
        SqlType::Custom(name, arguments) if name.to_string() == ZONED => {
            let zone = arguments.first()?.trim_matches('\'');
            let has_nanos = arguments.get(1).is_some_and(|digits| digits == "9");
            let unit = if has_nanos { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
            DataType::Timestamp(unit, Some(zone.into()))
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
        "time_ns" => DataType::Time64(TimeUnit::Nanosecond),
        "timestamp_s" => DataType::Timestamp(TimeUnit::Second, None),
        "timestamp_ms" => DataType::Timestamp(TimeUnit::Millisecond, None),
        "timestamp_us" | "timestamp_ntz" => DataType::Timestamp(TimeUnit::Microsecond, None),
        "timestamp_ns" => DataType::Timestamp(TimeUnit::Nanosecond, None),
        "bpchar" | "variant" => DataType::Utf8View,
        "null" => DataType::Null,
        "logical" => DataType::Boolean,
        _ => return None,
    })
}
