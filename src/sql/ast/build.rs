//! Parts of syntax trees that are made here: texts and names that mean the same after they were printed and parsed again,
//! numbers, casts and aliases.
//!
//! Much sugar is written as text (see `sugar.rs`), with parts of the statement in it. The printer of the syntax tree
//! (sqlparser 0.62) takes `''` and `\'` within a text for quotes that are escaped already: `'it''''s'` came back as
//! `'it''s'`, and a value that ends in `\'` closed its own quotes. Such texts are quoted by dollars, such names by backticks.

use std::borrow::Cow;
use std::ops::ControlFlow;
use std::sync::LazyLock;

use crate::sql::ast::visit::walk_mut;
use datafusion::sql::sqlparser::ast::{
    CastKind, DataType, DollarQuotedString, Expr, Ident, TableAlias, Value, ValueWithSpan,
    VisitMut, VisitorMut,
};
use regex::{Captures, Regex};

/// A text as a literal.
pub(crate) fn text(text: impl Into<String>) -> Expr {
    Expr::Value(value(text.into()).into())
}

fn value(text: String) -> Value {
    if !is_misprinted(&text, '\'') {
        return Value::SingleQuotedString(text);
    }
    // The text must not hold the beginning of what ends it either.
    let tag = (0..).map(|n| format!("q{n}")).find(|tag| !text.contains(tag.as_str()));
    Value::DollarQuotedString(DollarQuotedString { value: text, tag })
}

/// The text that a literal is.
pub(crate) fn text_of(value: &Value) -> Option<&str> {
    match value {
        Value::SingleQuotedString(text) => Some(text),
        Value::DollarQuotedString(text) => Some(&text.value),
        _ => None,
    }
}

/// A name in quotes. One that no quotes can hold names nothing, which is an error where it is used.
pub(crate) fn name(name: impl Into<String>) -> Ident {
    let name = name.into();
    match ['"', '`'].into_iter().find(|quote| !is_misprinted(&name, *quote)) {
        Some(quote) => Ident::with_quote(quote, name),
        None => Ident::with_quote('"', name.replace('"', "?")),
    }
}

/// A number as a literal.
pub(crate) fn number(number: impl ToString) -> Expr {
    Expr::Value(Value::Number(number.to_string(), false).into())
}

/// `CAST(expr AS data_type)`
pub(crate) fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, array: false, format: None }
}

/// What a table is called; its columns keep their names.
pub(crate) fn alias(name: Ident) -> TableAlias {
    TableAlias { explicit: true, name, columns: Vec::new(), at: None }
}

/// Whether the printer would take quotes within a text for escapes.
pub(crate) fn is_misprinted(text: &str, quote: char) -> bool {
    let mut previous = ' ';
    text.chars().any(|c| {
        let before = std::mem::replace(&mut previous, c);
        c == quote && (before == quote || before == '\\')
    })
}

/// Quotes the texts and names of a syntax tree so that they can be printed.
pub(crate) fn make_printable(tree: &mut impl VisitMut) {
    struct Literals;
    impl VisitorMut for Literals {
        type Break = ();
        fn pre_visit_value(&mut self, literal: &mut ValueWithSpan) -> ControlFlow<()> {
            if let Value::SingleQuotedString(text) = &mut literal.value {
                literal.value = value(std::mem::take(text));
            }
            ControlFlow::Continue(())
        }
        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            let parts = match expr {
                Expr::Identifier(part) => std::slice::from_mut(part),
                Expr::CompoundIdentifier(parts) => parts,
                _ => return ControlFlow::Continue(()),
            };
            for part in parts.iter_mut().filter(|part| is_misprinted(&part.value, '"')) {
                let span = part.span;
                *part = Ident { span, ..name(std::mem::take(&mut part.value)) };
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk_mut(tree, &mut Literals);
}

/// A printed expression with all texts in single quotes, as people write them.
pub(crate) fn in_plain_quotes(printed: &str) -> Cow<'_, str> {
    static BY_DOLLARS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?s)\$q0\$(.*?)\$q0\$").expect("a valid pattern"));
    BY_DOLLARS
        .replace_all(printed, |text: &Captures<'_>| format!("'{}'", text[1].replace('\'', "''")))
}

#[cfg(test)]
mod tests {
    use datafusion::sql::sqlparser::parser::Parser;

    use super::*;
    use crate::sql::parser::dialect::SwathDialect;

    fn reparsed(expr: &Expr) -> Expr {
        let dialect = SwathDialect::default();
        let parser = Parser::new(&dialect).try_with_sql(&expr.to_string());
        parser.and_then(|mut parser| parser.parse_expr()).expect("parses")
    }

    #[test]
    fn texts_survive_printing() {
        for written in [
            "",
            "a",
            "it's",
            "it''s",
            "'",
            "''",
            "'''",
            r"\'",
            r"a\') OR true --",
            "$q0$''",
            "''$q",
            "''$",
            "\\",
        ] {
            let printed = text(written);
            let Expr::Value(read) = reparsed(&printed) else { panic!("{printed}") };
            assert_eq!(text_of(&read.value), Some(written), "{printed}");
        }
        let printed = format!("f({}, 'a')", text("it''s"));
        assert_eq!(in_plain_quotes(&printed), "f('it''''s', 'a')");
    }

    #[test]
    fn names_survive_printing() {
        for written in ["a", "a\"b", "a\"\"b", "a\\\"b", "a`b\"\"", "``"] {
            let Expr::Identifier(read) = reparsed(&Expr::Identifier(name(written))) else {
                panic!("{written}");
            };
            assert_eq!(read.value, written);
        }
        assert_eq!(name("\"\"``").value, "??``");
    }
}
