//! Overloads that no signature can express. They are chosen by the bound types of the arguments, so
//! a column, a cast or a parameter means what a literal does.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, cast, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::nested_types::element_of;
use swath_functions::cast::table::decoded;
use swath_functions::json::computed_path::{COMPUTED_JSON, COMPUTED_TEXT};
use swath_functions::json::lookup::{JSON_MATCHES, TEXT_AT};
use swath_functions::string::regexp_options;

use super::call::positional_arguments;
use super::{searched_case, unsupported_syntax};
use crate::ast::inspect::text_in;
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::types::implicit_casts::string_literal;

impl Binder<'_> {
    /// Binds one form of [`crate::desugar::BY_TYPE`].
    pub(super) fn bind_by_type(&mut self, call: &ast::Function, scope: &Scope<'_>) -> Result<Expr> {
        let [value, kind, then, otherwise] = positional_arguments(call)?[..] else {
            return Err(unsupported_syntax(call));
        };
        let value = self.bind_expr(value, scope)?;
        let arg_type = decoded(&scope.type_of(&value)?).clone();
        let is_interval = matches!(arg_type, DataType::Interval(_) | DataType::Duration(_));
        let has_kind = match text_in(kind) {
            Some("list") => arg_type.is_list(),
            Some("string") => arg_type.is_string(),
            Some("string column") => arg_type.is_string() && value.any_column_refs(),
            Some("interval") => is_interval,
            Some("timestamptz") => matches!(arg_type, DataType::Timestamp(_, Some(_))),
            Some("datetime") => arg_type.is_temporal() && !is_interval,
            _ => return Err(unsupported_syntax(call)),
        };
        self.bind_expr(if has_kind { then } else { otherwise }, scope)
    }

    /// Moves the options of a regular expression into its pattern, unless the function takes them
    /// itself.
    pub(super) fn apply_regexp_options(&self, function: &str, args: &mut Vec<Expr>) -> Result<()> {
        let has_foreign_option = |options: &Expr| {
            string_literal(options).is_some_and(|it| it.contains(regexp_options::NOT_FLAGS))
        };
        let is_moved = match (function, &args[..]) {
            ("regexp_extract" | "regexp_extract_all", [_, _, _, _])
            | ("regexp_split_to_array", [_, _, _]) => true,
            ("regexp_like" | "regexp_match", [_, _, options])
            | ("regexp_replace", [_, _, _, options]) => has_foreign_option(options),
            _ => false,
        };
        let Some(mut options) = args.pop_if(|_| is_moved) else { return Ok(()) };
        if let Some(text) =
            string_literal(&options).filter(|it| function == "regexp_replace" && it.contains('g'))
        {
            args.push(lit("g"));
            options = lit(text.replace('g', ""));
        }
        args[1] = self.call_builtin(regexp_options::NAME, vec![args[1].clone(), options])?;
        Ok(())
    }

    /// The call of a function of strings, if lists among its arguments give it another meaning.
    pub(super) fn list_overload(
        &self,
        function: &str,
        args: &[Expr],
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        let is_list = |arg: &Expr| scope.type_of(arg).is_ok_and(|arg_type| arg_type.is_list());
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
            ("repeat", [list, _]) if is_list(list) => {
                let copies =
                    self.call_with_casts(self.state.udf("array_repeat")?, args.to_vec(), scope)?;
                let joined =
                    self.call_with_casts(self.state.udf("flatten")?, vec![copies], scope)?;
                searched_case([(list.clone().is_not_null(), joined)], None)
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
    let is_record =
        |arg_type: &DataType| matches!(arg_type, DataType::Struct(_) | DataType::Map(..));
    scope.type_of(list).is_ok_and(|arg_type| element_of(&arg_type).is_some_and(is_record))
}
