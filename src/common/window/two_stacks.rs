//! Sliding aggregation with two stacks.
//!
//! Nothing is ever subtracted from a state, so a value that has left the frame leaves no trace,
//! even if it is NaN or huge. Each row is added at most twice, however long the frame is.

use std::convert::Infallible;
use std::ops::Range;

/// The aggregate of a range of positions, in two parts that the caller combines. The default of
/// `Newer` is the state of no rows.
#[derive(Debug, Default)]
pub struct TwoStacks<Older, Newer = Older> {
    /// `older[i]` covers the last `i + 1` positions before `split`.
    older: Vec<Older>,
    /// Covers `split..end`.
    newer: Newer,
    split: usize,
    end: usize,
}

impl<Older, Newer: Default> TwoStacks<Older, Newer> {
    #[inline(always)]
    pub(crate) fn frame(&self) -> Range<usize> {
        self.split - self.older.len()..self.end
    }

    /// Starts over with an empty frame.
    #[inline(always)]
    pub(crate) fn restart_at(&mut self, start: usize) {
        self.older.clear();
        (self.newer, self.split, self.end) = (Newer::default(), start, start);
    }

    /// Moves the end forward. The caller adds the new rows to the returned state.
    #[inline(always)]
    pub(crate) fn extend_to(&mut self, end: usize) -> &mut Newer {
        self.end = end;
        &mut self.newer
    }

    /// Moves the start forward. If the older stack runs out, `prepend` is called for each remaining
    /// position from the last to the first, and returns the state of all that it has seen.
    #[inline(always)]
    pub(crate) fn shrink_to<E>(
        &mut self,
        start: usize,
        mut prepend: impl FnMut(usize) -> Result<Older, E>,
    ) -> Result<(), E> {
        if start > self.split {
            self.restart_at(self.end);
            for at in (start..self.end).rev() {
                self.older.push(prepend(at)?);
            }
        }
        self.older.truncate(self.split - start);
        Ok(())
    }

    /// The states of the older and of the newer rows of the frame.
    #[inline(always)]
    pub(crate) fn states(&mut self) -> (Option<&Older>, &mut Newer) {
        (self.older.last(), &mut self.newer)
    }
}

impl<S: Copy + Default> TwoStacks<S> {
    /// Moves to any frame and returns its [`Self::states`]. `add` adds a position to a state.
    #[inline(always)]
    pub fn move_to(
        &mut self,
        Range { start, end }: Range<usize>,
        add: impl Fn(&mut S, usize),
    ) -> (Option<&S>, &S) {
        let previous = self.frame();
        let has_moved_back = end < previous.end || start < previous.start;
        if start >= previous.end || has_moved_back {
            self.restart_at(start);
        }
        let entering = self.end..end;
        let newer = self.extend_to(end);
        for at in entering {
            add(newer, at);
        }
        let mut suffix = S::default();
        let Ok(()) = self.shrink_to(start, |at| {
            add(&mut suffix, at);
            Ok::<S, Infallible>(suffix)
        });
        (self.older.last(), &self.newer)
    }
}

/// [`TwoStacks`] for an accumulator, which cannot look rows up and so keeps the newer ones.
#[derive(Debug, Default)]
pub struct SlidingQueue<Row, Older, Newer = Older> {
    stacks: TwoStacks<Older, Newer>,
    rows: Vec<Row>,
}

impl<Row, Older, Newer: Default> SlidingQueue<Row, Older, Newer> {
    /// The caller also adds the rows to the returned state.
    pub fn push(&mut self, rows: impl IntoIterator<Item = Row>) -> &mut Newer {
        self.rows.extend(rows);
        self.stacks.extend_to(self.stacks.split + self.rows.len())
    }

    /// Removes the oldest rows. For `prepend`, see [`TwoStacks::shrink_to`].
    pub fn pop<E>(
        &mut self,
        count: usize,
        mut prepend: impl FnMut(&Row) -> Result<Older, E>,
    ) -> Result<(), E> {
        let (frame, split) = (self.stacks.frame(), self.stacks.split);
        let start = frame.end.min(frame.start + count);
        self.stacks.shrink_to(start, |at| prepend(&self.rows[at - split]))?;
        if start > split {
            self.rows.clear();
        }
        Ok(())
    }

    pub fn states(&mut self) -> (Option<&Older>, &mut Newer) {
        self.stacks.states()
    }

    /// The rows and states that take memory.
    pub fn contents(&self) -> (&[Row], &[Older]) {
        (&self.rows, &self.stacks.older)
    }
}
