//! Nested joins without parentheses: each ON or USING belongs to the nearest JOIN that lacks one.
//!
//! The parser's own option for this would also nest the joins that follow a NATURAL JOIN.

use super::TokenRewriter;

impl TokenRewriter<'_> {
    /// Puts the right side of a JOIN in parentheses, if it is a join itself.
    pub(super) fn rewrite_nested_join(
        &mut self,
        at: usize,
        start: usize,
        end: usize,
    ) -> Option<usize> {
        // An ASOF JOIN is complete with its MATCH_CONDITION, and may have no ON.
        if !self.is(at, "join") || !self.takes_condition(at, start) || self.is(at - 1, "asof") {
            return None;
        }
        let (mut next, mut open_count, mut is_nested) = (at, 1_usize, false);
        while open_count > 0 {
            next = self.item_end(next + 1, end);
            if next == end || !self.is_any(next, &["join", "on", "using", "tablesample"]) {
                return None;
            }
            if self.is(next, "join") {
                is_nested = true;
                open_count += usize::from(self.takes_condition(next, start));
            } else if self.is(next, "on") || self.is(next, "using") && self.is_open(next + 1) {
                open_count -= 1;
            }
        }
        if !is_nested {
            return None;
        }
        self.copy(at);
        self.add(" (");
        self.write(at + 1, next);
        self.add(")");
        Some(next)
    }

    fn takes_condition(&self, join: usize, start: usize) -> bool {
        let kinds = ["inner", "left", "right", "full", "outer", "semi", "anti"];
        let before = (start..join).rev().find(|at| !self.is_any(*at, &kinds));
        before.is_some_and(|at| !self.is_any(at, &["cross", "natural", "positional"]))
    }
}
