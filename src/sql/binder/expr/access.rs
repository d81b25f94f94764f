//! Lists, structs and maps: their literals, and access by subscript, slice and field name.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::planner::RawFieldAccessExpr;
use datafusion::logical_expr::{Expr, GetFieldAccess, cast, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};
use swath_common::values::nested::find_field;
use swath_functions::cast::common_type::Context;

use super::{searched_case, unsupported_syntax};
use crate::ast::inspect::{as_identifier, text_in};
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::parser::grammar::omitted_bound;
use crate::types::implicit_casts::{decode, string_literal};
use crate::types::logical::{LogicalType, LogicalTypeExt};

impl Binder<'_> {
    pub(super) fn bind_constructor(
        &mut self,
        syntax: &ast::Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        match syntax {
            ast::Expr::Array(list) => {
                let items = self.bind_exprs(&list.elem, scope)?;
                self.with_casts(self.call_builtin("make_array", items)?, scope)
            }
            ast::Expr::Map(map) => {
                let pairs = self.bind_exprs(
                    map.entries.iter().flat_map(|entry| [&*entry.key, &*entry.value]),
                    scope,
                )?;
                self.build_map(pairs, scope)
            }
            ast::Expr::Dictionary(fields) => self.bind_struct(
                fields.iter().map(|field| (field.key.value.clone(), &*field.value)),
                scope,
            ),
            ast::Expr::Struct { fields, .. } if !fields.is_empty() => {
                Err(unsupported_syntax(syntax))
            }
            ast::Expr::Tuple(values) | ast::Expr::Struct { values, .. } if !values.is_empty() => {
                let fields = values.iter().enumerate().map(|(position, value)| match value {
                    ast::Expr::Named { expr, name } => (name.value.clone(), expr.as_ref()),
                    value => (format!("c{position}"), value),
                });
                self.bind_struct(fields, scope)
            }
            other => Err(unsupported_syntax(other)),
        }
    }

    /// A map from alternating keys and values.
    pub(super) fn build_map(&self, mut pairs: Vec<Expr>, scope: &Scope<'_>) -> Result<Expr> {
        for first in [0, 1] {
            let column = pairs.iter_mut().skip(first).step_by(2);
            self.unify(column, Context::Arguments, "`MAP`", scope)?;
        }
        self.plan_with(pairs, |planner, pairs| planner.plan_make_map(pairs))
    }

    fn bind_struct<'q>(
        &mut self,
        fields: impl Iterator<Item = (String, &'q ast::Expr)>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let mut args = Vec::new();
        for (name, value) in fields {
            args.extend([lit(name), self.bind_expr(value, scope)?]);
        }
        self.plan_with(args, |planner, args| planner.plan_struct_literal(args, true))
    }

    /// A chain such as `t.items[1].name`.
    pub(super) fn bind_access(
        &mut self,
        root: &ast::Expr,
        mut chain: &[ast::AccessExpr],
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        // The identifiers before the first subscript are one name.
        let mut parts = match root {
            ast::Expr::CompoundIdentifier(parts) => parts.clone(),
            root => as_identifier(root).cloned().into_iter().collect(),
        };
        while let (false, [ast::AccessExpr::Dot(ast::Expr::Identifier(part)), rest @ ..]) =
            (parts.is_empty(), chain)
        {
            parts.push(part.clone());
            chain = rest;
        }
        let root = if parts.is_empty() {
            self.bind_expr(root, scope)?
        } else {
            self.bind_operand(scope, |binder| Ok(binder.bind_name(&parts, scope)?.expr))?
        };
        chain.iter().try_fold(root, |value, access| match access {
            ast::AccessExpr::Dot(field) => {
                let name = as_identifier(field).map(|name| name.value.as_str()).or(text_in(field));
                self.bind_field(value, name.ok_or_else(|| unsupported_syntax(access))?, scope)
            }
            ast::AccessExpr::Subscript(ast::Subscript::Index { index }) => {
                let index = self.bind_decoded(index, scope)?;
                self.bind_subscript(value, index, scope)
            }
            ast::AccessExpr::Subscript(ast::Subscript::Slice {
                lower_bound,
                upper_bound,
                stride,
            }) => {
                let stop = upper_bound.as_ref().filter(|bound| **bound != omitted_bound());
                self.bind_slice(value, [lower_bound.as_ref(), stop], stride.as_ref(), scope)
            }
        })
    }

    /// A field of a struct or of a JSON object, or the value of a map for a string key.
    pub(in crate::binder) fn bind_field(
        &self,
        value: Expr,
        name: &str,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        if scope.logical_type_of(&value).is_some_and(|it| it.is_document()) {
            return self.bind_subscript(value, lit(name), scope);
        }
        let name = match scope.type_of(&value)? {
            DataType::Struct(fields) => {
                find_field(&fields, name).map_or(name, |position| fields[position].name()).into()
            }
            _ => name.into(),
        };
        self.plan_access(value, GetFieldAccess::NamedStructField { name }, scope)
    }

    fn bind_subscript(&self, value: Expr, index: Expr, scope: &Scope<'_>) -> Result<Expr> {
        if let Some(document) = scope.logical_type_of(&value).filter(LogicalType::is_document) {
            let function = self.state.udf("json_get_json")?;
            let member = self.call_with_casts(function, vec![value, index], scope)?;
            let is_json = document == LogicalType::Json;
            return Ok(if is_json { member } else { document.cast(member, false, self.state)? });
        }
        match (scope.type_of(&value)?, &index) {
            (list, _) if list.is_list() => {
                self.call_with_casts(self.state.udf("array_element")?, vec![value, index], scope)
            }
            (_, name) if let Some(name) = string_literal(name) => {
                self.bind_field(value, name, scope)
            }
            (DataType::Struct(fields), Expr::Literal(ScalarValue::Int64(Some(number)), _)) => {
                if *number < 0 {
                    let error = Error::sql("only a list has positions that count from its end");
                    return Err(error.with_code(ErrorCode::DatatypeMismatch).into());
                }
                let field = usize::try_from(*number)
                    .ok()
                    .and_then(|number| fields.get(number.checked_sub(1)?))
                    .ok_or_else(|| {
                        Error::sql(format!("the struct has no field {number}"))
                            .with_code(ErrorCode::UndefinedColumn)
                            .hint(format!("use a position from 1 to {}", fields.len()))
                    })?;
                self.bind_field(value, field.name(), scope)
            }
            _ => self.plan_access(value, GetFieldAccess::ListIndex { key: Box::new(index) }, scope),
        }
    }

    /// A missing bound is the end of the list. With a negative step, a slice starts at the last
    /// element.
    fn bind_slice(
        &mut self,
        value: Expr,
        [start, stop]: [Option<&ast::Expr>; 2],
        step: Option<&ast::Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let step = self.bind_exprs(step, scope)?.pop();
        let mut bound = |given: Option<&ast::Expr>, end: i64| match (given, &step) {
            (Some(given), _) => self.bind_expr(given, scope),
            (None, Some(step)) => {
                Ok(searched_case([(step.clone().lt(lit(0_i64)), lit(-end))], Some(lit(end))))
            }
            (None, None) => Ok(lit(end)),
        };
        let (mut start, mut stop) = (Box::new(bound(start, 1)?), Box::new(bound(stop, -1)?));
        round_slice_bound(&mut start, scope);
        round_slice_bound(&mut stop, scope);
        self.plan_access(
            value,
            GetFieldAccess::ListRange { start, stop, stride: Box::new(step.unwrap_or(lit(1_i64))) },
            scope,
        )
    }

    pub(super) fn plan_access(
        &self,
        mut expr: Expr,
        field_access: GetFieldAccess,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        decode(&mut expr, scope.schema());
        let planned = self
            .plan_with(RawFieldAccessExpr { expr, field_access }, |planner, raw| {
                planner.plan_field_access(raw, scope.schema())
            })?;
        self.with_casts(planned, scope)
    }
}

/// A bound may have a fraction, as in `s[:len(s) / 2]`. It is rounded as a cast rounds it.
pub(super) fn round_slice_bound(bound: &mut Expr, scope: &Scope<'_>) {
    if scope
        .type_of(bound)
        .is_ok_and(|bound_type| bound_type.is_floating() || bound_type.is_decimal())
    {
        *bound = cast(std::mem::take(bound), DataType::Int64);
    }
}
