//! Lists and structs: field access, open-ended slices, `struct_pack`, and lambdas that take an
//! index.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
    Ident, LambdaFunction, Subscript,
};

use crate::functions::list::higher_order;
use crate::sql::ast::build;
use crate::sql::ast::visit::visit_expressions_mut;
use crate::sql::desugar::FunctionTest;
use crate::sql::desugar::syntax::{is_aggregate, is_called, text_in};

/// A chain of subscripts, slices and field names.
pub(super) fn rewrite_access(
    root: &Expr,
    access_chain: &[AccessExpr],
    known: FunctionTest<'_>,
) -> Option<Expr> {
    if access_chain.iter().any(is_half_open) {
        let mut access_chain = access_chain.to_vec();
        access_chain.iter_mut().for_each(close);
        return Some(Expr::CompoundFieldAccess { root: Box::new(root.clone()), access_chain });
    }
    match access_chain {
        // The planner would turn it into `nth_value`, and drop a DISTINCT and the order of other calls.
        [AccessExpr::Subscript(Subscript::Index { index })]
            if is_aggregate(root, known) && text_in(index).is_none() =>
        {
            Some(build::call("array_element", [root.clone(), index.clone()]))
        }
        _ => with_fields(root, access_chain),
    }
}

/// `items[1].name`: what stands behind a point is a field.
fn with_fields(root: &Expr, access_chain: &[AccessExpr]) -> Option<Expr> {
    if !access_chain.iter().any(|access| matches!(access, AccessExpr::Dot(_))) {
        return None;
    }
    // `t.x[1]`: what stands before the brackets is one name.
    let mut names = match root {
        Expr::Identifier(name) => vec![name.clone()],
        Expr::CompoundIdentifier(names) => names.clone(),
        _ => Vec::new(),
    };
    let dots = access_chain.iter().map_while(|access| match access {
        AccessExpr::Dot(Expr::Identifier(field)) if !names.is_empty() => Some(field.clone()),
        _ => None,
    });
    let dots: Vec<Ident> = dots.collect();
    let (root, access_chain) = match dots.len() {
        0 => (root.clone(), access_chain),
        count => {
            names.extend(dots);
            (Expr::CompoundIdentifier(names), &access_chain[count..])
        }
    };
    access_chain.iter().try_fold(root, |value, access| match access {
        AccessExpr::Dot(Expr::Identifier(field)) => Some(build::get_field(value, &field.value)),
        AccessExpr::Dot(_) => None,
        item => {
            let access_chain = vec![item.clone()];
            Some(Expr::CompoundFieldAccess { root: Box::new(value), access_chain })
        }
    })
}

/// Whether a slice leaves out where it begins or ends.
fn is_half_open(access: &AccessExpr) -> bool {
    matches!(access, AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, .. })
        if lower_bound.is_none() || upper_bound.is_none())
}

/// Fills in the missing bounds of a slice. With a negative step it runs from the last element to
/// the first.
fn close(access: &mut AccessExpr) {
    if let AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride }) = access {
        let bound = |forward: i32| match &*stride {
            Some(step) => {
                let is_backward = build::binary(step.clone(), BinaryOperator::Lt, build::number(0));
                build::case([(is_backward, build::number(-forward))], Some(build::number(forward)))
            }
            None => build::number(forward),
        };
        lower_bound.get_or_insert_with(|| bound(1));
        upper_bound.get_or_insert_with(|| bound(-1));
    }
}

/// `i -> i.name`: the planner would look for a table `i`.
pub(super) fn rewrite_parameter_fields(lambda: &LambdaFunction) -> Option<Expr> {
    let mut lambda = lambda.clone();
    let parameters = lambda.params.clone();
    let mut count = 0;
    let _ = visit_expressions_mut(lambda.body.as_mut(), |expr| {
        if let Expr::CompoundIdentifier(names) = &*expr
            && let Some((first, fields)) = names.split_first()
            && parameters
                .iter()
                .any(|parameter| parameter.name.value.eq_ignore_ascii_case(&first.value))
        {
            let value = Expr::Identifier(first.clone());
            *expr = fields.iter().fold(value, |value, field| build::get_field(value, &field.value));
            count += 1;
        }
        ControlFlow::<()>::Continue(())
    });
    (count > 0).then_some(Expr::Lambda(lambda))
}

/// `list_transform(l, (x, i) -> ..)`, where i is the number of the item.
pub(super) fn rewrite_indexed_lambda(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let [
        FunctionArg::Unnamed(FunctionArgExpr::Expr(list)),
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Lambda(lambda))),
    ] = &list.args[..]
    else {
        return None;
    };
    if lambda.params.len() != 2 {
        return None;
    }
    const ITEM: &str = "swath_item";
    let field = |name| build::get_field(build::identifier(ITEM), name);
    let body = build::call(
        crate::functions::list::higher_order::NAMED,
        [field("value"), field("number"), Expr::Lambda(lambda.clone())],
    );
    let args = [build::call(higher_order::NUMBERED, [list.clone()]), build::lambda(ITEM, body)];
    let call = Function { name: function.name.clone(), ..build::function("list_transform", args) };
    let call = Expr::Function(call);
    Some(match is_called(function, "array_filter") {
        true => build::call("list_transform", [call, build::lambda(ITEM, field("value"))]),
        false => call,
    })
}

/// `struct_pack(a := 1)` as `named_struct('a', 1)`.
pub(super) fn rewrite_struct_pack(args: &FunctionArguments) -> Option<Expr> {
    let FunctionArguments::List(list) = args else { return None };
    pack_fields(&list.args)
}

/// `struct_insert(s, a := 1)` as `struct_insert(s, named_struct('a', 1))`.
pub(super) fn pack_named_arguments(function: &Function) -> Option<Expr> {
    let mut function = function.clone();
    let FunctionArguments::List(list) = &mut function.args else { return None };
    let fields = pack_fields(list.args.get(1..).filter(|fields| !fields.is_empty())?)?;
    list.args.truncate(1);
    list.args.push(build::argument(fields));
    Some(Expr::Function(function))
}

/// A struct of arguments that are named, or are columns and so have names of their own.
fn pack_fields(args: &[FunctionArg]) -> Option<Expr> {
    let fields = args.iter().map(|arg| {
        let (name, value) = match arg {
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => (name, value),
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => match value {
                Expr::Identifier(name) => (name, value),
                Expr::CompoundIdentifier(names) => (names.last()?, value),
                _ => return None,
            },
            _ => return None,
        };
        Some([build::text(&name.value), value.clone()])
    });
    let fields: Vec<[Expr; 2]> = fields.collect::<Option<_>>()?;
    Some(build::call("named_struct", fields.into_iter().flatten()))
}
