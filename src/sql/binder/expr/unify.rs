//! Unification: casts values to their common type. Comparisons, CASE, `coalesce`, lists, VALUES and
//! set operations all come here, so that a pair of types means the same in each of them.
//!
//! [`common_type`] knows only Arrow types. This file adds literals and logical types.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, lit, when};
use swath_common::error::{Error, ErrorCode};
use swath_common::nested_types::{list_item, map_scalar_types, with_items};
use swath_common::sql_type::sql_type_name;
use swath_common::time_zone::{UTC, is_utc, skips_midnight};
use swath_common::values::uuid_text::parse_uuid;
use swath_functions::annotation;
use swath_functions::cast::common_type::{Context, common_type};
use swath_functions::cast::from_string::{bytea_call, cast_constant};
use swath_functions::cast::implicit::{self, Mode, Modes};
use swath_functions::cast::table::{TypeClass, decoded};
use swath_functions::datetime::units::{choose_unit, has_nanos, is_far};
use swath_functions::json::{unquote, variant};
use swath_plan::field_text::{ValueSource, find_constant_time, find_sources};

use super::field_text::string_literals;
use crate::binder::plans::column_at;
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::locations::fields::has_no_values;
use crate::types::assignment::number_as_time_hint;
use crate::types::implicit_casts::{
    cast_implicitly, elapsed_time, is_null_literal, nearest_double, string_literal,
};
use crate::types::json_conversion::{SqlType, convert_from, unquote_for};
use crate::types::logical::{LogicalType, LogicalTypeExt};
use crate::types::postgres_literals::{comes_from_bytea, read_bytea};
use crate::types::string_literals::literal_type;

/// One of the values that need a common type.
pub(in crate::binder) struct Operand {
    pub(in crate::binder) value: Expr,
    pub(in crate::binder) data_type: DataType,
    pub(in crate::binder) logical_type: Option<LogicalType>,
    /// The type of the value if it is a list whose items are unified. The other types are theirs.
    pub(super) list_type: Option<DataType>,
    /// The expression that defines the value, if that is a column of a select list.
    definition: Option<Expr>,
    /// What the value means beside one of another class: the text of a parameter whose type was
    /// guessed, or a difference of dates as an interval.
    alternative: Option<Box<Operand>>,
}

impl Operand {
    /// A value whose type is invalid is taken for NULL and left alone. Its error is reported later,
    /// unless another type for a column of a text file resolves it.
    pub(in crate::binder) fn new(value: Expr, scope: &Scope<'_>) -> Self {
        let (value, alternative) = match annotation::parts(&value, annotation::GUESS) {
            Some((_, [guess, _, _, text])) => (guess.clone(), Some(text.clone())),
            _ => {
                let interval = elapsed_time(&value, scope.schema());
                (value, interval)
            }
        };
        let alternative = alternative.map(|value| Box::new(Operand::new(value, scope)));
        let data_type = scope.type_of(&value).unwrap_or(DataType::Null);
        let logical_type = scope.logical_type_of(&value);
        Operand { value, data_type, logical_type, list_type: None, definition: None, alternative }
    }

    /// The items of a list. Any other value is left alone.
    pub(super) fn items(list: Expr, scope: &Scope<'_>) -> Self {
        Operand::new(list, scope).into_items()
    }

    fn into_items(self) -> Self {
        let Operand { value, data_type, logical_type, alternative, .. } = self;
        Operand {
            value,
            data_type: list_item(&data_type).map_or(DataType::Null, |it| it.data_type().clone()),
            logical_type: logical_type.and_then(LogicalType::into_item),
            list_type: Some(data_type),
            definition: None,
            alternative: alternative.map(|list| Box::new(list.into_items())),
        }
    }

    pub(in crate::binder) fn column(
        rows: &LogicalPlan,
        position: usize,
        logical_type: Option<LogicalType>,
    ) -> Self {
        let data_type = rows.schema().field(position).data_type().clone();
        let value = column_at(rows, position);
        let (list_type, definition, alternative) = (None, None, None);
        Operand { value, data_type, logical_type, list_type, definition, alternative }
    }

    /// Lets a column that is defined by literals count as one of them beside the type `other`,
    /// which a column without values takes.
    pub(in crate::binder) fn find_definition(
        &mut self,
        rows: &LogicalPlan,
        position: usize,
        other: &DataType,
    ) {
        if let LogicalPlan::Projection(select) = rows {
            self.definition = Some(select.expr[position].clone().unalias());
        }
        let find = || find_sources(&self.value, &[rows], &[]);
        let Some(sources) = self.is_string().then(find) else { return };
        if matches!(sources[..], [ValueSource::Column(scan, at)] if has_no_values(scan, at)) {
            self.replace(other.clone(), |value| Mode::Lossless.cast(value, other.clone()));
        } else if let Some(all) = string_literals(&sources) {
            // A label decides the type, or else a time of day.
            let rank = |text: &String| {
                let needed = literal_type(text, other, Context::Rows);
                (needed.is_none(), needed.as_ref() != Some(other), is_far(text))
            };
            self.definition = all.into_iter().max_by_key(rank).map(lit);
        }
    }

    fn source(&self) -> &Expr {
        self.definition.as_ref().unwrap_or(&self.value)
    }

    fn class(&self) -> Option<TypeClass> {
        TypeClass::from_type(&self.data_type)
    }

    pub(in crate::binder) fn is_string(&self) -> bool {
        self.class() == Some(TypeClass::String)
    }

    fn sql_type(&self) -> SqlType<'_> {
        SqlType { arrow: &self.data_type, logical: self.logical_type.as_ref() }
    }

    pub(super) fn is_json(&self) -> bool {
        self.logical_type == Some(LogicalType::Json)
    }

    fn has_variant(&self) -> bool {
        self.logical_type.as_ref().is_some_and(LogicalType::has_variant)
    }

    /// Whether it is a list, a struct or a map with JSON in it.
    fn contains_json(&self) -> bool {
        !self.is_json() && self.logical_type.as_ref().is_some_and(LogicalType::has_json)
    }

    pub(super) fn replace(&mut self, data_type: DataType, change: impl FnOnce(Expr) -> Expr) {
        (self.value, self.data_type) = (change(std::mem::take(&mut self.value)), data_type);
    }
}

/// JSON is compared with a scalar as a VARIANT is: by value.
///
/// A string meets the content of a JSON string. One that is itself JSON, such as `'"buy"'` or
/// `'{"a":1}'`, still equals that JSON. A JSON string beside a number or a boolean may spell one.
fn read_compared_json(operands: &mut [Operand]) {
    let is_json = |it: &Operand| it.is_json() && it.is_string();
    if !operands.iter().any(is_json) || operands.iter().any(|it| it.data_type.is_temporal()) {
        return;
    }
    let function = operands.iter().find_map(|other| match decoded(&other.data_type) {
        DataType::Boolean => Some(variant::BESIDE_BOOLEAN),
        other => other.is_numeric().then_some(variant::BESIDE_NUMBER),
    });
    if let Some(function) = function {
        for operand in operands.iter_mut().filter(|it| is_json(it)) {
            operand.value = variant::call(function, std::mem::take(&mut operand.value), &[]);
            operand.logical_type = Some(LogicalType::Variant);
        }
        return;
    }
    let is_plain = |it: &Operand| it.is_string() && it.logical_type.is_none();
    let are_strings = |it: &Operand| is_json(it) || is_plain(it) || it.data_type.is_null();
    if !operands.iter().any(is_plain) || !operands.iter().all(are_strings) {
        return;
    }
    let asks_for_null = operands.iter().any(|it| string_literal(it.source()) == Some("null"));
    for operand in operands.iter_mut().filter(|it| it.is_string()) {
        let may_have_quotes =
            string_literal(&operand.value).is_none_or(|text| text.starts_with('"'));
        let value = std::mem::take(&mut operand.value);
        operand.value = match operand.logical_type.take() {
            Some(_) if !asks_for_null => unquote::call(value, &[]),
            _ if may_have_quotes => unquote::call_for_strings(value),
            _ => value,
        };
    }
}

/// Beside a VARIANT, other values become VARIANTs, and a comparison gets their sort keys. A VARIANT
/// has times as strings, so it is compared with a time as JSON is.
fn convert_beside_variant(operands: &mut [Operand], context: Context) -> Result<()> {
    let is_compared = context == Context::Comparison;
    let Some(first) = operands.iter().find(|it| it.has_variant()) else { return Ok(()) };
    if is_compared && operands.iter().any(|it| it.data_type.is_temporal()) {
        return Ok(());
    }
    let common = (first.data_type.clone(), first.logical_type.clone());
    for operand in operands {
        let (mut from, mut to) =
            ((operand.data_type.clone(), operand.logical_type.take()), common.clone());
        if let Some(list) = &operand.list_type {
            from = (list.clone(), from.1.map(LogicalType::into_list));
            to = (DataType::new_list(to.0, true), to.1.map(LogicalType::into_list));
        }
        let [source, target] =
            [&from, &to].map(|it| SqlType { arrow: &it.0, logical: it.1.as_ref() });
        let (mut value, data_type) = convert_from(source, operand.value.clone(), target)?;
        if let Some(keyed) = to.1.take_if(|_| is_compared) {
            value = keyed.convert_variants(variant::TO_KEY, value);
        } else if let Some(common) = &to.1 {
            value = common.annotate(common.convert_variants(variant::NORMALIZE, value));
        }
        let (logical_type, list_type, definition, alternative) = (to.1, None, None, None);
        let new = Operand { value, data_type, logical_type, list_type, definition, alternative };
        *operand = if operand.list_type.is_some() { new.into_items() } else { new };
    }
    Ok(())
}

/// JSON and VARIANT have no times, UUIDs or ENUMs, so they are cast to those for a comparison. So is
/// the JSON within a nested value.
fn unquote_compared_json(operands: &mut [Operand]) {
    if !operands.iter().any(|it| it.is_json() || it.contains_json()) {
        return;
    }
    let mut types = Vec::from_iter(operands.iter().map(Operand::sql_type));
    types.dedup();
    let unquote = |operand: &Operand| {
        types.iter().find_map(|other| unquote_for(&operand.value, operand.sql_type(), *other))
    };
    let unquoted = Vec::from_iter(operands.iter().map(unquote));
    for (operand, value) in operands.iter_mut().zip(unquoted) {
        if let Some(value) = value {
            (operand.value, operand.logical_type) = (value, None);
        }
    }
}

impl Binder<'_> {
    /// Casts values to their common type. `purpose` names them in an error, as "`CASE`" does.
    pub(in crate::binder) fn unify<'e>(
        &self,
        values: impl IntoIterator<Item = &'e mut Expr>,
        context: Context,
        purpose: &str,
        scope: &Scope<'_>,
    ) -> Result<()> {
        let mut values = Vec::from_iter(values);
        let operands = values.iter_mut().map(|value| Operand::new(std::mem::take(*value), scope));
        let mut operands = Vec::from_iter(operands);
        if operands.iter().any(Operand::is_json) && !operands.iter().any(Operand::has_variant) {
            for operand in operands.iter_mut().filter(|operand| operand.contains_json()) {
                let document = self.convert_to_json(std::mem::take(&mut operand.value), scope)?;
                *operand = Operand::new(document, scope);
            }
        }
        self.unify_operands(&mut operands, context, purpose, &scope.plans())?;
        values.into_iter().zip(operands).for_each(|(value, operand)| *value = operand.value);
        Ok(())
    }

    /// [`Self::unify`] for values of which the first is compared with the others.
    pub(in crate::binder) fn unify_compared<'e>(
        &self,
        values: impl IntoIterator<Item = &'e mut Expr>,
        scope: &Scope<'_>,
    ) -> Result<()> {
        self.unify(values, Context::Comparison, "", scope)
    }

    /// `rows` are the plans whose columns the operands refer to.
    pub(in crate::binder) fn unify_operands(
        &self,
        operands: &mut [Operand],
        context: Context,
        purpose: &str,
        rows: &[&LogicalPlan],
    ) -> Result<()> {
        if context == Context::Comparison {
            read_compared_json(operands);
        }
        convert_beside_variant(operands, context)?;
        self.choose_readings(operands, context, rows);
        choose_alternatives(operands, context);
        self.convert_beside_json(operands, context)?;
        if context == Context::Comparison {
            unquote_compared_json(operands);
        }
        self.cast_to_common_type(operands, context, purpose, rows)?;
        self.normalize_beside_uuids(operands, context)
    }

    fn cast_to_common_type(
        &self,
        operands: &mut [Operand],
        context: Context,
        purpose: &str,
        rows: &[&LogicalPlan],
    ) -> Result<()> {
        let is_compared = context == Context::Comparison;
        // DataFusion compares strings of any layouts, and the unions that `json_get` returns.
        if operands.windows(2).all(|pair| pair[0].data_type == pair[1].data_type)
            || is_compared && operands.iter().all(Operand::is_string)
            || operands.iter().any(|it| matches!(it.data_type, DataType::Union(..)))
        {
            return Ok(());
        }
        if is_compared {
            narrow_literals(operands);
        }
        for (idx, it) in operands.iter_mut().enumerate().filter(|it| has_nanos(&it.1.data_type)) {
            let rows = Vec::from_iter(rows.get(idx).into_iter().chain(rows).copied());
            it.definition = find_constant_time(&it.value, &rows).or(it.definition.take());
        }
        let common = find_common_type(operands, context)
            .map_err(|types| mismatch_error(types, operands, context, purpose))?;
        let common = map_scalar_types(&common, &|scalar| match scalar {
            DataType::Timestamp(unit, Some(_)) => {
                DataType::Timestamp(*unit, Some(self.time_zone().into()))
            }
            other => other.clone(),
        });
        let common = match common {
            DataType::Timestamp(unit, Some(zone))
                if is_compared && can_compare_local_times(operands, &zone) =>
            {
                DataType::Timestamp(unit, None)
            }
            other => other,
        };
        let modes = Modes::new(operands.iter().map(|it| &it.data_type), context);
        let mut others = operands.iter_mut().filter(|operand| operand.data_type != common);
        others.try_for_each(|operand| self.cast_operand(operand, &common, modes, rows))
    }

    pub(super) fn time_zone(&self) -> &str {
        self.state.config_options().execution.time_zone.as_deref().unwrap_or(UTC)
    }

    /// Other types become JSON beside JSON, except scalars that are compared with it.
    fn convert_beside_json(&self, operands: &mut [Operand], context: Context) -> Result<()> {
        if !operands.iter().any(Operand::is_json) {
            return Ok(());
        }
        let is_compared = context == Context::Comparison;
        for operand in operands.iter_mut().filter(|operand| operand.list_type.is_none()) {
            let is_converted = operand.class().is_some_and(|class| {
                class != TypeClass::String && (!is_compared || class.is_nested())
            });
            if !is_converted {
                continue;
            }
            // The function would quote the JSON in it.
            if operand.contains_json() {
                return Err(Error::unsupported("JSON beside a nested value that contains JSON")
                    .hint("cast the nested value: x::JSON")
                    .into());
            }
            let value = self.call_builtin("swath_json", vec![operand.value.clone()])?;
            operand.replace(DataType::Utf8View, |_| implicit::cast(value, DataType::Utf8View));
            operand.logical_type = Some(LogicalType::Json);
        }
        Ok(())
    }

    /// Normalizes a literal beside a UUID, and the strings that are compared with UUIDs.
    fn normalize_beside_uuids(&self, operands: &mut [Operand], context: Context) -> Result<()> {
        let mut types =
            Vec::from_iter(operands.iter().filter_map(|member| member.logical_type.clone()));
        types.dedup();
        for member in &types {
            for operand in operands.iter_mut().filter(|it| it.logical_type.as_ref() != Some(member))
            {
                let has_strings = operand.is_string() || operand.data_type.is_nested();
                match string_literal(&operand.value).map(parse_uuid) {
                    Some(Some(uuid)) if *member == LogicalType::Uuid => {
                        let text = ScalarValue::from(uuid.to_string());
                        operand.value = lit(text.cast_to(&operand.data_type)?);
                    }
                    None if context == Context::Comparison && has_strings => {
                        let value = std::mem::take(&mut operand.value);
                        operand.value = member.normalize_uuids(value, self.state)?;
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    fn cast_operand(
        &self,
        operand: &mut Operand,
        common: &DataType,
        modes: Modes,
        rows: &[&LogicalPlan],
    ) -> Result<()> {
        let target = match &operand.list_type {
            Some(list) => match with_items(list, common) {
                Some(target) => target,
                None => return Ok(()),
            },
            // DataFusion gives a type to NULL, except beside a BLOB, and to a parameter.
            None if operand.data_type.is_null()
                && operand.value.try_as_col().is_none()
                && !(is_null_literal(&operand.value) && common.is_binary()) =>
            {
                return Ok(());
            }
            None => common.clone(),
        };
        if let Some(text) = string_literal(&operand.value) {
            // Any other literal stays, because a column of a text file may be meant as a string.
            let is_value = match modes.context {
                _ if target.is_string() => true,
                Context::Comparison => target == DataType::Boolean,
                Context::Arguments => false,
                Context::Branches | Context::Rows => target.is_numeric(),
            };
            if is_value && let Some(value) = cast_constant(&ScalarValue::from(text), &target) {
                operand.replace(target, |_| lit(value));
                return Ok(());
            } else if text.contains('\\') {
                let (value, schema) = (operand.value.clone(), DFSchema::empty());
                operand.value = read_bytea(value, &target, &schema, self.state.config())?;
            }
        } else {
            let types = [&operand.data_type, &target];
            if comes_from_bytea(&operand.value, rows, types, self.state.config()) {
                operand.value = bytea_call(operand.value.clone(), &target, false)?;
            }
        }
        let mode = modes.choose(operand.source(), &operand.data_type, common);
        let double = nearest_double(&operand.value, &target);
        operand.replace(common.clone(), |value| double.unwrap_or_else(|| mode.cast(value, target)));
        Ok(())
    }
}

/// Replaces each operand by its alternative, if that has the class of the value that it meets: for
/// the first operand another one, and for the others the first.
fn choose_alternatives(operands: &mut [Operand], context: Context) {
    let choose = |operand: &mut Operand, other: Option<TypeClass>| {
        let fits = |alternative: &mut Box<Operand>| {
            alternative.class() == other
                && (context == Context::Comparison || alternative.is_string())
        };
        if let Some(alternative) = operand.alternative.take_if(fits) {
            *operand = *alternative;
        }
    };
    let Some((first, others)) = operands.split_first_mut() else { return };
    let mut certain = others.iter().filter(|other| other.alternative.is_none());
    choose(first, certain.find_map(Operand::class));
    others.iter_mut().for_each(|operand| choose(operand, first.class()));
}

/// Gives a compared number the type of the columns: only the nearest REAL can equal `0.7`, and
/// `flag = 1` gets a form that scans can prune by.
fn narrow_literals(operands: &mut [Operand]) {
    let mut columns = operands.iter().filter(|operand| operand.value.as_literal().is_none());
    let Some(target) = columns.next().map(|first| decoded(&first.data_type).clone()) else {
        return;
    };
    if !matches!(target, DataType::Float32 | DataType::Boolean)
        || !columns.all(|other| *decoded(&other.data_type) == target)
    {
        return;
    }
    for operand in operands {
        let is_narrowed = |value: &&ScalarValue| match target {
            DataType::Float32 => value.data_type().is_decimal(),
            _ => matches!(value, ScalarValue::Int64(Some(0 | 1))),
        };
        let literal = operand.value.as_literal().filter(is_narrowed);
        if let Some(Ok(value)) = literal.map(|value| value.cast_to(&target)) {
            operand.replace(target.clone(), |_| lit(value));
        }
    }
}

/// Makes `nullif` compare a REAL with a literal as `=` does. Only the second argument changes, and
/// the common type is still DOUBLE, so the result keeps its value and type.
pub(super) fn narrow_nullif_literal(args: &mut [Expr], scope: &Scope<'_>) -> Result<()> {
    let [first, second] = args else { return Ok(()) };
    let mut operands = [first.clone(), second.clone()].map(|arg| Operand::new(arg, scope));
    let Some(position) = operands.iter().position(|it| it.data_type.is_decimal()) else {
        return Ok(());
    };
    let decimal = operands[position].value.clone();
    narrow_literals(&mut operands);
    if operands[position].data_type == DataType::Float32 {
        let [left, right] = operands.map(|operand| operand.value);
        *second = match position {
            0 => when(left.eq(right), cast_implicitly(decimal, DataType::Float64)).end()?,
            _ => cast_implicitly(right, DataType::Float64),
        };
    }
    Ok(())
}

/// The common type, or two types that have none.
fn find_common_type(
    operands: &[Operand],
    context: Context,
) -> std::result::Result<DataType, [DataType; 2]> {
    let merge = |common: DataType, next_type: &DataType| {
        common_type(&common, next_type, context).ok_or_else(|| [common, next_type.clone()])
    };
    // Strings come last, because their type depends on all the others.
    let others = operands.iter().filter(|operand| !operand.is_string());
    let typed = others.map(|operand| &operand.data_type).try_fold(DataType::Null, merge)?;
    let strings = operands.iter().filter(|operand| operand.is_string());
    let mut common = typed.clone();
    for operand in strings {
        common = match string_literal(operand.source()) {
            Some(text) if !typed.is_null() && !common.is_string() => {
                match literal_type(text, decoded(&typed), context) {
                    Some(next_type) => merge(common, &next_type)?,
                    None if decoded(&typed).is_numeric() => {
                        return Err([typed, DataType::Utf8View]);
                    }
                    None => return Ok(DataType::Utf8View),
                }
            }
            _ => merge(common, &operand.data_type)?,
        };
    }
    let values = operands.iter().map(|operand| (operand.source(), &operand.data_type));
    Ok(choose_unit(common, values, context == Context::Comparison))
}

/// Whether dates are compared with constant instants, in a zone in which every day has a midnight.
/// Converting the constants to local times then gives the same result, and lets scans prune by
/// date.
fn can_compare_local_times(operands: &[Operand], zone: &str) -> bool {
    let mut columns = operands.iter().filter(|it| it.value.any_column_refs()).peekable();
    columns.peek().is_some()
        && columns.all(|operand| operand.class() == Some(TypeClass::Date))
        && !operands.iter().any(Operand::is_string)
        && (is_utc(zone) || !skips_midnight(zone))
}

fn mismatch_error(
    types: [DataType; 2],
    operands: &[Operand],
    context: Context,
    purpose: &str,
) -> Error {
    let [left, right] = types.each_ref().map(sql_type_name);
    let message = match context {
        Context::Comparison => format!("cannot compare {left} with {right}"),
        _ => format!("{purpose} has no common type for {left} and {right}"),
    };
    let error = Error::sql(message).with_code(ErrorCode::DatatypeMismatch);
    let columns = operands.iter().filter_map(|operand| operand.value.try_as_col());
    let has = |is_wanted: fn(&DataType) -> bool| types.iter().map(decoded).any(is_wanted);
    let hint = if has(DataType::is_numeric) && has(DataType::is_string) {
        "cast the strings to numbers, as in s::DOUBLE, or the numbers to strings, as in n::VARCHAR"
    } else {
        number_as_time_hint(types.each_ref())
            .unwrap_or("cast the values to one type, such as x::VARCHAR")
    };
    columns.fold(error, |error, column| error.subject(&column.name)).hint(hint)
}
