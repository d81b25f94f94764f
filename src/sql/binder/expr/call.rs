//! Function calls: finding the function, and binding the arguments of scalar functions.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::arguments::{ArgumentName, resolve_function_arguments};
use datafusion::logical_expr::expr::{NullTreatment, ScalarFunction};
use datafusion::logical_expr::{Expr, ExprSchemable, GetFieldAccess, ScalarUDF, Signature, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode, nearest};
use swath_common::notes::Difference;
use swath_functions::cast::implicit;
use swath_functions::cast::json_uuid::{TRY_UUID, UUID};
use swath_functions::cast::table::decoded;
use swath_functions::datetime::CHECKED_FORMAT;
use swath_functions::datetime::difference::{DATE_DIFF, DATE_SUB};
use swath_functions::list::push_front;
use swath_functions::string::format::has_bare_decimal_precision;
use swath_functions::{adapt_arguments, annotation};

use super::access::round_slice_bound;
use super::arguments::check_assigned;
use super::{searched_case, unsupported_syntax};
use crate::ast::build;
use crate::ast::call_sites::{call_site, needs_site};
use crate::ast::inspect::{arguments, positional};
use crate::binder::identifiers::{name_parts, normalize};
use crate::binder::plans::{contains, is_volatile};
use crate::binder::scope::Scope;
use crate::binder::{Binder, Interrupt, Result, error_at};
use crate::desugar::{
    BY_ROW_SHAPE, BY_TYPE, Functions, ROW_COMPARISON, ROW_SEARCH, TRIED_DIVISION, substring_start,
};
use crate::macros::MacroPart;
use crate::parser::markers::ASSIGNED;
use crate::types::explicit_casts::explicit_cast;
use crate::types::implicit_casts;
use crate::types::json_conversion::SqlType;
use crate::types::logical::LogicalType;

/// The clauses of a call other than OVER.
#[derive(Default)]
pub(super) struct CallClauses<'q> {
    pub(super) is_distinct: bool,
    pub(super) order_by: &'q [ast::OrderByExpr],
    pub(super) null_treatment: Option<NullTreatment>,
}

impl<'q> CallClauses<'q> {
    fn parse(call: &'q ast::Function) -> Result<Self> {
        let mut clauses =
            CallClauses { null_treatment: call.null_treatment.map(Into::into), ..Self::default() };
        let list = match &call.args {
            ast::FunctionArguments::List(list)
                if call.parameters == ast::FunctionArguments::None =>
            {
                list
            }
            ast::FunctionArguments::None => return Ok(clauses),
            _ => return Err(unsupported_syntax(call)),
        };
        clauses.is_distinct = list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct);
        for clause in &list.clauses {
            match clause {
                ast::FunctionArgumentClause::OrderBy(keys)
                    if clauses.order_by.is_empty() && call.within_group.is_empty() =>
                {
                    clauses.order_by = keys
                }
                ast::FunctionArgumentClause::IgnoreOrRespectNulls(nulls)
                    if clauses.null_treatment.is_none() =>
                {
                    clauses.null_treatment = Some((*nulls).into())
                }
                other => {
                    return Err(Error::unsupported(format!(
                        "`{other}` in this call of {}",
                        call.name
                    ))
                    .into());
                }
            }
        }
        Ok(clauses)
    }
}

impl Binder<'_> {
    pub(super) fn bind_call(&mut self, call: &ast::Function, scope: &Scope<'_>) -> Result<Expr> {
        if let Some(part) = MacroPart::parse(call) {
            return self.bind_macro_part(part, scope);
        }
        let (state, parts) = (self.state, name_parts(&call.name));
        let exact = parts.iter().map(normalize).collect::<Vec<_>>().join(".");
        let is_exact = state.scalar_functions().contains_key(&exact)
            || state.aggregate_functions().contains_key(&exact)
            || state.window_functions().contains_key(&exact);
        let name = if is_exact { exact } else { exact.to_lowercase() };
        if let (ast::FunctionArguments::Subquery(query), "array") = (&call.args, name.as_str()) {
            return self.bind_array_subquery(query, scope);
        }
        let clauses = CallClauses::parse(call)?;
        if let Some(over) = &call.over {
            return self.bind_window_call(&name, call, &clauses, over, scope);
        }
        if let Some(expr) = self.bind_special_call(&name, call, scope)? {
            return Ok(expr);
        }
        if let Some(function) = state.scalar_functions().get(&name) {
            let mut args = self.bind_arguments(call, function.signature(), scope)?;
            if name == "array_push_front" && function.name() == "array_prepend" {
                push_front::order_arguments(&mut args, scope.schema());
            }
            adapt_arguments(function.name(), &mut args, scope.schema());
            self.convert_json_source(function.name(), &mut args, scope)?;
            if let ("to_char", [_, format]) = (function.name(), &mut args[..])
                && format.as_literal().is_none()
            {
                *format = self.call_builtin(CHECKED_FORMAT, vec![std::mem::take(format)])?;
            }
            if function.name() == "array_slice" {
                args.iter_mut().skip(1).take(2).for_each(|bound| round_slice_bound(bound, scope));
            }
            return self.bind_scalar_call(function, args, call, scope);
        }
        if let Some(function) = state.higher_order_functions().get(&name) {
            return self.bind_higher_order_call(function, call, scope);
        }
        if let Some(function) = state.aggregate_functions().get(&name) {
            return self.bind_aggregate_call(function, call, &clauses, scope);
        }
        // The parser takes keywords such as `user` for calls.
        if call.args == ast::FunctionArguments::None {
            if let Some(column) = self.resolve_name(&parts, scope)? {
                return Ok(column.expr);
            }
            let now = || {
                build::cast(
                    build::call("now", []),
                    ast::DataType::Timestamp(None, ast::TimezoneInfo::None),
                )
            };
            return match name.as_str() {
                "localtimestamp" => self.bind_expr(&now(), scope),
                "localtime" => self.bind_expr(
                    &build::cast(now(), ast::DataType::Time(None, ast::TimezoneInfo::None)),
                    scope,
                ),
                _ => Ok(self.bind_name(&parts, scope)?.expr),
            };
        }
        let value = self.session_value(&name).filter(|_| arguments(call).is_empty());
        value.ok_or_else(|| self.undefined_function(&name, call))
    }

    /// Binds a call whose name is not enough to choose the function.
    fn bind_special_call(
        &mut self,
        name: &str,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        Ok(Some(match name {
            "unnest" | "unnest_outer" => match self.bind_unnest(call, scope)? {
                (value, fields) if fields.is_empty() || arguments(call).len() > 1 => value,
                _ => {
                    return Err(Error::sql(
                        "unnest of a struct must be a whole item of the select list",
                    )
                    .with_code(ErrorCode::FeatureNotSupported)
                    .hint("to get one field, use s.name")
                    .into());
                }
            },
            "enum_code" | "enum_range" => self.bind_enum_call(name, call, scope)?,
            "date_diff" | "datediff" => self.bind_date_difference(DATE_DIFF, call, scope)?,
            "date_sub" | "datesub" => self.bind_date_difference(DATE_SUB, call, scope)?,
            ASSIGNED => {
                check_assigned(self.bind_exprs(positional_arguments(call)?, scope)?, scope)?
            }
            // The format of `strftime` is never a template, so it needs no check.
            "swath_strftime" => {
                let mut args = self.bind_exprs(positional_arguments(call)?, scope)?;
                implicit_casts::decode_arguments(name, &mut args, scope.schema());
                self.call_with_casts(self.state.udf("to_char")?, args, scope)?
            }
            BY_ROW_SHAPE => self.bind_by_row_shape(call, scope)?,
            ROW_COMPARISON if let [condition] = positional_arguments(call)?[..] => {
                let condition = self.bind_expr(condition, scope)?;
                let may_be_null = condition.nullable(scope.schema()).unwrap_or(true);
                self.remark_if(may_be_null, Difference::RowWithNull);
                condition
            }
            ROW_SEARCH if let [search] = positional_arguments(call)?[..] => {
                let search = self.bind_expr(search, scope)?;
                swath_plan::row_search::read_consistently(search, &mut self.last_id)?
            }
            BY_TYPE => self.bind_by_type(call, scope)?,
            TRIED_DIVISION => self.bind_tried_division(call, scope)?,
            "map" | "make_map" => {
                let args = self.bind_exprs(positional_arguments(call)?, scope)?;
                let is_list =
                    |arg: &Expr| scope.type_of(arg).is_ok_and(|arg_type| arg_type.is_list());
                match name == "map" && args.len() == 2 && args.iter().all(is_list) {
                    true => {
                        let lists = args.into_iter().map(|arg| as_plain_list(arg, scope));
                        self.call_builtin("map", lists.collect::<Result<_>>()?)?
                    }
                    false => self.build_map(args, scope)?,
                }
            }
            _ => return self.bind_json_call(name, call, scope),
        }))
    }

    fn bind_scalar_call(
        &mut self,
        function: &Arc<ScalarUDF>,
        mut args: Vec<Expr>,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let rounds =
            function.name() == "format" && has_bare_decimal_precision(&args, scope.schema());
        self.remark_if(rounds, Difference::DecimalPrecision);
        self.apply_regexp_options(function.name(), &mut args)?;
        let is_a = |arg: &Expr, is_wanted: fn(&DataType) -> bool| {
            scope.type_of(arg).is_ok_and(|arg_type| is_wanted(&arg_type))
        };
        if let Some(overload) = self.list_overload(function.name(), &args, scope)? {
            return Ok(overload);
        }
        // DataFusion would use Arrow's casts, which truncate where CAST rounds.
        if let (name @ ("cast_to_type" | "try_cast_to_type"), [value, reference]) =
            (function.name(), &args[..])
            && !is_a(reference, DataType::is_null)
        {
            let (target, is_try) = (scope.type_of(reference)?, name != "cast_to_type");
            let value =
                scope.convert_json(value.clone(), SqlType { arrow: &target, logical: None })?;
            return Ok(explicit_cast(value, target, is_try, scope.schema())?);
        }
        // The meaning of these names depends on their arguments.
        match (function.name(), &args[..]) {
            ("contains", [list, value]) if is_a(list, DataType::is_list) => {
                return self.list_contains(list, value, scope);
            }
            ("array_has", [list, value]) => return self.list_contains(list, value, scope),
            (UUID | TRY_UUID, [value]) => {
                let uuid =
                    SqlType { arrow: &DataType::Utf8View, logical: Some(&LogicalType::Uuid) };
                args = vec![scope.convert_json(value.clone(), uuid)?];
            }
            ("octet_length", [blob]) if is_a(blob, DataType::is_binary) => {
                return self.call_builtin("swath_blob_length", args);
            }
            ("concat", [first, ..])
                if is_a(first, DataType::is_list)
                    && args.iter().all(|arg| {
                        is_a(arg, |arg_type| arg_type.is_list() || arg_type.is_null())
                    }) =>
            {
                return self.call_with_casts(self.state.udf("array_concat")?, args, scope);
            }
            ("array_slice", [text, start, stop]) if is_a(text, DataType::is_string) => {
                let [start, stop, stride] = [start.clone(), stop.clone(), lit(1_i64)].map(Box::new);
                return self.plan_access(
                    text.clone(),
                    GetFieldAccess::ListRange { start, stop, stride },
                    scope,
                );
            }
            _ => {}
        }
        let has_site = args.is_empty() || needs_site(call) && args[0].as_literal().is_some();
        let expr = self.call_with_casts(Arc::clone(function), args, scope)?;
        if !has_site || !is_volatile(&expr) {
            return Ok(expr);
        }
        // All copies of one written call get one id, so that the analyzer evaluates it once per
        // row.
        let fresh = self.next_id();
        let id =
            call_site(call).map_or(fresh, |site| *self.call_sites.entry(site).or_insert(fresh));
        self.call_builtin(annotation::NAME, vec![expr, lit(annotation::CALL_SITE), lit(id as i64)])
    }

    /// Whether a list contains a value, a map a key, or a string another. Unlike in DataFusion's
    /// `array_has`, a NULL element never makes the result NULL.
    pub(super) fn list_contains(
        &self,
        list: &Expr,
        value: &Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        if matches!(scope.type_of(list)?, DataType::Map(..)) {
            let keys = self.call_builtin("map_keys", vec![list.clone()])?;
            return self.list_contains(&keys, value, scope);
        }
        let name =
            if decoded(&scope.type_of(list)?).is_string() { "contains" } else { "array_has" };
        let found =
            self.call_with_casts(self.state.udf(name)?, vec![list.clone(), value.clone()], scope)?;
        if name == "contains" || contains(&found, is_volatile) {
            return Ok(found);
        }
        // The type of `IS TRUE` is known even if its operand has arguments that do not fit.
        scope.type_of(&found)?;
        let are_known = list.clone().is_not_null().and(value.clone().is_not_null());
        Ok(searched_case([(are_known, found.is_true())], None))
    }

    /// Binds positional and named arguments, and returns them in the order of the parameters.
    pub(super) fn bind_arguments(
        &mut self,
        call: &ast::Function,
        signature: &Signature,
        scope: &Scope<'_>,
    ) -> Result<Vec<Expr>> {
        use ast::FunctionArg::{ExprNamed, Named, Unnamed};
        let (mut values, mut names) = (Vec::new(), Vec::new());
        for argument in arguments(call) {
            let (name, value) = match argument {
                Unnamed(ast::FunctionArgExpr::Expr(value)) => (None, value),
                Named { name, arg: ast::FunctionArgExpr::Expr(value), .. }
                | ExprNamed {
                    name: ast::Expr::Identifier(name),
                    arg: ast::FunctionArgExpr::Expr(value),
                    ..
                } => (Some(name), value),
                other => return Err(invalid_argument(call, other)),
            };
            names.push(name.map(|name| ArgumentName {
                value: name.value.clone(),
                is_quoted: name.quote_style.is_some(),
            }));
            values.push(self.bind_expr(value, scope)?);
        }
        let function = call.name.to_string().to_lowercase();
        implicit_casts::decode_arguments(&function, &mut values, scope.schema());
        match (names.iter().position(Option::is_some), &signature.parameter_names) {
            (None, _) => Ok(values),
            (Some(_), Some(parameters)) => {
                Ok(resolve_function_arguments(parameters, values, names)?)
            }
            (Some(named), None) => Err(invalid_argument(call, &arguments(call)[named])),
        }
    }

    /// The calls whose arguments are separated by keywords, such as `substring(x FROM 2)`.
    pub(super) fn bind_keyword_call(
        &mut self,
        syntax: &ast::Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        use ast::Expr as Sql;
        const WHOLE: ast::CeilFloorKind =
            ast::CeilFloorKind::DateTimeField(ast::DateTimeField::NoDateTime);
        let planned = match syntax {
            Sql::Extract { field, expr, .. } => {
                let args = vec![lit(field.to_string()), self.bind_expr(expr, scope)?];
                self.call_builtin("date_part", args)?
            }
            Sql::Position { expr, r#in } => {
                let args = self.bind_exprs([&**r#in, &**expr], scope)?;
                self.plan_with(args, |planner, args| planner.plan_position(args))?
            }
            Sql::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let args = self.bind_exprs(
                    [expr, overlay_what, overlay_from]
                        .into_iter()
                        .chain(overlay_for)
                        .map(Box::as_ref),
                    scope,
                )?;
                self.plan_with(args, |planner, args| planner.plan_overlay(args))?
            }
            Sql::Substring { substring_from: None, substring_for: None, .. } => {
                return Err(Error::sql("`substr` requires a string and a start position")
                    .with_code(ErrorCode::UndefinedFunction)
                    .hint("example: substr(x, 2, 5)")
                    .into());
            }
            Sql::Substring { expr, substring_from, substring_for, .. } => {
                let first = build::number(1);
                let written = substring_from.as_deref().unwrap_or(&first);
                let start = substring_start(expr, written, Functions(self.state));
                let args = self.bind_exprs(
                    [&**expr, start.as_ref().unwrap_or(written)]
                        .into_iter()
                        .chain(substring_for.as_deref()),
                    scope,
                )?;
                self.plan_with(args, |planner, args| planner.plan_substring(args))?
            }
            Sql::Trim { expr, trim_where, trim_what, trim_characters } => {
                let characters =
                    trim_what.as_deref().into_iter().chain(trim_characters.iter().flatten());
                let args = self.bind_exprs([&**expr].into_iter().chain(characters), scope)?;
                let name = match trim_where {
                    Some(ast::TrimWhereField::Leading) => "ltrim",
                    Some(ast::TrimWhereField::Trailing) => "rtrim",
                    Some(ast::TrimWhereField::Both) => "btrim",
                    None => "trim",
                };
                self.call_builtin(name, args)?
            }
            Sql::Ceil { expr, field } | Sql::Floor { expr, field } if *field == WHOLE => {
                let value = self.bind_expr(expr, scope)?;
                self.call_builtin(
                    if matches!(syntax, Sql::Ceil { .. }) { "ceil" } else { "floor" },
                    vec![value],
                )?
            }
            other => return Err(unsupported_syntax(other)),
        };
        self.with_casts(planned, scope)
    }

    pub(in crate::binder) fn call_builtin(&self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        Ok(Expr::ScalarFunction(ScalarFunction::new_udf(self.state.udf(name)?, args)))
    }

    pub(super) fn undefined_function(&self, name: &str, call: &ast::Function) -> Interrupt {
        let state = self.state;
        let error = if name == "try" {
            Error::unsupported("TRY around an aggregate, a window function or a subquery")
                .hint("move it inside: sum(TRY(x::INT))")
        } else if state.window_functions().contains_key(name) {
            Error::sql(format!("window function `{name}` requires an OVER clause"))
                .with_code(ErrorCode::UndefinedFunction)
                .hint(format!("use {call} OVER (ORDER BY ...)"))
        } else {
            let known = state
                .scalar_functions()
                .keys()
                .chain(state.aggregate_functions().keys())
                .chain(state.window_functions().keys())
                .chain(state.higher_order_functions().keys());
            let known: BTreeSet<&str> =
                known.map(String::as_str).filter(|known| *known != name).collect();
            let error = Error::sql(format!("function `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedFunction)
                .subject(name);
            nearest(name, known)
                .into_iter()
                .fold(error, |error, near| error.hint(format!("did you mean {near}?")))
        };
        match name_parts(&call.name).first() {
            Some(written) => error_at(error, written),
            None => error.into(),
        }
    }
}

/// The arguments of a call that accepts no names.
pub(super) fn positional_arguments(call: &ast::Function) -> Result<Vec<&ast::Expr>> {
    arguments(call)
        .iter()
        .map(|argument| positional(argument).ok_or_else(|| invalid_argument(call, argument)))
        .collect()
}

fn invalid_argument(call: &ast::Function, argument: &ast::FunctionArg) -> Interrupt {
    let name = &call.name;
    Error::sql(format!("`{name}` does not accept the argument {argument}"))
        .with_code(ErrorCode::UndefinedFunction)
        .hint(format!(".functions {name} shows the accepted arguments"))
        .into()
}

/// DataFusion's `map` needs keys and values in the same layout.
fn as_plain_list(list: Expr, scope: &Scope<'_>) -> Result<Expr> {
    Ok(match scope.type_of(&list)? {
        DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            implicit::cast(list, DataType::List(item))
        }
        _ => list,
    })
}
