//! The JSON functions whose meaning depends on types: the constructors, which embed an argument of
//! type JSON instead of quoting it, `from_json`, whose structure decides its result type, and casts
//! to nested types that contain JSON.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::expr::{HigherOrderFunction, Lambda, LambdaVariable};
use datafusion::logical_expr::{Expr, Operator, binary_expr, cast, lit};
use datafusion::sql::sqlparser::ast;
use serde_json::Value;

use super::call::positional_arguments;
use super::searched_case;
use crate::common::error::{Error, ErrorCode};
use crate::common::units::HIDDEN;
use crate::functions::json::arguments::wrong_arguments;
use crate::functions::json::documents::JSON_ARRAY;
use crate::functions::json::is_json_function;
use crate::functions::json::leaves::QUOTE_LEAVES;
use crate::functions::json::structure::{blank_trailing_commas, scalar_type_names};
use crate::functions::json::transform::{FROM_JSON, FROM_JSON_STRICT};
use crate::functions::registry::{Property, has_property};
use crate::sql::binder::identifiers::written_name;
use crate::sql::binder::scope::Scope;
use crate::sql::binder::{Binder, Result};
use crate::sql::types::logical::{LogicalType, with_logical_type};
use crate::sql::types::{implicit_casts, type_names};
use crate::values::display::json::JSON_WITHIN;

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
                Some(nested) if nested.has_json() && nested != LogicalType::Json => {
                    self.convert_to_json(value.clone(), scope)?
                }
                _ => self.call_builtin(name, args)?,
            },
            (_, [value]) => self.convert_to_json(value.clone(), scope)?,
            _ => return Err(wrong_arguments("to_json(value)").into()),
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

    pub(super) fn convert_to_json(&self, mut value: Expr, scope: &Scope<'_>) -> Result<Expr> {
        if let Some(json) = self.as_document(&value, scope)? {
            return Ok(json);
        }
        self.embed_json(&mut value, scope)?;
        self.call_builtin("to_json", vec![value])
    }

    /// A value of type JSON or JSON[] as one valid document. A table may hold any string in such a
    /// column.
    fn as_document(&self, value: &Expr, scope: &Scope<'_>) -> Result<Option<Expr>> {
        let is_a = |property| matches!(value, Expr::ScalarFunction(call) if has_property(call.name(), property));
        let text = match scope.logical_type_of(value) {
            Some(LogicalType::Json) if is_a(Property::ReturnsJson) => {
                return Ok(Some(value.clone()));
            }
            Some(LogicalType::Json) => value.clone(),
            Some(LogicalType::List(item))
                if *item == LogicalType::Json && !is_a(Property::Constructor) =>
            {
                let items = self
                    .call_builtin("array_to_string", vec![value.clone(), lit(","), lit("null")])?;
                binary_expr(
                    binary_expr(lit("["), Operator::StringConcat, items),
                    Operator::StringConcat,
                    lit("]"),
                )
            }
            _ => return Ok(None),
        };
        self.call_builtin("swath_json", vec![text]).map(Some)
    }

    /// Marks the JSON within a list or a struct, so that the JSON writer copies it.
    fn embed_json(&self, value: &mut Expr, scope: &Scope<'_>) -> Result<()> {
        if let Some(json) = self.as_document(value, scope)? {
            *value = self.call_builtin("named_struct", vec![lit(JSON_WITHIN), json])?;
            return Ok(());
        }
        match value {
            Expr::ScalarFunction(call) if has_property(call.func.name(), Property::Constructor) => {
                call.args.iter_mut().try_for_each(|part| self.embed_json(part, scope))
            }
            _ if scope.logical_type_of(value).is_some_and(|value_type| value_type.has_json()) => {
                *value = self.rebuild_with_json(value, scope)?;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Takes a struct, a list or a map apart, and builds it again with its JSON marked.
    fn rebuild_with_json(&self, value: &Expr, scope: &Scope<'_>) -> Result<Expr> {
        let marked = |mut part: Expr| self.embed_json(&mut part, scope).map(|()| part);
        let rebuilt = match scope.type_of(value)? {
            DataType::Struct(fields) => {
                let mut args = Vec::new();
                for field in &fields {
                    args.extend([
                        lit(field.name()),
                        marked(self.bind_field(value.clone(), field.name(), scope)?)?,
                    ]);
                }
                self.call_builtin("named_struct", args)?
            }
            DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
                let name = format!("{HIDDEN}json_item");
                let field = Arc::new(item.as_ref().clone().with_name(&name));
                let item = Expr::LambdaVariable(LambdaVariable::new(name.clone(), Some(field)));
                let item_type = scope.logical_type_of(value).and_then(LogicalType::into_item);
                let body = Box::new(marked(with_logical_type(item, item_type.as_ref()))?);
                let args = vec![value.clone(), Expr::Lambda(Lambda { params: vec![name], body })];
                let transform = self.state.higher_order_function("array_transform")?;
                return Ok(Expr::HigherOrderFunction(HigherOrderFunction::new(transform, args)));
            }
            _ => {
                let values = self.call_builtin("map_values", vec![value.clone()])?;
                let keys = self.call_builtin("map_keys", vec![value.clone()])?;
                self.call_builtin("map", vec![keys, self.rebuild_with_json(&values, scope)?])?
            }
        };
        Ok(searched_case([(value.clone().is_not_null(), rebuilt)], None))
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

/// The mask of [`QUOTE_LEAVES`] for a type, if it contains JSON.
fn json_leaf_mask(sql_type: &ast::DataType) -> Option<Value> {
    use ast::ArrayElemTypeDef::{AngleBracket, SquareBracket};
    use ast::DataType as Sql;
    match sql_type {
        Sql::JSON | Sql::JSONB => Some(Value::Bool(true)),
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
