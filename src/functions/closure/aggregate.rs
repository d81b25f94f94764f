//! Aggregate functions from closures. Partial states travel between tasks in serialized form.

use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, Signature, Volatility,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use swath_common::error::Error;

use super::values::{FunctionArgument, FunctionResult, downcast};
use super::{Declaration, guard};

/// The state of an aggregate function for one group.
pub trait AggregateState: Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<S: Serialize + DeserializeOwned + Send + Sync + 'static> AggregateState for S {}

/// A closure that adds a [`FunctionArgument`] to the state of an aggregate function.
pub trait AggregateUpdate<S, A>: Send + Sync + 'static {
    #[doc(hidden)]
    fn update_rows(&self, state: &mut S, columns: &[ArrayRef]) -> Result<(), String>;
}

impl<F, S, A: FunctionArgument> AggregateUpdate<S, A> for F
where
    F: Fn(&mut S, A) + Send + Sync + 'static,
    F: for<'a> Fn(&mut S, A::Value<'a>),
{
    fn update_rows(&self, state: &mut S, columns: &[ArrayRef]) -> Result<(), String> {
        fn call<S, V>(state: &mut S, value: V, update: &impl Fn(&mut S, V)) {
            update(state, value);
        }
        let values = downcast::<A>(columns.first())?;
        for row in 0..values.len() {
            if let Some(value) = A::read(values, row)? {
                call(state, value, self);
            }
        }
        Ok(())
    }
}

/// An aggregate function from the closures that make, update, merge and finish its state.
pub fn udaf<S: AggregateState, A: FunctionArgument, R: FunctionResult>(
    name: &str,
    init: impl Fn() -> S + Send + Sync + 'static,
    update: impl AggregateUpdate<S, A>,
    merge: impl Fn(&mut S, S) + Send + Sync + 'static,
    finish: impl Fn(&S) -> R + Send + Sync + 'static,
) -> AggregateUDF {
    let steps: Arc<Steps<S, A, R>> = Arc::new(Steps {
        name: name.to_string(),
        init: Box::new(init),
        update: Box::new(update),
        merge: Box::new(merge),
        finish: Box::new(finish),
        argument: PhantomData,
    });
    let (arguments, result) = (vec![A::data_type()], R::data_type());
    AggregateUDF::new_from_impl(ClosureUdaf {
        declaration: Declaration::new(name, arguments, result, Volatility::Immutable),
        start: Box::new(move || {
            let state = guard(&steps.name, || Ok((steps.init)()))?;
            let group = Group { steps: Arc::clone(&steps), state, row_count: 0, len_bytes: 0 };
            Ok(Box::new(group) as Box<dyn Accumulator>)
        }),
    })
}

type Merge<S> = dyn Fn(&mut S, S) + Send + Sync;

struct Steps<S, A, R> {
    name: String,
    init: Box<dyn Fn() -> S + Send + Sync>,
    update: Box<dyn AggregateUpdate<S, A>>,
    merge: Box<Merge<S>>,
    finish: Box<dyn Fn(&S) -> R + Send + Sync>,
    argument: PhantomData<fn(A)>,
}

type Start = dyn Fn() -> DfResult<Box<dyn Accumulator>> + Send + Sync;

struct ClosureUdaf {
    declaration: Declaration,
    start: Box<Start>,
}

compare_by_declaration!(ClosureUdaf);

impl AggregateUDFImpl for ClosureUdaf {
    declared_methods!();

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> DfResult<Box<dyn Accumulator>> {
        if !args.order_bys.is_empty() {
            return Err(Error::unsupported(format!("ORDER BY in `{}`", self.name())).into());
        }
        (self.start)()
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> DfResult<Vec<FieldRef>> {
        let name = format_state_name(args.name, "state");
        Ok(vec![Arc::new(Field::new(name, DataType::LargeBinary, true))])
    }
}

struct Group<S, A, R> {
    steps: Arc<Steps<S, A, R>>,
    state: S,
    row_count: usize,
    /// The serialized size of the state, as an estimate of the memory that it owns.
    len_bytes: usize,
}

impl<S, A, R> std::fmt::Debug for Group<S, A, R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.steps.name)
    }
}

fn serialize(state: &impl Serialize) -> Result<Vec<u8>, String> {
    postcard::to_vec(state).map_err(|error| format!("cannot serialize its state: {error}"))
}

impl<S: AggregateState, A: FunctionArgument, R: FunctionResult> Accumulator for Group<S, A, R> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        let before = self.row_count;
        self.row_count += values.first().map_or(0, |values| values.len());
        guard(&self.steps.name, || {
            self.steps.update.update_rows(&mut self.state, values)?;
            // Measuring only when the rows have doubled keeps the cost linear.
            if before.checked_ilog2() != self.row_count.checked_ilog2() {
                self.len_bytes = serialize(&self.state)?.len();
            }
            Ok(())
        })
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        let states = states.first().and_then(|states| states.as_binary_opt::<i64>());
        guard(&self.steps.name, || {
            for bytes in states.ok_or("its state has the wrong type")?.iter().flatten() {
                let other: S = postcard::from_bytes(bytes)
                    .map_err(|error| format!("cannot deserialize its state: {error}"))?;
                (self.steps.merge)(&mut self.state, other);
                self.len_bytes += bytes.len();
            }
            Ok(())
        })
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        let bytes = guard(&self.steps.name, || serialize(&self.state))?;
        Ok(vec![ScalarValue::LargeBinary(Some(bytes))])
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        let result = guard(&self.steps.name, || (self.steps.finish)(&self.state).into_plain())?;
        ScalarValue::try_from_array(&R::to_array(vec![result]), 0)
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.len_bytes
    }
}
