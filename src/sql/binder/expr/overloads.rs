//! Overloads that no signature can express. They are chosen by the bound types of the arguments, so
//! a column, a cast or a parameter means what a literal does.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, cast, lit};
use datafusion::sql::sqlparser::ast;

use super::call::positional_arguments;
use super::unsupported_syntax;
use crate::common::nested_types::element_of;
use crate::functions::cast::table::decoded;
use crate::functions::json::computed_path::{COMPUTED_JSON, COMPUTED_TEXT};
use crate::functions::json::lookup::{JSON_MATCHES, TEXT_AT};
use crate::sql::ast::inspect::text_in;
use crate::sql::binder::scope::Scope;
use crate::sql::binder::{Binder, Result};

impl Binder<'_> {
    /// Binds one form of [`crate::sql::desugar::BY_TYPE`].
    pub(super) fn bind_by_type(&mut self, call: &ast::Function, scope: &Scope<'_>) -> Result<Expr> {
        let [value, kind, then, otherwise] = positional_arguments(call)?[..] else {
            return Err(unsupported_syntax(call));
        };
        let value = self.bind_expr(value, scope)?;
        let own = decoded(&scope.type_of(&value)?).clone();
        let is_interval = matches!(own, DataType::Interval(_) | DataType::Duration(_));
        let has_kind = match text_in(kind) {
            Some("list") => own.is_list(),
            Some("string") => own.is_string(),
            Some("interval") => is_interval,
            Some("datetime") => own.is_temporal() && !is_interval,
            _ => return Err(unsupported_syntax(call)),
        };
        self.bind_expr(if has_kind { then } else { otherwise }, scope)
    }

    /// The call of a function of strings, if lists among its arguments give it another meaning.
    pub(super) fn list_overload(
        &self,
        function: &str,
        args: &[Expr],
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        let is_list = |arg: &Expr| scope.type_of(arg).is_ok_and(|own| own.is_list());
        Ok(Some(match (function, args) {
            (COMPUTED_JSON, [_, paths]) if is_list(paths) => {
                self.call_builtin(JSON_MATCHES, args.to_vec())?
            }
            (COMPUTED_TEXT, [_, paths]) if is_list(paths) => {
                self.call_builtin(TEXT_AT, args.to_vec())?
            }
            ("concat_ws", [separator, values @ ..]) if values.iter().any(is_list) => {
                // The NULL makes the result an empty string if all lists are NULL.
                let mut lists = Vec::new();
                for value in values.iter().cloned().chain([lit(ScalarValue::Null)]) {
                    lists.push(match is_list(&value) {
                        true => cast(value, DataType::new_list(DataType::Utf8View, true)),
                        false => {
                            self.call_builtin("make_array", vec![cast(value, DataType::Utf8View)])?
                        }
                    });
                }
                let args = vec![self.call_builtin("array_concat", lists)?, separator.clone()];
                self.call_with_casts(self.state.udf("array_to_string")?, args, scope)?
            }
            ("array_to_string", [list, options @ ..]) if has_records(list, scope) => {
                let strings = cast(list.clone(), DataType::new_list(DataType::Utf8View, true));
                let args = [&[strings], options].concat();
                self.call_with_casts(self.state.udf(function)?, args, scope)?
            }
            _ => return Ok(None),
        }))
    }
}

/// Whether a value is a list of structs or maps, which DataFusion cannot join.
fn has_records(list: &Expr, scope: &Scope<'_>) -> bool {
    let is_record = |own: &DataType| matches!(own, DataType::Struct(_) | DataType::Map(..));
    scope.type_of(list).is_ok_and(|own| element_of(&own).is_some_and(is_record))
}
