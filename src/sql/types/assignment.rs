//! Assignments: a value is stored in a column of a given type.

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit, when};
use datafusion::prelude::SessionConfig;

use super::json_unquoting::{SqlType, unquote_json};
use super::logical::{KEY, LogicalType, VALUE};
use super::postgres_literals::read_bytea;
use super::propagation::ColumnTypes;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::nested_types::{contains_type, list_item};
use crate::common::sql_type::{sql_type_name, wider_type_name};
use crate::common::units::format_counted;
use crate::functions::cast::common_type::{Context, common_type};
use crate::functions::cast::nested::match_fields;
use crate::functions::cast::table::{CastLevel, TypeClass, cast_level, element_pairs};
use crate::functions::cast::{from_string, lossless};
use crate::values::nested::entry_types;

/// A column of a table, as the target of an INSERT.
#[derive(Debug, Clone)]
pub(crate) struct TargetColumn {
    pub field: Field,
    pub logical_type: Option<LogicalType>,
    pub default: Option<Expr>,
    /// Whether its type is only what the values in some files suggest.
    pub is_inferred: bool,
    /// Whether its values are part of the names of directories.
    pub is_in_path: bool,
}

impl TargetColumn {
    /// A column without a default, whose type is part of a schema.
    pub(crate) fn declared(field: &Field, logical_type: Option<LogicalType>) -> Self {
        let field = field.clone();
        TargetColumn { field, logical_type, default: None, is_inferred: false, is_in_path: false }
    }

    pub(crate) fn sql_type(&self) -> SqlType<'_> {
        SqlType { arrow: self.field.data_type(), logical: self.logical_type.as_ref() }
    }

    /// A value of the logical type `source`, with the type and the name of the column.
    pub(crate) fn assign(
        &self,
        value: Expr,
        source: Option<&LogicalType>,
        schema: &DFSchema,
        state: &SessionState,
    ) -> Result<Expr> {
        let value = unquote_json(value, source, self.sql_type(), schema)?;
        let value = match self.is_inferred {
            true => self.convert_losslessly(value, schema, state.config())?,
            false => assignment_cast(value, &self.field, schema, state.config())?,
        };
        Ok(self.convert_to_logical_type(value, state)?.alias(self.field.name()))
    }

    fn convert_to_logical_type(&self, value: Expr, state: &SessionState) -> Result<Expr> {
        let Some(logical_type) = &self.logical_type else { return Ok(value) };
        Ok(cast(logical_type.convert(value, false, state)?, self.field.data_type().clone()))
    }

    /// Sets the default, so that the places that use it need not know its logical type.
    pub(crate) fn set_default(&mut self, default: Option<Expr>) -> Result<()> {
        let schema = &DFSchema::empty();
        let unquote = |value| {
            let source = ColumnTypes { schema, logical_type: &|_| None }.derive_type(&value);
            unquote_json(value, source.as_ref(), self.sql_type(), schema)
        };
        self.default = default.map(unquote).transpose()?;
        Ok(())
    }

    /// A type that is only inferred must not truncate or round a value.
    fn convert_losslessly(
        &self,
        value: Expr,
        schema: &DFSchema,
        config: &SessionConfig,
    ) -> Result<Expr> {
        let (given, wanted) = (value.get_type(schema)?, self.field.data_type());
        match (&given, wanted) {
            // Written as given: a cast would turn the version '1.10' into 1.1.
            (_, DataType::Boolean | DataType::Float64 | DataType::Decimal128(..))
                if self.is_in_path && given.is_string() =>
            {
                return Ok(value);
            }
            (DataType::Timestamp(TimeUnit::Nanosecond, _), DataType::Timestamp(_, zone))
                if self.is_in_path =>
            {
                let exact = DataType::Timestamp(TimeUnit::Nanosecond, zone.clone());
                return Ok(value.cast_to(&exact, schema)?);
            }
            _ => {}
        }
        let converted = assignment_cast(value.clone(), &self.field, schema, config)?;
        if let Some(exact) = unchanged_type(&given, wanted) {
            return self.check_elements(value, converted, &exact, "");
        }
        let may_cut = wanted.is_integer() && !given.is_integer()
            || *wanted == DataType::Date32
            || self.is_in_path && (wanted.is_decimal() || *wanted == DataType::Boolean);
        if !may_cut || given == *wanted || given.is_null() {
            return Ok(converted);
        }
        let text = cast(value.clone(), DataType::Utf8);
        let instant = |time| cast(time, DataType::Timestamp(TimeUnit::Microsecond, None));
        let mut is_same = match wanted {
            DataType::Date32 if given.is_string() => instant(converted.clone()).eq(instant(value)),
            _ if given.is_numeric() => converted.clone().eq(value),
            _ => cast(converted.clone(), given).eq(value),
        };
        if self.is_in_path && wanted.is_integer() {
            // The month 01 is the month 1.
            is_same = is_same.or(text.clone().like(lit("0_")));
        }
        self.fail_unless(is_same, text, converted, "")
    }

    /// Fails for a nested value whose conversion has changed an element.
    fn check_elements(
        &self,
        value: Expr,
        converted: Expr,
        exact: &DataType,
        wider: &str,
    ) -> Result<Expr> {
        let is_same = cast(converted.clone(), exact.clone()).eq(cast(value.clone(), exact.clone()));
        self.fail_unless(is_same, cast(value, DataType::Utf8), converted, wider)
    }

    /// The converted value, with the check of [`lossless::function`].
    fn fail_unless(&self, is_same: Expr, text: Expr, converted: Expr, wider: &str) -> Result<Expr> {
        let arguments = vec![is_same, text, lit(self.field.name()), lit(wider)];
        Ok(when(lossless::function().call(arguments), converted).end()?)
    }

    /// Like [`TargetColumn::assign`] for a load, in which a cast must not change a number or a
    /// time.
    pub(crate) fn assign_exactly(
        &self,
        value: Expr,
        source: Option<&LogicalType>,
        schema: &DFSchema,
        state: &SessionState,
    ) -> Result<Expr> {
        let value = unquote_json(value, source, self.sql_type(), schema)?;
        let (given, wanted) = (value.get_type(schema)?, self.field.data_type());
        let mut converted = self.assign(value.clone(), None, schema, state)?.unalias();
        if self.is_inferred && given.is_nested() {
            return Ok(converted.alias(self.field.name()));
        }
        if may_round_strings(&given, wanted) {
            let parsed = from_string::exact_call(value.clone(), wanted)?;
            converted = self.convert_to_logical_type(parsed, state)?;
        }
        if let Some(exact) = unchanged_type(&given, wanted) {
            converted = self.check_elements(value, converted, &exact, &sql_type_name(&exact))?;
        } else if may_change(&given, wanted) && given != *wanted {
            let wider = wider_type_name(&given);
            let is_same = cast(converted.clone(), given).eq(value.clone());
            converted =
                self.fail_unless(is_same, cast(value, DataType::Utf8), converted, &wider)?;
        }
        Ok(converted.alias(self.field.name()))
    }
}

/// Whether a cast between scalar types can change a number or a time without failing.
fn may_change(from: &DataType, to: &DataType) -> bool {
    let is_moment = matches!(to, DataType::Date32 | DataType::Timestamp(..));
    from.is_numeric() && (to.is_numeric() || *to == DataType::Boolean)
        || from.is_string() && to.is_integer()
        || matches!(from, DataType::Timestamp(..)) && is_moment
}

/// Whether a cast reads numbers from strings, in a way that a cast back could not check.
fn may_round_strings(from: &DataType, to: &DataType) -> bool {
    if from.is_string() {
        return contains_type(to, DataType::is_decimal)
            || to.is_nested() && contains_type(to, DataType::is_integer);
    }
    element_pairs(from, to).into_iter().any(|(from, to)| may_round_strings(from, to))
}

/// The nested type `wanted`, with the type of `given` for each element that a cast may change.
/// `None` if there is no such element.
fn unchanged_type(given: &DataType, wanted: &DataType) -> Option<DataType> {
    // Vectors are kept as REAL to save space, whatever type their files have.
    let element = |from: &DataType, to: &DataType| {
        let is_checked = from != to && may_change(from, to) && !to.is_floating();
        if is_checked { Some(from.clone()) } else { unchanged_type(from, to) }
    };
    let elements = element_pairs(given, wanted).into_iter().map(|(from, to)| element(from, to));
    let mut elements =
        Some(Vec::from_iter(elements)).filter(|it| it.iter().any(Option::is_some))?;
    let (from, to) = match (given, wanted) {
        (DataType::Struct(from), DataType::Struct(to)) => (from, to),
        (_, DataType::Map(..)) => {
            let (key_type, value_type) = entry_types(wanted).ok()?;
            // The keys of a struct are its names, and each of its fields becomes a value.
            let key = if let DataType::Map(..) = given { elements.remove(0) } else { None };
            let widen = |left: DataType, right: DataType| {
                common_type(&left, &right, Context::Arguments).unwrap_or(left)
            };
            let value = elements.into_iter().flatten().reduce(widen);
            let key = Field::new(KEY, key.unwrap_or_else(|| key_type.clone()), false);
            let value = Field::new(VALUE, value.unwrap_or_else(|| value_type.clone()), true);
            let map = Field::new_map("", "entries", key, value, false, true);
            return Some(map.data_type().clone());
        }
        _ => return Some(DataType::new_list(elements.pop()??, true)),
    };
    let mut fields = to.to_vec();
    let assigned = fields.iter_mut().zip(match_fields(from, to)?).filter(|(_, at)| at.is_some());
    for ((field, _), exact) in assigned.zip(elements) {
        if let Some(exact) = exact {
            *field = Field::new(field.name(), exact, true).into();
        }
    }
    Some(DataType::Struct(fields.into()))
}

/// Checks that a query has one column for each column of the table that it fills.
pub(crate) fn check_width(given: usize, wanted: usize) -> Result<()> {
    if given == wanted {
        return Ok(());
    }
    let given = format_counted(given as u64, "column");
    Err(Error::sql(format!("the query has {given}, but the target has {wanted}"))
        .with_code(ErrorCode::SyntaxError)
        .hint("use INSERT INTO t BY NAME SELECT ..., or list the columns: INSERT INTO t (a, b) SELECT ..."))
}

/// Casts a value to the type of a column.
pub(crate) fn assignment_cast(
    value: Expr,
    column: &Field,
    schema: &DFSchema,
    config: &SessionConfig,
) -> Result<Expr> {
    let target = column.data_type();
    let value = read_bytea(value, target, schema, config)?;
    let source = value.get_type(schema)?;
    check_assignment(&source, column)?;
    Ok(if source == *target { value } else { cast(value, target.clone()) })
}

/// Fails unless the table of casts allows the assignment.
pub(crate) fn check_assignment(source: &DataType, column: &Field) -> Result<()> {
    let target = column.data_type();
    let level = cast_level(source, target);
    if level.is_some_and(|level| level <= CastLevel::Assignment) {
        return Ok(());
    }
    let (name, from, to) = (column.name(), sql_type_name(source), sql_type_name(target));
    let error = Error::sql(format!("cannot assign {from} to `{name}`, which has the type {to}"));
    let hint = match (number_as_time_hint([source, target]), level) {
        (Some(hint), _) if !source.is_temporal() => hint.to_string(),
        (_, Some(_)) => format!("if the conversion is intended, add a cast: x::{to}"),
        (_, None) if list_item(target).is_some_and(|item| item.data_type().is_null()) => {
            format!("give the empty list a type: []::{from}")
        }
        (_, None) => "check the order of the columns, or list them by name".to_string(),
    };
    Err(error.with_code(ErrorCode::DatatypeMismatch).hint(hint))
}

/// What to write instead, if one of two types is a number and the other a date or time.
pub(crate) fn number_as_time_hint(types: [&DataType; 2]) -> Option<&'static str> {
    let classes = types.map(TypeClass::from_type);
    let time = classes.into_iter().flatten().find(|class| class.is_temporal())?;
    classes.into_iter().flatten().any(TypeClass::is_number).then_some(match time {
        TypeClass::Interval => "give the number a unit: INTERVAL (x) DAY",
        TypeClass::Time => "write a time in quotes, as '10:30:00', or use make_time(h, m, s)",
        _ => {
            "write a date in quotes, as '2024-01-05'; to convert a number, use \
             strptime(x::VARCHAR, '%Y%m%d') for 20240105 or to_timestamp(x) for seconds since 1970"
        }
    })
}
