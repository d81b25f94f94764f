//! The states of several simple aggregates in one row for each group, so that an input row costs
//! one cache miss instead of one for each aggregate.
//!
//! Results, and the columns of partial states, are those of each function's `GroupsAccumulator`.

mod kernels;
mod state;
#[cfg(test)]
mod tests;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::common::Result;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use kernels::Pass;
use state::State;

/// A row is at most as long as a cache line.
const ROW_WORDS_MAX: usize = 8;
/// Up to this many words stay in the CPU cache, and need no prefetching.
const WORDS_IN_CACHE_MAX: usize = 1 << 16;
/// With more, all aggregates take this many input rows in turn, whose states stay in the cache.
const PASS_ROWS: usize = 256;

/// The arguments or partial states of one aggregate.
#[derive(Debug)]
pub struct StateInput {
    /// One value for each input row in each column.
    pub columns: Vec<ArrayRef>,
    /// The rows that count. `None` selects all, and then each new group must have a row.
    pub selected: Option<BooleanBuffer>,
}

/// The states of some aggregates for all groups.
#[derive(Debug, Clone, Default)]
pub struct StateRows {
    /// The caller's number for each aggregate.
    calls: Vec<usize>,
    states: Vec<State>,
    /// The number of words in a row.
    width: usize,
    words: Vec<u64>,
}

impl StateRows {
    /// Empty rows for those of the numbered calls that have simple states.
    pub fn for_calls<'a>(
        calls: impl Iterator<Item = (usize, &'a AggregateFunctionExpr)>,
    ) -> Vec<StateRows> {
        let (mut all, mut rows) = (Vec::new(), StateRows::default());
        for (number, call) in calls {
            let Some(mut state) = State::new(call) else { continue };
            if rows.width + state.width() > ROW_WORDS_MAX {
                all.push(std::mem::take(&mut rows));
            }
            state.offset = rows.width;
            rows.width += state.width();
            rows.calls.push(number);
            rows.states.push(state);
        }
        all.extend((rows.width > 0).then_some(rows));
        all
    }

    /// The numbers of its calls, in the order of inputs and outputs.
    pub fn calls(&self) -> &[usize] {
        &self.calls
    }

    /// The allocated bytes.
    pub fn size(&self) -> usize {
        self.words.capacity() * size_of::<u64>()
            + self.states.iter().map(State::size).sum::<usize>()
    }

    /// Reserves room for this many more groups.
    pub fn reserve(&mut self, group_count: usize) {
        self.words.reserve(group_count * self.width);
    }

    /// Adds arguments, or partial states if `are_states`, to the group of each input row.
    ///
    /// # Errors
    /// If a sum overflows.
    pub fn add(
        &mut self,
        inputs: &[StateInput],
        are_states: bool,
        groups: &[usize],
        group_count: usize,
    ) -> Result<()> {
        let (width, old_count) = (self.width, self.words.len() / self.width);
        self.words.resize(group_count * width, 0);
        let mut updates = Vec::with_capacity(inputs.len());
        for (state, input) in self.states.iter_mut().zip(inputs) {
            let (steps, selected) = state.plan_update(input, are_states)?;
            state.initialize(&mut self.words[old_count * width..], width);
            state.mark_values(old_count..group_count, groups, selected.as_ref());
            updates.push((steps, selected));
        }
        // A table that gets few rows at a time takes turns with others, which evict it.
        let prefetches = self.words.len() > WORDS_IN_CACHE_MAX || old_count > groups.len() * 2;
        let pass_rows = if prefetches { PASS_ROWS } else { groups.len().max(1) };
        for start in (0..groups.len()).step_by(pass_rows) {
            let len = pass_rows.min(groups.len() - start);
            for (state, (steps, selected)) in self.states.iter_mut().zip(&updates) {
                let selected = selected.as_ref().map(|selected| selected.slice(start, len));
                for (word, step) in steps {
                    let pass = Pass {
                        words: &mut self.words[state.offset + word..],
                        width,
                        group_count,
                        groups,
                        rows: start..start + len,
                        selected: selected.as_ref(),
                        prefetches,
                    };
                    if !pass.run(step, &mut state.highs) {
                        return super::sum::overflow(&state.data_type);
                    }
                }
            }
        }
        Ok(())
    }

    /// The number of each call with its result, or with its partial state if `as_states`.
    ///
    /// # Errors
    /// If a sum does not fit its type.
    pub fn finish(self, as_states: bool) -> Result<Vec<(usize, Vec<ArrayRef>)>> {
        let finish = |(number, state): (&usize, &State)| {
            let rows = self.words.chunks_exact(self.width);
            match as_states {
                true => Ok((*number, state.partial_states(rows)?)),
                false => Ok((*number, vec![state.results(rows)?])),
            }
        };
        self.calls.iter().zip(&self.states).map(finish).collect()
    }
}
