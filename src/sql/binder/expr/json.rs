//! The JSON functions whose meaning depends on types: the constructors, which embed an argument of
//! type JSON instead of quoting it, `from_json`, whose structure decides its result type, and casts
//! to nested types that contain JSON.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::execution::SessionState;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, cast, lit};
use datafusion::sql::sqlparser::ast;
use serde_json::Value;
use swath_common::error::{Error, ErrorCode};
use swath_common::values::display::json::JSON_WITHIN;
use swath_functions::json::arguments::wrong_arguments;
use swath_functions::json::documents::JSON_ARRAY;
use swath_functions::json::encode::to_document;
use swath_functions::json::is_json_function;
use swath_functions::json::leaves::QUOTE_LEAVES;
use swath_functions::json::structure::{blank_trailing_commas, scalar_type_names};
use swath_functions::json::transform::{FROM_JSON, FROM_JSON_STRICT};
use swath_functions::json::unquote;
use swath_functions::registry::{Property, computes_with_scalars, has_property};

use super::call::positional_arguments;
use crate::binder::identifiers::written_name;
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::types::logical::{LogicalType, LogicalTypeExt};
use crate::types::{implicit_casts, type_names};

impl Binder<'_> {
    /// `None` for any other function.
    pub(super) fn bind_json_call(
        &mut self,
        name: &str,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        let mut args = match name {
            "from_json" | "json_transform" => {
                return self.bind_from_json(FROM_JSON, call, scope).map(Some);
            }
            "from_json_strict" | "json_transform_strict" => {
                return self.bind_from_json(FROM_JSON_STRICT, call, scope).map(Some);
            }
            "json_object" | "json_array" | "to_json" | "swath_json" | "swath_try_json" => {
                self.bind_exprs(positional_arguments(call)?, scope)?
            }
            _ => return Ok(None),
        };
        args.iter_mut().for_each(|arg| implicit_casts::decode(arg, scope.schema()));
        Ok(Some(match (name, &args[..]) {
            ("json_object", _) => {
                self.convert_to_json(self.call_builtin("named_struct", args)?, scope)?
            }
            ("json_array", _) => self.call_builtin(
                JSON_ARRAY,
                args.into_iter()
                    .map(|arg| self.convert_to_json(arg, scope))
                    .collect::<Result<_>>()?,
            )?,
            ("swath_json" | "swath_try_json", [value]) => match scope.logical_type_of(value) {
                Some(nested) if nested.has_json() && !nested.is_document() => {
                    self.convert_to_json(value.clone(), scope)?
                }
                _ => self.call_builtin(name, args)?,
            },
            (_, [value]) => self.convert_to_json(value.clone(), scope)?,
            _ => return Err(wrong_arguments("to_json(value)").subject("to_json").into()),
        }))
    }

    /// Prepares the operand of a cast, so that the JSON within the target type keeps its quotes.
    pub(super) fn quote_json_leaves(
        &self,
        value: Expr,
        target: &ast::DataType,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        match json_leaf_mask(target).filter(|mask| !mask.is_boolean()) {
            Some(mask) if scope.type_of(&value).is_ok_and(|given| given.is_string()) => {
                self.call_builtin(QUOTE_LEAVES, vec![value, lit(mask.to_string())])
            }
            _ => Ok(value),
        }
    }

    /// Converts the structs, lists and maps that a JSON function looks into. The function could do
    /// that itself for the later arguments, but would quote the JSON within them.
    pub(super) fn convert_json_source(
        &self,
        function: &str,
        args: &mut [Expr],
        scope: &Scope<'_>,
    ) -> Result<()> {
        if !is_json_function(function) {
            return Ok(());
        }
        for (position, arg) in args.iter_mut().enumerate() {
            let is_nested = scope.type_of(arg).is_ok_and(|value_type| {
                value_type.is_list()
                    || matches!(value_type, DataType::Struct(_) | DataType::Map(..))
            });
            if is_nested
                && (position == 0
                    || scope.logical_type_of(arg).is_some_and(|value_type| value_type.has_json()))
            {
                *arg = self.convert_to_json(std::mem::take(arg), scope)?;
            }
        }
        Ok(())
    }

    pub(super) fn convert_to_json(&self, value: Expr, scope: &Scope<'_>) -> Result<Expr> {
        match self.as_document(&value, scope)? {
            Some(json) => Ok(json),
            None => self.call_builtin("to_json", vec![value]),
        }
    }

    /// A value that is or contains JSON, as one valid document. A table may hold any string in a
    /// column of that type.
    fn as_document(&self, value: &Expr, scope: &Scope<'_>) -> Result<Option<Expr>> {
        if let Expr::ScalarFunction(call) = value {
            if has_property(call.name(), Property::ReturnsJson) {
                return Ok(Some(value.clone()));
            }
            if has_property(call.name(), Property::Constructor) {
                return self.constructor_as_document(call, scope);
            }
        }
        match scope.logical_type_of(value).filter(LogicalType::has_json) {
            Some(LogicalType::Json | LogicalType::Variant) => {
                self.call_builtin("swath_json", vec![value.clone()]).map(Some)
            }
            nested => Ok(nested.map(|nested| to_document(value.clone(), &nested))),
        }
    }

    /// Converts each argument on its own. The logical type of the whole call cannot describe a
    /// repeated field name, nor a list that has JSON in only some of its items.
    fn constructor_as_document(
        &self,
        call: &ScalarFunction,
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        let documents = call.args.iter().map(|arg| self.as_document(arg, scope));
        let documents = documents.collect::<Result<Vec<_>>>()?;
        if documents.iter().all(Option::is_none) {
            return Ok(None);
        }
        let is_list = has_property(call.name(), Property::ListsArguments);
        let mut marked = call.clone();
        for (arg, document) in marked.args.iter_mut().zip(documents) {
            let json = match document {
                Some(json) => json,
                // The items of a list must have one type.
                None if is_list => self.call_builtin("to_json", vec![std::mem::take(arg)])?,
                None => continue,
            };
            *arg = self.call_builtin("named_struct", vec![lit(JSON_WITHIN), json])?;
        }
        self.call_builtin("to_json", vec![Expr::ScalarFunction(marked)]).map(Some)
    }

    /// The function gets the structure as a literal, and a typed NULL for each type that it names.
    fn bind_from_json(
        &mut self,
        function: &str,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let name = written_name(&call.name).to_lowercase();
        let usage = || wrong_arguments(&format!("{name}(json, structure)"));
        let [json, structure] =
            <[Expr; 2]>::try_from(self.bind_exprs(positional_arguments(call)?, scope)?)
                .map_err(|_| usage())?;
        if structure.any_column_refs() {
            return Err(Error::sql(format!("the structure of `{name}` must be a constant"))
                .with_code(ErrorCode::InvalidParameterValue)
                .into());
        }
        let structure = self.value_of(structure, &name)?;
        if structure.is_null() {
            return Ok(lit(ScalarValue::Null));
        }
        let structure = structure.try_as_str().flatten().ok_or_else(usage)?;
        let mut args = vec![json, lit(structure)];
        self.convert_json_source(&name, &mut args, scope)?;
        for type_name in scalar_type_names(structure)? {
            let data_type = type_names::parse_type(&type_name, self.state).ok_or_else(|| {
                Error::sql(format!("type `{type_name}` does not exist"))
                    .with_code(ErrorCode::UndefinedObject)
            })?;
            args.push(cast(lit(ScalarValue::Null), data_type));
        }
        let logical_type = serde_json::from_str(&blank_trailing_commas(structure))
            .ok()
            .as_ref()
            .and_then(|structure| structure_type(structure, self.state));
        let value = self.call_builtin(function, args)?;
        Ok(match logical_type {
            Some(result_type) => result_type.cast(value, function == FROM_JSON, self.state)?,
            None => value,
        })
    }
}

/// Replaces a VARIANT by its content, for an operation on scalars. Returns whether it was one.
pub(super) fn read_variant(value: &mut Expr, scope: &Scope<'_>) -> bool {
    let is_variant = scope.logical_type_of(value) == Some(LogicalType::Variant);
    if is_variant {
        *value = unquote::call(std::mem::take(value), &[]);
    }
    is_variant
}

/// The same for the arguments of a function, if it is such an operation.
pub(super) fn read_variants(function: &str, args: &mut [Expr], scope: &Scope<'_>) {
    for arg in args {
        let given = scope.logical_type_of(arg);
        let given = given
            .as_ref()
            .map(|it| if function == "array_to_string" { it.innermost() } else { it });
        if given == Some(&LogicalType::Variant) && computes_with_scalars(function) {
            let content = unquote::call(std::mem::take(arg), &[]);
            // The signature of a quantile accepts any type.
            let is_number = has_property(function, Property::Quantile);
            *arg = if is_number { cast(content, DataType::Float64) } else { content };
        }
    }
}

/// The mask of [`QUOTE_LEAVES`] for a type, if it contains JSON.
fn json_leaf_mask(sql_type: &ast::DataType) -> Option<Value> {
    use ast::ArrayElemTypeDef::{AngleBracket, SquareBracket};
    use ast::DataType as Sql;
    match sql_type {
        _ if LogicalType::from_sql(sql_type)?.is_document() => Some(Value::Bool(true)),
        Sql::Array(AngleBracket(item) | SquareBracket(item, _)) | Sql::Map(_, item) => {
            Some(Value::Array(vec![json_leaf_mask(item)?]))
        }
        Sql::Tuple(fields) | Sql::Struct(fields, _) => {
            let masks = fields.iter().filter_map(|field| {
                let name = field.field_name.as_ref()?.value.clone();
                Some((name, json_leaf_mask(&field.field_type).unwrap_or_default()))
            });
            let masks: serde_json::Map<String, Value> = masks.collect();
            let has_json = masks.values().any(|mask| !mask.is_null());
            has_json.then_some(Value::Object(masks))
        }
        _ => None,
    }
}

/// The logical type of the result of `from_json`.
fn structure_type(structure: &Value, state: &SessionState) -> Option<LogicalType> {
    match structure {
        Value::String(name) => {
            LogicalType::from_sql(&type_names::parse_sql_type(name, state, |_| {})?)
        }
        Value::Array(item) => structure_type(item.first()?, state).map(LogicalType::into_list),
        Value::Object(fields) => LogicalType::new_struct(
            fields.iter().map(|(name, nested)| (name, structure_type(nested, state))),
        ),
        _ => None,
    }
}
