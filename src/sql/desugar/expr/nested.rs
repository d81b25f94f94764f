//! Lists and structs: `struct_pack`, and lambdas that take an index.

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
};
use swath_functions::list::higher_order;

use crate::ast::build;
use crate::ast::inspect::{is_called, positional_args};

/// `list_transform(l, (x, i) -> ..)`, where i is the number of the item.
pub(super) fn rewrite_indexed_lambda(function: &Function) -> Option<Expr> {
    let [list, Expr::Lambda(lambda)] = positional_args(function)?[..] else { return None };
    if lambda.params.len() != 2 {
        return None;
    }
    const ITEM: &str = "swath_item";
    let field = |name| build::get_field(build::identifier(ITEM), name);
    let body = build::call(
        higher_order::NAMED,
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
pub(super) fn pack_fields(args: &[FunctionArg]) -> Option<Expr> {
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
