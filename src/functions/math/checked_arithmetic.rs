//! Checked integer arithmetic: `+`, `-`, `*` and unary minus are exact or an error.
//!
//! DataFusion evaluates these operators with wrapping kernels. The rule
//! The analyzer rule `checked_arithmetic` replaces them by these functions, which print
//! like the operators so that column names do not change.

use std::sync::Arc;

use datafusion::arrow::array::Datum;
use datafusion::arrow::compute::kernels::numeric;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::expr::{ScalarFunction, schema_name_from_exprs};
use datafusion::logical_expr::{
    ColumnarValue, Expr, Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use datafusion::physical_expr_common::datum::apply;

/// The checked form of an operator on two integer expressions, if it has one.
///
/// `a + b - c` becomes one call with three arguments, because the planning time of nested calls
/// grows with the cube of their depth.
pub fn checked(left: &Expr, operator: Operator, right: &Expr) -> Option<Expr> {
    let operation = match operator {
        Operator::Plus => Operation::Add,
        Operator::Minus => Operation::Subtract,
        Operator::Multiply => Operation::Multiply,
        _ => return None,
    };
    let (mut operations, mut args) = match chain_of(left) {
        // A chain has only operators of equal precedence.
        Some((operations, args)) if binds_tighter(operations[0]) == binds_tighter(operation) => {
            (operations.to_vec(), args.to_vec())
        }
        _ => (Vec::new(), vec![left.clone()]),
    };
    operations.push(operation);
    args.push(right.clone());
    Some(call(CheckedArithmetic::new(operations), args))
}

/// The checked unary minus.
pub fn checked_negative(inner: &Expr) -> Expr {
    call(CheckedArithmetic::new(Vec::new()), vec![inner.clone()])
}

/// Looks up a function of this module by its name, such as `swath_+-`.
pub(crate) fn by_name(name: &str) -> Option<ScalarUDF> {
    let symbols = name.strip_prefix("swath_")?;
    let operations = match symbols {
        "negative" => Vec::new(),
        "" => return None,
        _ => symbols.chars().map(Operation::from_symbol).collect::<Option<_>>()?,
    };
    Some(ScalarUDF::new_from_impl(CheckedArithmetic::new(operations)))
}

/// Whether a function is the checked form of `a - b`.
pub fn is_subtraction(function: &ScalarUDF) -> bool {
    let checked =
        (function.inner().as_ref() as &dyn std::any::Any).downcast_ref::<CheckedArithmetic>();
    checked.is_some_and(|checked| checked.operations == [Operation::Subtract])
}

fn call(function: CheckedArithmetic, args: Vec<Expr>) -> Expr {
    let function = Arc::new(ScalarUDF::new_from_impl(function));
    Expr::ScalarFunction(ScalarFunction::new_udf(function, args))
}

/// Whether an expression is a result of [`checked`], and therefore an integer.
pub fn is_chain(expr: &Expr) -> bool {
    chain_of(expr).is_some()
}

/// The operations and arguments of a call that [`checked`] has created.
fn chain_of(expr: &Expr) -> Option<(&[Operation], &[Expr])> {
    let Expr::ScalarFunction(ScalarFunction { func, args }) = expr else { return None };
    let checked =
        (func.inner().as_ref() as &dyn std::any::Any).downcast_ref::<CheckedArithmetic>()?;
    (!checked.operations.is_empty()).then_some((&checked.operations, args))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Operation {
    Add,
    Subtract,
    Multiply,
}

/// Whether an operation has a higher precedence than addition.
fn binds_tighter(operation: Operation) -> bool {
    operation == Operation::Multiply
}

impl Operation {
    fn from_symbol(symbol: char) -> Option<Self> {
        [Operation::Add, Operation::Subtract, Operation::Multiply]
            .into_iter()
            .find(|operation| operation.symbol() == symbol)
    }

    fn symbol(self) -> char {
        match self {
            Operation::Add => '+',
            Operation::Subtract => '-',
            Operation::Multiply => '*',
        }
    }
}

/// Operations that are applied from left to right between the arguments. Without any, it is the
/// unary minus.
#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedArithmetic {
    name: String,
    operations: Vec<Operation>,
    signature: Signature,
}

impl CheckedArithmetic {
    fn new(operations: Vec<Operation>) -> Self {
        let symbols: String = operations.iter().map(|operation| operation.symbol()).collect();
        CheckedArithmetic {
            // The name identifies the operations, because the aggregate cache is keyed by names.
            name: format!("swath_{}", if symbols.is_empty() { "negative" } else { &symbols }),
            signature: Signature::any(operations.len() + 1, Volatility::Immutable),
            operations,
        }
    }

    /// Prints the call as DataFusion prints the operators, without parentheses. The name of a
    /// column must not change when a rule inserts these functions.
    fn format_call(&self, args: &[Expr], name: impl Fn(&Expr) -> Result<String>) -> Result<String> {
        let Some((first, rest)) = args.split_first() else { return Ok(self.name.clone()) };
        if self.operations.is_empty() {
            return Ok(format!("(- {})", name(first)?));
        }
        let mut text = name(first)?;
        for (operation, arg) in self.operations.iter().zip(rest) {
            text.push_str(&format!(" {} {}", operation.symbol(), name(arg)?));
        }
        Ok(text)
    }
}

impl ScalarUDFImpl for CheckedArithmetic {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn display_name(&self, args: &[Expr]) -> Result<String> {
        self.format_call(args, |arg| Ok(arg.to_string()))
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        self.format_call(args, |arg| Ok(schema_name_from_exprs(std::slice::from_ref(arg))?))
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        match arg_types.first() {
            Some(first) => Ok(first.clone()),
            None => internal_err!("{} was called without arguments", self.name()),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if self.operations.is_empty() {
            return negate(&args.args);
        }
        let Some((first, rest)) = args.args.split_first() else {
            return internal_err!("{} was called without arguments", self.name());
        };
        let mut total = first.clone();
        for (operation, arg) in self.operations.iter().zip(rest) {
            let kernel = match operation {
                Operation::Add => numeric::add,
                Operation::Subtract => numeric::sub,
                Operation::Multiply => numeric::mul,
            };
            total = apply(&total, arg, |l: &dyn Datum, r: &dyn Datum| kernel(l, r))?;
        }
        Ok(total)
    }
}

fn negate(args: &[ColumnarValue]) -> Result<ColumnarValue> {
    match args {
        [ColumnarValue::Array(array)] => Ok(ColumnarValue::Array(numeric::neg(array)?)),
        [ColumnarValue::Scalar(scalar)] => Ok(ColumnarValue::Scalar(scalar.arithmetic_negate()?)),
        _ => internal_err!("unary minus requires one argument"),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::logical_expr::{ident, lit};

    use super::*;

    #[test]
    fn chains_are_flat_and_have_the_names_of_operators() {
        let build =
            |left: &Expr, operator, right: &Expr| checked(left, operator, right).expect("ours");
        let (a, b, c) = (ident("a"), ident("b"), ident("c"));
        let (plus, times) = (Operator::Plus, Operator::Multiply);
        let sum = build(&build(&a, plus, &b), Operator::Minus, &c);
        assert_eq!(sum.schema_name().to_string(), "a + b - c");
        assert_eq!(chain_of(&sum).expect("a chain").1.len(), 3);
        assert_eq!(build(&build(&a, plus, &b), times, &c).schema_name().to_string(), "a + b * c");
        assert_eq!(build(&a, plus, &build(&b, times, &c)).schema_name().to_string(), "a + b * c");
        assert_eq!(
            build(&a, Operator::Minus, &build(&b, plus, &c)).schema_name().to_string(),
            "a - b + c"
        );
        assert_eq!(build(&build(&a, times, &b), times, &c).schema_name().to_string(), "a * b * c");
        assert_eq!(by_name("swath_*+").expect("ours").name(), "swath_*+");
        assert!(by_name("swath_").or(by_name("swath_x")).or(by_name("abs")).is_none());
        assert_eq!(checked_negative(&lit(1_i64)).schema_name().to_string(), "(- Int64(1))");
        assert!(checked(&a, Operator::Divide, &b).is_none());
    }
}
