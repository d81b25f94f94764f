//! Registration of a program's functions: scalar, aggregate, window and table functions.
//!
//! The binder and the optimizer recognize built-in functions by name. So a function that has such a
//! name is registered under another, to which the calls that a user writes are directed.

use std::fmt::Display;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::catalog::TableFunctionImpl;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{AggregateUDF, ScalarUDF, WindowUDF};
use swath_common::error::{Error, ErrorCode, Result};
use swath_functions::aggregate::distinct_rows::with_distinct;
use swath_functions::closure::aggregate::{self, AggregateState, AggregateUpdate};
use swath_functions::closure::scalar::{self, ScalarFunction};
use swath_functions::closure::table::ClosureTable;
use swath_functions::closure::values::{FunctionArgument, FunctionResult};
use swath_functions::registry::INTERNAL_PREFIX;
use swath_functions::renamed;

use super::catalog::listing::is_built_in;
use super::catalog::shared::Function;
use super::catalog::zoned_table::ZonedFunction;
use super::session::Session;

/// The parser turns a call of one of these into syntax of its own.
const KEYWORD_CALLS: [&str; 12] = [
    "cast",
    "ceil",
    "columns",
    "extract",
    "floor",
    "overlay",
    "position",
    "substr",
    "substring",
    "trim",
    "try",
    "try_cast",
];

impl Session {
    /// Registers a closure as a scalar function, replacing any function that was registered under
    /// that name. Its result must depend only on its arguments, unless it has none.
    ///
    /// The result is NULL where an argument is NULL, unless the closure takes an `Option` there. If
    /// it returns an error or panics, the statement fails with [`ErrorCode::FunctionFailed`].
    ///
    /// The closure can have up to four arguments. Inside `TRY`, its failure gives NULL.
    ///
    /// These rules apply to all registered functions. Names are case-insensitive. A function with
    /// a built-in name hides that one from the calls in a statement, and changes no other built-in
    /// function. Reserved are the names that begin with `swath_`, and those that SQL has a syntax
    /// for, such as `substring` and `cast`. The functions run locally, even on a cluster. A session
    /// that has registered one uses neither the aggregate cache nor the stored results of
    /// materialized views.
    ///
    /// # Errors
    /// When the name is reserved.
    pub fn register_function<Types: 'static>(
        &self,
        name: &str,
        function: impl ScalarFunction<Types>,
    ) -> Result<()> {
        self.register_udf(scalar::udf(&self.claim_name(name)?, function, false));
        Ok(())
    }

    /// [`Session::register_function`] for a closure that must be called anew for every row.
    ///
    /// # Errors
    /// When the name is reserved.
    pub fn register_volatile_function<Types: 'static>(
        &self,
        name: &str,
        function: impl ScalarFunction<Types>,
    ) -> Result<()> {
        self.register_udf(scalar::udf(&self.claim_name(name)?, function, true));
        Ok(())
    }

    /// [`Session::register_function`] for types that are known only at run time. The closure gets
    /// an array for each argument, with its NULLs, and the number of rows.
    ///
    /// # Errors
    /// When the name is reserved.
    pub fn register_array_function(
        &self,
        name: &str,
        arguments: Vec<DataType>,
        result: DataType,
        is_volatile: bool,
        function: impl Fn(&[ArrayRef], usize) -> std::result::Result<ArrayRef, String>
        + Send
        + Sync
        + 'static,
    ) -> Result<()> {
        let (name, call) = (self.claim_name(name)?, Box::new(function));
        self.register_udf(scalar::array_udf(&name, (arguments, result), call, is_volatile));
        Ok(())
    }

    /// Registers an aggregate function of one argument. Each task starts a state for each group
    /// with `init` and adds values with `update`. `merge` combines the states of tasks, in any
    /// order, and `finish` gives the result. NULLs are skipped unless `update` takes an `Option`.
    ///
    /// The state must serialize and deserialize with `postcard`. The function does not support
    /// `ORDER BY` in its call, or a sliding window frame.
    ///
    /// # Errors
    /// When the name is reserved.
    pub fn register_aggregate<S: AggregateState, A: FunctionArgument, R: FunctionResult>(
        &self,
        name: &str,
        init: impl Fn() -> S + Send + Sync + 'static,
        update: impl AggregateUpdate<S, A>,
        merge: impl Fn(&mut S, S) + Send + Sync + 'static,
        finish: impl Fn(&S) -> R + Send + Sync + 'static,
    ) -> Result<()> {
        self.register_udaf(aggregate::udaf(&name.to_lowercase(), init, update, merge, finish))
    }

    /// Registers a table function. Each time a statement reads it, the closure gets the constant
    /// arguments of the call and returns batches with the column types of `schema`.
    ///
    /// # Errors
    /// When the name is reserved.
    pub fn register_table_function<E: Display>(
        &self,
        name: &str,
        schema: SchemaRef,
        function: impl Fn(&[ScalarValue]) -> std::result::Result<Vec<RecordBatch>, E>
        + Send
        + Sync
        + 'static,
    ) -> Result<()> {
        let table = ClosureTable::new(name, schema, move |arguments: &[ScalarValue]| {
            function(arguments).map_err(|error| error.to_string())
        });
        self.register_udtf(name, Arc::new(table))
    }

    /// Removes the function that was registered under a name, if there is one.
    ///
    /// # Errors
    /// When the name is reserved.
    pub fn deregister_function(&self, name: &str) -> Result<()> {
        let name = session_name(&self.claim_name(name)?);
        if let Some(registry) = &self.registry {
            registry.change(|all| drop(all.functions.remove(&name)));
        }
        Ok(())
    }

    /// Registers a DataFusion scalar function.
    ///
    /// Unlike the other methods, it does not check whether the name is reserved.
    pub fn register_udf(&self, function: ScalarUDF) {
        for name in session_names(function.name(), function.aliases()) {
            let is_plain = name == function.name() && function.aliases().is_empty();
            let named =
                if is_plain { function.clone() } else { renamed::scalar(name.clone(), &function) };
            self.add_function(name, Function::Scalar(named));
        }
    }

    /// Registers a DataFusion aggregate function.
    ///
    /// # Errors
    /// When its name or one of its aliases is reserved.
    pub fn register_udaf(&self, function: AggregateUDF) -> Result<()> {
        self.claim_names(function.name(), function.aliases())?;
        let function = with_distinct(function);
        for name in session_names(function.name(), function.aliases()) {
            let is_plain = name == function.name() && function.aliases().is_empty();
            let named = if is_plain {
                function.clone()
            } else {
                renamed::aggregate(name.clone(), &function)
            };
            self.add_function(name, Function::Aggregate(named));
        }
        Ok(())
    }

    /// Registers a DataFusion window function.
    ///
    /// # Errors
    /// When its name or one of its aliases is reserved.
    pub fn register_udwf(&self, function: WindowUDF) -> Result<()> {
        self.claim_names(function.name(), function.aliases())?;
        for name in session_names(function.name(), function.aliases()) {
            let is_plain = name == function.name() && function.aliases().is_empty();
            let named =
                if is_plain { function.clone() } else { renamed::window(name.clone(), &function) };
            self.add_function(name, Function::Window(named));
        }
        Ok(())
    }

    /// Registers a DataFusion table function.
    ///
    /// # Errors
    /// When the name is reserved.
    pub fn register_udtf(&self, name: &str, function: Arc<dyn TableFunctionImpl>) -> Result<()> {
        let name = self.claim_name(name)?;
        let function = Arc::new(ZonedFunction { name: name.clone(), function });
        self.add_function(session_name(&name), Function::Table(function));
        Ok(())
    }

    /// The names of the table functions that the program registered, sorted.
    #[doc(hidden)]
    pub fn registered_table_functions(&self) -> Vec<String> {
        self.catalog.registered_table_functions()
    }

    fn add_function(&self, name: String, function: Function) {
        match &self.registry {
            Some(registry) => {
                registry.change(|all| drop(all.functions.insert(name, Arc::new(function))));
            }
            None => self.catalog.add_function(&name, &function),
        }
    }

    /// Frees a name in this session for a new function, and returns it in lower case.
    fn claim_name(&self, name: &str) -> Result<String> {
        let name = name.to_lowercase();
        if name.starts_with(INTERNAL_PREFIX) || KEYWORD_CALLS.contains(&name.as_str()) {
            return Err(Error::usage(format!("the function name `{name}` is reserved"))
                .with_code(ErrorCode::DuplicateObject)
                .hint(format!("use another name, such as my_{name}")));
        }
        self.catalog.remove_function(&session_name(&name));
        Ok(name)
    }

    fn claim_names(&self, name: &str, aliases: &[String]) -> Result<()> {
        let mut names = std::iter::once(name).chain(aliases.iter().map(String::as_str));
        names.try_for_each(|name| self.claim_name(name).map(drop))
    }
}

/// The name under which the session has a function of the program. Unquoted names are looked up in
/// lower case.
fn session_name(name: &str) -> String {
    let lower = name.to_lowercase();
    if is_built_in(&lower) { format!("{}{lower}", renamed::PREFIX) } else { lower }
}

fn session_names(name: &str, aliases: &[String]) -> Vec<String> {
    std::iter::once(name).chain(aliases.iter().map(String::as_str)).map(session_name).collect()
}
