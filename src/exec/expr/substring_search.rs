//! LIKE and ILIKE patterns of the form `%a%b%`, alone or joined by OR, evaluated in one search of
//! the buffers of an array.
//!
//! Strings that were decoded together follow each other in a buffer. One search for the longest
//! literal of each pattern passes over all strings that lack them, so only the others are examined
//! one by one.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, BooleanArray, RecordBatch, StringViewArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::Result;
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, LikeExpr, Literal};
use memchr::memmem::Finder;
use regex::bytes::Regex;
use swath_common::string_view::INLINE_LEN_MAX;

use crate::Expr;

/// A search continues past its string by this much at most, and by less if that was wasted.
const LOOKAHEAD_MAX_BYTES: usize = 16 * 1024;

#[derive(Debug)]
pub(super) struct SubstringSearchExpr {
    like: Expr,
    column: usize,
    is_negated: bool,
    matcher: Matcher,
    /// Whether each pattern has only one literal, so that finding it is a match.
    is_search_exact: bool,
}

/// One pattern, and the column that it is matched with.
struct Term<'a> {
    like: &'a LikeExpr,
    column: usize,
    literals: Vec<&'a str>,
}

impl<'a> Term<'a> {
    fn new(expr: &'a Expr) -> Option<Self> {
        let like = expr.downcast_ref::<LikeExpr>()?;
        let column = like.expr().downcast_ref::<Column>()?.index();
        let pattern = like.pattern().downcast_ref::<Literal>()?.value().try_as_str()??;
        let inner =
            pattern.strip_prefix('%')?.strip_suffix('%').filter(|it| !it.contains(['_', '\\']))?;
        let literals: Vec<_> = inner.split('%').filter(|literal| !literal.is_empty()).collect();
        (!literals.is_empty()).then_some(Term { like, column, literals })
    }

    /// The terms of a disjunction, if all its operands are terms over one column.
    fn find_all(expr: &'a Expr) -> Option<Vec<Self>> {
        let (mut pending, mut terms) = (vec![expr], Vec::new());
        while let Some(expr) = pending.pop() {
            match expr.downcast_ref::<BinaryExpr>().filter(|it| *it.op() == Operator::Or) {
                Some(either) => pending.extend([either.left(), either.right()]),
                None => terms.push(Term::new(expr)?),
            }
        }
        let column = terms.first()?.column;
        let is_alternative = |term: &Term<'_>| term.column == column && !term.like.negated();
        (terms.len() == 1 || terms.iter().all(is_alternative)).then_some(terms)
    }

    fn longest(&self) -> usize {
        (0..self.literals.len()).max_by_key(|idx| self.literals[*idx].len()).unwrap_or(0)
    }

    /// A regular expression for some of its literals, in their order.
    fn to_regex(&self, literals: &[&str]) -> String {
        let literals: Vec<_> = literals.iter().map(|literal| regex::escape(literal)).collect();
        let flags = if self.like.case_insensitive() { "si" } else { "s" };
        format!("(?{flags}:{})", literals.join(".*"))
    }
}

#[derive(Debug)]
enum Matcher {
    /// The literals of one case-sensitive pattern, and the index of the longest.
    Literals(Vec<Finder<'static>>, usize),
    /// The longest literal of any pattern, and any whole pattern.
    Regex { longest: Regex, whole: Regex },
}

impl Matcher {
    fn new(terms: &[Term<'_>]) -> Option<Self> {
        if let [term] = terms
            && !term.like.case_insensitive()
        {
            let finders = term.literals.iter().map(|literal| Finder::new(literal).into_owned());
            return Some(Matcher::Literals(finders.collect(), term.longest()));
        }
        let any_of = |to_regex: fn(&Term<'_>) -> String| {
            Regex::new(&terms.iter().map(to_regex).collect::<Vec<_>>().join("|")).ok()
        };
        Some(Matcher::Regex {
            longest: any_of(|term| term.to_regex(&[term.literals[term.longest()]]))?,
            whole: any_of(|term| term.to_regex(&term.literals))?,
        })
    }

    /// The first of the longest literals in some bytes.
    fn find(&self, bytes: &[u8]) -> Option<Range<usize>> {
        match self {
            Matcher::Literals(finders, longest) => {
                let finder = &finders[*longest];
                finder.find(bytes).map(|at| at..at + finder.needle().len())
            }
            Matcher::Regex { longest, .. } => longest.find(bytes).map(|found| found.range()),
        }
    }

    fn matches(&self, string: &[u8]) -> bool {
        let after = |start: usize, literal: &Finder<'_>| {
            Some(start + literal.find(&string[start..])? + literal.needle().len())
        };
        match self {
            Matcher::Literals(finders, _) => finders.iter().try_fold(0, after).is_some(),
            Matcher::Regex { whole, .. } => whole.is_match(string),
        }
    }
}

impl SubstringSearchExpr {
    /// Whether an expression matches one column against such patterns.
    pub(super) fn has_form(expr: &Expr) -> bool {
        Term::find_all(expr).is_some()
    }

    /// `None` unless the expression has that form, and the column has string views.
    pub(super) fn new(expr: &Expr, schema: &Schema) -> Option<Self> {
        let terms = Term::find_all(expr)?;
        let Term { like, column, .. } = *terms.first()?;
        schema.fields().get(column).filter(|field| *field.data_type() == DataType::Utf8View)?;
        Some(SubstringSearchExpr {
            like: Arc::clone(expr),
            column,
            is_negated: like.negated(),
            matcher: Matcher::new(&terms)?,
            is_search_exact: terms.iter().all(|term| term.literals.len() == 1),
        })
    }

    fn search(&self, strings: &StringViewArray) -> BooleanBuffer {
        let (views, buffers) = (strings.views(), strings.data_buffers());
        // No literal lies within this range of this buffer.
        let (mut clear_buffer, mut clear) = (usize::MAX, 0..0);
        let (mut lookahead, mut previous_end) = (0, 0);
        BooleanBuffer::collect_bool(strings.len(), |row| {
            let view = views[row];
            let (len, buffer, start) =
                (view as u32 as usize, (view >> 64) as u32 as usize, (view >> 96) as usize);
            let end = start.wrapping_add(len);
            if len <= INLINE_LEN_MAX {
                return len > 0 && self.matcher.matches(&view.to_le_bytes()[4..4 + len]);
            }
            let gap = start.wrapping_sub(std::mem::replace(&mut previous_end, end));
            if buffer == clear_buffer && clear.start <= start && end <= clear.end {
                return false;
            }
            let bytes = buffers[buffer].as_slice();
            lookahead =
                if gap <= 2 * len { LOOKAHEAD_MAX_BYTES.min(2 * lookahead + 256) } else { 0 };
            let window = &bytes[start..bytes.len().min(end + lookahead)];
            let found = self.matcher.find(window).unwrap_or(window.len()..window.len());
            (clear_buffer, clear) = (buffer, start..start + found.start);
            found.start < len
                && (self.is_search_exact && found.end <= len
                    || self.matcher.matches(&bytes[start..end]))
        })
    }
}

as_wrapped!(SubstringSearchExpr, like);

impl PhysicalExpr for SubstringSearchExpr {
    fn return_field(&self, input_schema: &Schema) -> Result<FieldRef> {
        self.like.return_field(input_schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let Some(strings) = batch.columns().get(self.column).and_then(|it| it.as_string_view_opt())
        else {
            return self.like.evaluate(batch);
        };
        let found = self.search(strings);
        let passes = if self.is_negated { !&found } else { found };
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::new(passes, strings.nulls().cloned()))))
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.like]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        Ok(children.pop().unwrap_or(self))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.like.fmt_sql(f)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{ArrayRef, UInt32Array};
    use datafusion::arrow::compute::take;
    use datafusion::common::ScalarValue;
    use datafusion::physical_expr::expressions::lit;

    use super::*;

    fn like(pattern: &str, is_negated: bool, ignores_case: bool) -> Expr {
        let pattern = lit(ScalarValue::Utf8View(Some(pattern.into())));
        Arc::new(LikeExpr::new(is_negated, ignores_case, Arc::new(Column::new("s", 0)), pattern))
    }

    #[test]
    fn agrees_with_like_in_any_row_order() {
        // The Kelvin sign and the long s equal ASCII letters when case is ignored.
        const WORDS: [&str; 7] = ["é", "É", "k.S", "\u{212a}.\u{17f}", "\n", "Ks", ""];
        let text = |row: u32| {
            let word = WORDS[row as usize % WORDS.len()];
            (!row.is_multiple_of(11))
                .then(|| format!("{:b}{word}", row * row % 9973).repeat(row as usize % 4))
        };
        let patterns =
            ["%0000000%", "%é1%", "%1111%%000é%", "%111111111%1%", "%x%", "%K.s1%", "%0000000000%"];
        let mut exprs = Vec::new();
        for (idx, pattern) in patterns.into_iter().enumerate() {
            exprs.extend(
                [false, true].map(|ignores_case| like(pattern, idx % 2 == 1, ignores_case)),
            );
            for (position, other) in patterns.into_iter().enumerate() {
                let (left, right) =
                    (like(pattern, false, true), like(other, false, position < idx));
                exprs.push(Arc::new(BinaryExpr::new(left, Operator::Or, right)));
            }
        }
        let strings: ArrayRef = Arc::new((0..3000).map(text).collect::<StringViewArray>());
        let shuffled = UInt32Array::from_iter_values((0..3000).map(|row| row * 7 % 1500));
        for strings in [take(&strings, &shuffled, None).expect("takes"), strings] {
            let batch = RecordBatch::try_from_iter([("s", strings)]).expect("a batch");
            let rows = |expr: &dyn PhysicalExpr| {
                expr.evaluate(&batch).and_then(|it| it.into_array(3000)).expect("runs")
            };
            for expr in &exprs {
                let search = SubstringSearchExpr::new(expr, &batch.schema()).expect("supported");
                assert_eq!(&rows(&search), &rows(expr.as_ref()), "{expr}");
            }
        }
    }
}
