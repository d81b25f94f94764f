//! The origin of each string in an expanded statement.
//!
//! A string in a stored macro can become a location in another macro, and then starts at the base
//! directory of the one in which it was written. Its span has the number of that directory, on
//! line 0, because a span survives copying and affects neither printing nor equality.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, ObjectNamePart, Spanned, TableFactor, VisitMut};
use datafusion::sql::sqlparser::tokenizer::{Location, Span};

use super::Macro;
use crate::ast::build;
use crate::ast::inspect::text_in;
use crate::ast::visit::{has, visit_expressions_mut};
use crate::locations::relative::{BaseDirectory, anchor_by_span};
use crate::statement::Statement;
use crate::statement::table_names::visit_tables;

#[derive(Default)]
pub(super) struct Origins(Vec<BaseDirectory>);

impl Origins {
    /// Records the origin of the strings in a copy of a macro.
    pub(super) fn mark(&mut self, copy: &mut Macro) {
        let Some(base) = copy.base.take() else { return };
        self.0.push(base);
        let number = Location::new(0, self.0.len() as u64);
        set_spans(&mut copy.args, &|_| Span::new(number, number));
        set_spans(&mut copy.definition, &|_| Span::new(number, number));
    }

    /// Gives each string that was computed from `source` the origin of the literal that has it in
    /// quotes, or else of the one that it starts with, or else of the first.
    pub(super) fn inherit(&self, computed: &mut impl VisitMut, source: &Expr) {
        if self.0.is_empty() {
            return;
        }
        let mut parts: Vec<(String, Span)> = Vec::new();
        has(source, |part| {
            parts.extend(
                text_in(part).filter(|it| !it.is_empty()).map(|it| (it.to_string(), part.span())),
            );
            false
        });
        set_spans(computed, &|text| {
            let whole = parts.iter().find(|it| it.0.contains(&format!("'{text}'")));
            let start = parts.iter().find(|it| text.starts_with(it.0.as_str()));
            whole.or(start).or(parts.first()).map_or(Span::empty(), |it| it.1)
        });
    }

    /// Makes the locations absolute that come from stored macros.
    pub(super) fn anchor(&self, statement: &mut Statement) {
        let base_of = |Span { start, .. }: Span| {
            self.0.get((start.column as usize).checked_sub(1)?).filter(|_| start.line == 0)
        };
        if !self.0.is_empty() {
            anchor_by_span(statement, &base_of, &|_| true);
        }
    }
}

fn set_spans(tree: &mut impl VisitMut, span_of: &dyn Fn(&str) -> Span) {
    let _ = visit_expressions_mut(tree, |expr| {
        if let Expr::Value(literal) = expr
            && let Some(text) = build::text_of(&literal.value)
        {
            literal.span = span_of(text);
        }
        ControlFlow::<()>::Continue(())
    });
    visit_tables(tree, &mut |table, _| {
        if let TableFactor::Table { name, .. } = table
            && let [ObjectNamePart::Identifier(name)] = &mut name.0[..]
        {
            name.span = span_of(&name.value);
        }
    });
}
