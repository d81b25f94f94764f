//! Adapters that turn a program's closures into DataFusion functions.
//!
//! A closure that panics or returns an error fails its statement, and nothing else.

/// Implements the traits that DataFusion requires of a function by its `declaration`.
macro_rules! compare_by_declaration {
    ($type:ty) => {
        impl PartialEq for $type {
            fn eq(&self, other: &Self) -> bool {
                self.declaration.id == other.declaration.id
            }
        }

        impl Eq for $type {}

        impl Hash for $type {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.declaration.id.hash(state);
            }
        }

        impl std::fmt::Debug for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.declaration.name)
            }
        }
    };
}

/// The methods that scalar and aggregate functions answer from their `declaration`.
macro_rules! declared_methods {
    () => {
        fn name(&self) -> &str {
            &self.declaration.name
        }

        fn signature(&self) -> &Signature {
            &self.declaration.signature
        }

        fn coerce_types(&self, given: &[DataType]) -> DfResult<Vec<DataType>> {
            self.declaration.coerce(given)
        }

        fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
            Ok(self.declaration.result.clone())
        }

        fn documentation(&self) -> Option<&Documentation> {
            Some(&self.declaration.documentation)
        }
    };
}

pub mod aggregate;
pub mod scalar;
pub mod table;
pub mod values;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{DocSection, Documentation, Signature, Volatility};
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;
use swath_common::units::format_counted;

use super::errors::wrong_argument_type;

/// The name and the types of a scalar or aggregate function.
#[derive(Debug)]
struct Declaration {
    /// Closures cannot be compared, so each function is equal only to itself.
    id: u64,
    name: String,
    arguments: Vec<DataType>,
    result: DataType,
    signature: Signature,
    documentation: Documentation,
}

impl Declaration {
    fn new(name: &str, arguments: Vec<DataType>, result: DataType, volatility: Volatility) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let types: Vec<String> = arguments.iter().map(sql_type_name).collect();
        let syntax = format!("{name}({})", types.join(", "));
        let description = format!("Returns {}.", sql_type_name(&result));
        Declaration {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            name: name.to_string(),
            signature: match arguments.is_empty() {
                true => Signature::nullary(volatility),
                false => Signature::user_defined(volatility),
            },
            documentation: Documentation::builder(DocSection::default(), description, syntax)
                .build(),
            arguments,
            result,
        }
    }

    /// The types that the arguments are cast to. No cast is allowed that rounds to an integer.
    fn coerce(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        if given.len() != self.arguments.len() {
            let count = format_counted(self.arguments.len() as u64, "argument");
            let error = Error::sql(format!("`{}` expects {count}", self.name));
            return Err(error.with_code(ErrorCode::UndefinedFunction).into());
        }
        match given.iter().zip(&self.arguments).find(|(from, to)| !is_accepted(from, to)) {
            Some((from, to)) => {
                Err(wrong_argument_type(&self.name, &sql_type_name(to), from).into())
            }
            None => Ok(self.arguments.clone()),
        }
    }
}

fn is_accepted(from: &DataType, to: &DataType) -> bool {
    match from {
        DataType::Null => true,
        DataType::Dictionary(_, values) => is_accepted(values, to),
        DataType::Decimal32(_, 0)
        | DataType::Decimal64(_, 0)
        | DataType::Decimal128(_, 0)
        | DataType::Decimal256(_, 0) => to.is_numeric(),
        DataType::Date32 | DataType::Date64 => to.is_temporal(),
        DataType::Timestamp(..) => matches!(to, DataType::Timestamp(..)),
        DataType::Decimal128(_, scale) if let DataType::Decimal128(_, max) = to => scale <= max,
        DataType::List(item) if let DataType::List(wanted) = to => {
            is_accepted(item.data_type(), wanted.data_type())
        }
        DataType::Struct(fields) if let DataType::Struct(wanted) = to => {
            let mut pairs = fields.iter().zip(wanted.iter());
            fields.len() == wanted.len()
                && pairs
                    .all(|(a, b)| a.name() == b.name() && is_accepted(a.data_type(), b.data_type()))
        }
        _ if from.is_integer() => to.is_numeric(),
        _ if from.is_numeric() => to.is_floating(),
        _ if from.is_string() => to.is_string() || to.is_temporal(),
        _ => from == to || from.is_binary() && to.is_binary(),
    }
}

/// Runs a program's code. Its error or its panic becomes an error that names the function.
fn guard<T>(function: &str, work: impl FnOnce() -> std::result::Result<T, String>) -> Result<T> {
    let message = match catch_unwind(AssertUnwindSafe(work)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(reason)) => format!("function `{function}` failed: {reason}"),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
            format!("function `{function}` panicked: {}", text.unwrap_or("no message"))
        }
    };
    Err(Error::data(message).with_code(ErrorCode::FunctionFailed).into())
}
