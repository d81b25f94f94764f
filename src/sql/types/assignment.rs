//! Assignments: a value is stored in a column of a given type.
//!
//! Invariant: only a computed value is rounded, and only to a declared type. A value of a file is
//! stored unchanged or refused.

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{
    Expr, ExprSchemable, Operator, binary_expr, cast, lit, try_cast, when,
};
use datafusion::prelude::SessionConfig;
use swath_common::error::{Detail, Error, ErrorCode, Result};
use swath_common::nested_types::{
    contains_type, element_of, fields_of, find_new_field, list_item, with_new_fields,
};
use swath_common::sql_type::{sql_type_name, wider_type_name};
use swath_common::units::format_counted;
use swath_functions::cast::common_type::{Context, common_type};
use swath_functions::cast::from_string;
use swath_functions::cast::lossless::{self, Hint};
use swath_functions::cast::table::{CastLevel, TypeClass, cast_level, field_pairs};

use super::json_conversion::{SqlType, convert_json};
use super::logical::{LogicalType, LogicalTypeExt};
use super::postgres_literals::read_bytea;
use super::propagation::ColumnTypes;

/// A code such as `007` or a telephone number, which a number does not stand for. Two digits, as in
/// the month `01`, are a number.
const CODE_PATTERN: &str = r"^\s*(-?0\d\S|\+\d{7,}\s*$)";
/// An integer from about 2^53 on, where DOUBLE has gaps.
const LONG_INTEGER_PATTERN: &str = r"^\s*-?(9\d{15}|\d{17,})\s*$";

/// A column of a table, as the target of an INSERT.
#[derive(Debug, Clone)]
pub struct TargetColumn {
    pub field: Field,
    pub logical_type: Option<LogicalType>,
    pub default: Option<Expr>,
    /// Whether its type is only what the values in some files suggest.
    pub is_inferred: bool,
    /// Whether its values are part of the names of directories.
    pub is_in_path: bool,
    /// Whether a value that its cast would change is refused, as it is for an inferred type.
    pub is_exact: bool,
}

impl TargetColumn {
    /// A column without a default, whose type is part of a schema.
    pub fn declared(field: &Field, logical_type: Option<LogicalType>) -> Self {
        let field = field.clone();
        TargetColumn {
            field,
            logical_type,
            default: None,
            is_inferred: false,
            is_in_path: false,
            is_exact: false,
        }
    }

    pub fn sql_type(&self) -> SqlType<'_> {
        SqlType { arrow: self.field.data_type(), logical: self.logical_type.as_ref() }
    }

    /// A value of the logical type `source`, with the type and the name of the column.
    pub fn assign(
        &self,
        value: Expr,
        source: Option<&LogicalType>,
        schema: &DFSchema,
        state: &SessionState,
    ) -> Result<Expr> {
        let value = convert_json(value, source, self.sql_type(), schema)?;
        self.finish(self.convert(value, schema, state.config())?, state)
    }

    /// Converts a value to the Arrow type of the column.
    fn convert(&self, value: Expr, schema: &DFSchema, config: &SessionConfig) -> Result<Expr> {
        if self.is_inferred || self.is_exact {
            return self.convert_losslessly(value, schema, config);
        }
        self.cast(value, schema, config)
    }

    /// Casts a value to the Arrow type of the column, which may round it.
    pub fn cast(&self, value: Expr, schema: &DFSchema, config: &SessionConfig) -> Result<Expr> {
        assignment_cast(value, &self.field, schema, config)
    }

    /// Gives a converted value the logical type and the name of the column.
    fn finish(&self, mut value: Expr, state: &SessionState) -> Result<Expr> {
        if let Some(logical_type) = &self.logical_type {
            value =
                cast(logical_type.convert(value, false, state)?, self.field.data_type().clone());
        }
        Ok(value.alias(self.field.name()))
    }

    /// Sets the default, so that the places that use it need not know its logical type.
    pub fn set_default(&mut self, default: Option<Expr>) -> Result<()> {
        let schema = &DFSchema::empty();
        let convert = |value| {
            let source = ColumnTypes { schema, logical_type: &|_| None }.derive_type(&value);
            convert_json(value, source.as_ref(), self.sql_type(), schema)
        };
        self.default = default.map(convert).transpose()?;
        Ok(())
    }

    /// Casts a value, with a check that the cast neither truncates nor rounds it.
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
        let converted = self.cast(value.clone(), schema, config)?;
        if wanted.is_nested() {
            self.check_fields(&given)?;
            return self.check_elements(value, converted, &given);
        }
        let text = cast(value.clone(), DataType::Utf8);
        if given.is_string() && wanted.is_numeric() {
            let lacks = |pattern| binary_expr(text.clone(), Operator::RegexNotMatch, lit(pattern));
            let mut is_number = lacks(CODE_PATTERN);
            let converted = match wanted {
                DataType::Float64 => {
                    is_number = is_number.and(lacks(LONG_INTEGER_PATTERN));
                    converted
                }
                DataType::Float32 => {
                    let double = self.field.clone().with_data_type(DataType::Float64);
                    let number = assignment_cast(value, &double, schema, config)?;
                    self.convert_losslessly(number, schema, config)?
                }
                _ => from_string::exact_call(value, wanted)?,
            };
            return self.fail_unless(is_number, text, converted, "VARCHAR".to_string());
        }
        if matches!((&given, wanted), (DataType::Timestamp(..), DataType::Time64(_))) {
            // Every timestamp has a date to lose.
            return self.fail_unless(value.is_null(), text, converted, wider_type_name(&given));
        }
        if !may_change(&given, wanted) {
            return Ok(converted);
        }
        let compared = compared_type(&given, wanted);
        let original = try_cast(value, compared.clone());
        let equals_original = |stored: Expr| {
            let restored = try_cast(stored, compared.clone());
            binary_expr(restored, Operator::IsNotDistinctFrom, original.clone())
        };
        let stored = cast(original.clone(), wanted.clone());
        let mut is_same = equals_original(stored.clone());
        if wanted.is_floating() || given.is_floating() && wanted.is_decimal() {
            // 0.1 has no exact binary form, but is the same number as long as it prints alike.
            let prints_alike = equals_original(cast(stored, DataType::Utf8));
            is_same = when(is_same, lit(true)).otherwise(prints_alike)?;
        }
        self.fail_unless(is_same, text, converted, wider_type_name(&compared))
    }

    /// Fails if a nested value has a field that the cast would drop.
    fn check_fields(&self, given: &DataType) -> Result<()> {
        let name = self.field.name();
        let stored = self.field.data_type();
        let Some(grown) = with_new_fields(stored, given) else { return Ok(()) };
        let path = find_new_field(stored, &grown).unwrap_or_default();
        let wider = LogicalType::column_type_name(self.logical_type.as_ref(), &grown);
        let error = Error::sql(format!("the target has no field `{name}.{path}`"))
            .with_code(ErrorCode::DatatypeMismatch)
            .hint(format!(
                "to store only the fields that it has, cast to {}",
                sql_type_name(stored)
            ));
        if self.is_inferred {
            return Err(error.hint("to add the field, use COPY ... (APPEND)"));
        }
        Err(error.with_detail(Detail::WiderType(name.clone(), wider)))
    }

    /// Fails for a nested value whose conversion changes an element.
    fn check_elements(&self, value: Expr, mut converted: Expr, given: &DataType) -> Result<Expr> {
        let wanted = self.field.data_type();
        if given != wanted && contains_type(wanted, |it| it.is_integer() || it.is_decimal()) {
            converted = from_string::exact_call(value.clone(), wanted)?;
        }
        let Some(narrow) = replace_changed_elements(given, wanted, |_, to| to.clone()) else {
            return Ok(converted);
        };
        let compared = replace_changed_elements(given, wanted, compared_type);
        let is_same =
            survives_cast(value.clone(), narrow, compared.unwrap_or_else(|| given.clone()));
        let widened = widen_elements(given, wanted);
        let wider = LogicalType::column_type_name(self.logical_type.as_ref(), &widened);
        self.fail_unless(is_same, cast(value, DataType::Utf8), converted, wider)
    }

    /// The converted value, with the check of [`lossless::call`]. The type `wider` would hold the
    /// values that fail it.
    fn fail_unless(
        &self,
        is_same: Expr,
        text: Expr,
        converted: Expr,
        wider: String,
    ) -> Result<Expr> {
        let hint = if self.is_inferred { Hint::Append } else { Hint::WiderType(wider) };
        Ok(when(lossless::call(is_same, text, self.field.name(), hint), converted).end()?)
    }
}

/// Whether a cast between scalar types can change a number or a time without failing. Numbers in
/// strings are left to [`from_string::exact_call`].
fn may_change(from: &DataType, to: &DataType) -> bool {
    from != to
        && match to {
            DataType::Date32 => from.is_string() || matches!(from, DataType::Timestamp(..)),
            DataType::Time64(unit) | DataType::Timestamp(unit, _) if from.is_string() => {
                *unit != TimeUnit::Nanosecond
            }
            DataType::Time64(_) => *from == DataType::Time64(TimeUnit::Nanosecond),
            DataType::Timestamp(..) => matches!(from, DataType::Timestamp(..)),
            _ if from.is_integer() && to.is_integer() => false,
            _ => from.is_numeric() && (to.is_numeric() || *to == DataType::Boolean),
        }
}

/// Vectors are kept as REAL to save space, whatever fractions their files have.
fn is_checked_element(from: &DataType, to: &DataType) -> bool {
    may_change(from, to) && (from.is_integer() || !to.is_floating())
}

/// The type in which a value is compared with the result of its cast.
fn compared_type(from: &DataType, to: &DataType) -> DataType {
    match to {
        DataType::Date32 if from.is_string() => DataType::Timestamp(TimeUnit::Microsecond, None),
        DataType::Time64(_) if from.is_string() => DataType::Time64(TimeUnit::Nanosecond),
        DataType::Timestamp(_, zone) if from.is_string() => {
            DataType::Timestamp(TimeUnit::Nanosecond, zone.clone())
        }
        _ => from.clone(),
    }
}

/// Whether a value, as `compared`, is the same after a cast to `narrow`. A date in a notation that
/// is not one of a timestamp has no time to lose.
fn survives_cast(value: Expr, narrow: DataType, compared: DataType) -> Expr {
    let original = try_cast(value, compared.clone());
    cast(cast(original.clone(), narrow), compared).eq(original).is_not_false()
}

/// The nested type `given`, with another type for each element that a cast to `wanted` may change.
/// `None` if there is no such element.
fn replace_changed_elements(
    given: &DataType,
    wanted: &DataType,
    replace: fn(&DataType, &DataType) -> DataType,
) -> Option<DataType> {
    let element = |from: &DataType, to: &DataType| match is_checked_element(from, to) {
        true => Some(replace(from, to)),
        false => replace_changed_elements(from, to, replace),
    };
    let (fields, targets) = (fields_of(given), fields_of(wanted));
    let mut changed = fields.to_vec();
    for (at, target_at) in field_pairs(given, wanted) {
        if let Some(data_type) = element(fields[at].data_type(), targets[target_at].data_type()) {
            changed[at] = fields[at].as_ref().clone().with_data_type(data_type).into();
        }
    }
    let changed = (changed != fields).then(|| DataType::Struct(changed.into()));
    match given {
        DataType::Struct(_) => changed,
        DataType::Map(entry, _) => {
            Some(DataType::Map(entry.as_ref().clone().with_data_type(changed?).into(), false))
        }
        _ => Some(DataType::new_list(element(element_of(given)?, element_of(wanted)?)?, true)),
    }
}

/// The nested type `wanted`, with elements that also hold those of `given`. It keeps all fields and
/// narrows none, because the rows of the table are converted to it.
fn widen_elements(given: &DataType, wanted: &DataType) -> DataType {
    if is_checked_element(given, wanted) {
        let compared = compared_type(given, wanted);
        let common = common_type(&compared, wanted, Context::Arguments).unwrap_or(compared);
        return if common.is_floating() { DataType::Float64 } else { common };
    }
    let mut fields = fields_of(wanted).to_vec();
    for (source_at, at) in field_pairs(given, wanted) {
        let wider = widen_elements(fields_of(given)[source_at].data_type(), fields[at].data_type());
        fields[at] = fields[at].as_ref().clone().with_data_type(wider).into();
    }
    let fields = DataType::Struct(fields.into());
    match (wanted, element_of(given).zip(element_of(wanted))) {
        (DataType::Struct(_), _) => fields,
        (DataType::Map(entry, _), _) => {
            DataType::Map(entry.as_ref().clone().with_data_type(fields).into(), false)
        }
        (_, Some((from, to))) => DataType::new_list(widen_elements(from, to), true),
        (_, None) => wanted.clone(),
    }
}

/// Checks that a query has one column for each column of the table that it fills.
pub fn check_width(given: usize, wanted: usize) -> Result<()> {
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
