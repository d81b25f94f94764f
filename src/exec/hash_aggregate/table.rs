//! The aggregate hash table: group keys, their accumulator states, and the memory reserved for
//! them.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, NullArray, RecordBatch, UInt32Array, new_null_array,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{cast, concat, take};
use datafusion::arrow::datatypes::{
    DataType, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, Schema, SchemaRef, UInt8Type,
    UInt16Type, UInt32Type,
};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{Result, internal_err};
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::logical_expr::{ColumnarValue, EmitTo, GroupsAccumulator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::{CastExpr, Literal};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, aggregate_expressions};
use futures::StreamExt;
use futures::stream::BoxStream;

use super::coded_keys;
use super::filters::{Filters, passing};
use super::input::GroupingSet;
use super::partitioning::Exchange;
use super::table_keys::{FinishedKeys, TableKeys};
use crate::common::hash_index::UNKNOWN;
use crate::exec::expr::accelerate;
use crate::functions::aggregate::grouped;
use crate::values::dictionary_codes::take_with_codes;

/// A table that is smaller is not worth a place on disk.
const SMALL_BYTES: usize = 1 << 18;

/// The buffer of a long text goes with the last of its texts, so that each counts for more than its length.
const LONG_TEXT_WEIGHT: usize = 4;

/// What an aggregation is: its keys, and for each aggregate its arguments and which rows it takes.
#[derive(Debug)]
pub(super) struct GroupingSpec {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    pub(super) sets: Vec<GroupingSet>,
    /// The schema that the arguments refer to.
    pub(super) input: SchemaRef,
    pub(super) aggregates: Vec<Arc<AggregateFunctionExpr>>,
    arguments: Vec<Vec<Arc<dyn PhysicalExpr>>>,
    /// What arguments are made of when they are added up: rows that wait are as narrow as they came.
    widened: Vec<Vec<Option<DataType>>>,
    filters: Filters,
    /// Keys and states.
    states: SchemaRef,
    exchange: Exchange,
    has_strings: bool,
    /// Whether the arguments are the states of an earlier phase.
    merges_states: bool,
}

/// Groups of a table that has grown to its end, with the states or the values of their aggregates.
#[derive(Debug)]
pub(super) struct Finished {
    keys: FinishedKeys,
    columns: Vec<ArrayRef>,
    _held: TableReservation,
}

/// A batch of rows as an aggregation looks at it.
#[derive(Debug, Clone)]
pub(super) struct Rows {
    keys: Vec<ArrayRef>,
    /// A constant is none of the columns.
    arguments: Vec<Vec<ColumnarValue>>,
    filters: Vec<Option<BooleanArray>>,
}

/// The bytes that rows keep alive.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct RowsSize {
    pub(super) fixed: usize,
    /// Weighted by [`LONG_TEXT_WEIGHT`].
    pub(super) long_strings: usize,
}

impl RowsSize {
    pub(super) fn total(self) -> usize {
        self.fixed + self.long_strings
    }
}

/// A hash table of groups.
pub(super) struct Groups {
    keys: TableKeys,
    accumulators: Vec<Box<dyn GroupsAccumulator>>,
    widened: Vec<Vec<Option<DataType>>>,
    /// How many columns the state of each aggregate has.
    state_widths: Vec<usize>,
    key_count: usize,
    merges_states: bool,
    row_groups: Vec<usize>,
}

/// What a cast widens, and to what, if it is always the same number.
fn narrow<'a>(
    expr: &'a Arc<dyn PhysicalExpr>,
    input: &Schema,
) -> Option<(&'a Arc<dyn PhysicalExpr>, DataType)> {
    let cast = expr.downcast_ref::<CastExpr>()?;
    let (from, to) = (cast.expr().data_type(input).ok()?, cast.cast_type());
    let is_wider = from.is_integer() && to.primitive_width() > from.primitive_width();
    let is_same = is_wider && (to.is_signed_integer() || *to == DataType::Float64);
    is_same.then(|| (cast.expr(), to.clone()))
}

/// What [`narrow`] has found as it was: arrow's cast would ask of each value whether it fits.
fn widen(column: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    macro_rules! each_as {
        ($to:ty: $($name:ident $from:ty),*) => {
            match column.data_type() {
                $(DataType::$name => {
                    Arc::new(column.as_primitive::<$from>().unary::<_, $to>(Into::into))
                })*
                _ => cast(column, to)?,
            }
        };
        ($to:ty) => {
            each_as!(
                $to: Int8 Int8Type, Int16 Int16Type, Int32 Int32Type, UInt8 UInt8Type,
                UInt16 UInt16Type, UInt32 UInt32Type
            )
        };
    }
    Ok(match to {
        DataType::Int64 => each_as!(Int64Type),
        DataType::Float64 => each_as!(Float64Type),
        _ => cast(column, to)?,
    })
}

impl GroupingSpec {
    /// What a partial aggregate asks, with an exchange by its keys.
    pub(super) fn new(partial: &AggregateExec, exchange: Exchange) -> Self {
        let input = partial.input().schema();
        let once = |expr: &Arc<dyn PhysicalExpr>| {
            accelerate(expr, &input).unwrap_or_else(|_| Arc::clone(expr))
        };
        let keys = partial.group_expr().expr().iter().map(|(key, _)| once(key)).collect();
        let aggregates = partial.aggr_expr().to_vec();
        let argument = |expr: &Arc<dyn PhysicalExpr>| match narrow(expr, &input) {
            Some((expr, widened)) => (once(expr), Some(widened)),
            None => (once(expr), None),
        };
        let (arguments, widened): (Vec<Vec<_>>, Vec<Vec<_>>) = aggregates
            .iter()
            .map(|aggregate| {
                let mut exprs = aggregate.expressions();
                exprs.extend(aggregate.order_bys().iter().map(|key| Arc::clone(&key.expr)));
                exprs.iter().map(argument).unzip()
            })
            .unzip();
        let filters = partial.filter_expr().iter();
        let filters =
            Filters::new(filters.map(|filter| filter.as_ref().map(once)).collect(), &input);
        let is_fixed = |expr: &Arc<dyn PhysicalExpr>| {
            expr.data_type(&input).is_ok_and(|data_type| data_type.is_primitive())
        };
        let states = partial.schema();
        let has_strings = !arguments.iter().flatten().all(is_fixed)
            || !states.fields().iter().all(|field| field.data_type().is_primitive());
        GroupingSpec {
            keys,
            sets: GroupingSet::list(partial.group_expr()),
            input,
            aggregates,
            arguments,
            widened,
            filters,
            states,
            exchange,
            has_strings,
            merges_states: false,
        }
    }

    /// For a final phase, which only merges states.
    pub(super) fn for_merging(phase: &AggregateExec, exchange: Exchange) -> Result<Self> {
        let (input, states) = (phase.input_schema(), phase.input().schema());
        let arguments = aggregate_expressions(
            phase.aggr_expr(),
            phase.mode(),
            phase.group_expr().expr().len(),
        )?;
        Ok(GroupingSpec {
            keys: phase.group_expr().input_exprs(),
            sets: Vec::new(),
            aggregates: phase.aggr_expr().to_vec(),
            widened: arguments.iter().map(|columns| vec![None; columns.len()]).collect(),
            filters: Filters::new(vec![None; arguments.len()], &input),
            arguments,
            input,
            has_strings: !states.fields().iter().all(|field| field.data_type().is_primitive()),
            states,
            exchange,
            merges_states: true,
        })
    }

    /// Includes the grouping ID.
    fn key_count(&self) -> usize {
        self.keys.len() + usize::from(!self.sets.is_empty())
    }

    pub(super) fn key_types(&self) -> Vec<DataType> {
        let keys = self.states.fields()[..self.key_count()].iter();
        keys.map(|field| field.data_type().clone()).collect()
    }

    /// Evaluates keys and arguments.
    pub(super) fn evaluate(&self, batch: &RecordBatch) -> Result<Rows> {
        let evaluate =
            |expr: &Arc<dyn PhysicalExpr>| expr.evaluate(batch)?.into_array(batch.num_rows());
        let argument = |expr: &Arc<dyn PhysicalExpr>| match expr.downcast_ref::<Literal>() {
            Some(constant) => Ok(ColumnarValue::Scalar(constant.value().clone())),
            None => evaluate(expr).map(ColumnarValue::Array),
        };
        let arguments = |exprs: &Vec<_>| exprs.iter().map(argument).collect();
        let keys = self.keys.iter().map(evaluate).collect::<Result<Vec<_>>>()?;
        Ok(Rows {
            keys,
            filters: self.filters.evaluate(batch)?,
            arguments: self.arguments.iter().map(arguments).collect::<Result<_>>()?,
        })
    }

    /// A row of NULLs that creates its group but passes the filter of no aggregate.
    pub(super) fn placeholder_row(&self) -> Result<Rows> {
        let null = |expr: &Arc<dyn PhysicalExpr>| -> Result<ArrayRef> {
            Ok(new_null_array(&expr.data_type(&self.input)?, 1))
        };
        let argument = |expr: &Arc<dyn PhysicalExpr>| match expr.downcast_ref::<Literal>() {
            Some(constant) => Ok(ColumnarValue::Scalar(constant.value().clone())),
            None => null(expr).map(ColumnarValue::Array),
        };
        let arguments = |exprs: &Vec<_>| exprs.iter().map(argument).collect();
        Ok(Rows {
            keys: self.keys.iter().map(null).collect::<Result<_>>()?,
            filters: vec![Some(BooleanArray::from(vec![false])); self.aggregates.len()],
            arguments: self.arguments.iter().map(arguments).collect::<Result<_>>()?,
        })
    }

    /// The inverse of [`Rows::to_batch`].
    pub(super) fn rows_from_batch(&self, batch: &RecordBatch) -> Rows {
        let mut columns = batch.columns().iter().cloned();
        let keys = columns.by_ref().take(self.key_count()).collect();
        let mut argument = |expr: &Arc<dyn PhysicalExpr>| match expr.downcast_ref::<Literal>() {
            Some(constant) => Some(ColumnarValue::Scalar(constant.value().clone())),
            None => columns.next().map(ColumnarValue::Array),
        };
        let arguments = self
            .arguments
            .iter()
            .map(|exprs| exprs.iter().filter_map(&mut argument).collect())
            .collect();
        Rows {
            keys,
            arguments,
            filters: columns.map(|filter| filter.as_boolean_opt().cloned()).collect(),
        }
    }

    /// Whether there are texts or the like among keys, arguments and states.
    pub(super) fn has_strings(&self) -> bool {
        self.has_strings
    }

    /// Whether an aggregate has sort keys, between which the order of the rows breaks ties.
    pub(super) fn has_sort_keys(&self) -> bool {
        self.aggregates.iter().any(|call| !call.order_bys().is_empty())
    }

    /// The hashes of the keys of rows.
    pub(super) fn hashes(&self, rows: &Rows) -> Result<Vec<u64>> {
        self.exchange.hash(&rows.keys)
    }

    /// An empty table.
    pub(super) fn groups(&self) -> Result<Groups> {
        let key_count = self.key_count();
        let types = self.key_types();
        let widths = self.aggregates.iter().map(|one| Ok(one.state_fields()?.len()));
        let accumulators = self.aggregates.iter().map(|one| grouped::create_accumulator(one));
        Ok(Groups {
            keys: TableKeys::new(&types)?,
            accumulators: accumulators.collect::<Result<_>>()?,
            widened: self.widened.clone(),
            state_widths: widths.collect::<Result<_>>()?,
            key_count,
            merges_states: self.merges_states,
            row_groups: Vec::new(),
        })
    }

    /// What states look like: keys, and what there is of each aggregate.
    pub(super) fn states(&self) -> &SchemaRef {
        &self.states
    }
}

impl Rows {
    pub(super) fn len(&self) -> usize {
        self.keys.first().map_or(0, |key| key.len())
    }

    pub(super) fn keys(&self) -> &[ArrayRef] {
        &self.keys
    }

    pub(super) fn with_keys(&self, keys: Vec<ArrayRef>) -> Rows {
        Rows { keys, arguments: self.arguments.clone(), filters: self.filters.clone() }
    }

    /// Bytes that the rows keep, about.
    pub(super) fn size(&self) -> RowsSize {
        let arguments = self.arguments.iter().flatten().filter_map(|argument| match argument {
            ColumnarValue::Array(column) => Some(column),
            ColumnarValue::Scalar(_) => None,
        });
        let mut size = RowsSize::default();
        for column in self.keys.iter().chain(arguments) {
            size.fixed += column.to_data().get_slice_memory_size().unwrap_or(0);
            let values = column.as_any_dictionary_opt().map_or(column, |coded| coded.values());
            let strings = values.as_string_view_opt().filter(|it| !it.data_buffers().is_empty());
            size.long_strings +=
                strings.map_or(0, |strings| strings.total_buffer_bytes_used() * LONG_TEXT_WEIGHT);
        }
        size
    }

    /// The keys, the arguments that are not constant, and the filters, of which absent ones have type NULL.
    pub(super) fn to_batch(&self) -> Result<RecordBatch> {
        let arguments = self.arguments.iter().flatten().filter_map(|argument| match argument {
            ColumnarValue::Array(column) => Some(Arc::clone(column)),
            ColumnarValue::Scalar(_) => None,
        });
        let filters = self.filters.iter().map(|filter| match filter {
            Some(filter) => Arc::new(filter.clone()) as ArrayRef,
            None => Arc::new(NullArray::new(self.len())),
        });
        let columns = self.keys.iter().cloned().chain(arguments).chain(filters);
        Ok(RecordBatch::try_from_iter(columns.map(|column| ("", column)))?)
    }

    /// Many batches as one.
    pub(super) fn concat(batches: &[Rows]) -> Result<Rows> {
        Rows::concat_with(batches, |parts| Ok(concat(parts)?))
    }

    /// Many batches as one, to be buffered. Only [`Rows::slice`] gives rows that can be grouped.
    pub(super) fn concat_coded(batches: &[Rows]) -> Result<Rows> {
        Rows::concat_with(batches, |parts| match coded_keys::encode(parts)? {
            Some(coded) => Ok(coded),
            None => Ok(concat(parts)?),
        })
    }

    fn concat_with(
        batches: &[Rows],
        concat_key: fn(&[&dyn Array]) -> Result<ArrayRef>,
    ) -> Result<Rows> {
        let Some(first) = batches.first() else { return internal_err!("no batches to aggregate") };
        let one = |columns: &mut dyn Iterator<Item = &ArrayRef>| -> Result<ArrayRef> {
            Ok(concat(&columns.map(|column| column.as_ref()).collect::<Vec<&dyn Array>>())?)
        };
        let keys = (0..first.keys.len()).map(|key| {
            concat_key(&batches.iter().map(|rows| rows.keys[key].as_ref()).collect::<Vec<_>>())
        });
        let argument = |aggregate: usize, at: usize| {
            let parts = batches.iter().map(|rows| &rows.arguments[aggregate][at]);
            let mut columns = parts.filter_map(|part| match part {
                ColumnarValue::Array(column) => Some(column),
                ColumnarValue::Scalar(_) => None,
            });
            match &first.arguments[aggregate][at] {
                ColumnarValue::Array(_) => one(&mut columns).map(ColumnarValue::Array),
                constant => Ok(constant.clone()),
            }
        };
        let arguments = first.arguments.iter().enumerate().map(|(aggregate, arguments)| {
            (0..arguments.len()).map(|at| argument(aggregate, at)).collect()
        });
        let filters = first.filters.iter().enumerate().map(|(aggregate, filter)| {
            let parts = batches.iter().filter_map(|rows| rows.filters[aggregate].as_ref());
            let parts: Vec<&dyn Array> = parts.map(|filter| filter as &dyn Array).collect();
            let Some(_) = filter else { return Ok(None) };
            Ok(Some(as_boolean_array(&concat(&parts)?)?.clone()))
        });
        Ok(Rows {
            keys: keys.collect::<Result<_>>()?,
            arguments: arguments.collect::<Result<_>>()?,
            filters: filters.collect::<Result<_>>()?,
        })
    }

    /// Consecutive rows, with their keys decoded.
    pub(super) fn slice(&self, range: &Range<usize>) -> Result<Rows> {
        let slice = |column: &ArrayRef| column.slice(range.start, range.len());
        let argument = |argument: &ColumnarValue| match argument {
            ColumnarValue::Array(column) => ColumnarValue::Array(slice(column)),
            constant => constant.clone(),
        };
        let filter = |filter: &BooleanArray| filter.slice(range.start, range.len());
        Ok(Rows {
            keys: self.keys.iter().map(slice).map(coded_keys::decode).collect::<Result<_>>()?,
            arguments: self
                .arguments
                .iter()
                .map(|all| all.iter().map(argument).collect())
                .collect(),
            filters: self.filters.iter().map(|one| one.as_ref().map(filter)).collect(),
        })
    }

    /// The rows of these numbers.
    pub(super) fn pick(&self, numbers: &UInt32Array) -> Result<Rows> {
        let pick = |column: &ArrayRef| Ok(take(column, numbers, None)?);
        let argument = |argument: &ColumnarValue| match argument {
            ColumnarValue::Array(column) => pick(column).map(ColumnarValue::Array),
            constant => Ok(constant.clone()),
        };
        let filters = self.filters.iter().map(|filter| {
            let Some(filter) = filter else { return Ok(None) };
            Ok(Some(as_boolean_array(&take(filter, numbers, None)?)?.clone()))
        });
        let arguments = self.arguments.iter().map(|all| all.iter().map(argument).collect());
        let key = |column: &ArrayRef| Ok(take_with_codes(column, numbers, |taken| taken)?);
        Ok(Rows {
            keys: self.keys.iter().map(key).collect::<Result<_>>()?,
            filters: filters.collect::<Result<_>>()?,
            arguments: arguments.collect::<Result<_>>()?,
        })
    }
}

impl Finished {
    /// The hash of each group's key.
    pub(super) fn hashes(&self, spec: &GroupingSpec) -> Result<Vec<u64>> {
        self.keys.hashes(&spec.exchange)
    }

    /// Some groups.
    pub(super) fn pick(&self, groups: &UInt32Array) -> Result<Vec<ArrayRef>> {
        let mut picked = self.keys.pick(groups)?;
        for column in &self.columns {
            picked.push(take(column, groups, None)?);
        }
        Ok(picked)
    }

    /// All groups in batches of at most so many rows; what is booked is held until the last has gone.
    pub(super) fn batches(
        self,
        schema: SchemaRef,
        len: usize,
    ) -> impl Iterator<Item = Result<RecordBatch>> {
        let count = self.keys.len();
        (0..count).step_by(len.max(1)).map(move |start| {
            let Finished { keys, columns, _held } = &self;
            let end = count.min(start + len);
            let mut picked = keys.pick(&UInt32Array::from_iter_values(start as u32..end as u32))?;
            picked.extend(columns.iter().map(|column| column.slice(start, end - start)));
            Ok(RecordBatch::try_new(Arc::clone(&schema), picked)?)
        })
    }
}

impl Groups {
    /// How many there are.
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    /// Bytes that are held.
    pub(super) fn size(&self) -> usize {
        let accumulators = self.accumulators.iter().map(|one| one.size()).sum::<usize>();
        self.keys.size() + accumulators + self.row_groups.capacity() * size_of::<usize>()
    }

    /// Adds rows.
    pub(super) fn update(&mut self, rows: &Rows) -> Result<()> {
        self.keys.intern(&rows.keys, &mut self.row_groups)?;
        self.add_up(rows, None)
    }

    /// Makes room for as many entries as another table has had; see [`Groups::lens`].
    pub(super) fn reserve(&mut self, lens: &[usize]) {
        self.keys.reserve(lens);
    }

    /// Makes room for this many more groups, up to what the processor's cache holds.
    pub(super) fn reserve_groups(&mut self, count: usize) {
        let mut lens = self.lens();
        lens.last_mut().into_iter().for_each(|len| *len += count.min(1 << 17));
        self.reserve(&lens);
    }

    /// How many texts there are in each column of texts, and how many groups.
    pub(super) fn lens(&self) -> Vec<usize> {
        self.keys.lens()
    }

    /// From now on no group is added.
    pub(super) fn freeze(&mut self) {
        self.keys.freeze();
    }

    /// Adds the rows whose groups are there, once the table is frozen; returns the others.
    pub(super) fn update_known(&mut self, rows: Rows) -> Result<Rows> {
        self.keys.intern(&rows.keys, &mut self.row_groups)?;
        let groups = &mut self.row_groups[..];
        let known =
            BooleanBuffer::collect_bool(groups.len(), |row| groups[row] != UNKNOWN as usize);
        let known_count = known.count_set_bits();
        if known_count == 0 {
            return Ok(rows);
        }
        let others: Vec<u32> = (!&known).set_indices_u32().collect();
        // Any group will do for a row that does not count.
        others.iter().for_each(|row| groups[*row as usize] = 0);
        let others = rows.pick(&others.into())?;
        let are_some = known_count < rows.len();
        self.add_up(&rows, are_some.then(|| BooleanArray::from(known)).as_ref())?;
        Ok(others)
    }

    /// Adds the rows that `known` lets through to their groups.
    fn add_up(&mut self, rows: &Rows, known: Option<&BooleanArray>) -> Result<()> {
        let each = self.accumulators.iter_mut().zip(&rows.arguments).zip(&rows.filters);
        for (((accumulator, arguments), filter), widened) in each.zip(&self.widened) {
            let mut mask = match (filter.as_ref().map(passing), known) {
                (Some(filter), Some(known)) => Some(&filter & known.values()),
                (filter, known) => filter.or_else(|| known.map(|known| known.values().clone())),
            };
            let mut groups = Cow::Borrowed(&self.row_groups[..]);
            // Accumulators test a filter row by row, so the rows of a selective one are gathered.
            let mut gathered = None;
            if let Some(sparse) =
                mask.take_if(|mask| self.merges_states || mask.count_set_bits() * 2 <= mask.len())
            {
                let rows: Vec<u32> = sparse.set_indices_u32().collect();
                groups = rows.iter().map(|row| self.row_groups[*row as usize]).collect();
                // Without any filter, accumulators assume that every new group has a row.
                mask = Some(BooleanBuffer::new_set(rows.len()));
                gathered = Some(UInt32Array::from(rows));
            }
            let columns = arguments.iter().zip(widened).map(|(argument, widened)| {
                let column = match (argument, &gathered) {
                    (ColumnarValue::Array(column), Some(rows)) => take(column, rows, None)?,
                    _ => argument.to_array(groups.len())?,
                };
                Ok(match widened {
                    Some(to) => widen(&column, to)?,
                    None => column,
                })
            });
            let columns = columns.collect::<Result<Vec<_>>>()?;
            let filter = mask.map(BooleanArray::from);
            match self.merges_states {
                true => accumulator.merge_batch(&columns, &groups, self.keys.len())?,
                false => {
                    accumulator.update_batch(&columns, &groups, filter.as_ref(), self.keys.len())?
                }
            }
        }
        Ok(())
    }

    /// The keys and states of rows that each form their own group.
    pub(super) fn states_of_each(&self, rows: &Rows) -> Result<Vec<ArrayRef>> {
        let mut states = rows.keys.clone();
        for (idx, accumulator) in self.accumulators.iter().enumerate() {
            let columns =
                rows.arguments[idx].iter().zip(&self.widened[idx]).map(|(argument, widened)| {
                    let column = argument.to_array(rows.len())?;
                    widened
                        .as_ref()
                        .map_or_else(|| Ok(Arc::clone(&column)), |to| widen(&column, to))
                });
            let filter =
                rows.filters[idx].as_ref().map(|filter| BooleanArray::from(passing(filter)));
            states.extend(
                accumulator
                    .convert_to_state(&columns.collect::<Result<Vec<_>>>()?, filter.as_ref())?,
            );
        }
        Ok(states)
    }

    /// Adds what other tables have added up.
    pub(super) fn merge(&mut self, states: &[ArrayRef]) -> Result<()> {
        let (keys, mut rest) = states.split_at(self.key_count);
        self.keys.intern(keys, &mut self.row_groups)?;
        for (accumulator, width) in self.accumulators.iter_mut().zip(&self.state_widths) {
            let (own, others) = rest.split_at(*width);
            accumulator.merge_batch(own, &self.row_groups, self.keys.len())?;
            rest = others;
        }
        Ok(())
    }
}

/// The memory of one table among those that are booked together.
#[derive(Debug)]
pub(super) struct TableReservation {
    all: Arc<MemoryReservation>,
    bytes: usize,
}

impl TableReservation {
    pub(super) fn new(all: &Arc<MemoryReservation>) -> Self {
        TableReservation { all: Arc::clone(all), bytes: 0 }
    }

    /// Books what a table holds now; false if there is too little memory.
    pub(super) fn set(&mut self, bytes: usize) -> bool {
        if bytes > self.bytes && self.all.try_grow(bytes - self.bytes).is_err() {
            return false;
        }
        self.all.shrink(self.bytes.saturating_sub(bytes));
        self.bytes = bytes;
        true
    }
}

impl Drop for TableReservation {
    fn drop(&mut self) {
        self.all.shrink(self.bytes);
    }
}

/// A table with its memory.
pub(super) struct Table {
    pub(super) groups: Groups,
    held: TableReservation,
}

impl Table {
    pub(super) fn new(spec: &GroupingSpec, all: &Arc<MemoryReservation>) -> Result<Self> {
        Ok(Table { groups: spec.groups()?, held: TableReservation::new(all) })
    }

    /// Books what it holds now, and as much again, which it takes to grow or to be written; false if there is too
    /// little memory, and it is worth a word.
    pub(super) fn book(&mut self) -> bool {
        let size = 2 * self.groups.size();
        self.held.set(size) || size < SMALL_BYTES
    }

    /// Ends the growth of the table, with the states of its aggregates.
    pub(super) fn into_states(self) -> Result<Finished> {
        self.finish(|accumulator, columns| {
            columns.extend(accumulator.state(EmitTo::All)?);
            Ok(())
        })
    }

    /// The groups with the values of their aggregates.
    pub(super) fn values(
        self,
        schema: &SchemaRef,
        batch_size: usize,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let groups = self.finish(|accumulator, columns| {
            columns.push(accumulator.evaluate(EmitTo::All)?);
            Ok(())
        })?;
        Ok(futures::stream::iter(groups.batches(Arc::clone(schema), batch_size)).boxed())
    }

    fn finish(
        self,
        give: impl Fn(&mut dyn GroupsAccumulator, &mut Vec<ArrayRef>) -> Result<()>,
    ) -> Result<Finished> {
        let Table { groups: Groups { keys, mut accumulators, .. }, mut held } = self;
        let keys = keys.finish()?;
        let mut columns = Vec::new();
        // Some accumulators cannot emit zero groups.
        for accumulator in accumulators.iter_mut().filter(|_| keys.len() > 0) {
            give(accumulator.as_mut(), &mut columns)?;
        }
        let size = keys.size() + columns.iter().map(Array::get_array_memory_size).sum::<usize>();
        held.set(size.min(held.bytes));
        Ok(Finished { keys, columns, _held: held })
    }
}
