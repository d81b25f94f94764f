//! EXPLAIN and its options: swath's views of a plan, and DataFusion's formats.

use datafusion::common::format::ExplainStatementOptions;
use datafusion::sql::parser::DFParser;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Error;

use super::{Checked, is_query_in_parens, parse_statement};
use crate::parser::cursor::Cursor;
use crate::statement::Statement;
use crate::statement::explain::{Explain, ExplainView};

pub(super) fn parse_explain(outer: &mut DFParser<'_>) -> Checked<Statement> {
    let (view, options) = match parse_view(&mut outer.parser) {
        Some((view, analyze)) => (view, ExplainStatementOptions { analyze, ..Default::default() }),
        None => (ExplainView::Tree, parse_options(outer)?),
    };
    if outer.parser.peek_keyword(Keyword::EXPLAIN) {
        return Err(Error::unsupported("nested EXPLAIN").hint("remove one EXPLAIN").into());
    }
    if outer.parser.ahead(0).to_string().eq_ignore_ascii_case("summarize") {
        return Ok(outer
            .parser
            .expected("a query or a statement that writes", outer.parser.peek_token())?);
    }
    Ok(Statement::Explain(Box::new(Explain { statement: parse_statement(outer)?, view, options })))
}

/// `EXPLAIN (option, ...)` or `EXPLAIN [ANALYZE] [VERBOSE] [FORMAT name]`
fn parse_options(outer: &mut DFParser<'_>) -> Checked<ExplainStatementOptions> {
    let parser = &mut outer.parser;
    parser.advance_token();
    if *parser.ahead(0) == Token::LParen && !is_query_in_parens(parser) {
        return ExplainStatementOptions::from_utility_options(&parser.parse_utility_options()?);
    }
    let analyze = parser.parse_keyword(Keyword::ANALYZE);
    let verbose = parser.parse_keyword(Keyword::VERBOSE);
    let format = outer.parse_explain_format()?.map(|name| name.parse()).transpose()?;
    Ok(ExplainStatementOptions { analyze, verbose, format, ..Default::default() })
}

/// Consumes EXPLAIN and its options, in any order, if they choose a view or are in parentheses.
/// Returns the view, and whether to run the statement.
fn parse_view(parser: &mut Parser<'_>) -> Option<(ExplainView, bool)> {
    let word_at = |at: usize| match parser.peek_nth_token(at).token {
        Token::Word(word) if word.quote_style.is_none() => word.value.to_lowercase(),
        Token::LParen => "(".to_string(),
        Token::RParen => ")".to_string(),
        Token::Comma => ",".to_string(),
        _ => String::new(),
    };
    let (mut view, mut analyze) = (None, false);
    // `len` ends after the last option. Parentheses count only once they are known to hold options.
    let (mut len, mut at, mut in_brackets) = (1, 1, false);
    loop {
        let (word, next) = (word_at(at), word_at(at + 1));
        at += match (word.as_str(), next.as_str()) {
            ("(", _) if !in_brackets => {
                in_brackets = true;
                1
            }
            (",", _) if in_brackets => 1,
            (")", _) if in_brackets => {
                view.get_or_insert(ExplainView::Tree);
                len = at + 1;
                break;
            }
            ("analyze", "true" | "on") => {
                analyze = true;
                2
            }
            ("analyze", "false" | "off") => 2,
            ("analyze", _) => {
                analyze = true;
                1
            }
            ("stages", _) => {
                view = Some(ExplainView::Stages);
                1
            }
            ("format", "json") => {
                view = Some(ExplainView::Json);
                2
            }
            ("format", "text") => {
                view = Some(ExplainView::Tree);
                2
            }
            _ => break,
        };
        if !in_brackets {
            len = at;
        }
    }
    if in_brackets && len != at + 1 {
        // A query in parentheses.
        return None;
    }
    let view = view?;
    // `EXPLAIN stages` alone describes a table of that name.
    if matches!(parser.peek_nth_token(len).token, Token::SemiColon | Token::EOF) {
        return None;
    }
    for _ in 0..len {
        parser.next_token();
    }
    Some((view, analyze))
}
