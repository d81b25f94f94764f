//! Aggregates over general frames.
//!
//! A [`MovingAggregate`] follows the rows that enter and leave the frame. Otherwise, aggregates
//! with small states use a segment tree, `median` looks up the middle rows, and any other aggregate
//! reads its whole frame. Consecutive rows with the same frame then share one result.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, Literal};

use super::frames::{self, Frame, Frames};
use super::keys;
use super::selection::{Selection, take_rows};
use crate::aggregate::moving::MovingAggregate;
use crate::bounds::frames::check_frame;
use crate::bounds::size::{Views, scalar_bytes};
use crate::registry::{Property, has_property};

/// The number of children of a node in the segment tree.
const FANOUT: usize = 32;

/// The type of an aggregate of arguments that have been coerced.
pub(super) fn result_type(function: &AggregateUDF, args: &[FieldRef]) -> Result<DataType> {
    Ok(function.return_field(args)?.data_type().clone())
}

/// An aggregate with what its accumulators are created from.
#[derive(Debug)]
pub(super) struct Aggregator {
    function: Arc<AggregateUDF>,
    schema: Schema,
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    result: FieldRef,
}

impl Aggregator {
    pub(super) fn try_new(
        function: Arc<AggregateUDF>,
        exprs: &[Arc<dyn PhysicalExpr>],
        fields: &[FieldRef],
        result_type: &DataType,
    ) -> Result<Aggregator> {
        // An aggregate reads separators and fractions from its literals.
        let exprs = exprs.iter().zip(fields).enumerate().map(|(index, (expr, field))| {
            match expr.is::<Literal>() {
                true => Arc::clone(expr),
                false => Arc::new(Column::new(field.name(), index)) as Arc<dyn PhysicalExpr>,
            }
        });
        let result = Arc::new(Field::new(function.name(), result_type.clone(), true));
        let schema = Schema::new(fields.to_vec());
        let aggregator = Aggregator { function, schema, exprs: exprs.collect(), result };
        // Invalid arguments are reported during planning.
        aggregator.accumulator()?;
        Ok(aggregator)
    }

    fn accumulator(&self) -> Result<Box<dyn Accumulator>> {
        self.function.accumulator(AccumulatorArgs {
            return_field: Arc::clone(&self.result),
            schema: &self.schema,
            ignore_nulls: false,
            order_bys: &[],
            is_reversed: false,
            name: self.function.name(),
            is_distinct: false,
            exprs: &self.exprs,
            expr_fields: self.schema.fields(),
        })
    }

    pub(super) fn evaluate(
        &self,
        args: &[ArrayRef],
        selection: &Selection,
        frames: &Frames,
        is_distinct: bool,
    ) -> Result<ArrayRef> {
        let name = self.function.name();
        if let Some(values) = args.first()
            && let Some(moving) =
                MovingAggregate::new(name, &self.exprs, values.data_type(), is_distinct)
            && (!moving.has_index() || frames.is_sliding())
        {
            let frames = (0..selection.row_count()).map(|row| selection.narrow(frames.get(row)));
            return moving.evaluate(&selection.filter(args)?, frames);
        }
        match (name, args, is_distinct) {
            (_, _, true) => {
                let ids = value_ids(args)?;
                self.map_frames(selection, frames, |frame| {
                    let (mut rows, mut seen) = (selection.rows_of(frame), HashSet::new());
                    rows.retain(|row| seen.insert(ids[*row]));
                    self.aggregate_rows(args, &rows)
                })
            }
            ("median", [values], _) => {
                let is_selected = |row| selection.contains(row) && values.is_valid(row);
                let starts = selection.partition_starts();
                let by_value = Selection::try_new(starts, is_selected, args, &[])?;
                self.map_frames(&by_value, frames, |frame| {
                    let len = frames::len(frame);
                    let middle = len.saturating_sub(1) / 2..=len / 2;
                    let rows: Vec<usize> = middle.filter_map(|n| by_value.nth(frame, n)).collect();
                    self.aggregate_rows(args, &rows)
                })
            }
            _ if has_property(name, Property::OrderInsensitive) => {
                let tree = SegmentTree::try_new(self, selection.filter(args)?)?;
                self.map_frames(selection, frames, |frame| {
                    let mut accumulator = self.accumulator()?;
                    for rows in frame {
                        tree.add(accumulator.as_mut(), 0, rows.clone())?;
                    }
                    accumulator.evaluate()
                })
            }
            _ => self.map_frames(selection, frames, |frame| {
                self.aggregate_rows(args, &selection.rows_of(frame))
            }),
        }
    }

    /// Builds the result from the value of each narrowed frame.
    fn map_frames(
        &self,
        selection: &Selection,
        frames: &Frames,
        mut value_of: impl FnMut(&Frame) -> Result<ScalarValue>,
    ) -> Result<ArrayRef> {
        let (mut values, mut indices, mut last) = (Vec::<ScalarValue>::new(), Vec::new(), None);
        for row in 0..selection.row_count() {
            let frame = selection.narrow(frames.get(row));
            if last.as_ref() == Some(&frame) {
                // The last value is copied. A new one is counted by its accumulator.
                check_frame(values.last().map_or(0, |value| scalar_bytes(value, Views::Shared)))?;
            } else {
                check_frame(0)?;
                values.push(value_of(&frame)?);
                last = Some(frame);
            }
            indices.push(values.len() - 1);
        }
        let values = cast(&ScalarValue::iter_to_array(values)?, self.result.data_type())?;
        Ok(take_rows(&[values], &indices)?.swap_remove(0))
    }

    fn aggregate_rows(&self, args: &[ArrayRef], rows: &[usize]) -> Result<ScalarValue> {
        let mut accumulator = self.accumulator()?;
        if !rows.is_empty() {
            accumulator.update_batch(&take_rows(args, rows)?)?;
        }
        accumulator.evaluate()
    }
}

/// The arguments, and above them levels of partial states that each cover [`FANOUT`] entries.
struct SegmentTree {
    levels: Vec<Vec<ArrayRef>>,
}

impl SegmentTree {
    fn try_new(aggregator: &Aggregator, args: Vec<ArrayRef>) -> Result<SegmentTree> {
        let mut len = args.first().map_or(0, |values| values.len());
        let mut tree = SegmentTree { levels: vec![args] };
        while len > FANOUT {
            len /= FANOUT;
            let mut columns: Vec<Vec<ScalarValue>> = Vec::new();
            for node in 0..len {
                let mut accumulator = aggregator.accumulator()?;
                let children = node * FANOUT..(node + 1) * FANOUT;
                tree.add_entries(accumulator.as_mut(), tree.levels.len() - 1, children)?;
                let state = accumulator.state()?;
                columns.resize_with(state.len(), Vec::new);
                columns.iter_mut().zip(state).for_each(|(column, value)| column.push(value));
            }
            let level = columns.into_iter().map(ScalarValue::iter_to_array);
            tree.levels.push(level.collect::<Result<_>>()?);
        }
        Ok(tree)
    }

    /// Adds a range of entries of a level, using the levels above where they cover it.
    fn add(&self, to: &mut dyn Accumulator, level: usize, range: Range<usize>) -> Result<()> {
        let parents = range.start.div_ceil(FANOUT)..range.end / FANOUT;
        if parents.is_empty() || level + 1 == self.levels.len() {
            return self.add_entries(to, level, range);
        }
        self.add_entries(to, level, range.start..parents.start * FANOUT)?;
        self.add(to, level + 1, parents.clone())?;
        self.add_entries(to, level, parents.end * FANOUT..range.end)
    }

    fn add_entries(
        &self,
        to: &mut dyn Accumulator,
        level: usize,
        range: Range<usize>,
    ) -> Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        let entries: Vec<ArrayRef> = self.levels[level]
            .iter()
            .map(|column| column.slice(range.start, range.len()))
            .collect();
        if level == 0 { to.update_batch(&entries) } else { to.merge_batch(&entries) }
    }
}

/// For each row, the first row that has the same values.
fn value_ids(columns: &[ArrayRef]) -> Result<Vec<usize>> {
    let rows = keys::encode(columns, &[])?;
    let mut firsts = HashMap::new();
    Ok(rows.iter().enumerate().map(|(row, values)| *firsts.entry(values).or_insert(row)).collect())
}
