//! Assignments: a value is stored in a column of a given type.
//!
//! Invariant: a value is never silently rounded to a type that nobody declared. Rows that are
//! appended are refused if an inferred integer or date would cut them; all other rounding to an
//! inferred or widened type has a warning.

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit, try_cast, when};
use datafusion::prelude::SessionConfig;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::nested_types::{contains_type, element_of, fields_of, list_item};
use swath_common::sql_type::{sql_type_name, wider_type_name};
use swath_common::units::format_counted;
use swath_functions::cast::common_type::{Context, common_type};
use swath_functions::cast::lossless::{self, Hint};
use swath_functions::cast::table::{CastLevel, TypeClass, cast_level, field_pairs};
use swath_functions::cast::{from_string, rounding_check};

use super::json_conversion::{SqlType, convert_json};
use super::logical::{LogicalType, LogicalTypeExt};
use super::postgres_literals::read_bytea;
use super::propagation::ColumnTypes;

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
    /// Whether a rounded value gets a warning, because its own type or that of the column is not
    /// declared.
    pub reports_rounding: bool,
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
            reports_rounding: false,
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
        match self.is_inferred {
            true => self.convert_losslessly(value, schema, config),
            false => self.cast(value, schema, config),
        }
    }

    /// Casts a value to the Arrow type of the column, which may round it.
    pub fn cast(&self, value: Expr, schema: &DFSchema, config: &SessionConfig) -> Result<Expr> {
        assignment_cast(self.report_rounding(value, schema)?, &self.field, schema, config)
    }

    fn report_rounding(&self, value: Expr, schema: &DFSchema) -> Result<Expr> {
        if !self.reports_rounding {
            return Ok(value);
        }
        let given = value.get_type(schema)?;
        Ok(rounding_check::call(value, &given, &self.field)?)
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
        let converted = self.cast(value.clone(), schema, config)?;
        if wanted.is_nested() {
            return self.check_elements(self.report_rounding(value, schema)?, converted, &given);
        }
        let may_cut = wanted.is_integer() && !given.is_integer()
            || *wanted == DataType::Date32
            || self.is_in_path && (wanted.is_decimal() || *wanted == DataType::Boolean);
        if !may_cut || given == *wanted || given.is_null() {
            return Ok(converted);
        }
        let text = cast(value.clone(), DataType::Utf8);
        let mut is_same = match given.is_numeric() {
            true => converted.clone().eq(value),
            false => survives_cast(value, wanted.clone(), compared_type(&given, wanted)),
        };
        if self.is_in_path && wanted.is_integer() {
            // The month 01 is the month 1.
            is_same = is_same.or(text.clone().like(lit("0_")));
        }
        self.fail_unless(is_same, text, converted, Hint::Append)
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
        let hint = match self.is_inferred {
            true => Hint::Append,
            false => Hint::WiderType(LogicalType::column_type_name(
                self.logical_type.as_ref(),
                &widen_elements(given, wanted),
            )),
        };
        self.fail_unless(is_same, cast(value, DataType::Utf8), converted, hint)
    }

    /// The converted value, with the check of [`lossless::call`].
    fn fail_unless(&self, is_same: Expr, text: Expr, converted: Expr, hint: Hint) -> Result<Expr> {
        Ok(when(lossless::call(is_same, text, self.field.name(), hint), converted).end()?)
    }

    /// Like [`TargetColumn::assign`] for a load, in which a cast must not change a number or a
    /// time. A string or an element that becomes a floating-point number is rounded with a warning.
    pub fn assign_exactly(
        &self,
        value: Expr,
        source: Option<&LogicalType>,
        schema: &DFSchema,
        state: &SessionState,
    ) -> Result<Expr> {
        let value = convert_json(value, source, self.sql_type(), schema)?;
        let (given, wanted) = (value.get_type(schema)?, self.field.data_type());
        let value = match contains_type(wanted, DataType::is_floating) && !given.is_numeric() {
            true => rounding_check::call(value, &given, &self.field)?,
            false => value,
        };
        let mut converted = self.convert(value.clone(), schema, state.config())?;
        if wanted.is_nested() && !self.is_inferred {
            converted = self.check_elements(value, converted, &given)?;
        } else if given.is_string() && wanted.is_decimal() {
            converted = from_string::exact_call(value, wanted)?;
        } else if may_change(&given, wanted) || given.is_string() && wanted.is_integer() {
            let (text, compared) =
                (cast(value.clone(), DataType::Utf8), compared_type(&given, wanted));
            let hint = Hint::WiderType(wider_type_name(&compared));
            let is_same = survives_cast(value, wanted.clone(), compared);
            converted = self.fail_unless(is_same, text, converted, hint)?;
        }
        self.finish(converted, state)
    }
}

/// Whether a cast between scalar types can change a number or a time without failing. Numbers in
/// strings are left to [`from_string::exact_call`].
fn may_change(from: &DataType, to: &DataType) -> bool {
    from != to
        && match to {
            DataType::Date32 => from.is_string() || matches!(from, DataType::Timestamp(..)),
            DataType::Timestamp(..) => matches!(from, DataType::Timestamp(..)),
            _ => from.is_numeric() && (to.is_numeric() || *to == DataType::Boolean),
        }
}

/// Vectors are kept as REAL to save space, whatever type their files have.
fn is_checked_element(from: &DataType, to: &DataType) -> bool {
    may_change(from, to) && !to.is_floating()
}

/// The type in which a value is compared with the result of its cast.
fn compared_type(from: &DataType, to: &DataType) -> DataType {
    match to {
        DataType::Date32 if from.is_string() => DataType::Timestamp(TimeUnit::Microsecond, None),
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
