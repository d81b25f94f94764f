//! SQL parser: turns text into statements, or into a syntax error with a position.
//!
//! The lexer gives tokens, and the grammar builds the syntax tree from them, within the
//! complexity limits. All statements of a text are parsed before any of them runs.

pub(crate) mod cursor;
pub mod dialect;
mod errors;
mod foreign_clauses;
pub(crate) mod grammar;
mod lexer;
mod literals;
pub mod location_parameters;
pub mod markers;
mod names;
mod split;

use std::ops::ControlFlow;

use cursor::Cursor;
use datafusion::error::DataFusionError;
use datafusion::sql::parser::{DFParser, DFParserBuilder};
use datafusion::sql::sqlparser::ast::{
    Array, BinaryOperator, Expr, Query, Select, SelectItem, SetExpr, SetQuantifier,
};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use dialect::SwathDialect;
pub use literals::mask_literals;
pub use split::split_statements;
use swath_common::error::{Detail, Error, ErrorCode, Result};

use super::complexity_limits::{DEPTH_MAX, check_chains};
use super::statement::Statement;
use super::statement::table_names::{MAIN_SCHEMA, unqualify_functions};
use crate::ast::build;
use crate::ast::inspect::{arguments, is_called};
use crate::ast::visit::visit_expressions_mut;

/// Walking the deepest accepted tree needs less stack than this.
const STACK_LEN_BYTES: usize = 64 << 20;
/// Parsing, planning and running a statement need less stack than this much for the statement, and
/// for each of its tokens. An unoptimized build has larger frames.
const STATEMENT_STACK_BYTES: usize = if cfg!(debug_assertions) { 3 << 20 } else { 1 << 20 };
const TOKEN_STACK_BYTES: usize = if cfg!(debug_assertions) { 96 << 10 } else { 24 << 10 };

/// Parses all statements of a text, so that none runs if one is invalid.
///
/// # Errors
/// When there is a syntax error. It has the line and column of the unexpected token.
pub fn parse(sql: &str) -> Result<Vec<Statement>> {
    Ok(parse_counted(sql)?.into_iter().map(|(statement, _)| statement).collect())
}

/// Like [`parse`], with the number of tokens of each statement, for [`with_stack_for`].
///
/// # Errors
/// As [`parse`].
pub fn parse_counted(sql: &str) -> Result<Vec<(Statement, usize)>> {
    let tokens = lexer::tokenize(sql)
        .map_err(|error| errors::translate(ParserError::from(error).into(), sql))?;
    check_chains(&tokens)?;
    let words = tokens.iter().filter(|found| !matches!(found.token, Token::Whitespace(_)));
    with_stack_for(words.count(), || parse_tokens(tokens, sql))
}

fn parse_tokens(mut tokens: Vec<TokenWithSpan>, sql: &str) -> Result<Vec<(Statement, usize)>> {
    let dialect = SwathDialect::default();
    let has_arrows = tokens.iter().any(|found| found.token == Token::Arrow);
    let has_lambdas = tokens.iter().any(|found| cursor::is_word(&found.token, "lambda"));
    let has_main = tokens.iter().any(|found| is_main_schema(&found.token));
    let has_quotes = tokens.iter().any(|found| may_be_misprinted(&found.token));
    if has_arrows {
        super::desugar::json_operators::mark_operators(&mut tokens);
    }
    if tokens.iter().any(|found| matches!(found.token, Token::Placeholder(_))) {
        location_parameters::mark(&mut tokens);
    }
    let parser =
        DFParserBuilder::new(tokens).with_dialect(&dialect).with_recursion_limit(DEPTH_MAX);
    let all = parser.build().and_then(|mut parser| parse_all(&mut parser, &dialect));
    // This takes precedence over whatever the parser returned after it was stopped.
    if let Some(location) = dialect.retries.borrow().stopped_at() {
        return Err(errors::backtracking_limit(location));
    }
    let mut all = all.map_err(|error| errors::translate(error, sql))?;
    type Correction = fn(&mut Statement);
    let corrections: [(bool, Correction); 4] = [
        (has_quotes, build::make_printable),
        (has_main, unqualify_functions),
        // `j -> 'a'` is JSON extraction wherever no lambda is expected.
        (has_arrows, super::desugar::json_operators::unmark_operators),
        (has_lambdas, unparenthesize_lambdas),
    ];
    for (_, correct) in corrections.into_iter().filter(|(is_needed, _)| *is_needed) {
        all.iter_mut().for_each(|(statement, _)| correct(statement));
    }
    Ok(all)
}

/// Parses a fragment of SQL.
pub(crate) fn parse_with<T>(
    text: &str,
    parse: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
) -> Result<T> {
    let dialect = SwathDialect::default();
    lexer::tokenize(text)
        .map_err(ParserError::from)
        .and_then(|tokens| parse(&mut Parser::new(&dialect).with_tokens_with_locations(tokens)))
        .map_err(|error| Error::sql(error.to_string()).with_code(ErrorCode::SyntaxError))
}

fn is_main_schema(token: &Token) -> bool {
    matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case(MAIN_SCHEMA))
}

/// Whether a string or a name has quotes in it.
fn may_be_misprinted(token: &Token) -> bool {
    match token {
        Token::Word(word) => word.value.contains(['"', '\'']),
        Token::SingleQuotedString(text) => text.contains(['"', '\'']),
        Token::Whitespace(_) | Token::Number(..) | Token::Comma => false,
        other => other.to_string().contains('\''),
    }
}

/// DuckDB prints a lambda in parentheses: `list_transform(l, (lambda x: (x + 1)))`.
fn unparenthesize_lambdas(statement: &mut Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::Nested(inner) = expr
            && matches!(**inner, Expr::Lambda(_))
        {
            *expr = std::mem::replace(inner.as_mut(), build::boolean(false));
        }
        ControlFlow::<()>::Continue(())
    });
}

fn parse_all(
    parser: &mut DFParser<'_>,
    dialect: &SwathDialect,
) -> Result<Vec<(Statement, usize)>, DataFusionError> {
    let mut all = Vec::new();
    loop {
        while parser.parser.consume_token(&Token::SemiColon) {}
        if parser.parser.peek_token().token == Token::EOF {
            return Ok(all);
        }
        dialect.retries.borrow_mut().next_statement();
        let (start, statement) = (parser.parser.index(), grammar::parse_statement(parser)?);
        all.push((statement, parser.parser.count_tokens_since(start)));
        if !parser.parser.is_at_end() {
            parser.parser.fail::<()>("end of statement")?;
        }
    }
}

/// Runs work on a statement's tree with enough stack, whatever the caller's thread has.
pub fn with_stack<T>(work: impl FnOnce() -> T) -> T {
    with_stack_for(usize::MAX, work)
}

/// The same for a statement with at most this many tokens. Mapping a new stack takes as long as a
/// small statement does, and a short statement cannot be deep.
pub fn with_stack_for<T>(token_count: usize, work: impl FnOnce() -> T) -> T {
    let len_bytes = token_count.saturating_mul(TOKEN_STACK_BYTES);
    let len_bytes = len_bytes.saturating_add(STATEMENT_STACK_BYTES).min(STACK_LEN_BYTES / 2);
    stacker::maybe_grow(len_bytes, STACK_LEN_BYTES, work)
}

/// Whether a text is one or more whole statements: the last one ends with `;`.
///
/// Quotes, dollar quotes and comments are respected, because the tokenizer knows them.
pub fn is_complete(text: &str) -> bool {
    let dialect = SwathDialect::default();
    match Tokenizer::new(&dialect, text).tokenize() {
        // An open quote or comment: more lines must follow.
        Err(_) => false,
        Ok(tokens) => tokens
            .iter()
            .rev()
            .find(|token| !matches!(token, Token::Whitespace(_) | Token::EOF))
            .is_none_or(|token| *token == Token::SemiColon),
    }
}

/// What may follow the beginning of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Following {
    /// Nothing, because no statement begins this way.
    Nothing,
    /// A value, such as a column.
    Value,
    /// Something else, or nothing more.
    Other,
}

/// What may follow an incomplete statement.
pub fn following(text: &str) -> Following {
    match parse(text) {
        // A list may end with a comma, but another item is likely. In FROM, that is a table.
        Ok(_) if text.trim_end().ends_with(',') && parse(&format!("{text} 1")).is_ok() => {
            Following::Value
        }
        Ok(_) => Following::Other,
        Err(error) if !error.has_detail(&Detail::EndOfInput) => Following::Nothing,
        Err(error) if error.has_detail(&Detail::ExpectedExpression) => Following::Value,
        Err(_) => Following::Other,
    }
}

/// Whether a name needs no quotes as a column reference.
pub fn is_plain_name(name: &str) -> bool {
    parse_with(&format!("SELECT {name} FROM a"), grammar::parse_query).is_ok_and(|query| {
        matches!(query.body.as_select().map(|select| &select.projection[..]),
            Some([SelectItem::UnnamedExpr(Expr::Identifier(ident))])
                if ident.value == name && ident.quote_style.is_none())
    })
}

/// The headers of a query's result as the user wrote them: `sum(amount)`, not `sum(sales.amount)`.
///
/// `None` where a column has a name of its own, or a wildcard makes the list unknown.
pub fn written_headers(query: &Query) -> Option<Vec<Option<String>>> {
    naming_side(&query.body)?
        .projection
        .iter()
        .map(|item| match item {
            SelectItem::UnnamedExpr(expr) => {
                match expr {
                    // A field of a field has no name of its own.
                    Expr::CompoundIdentifier(parts) if parts.len() > 2 => {
                        let parts: Vec<&str> =
                            parts.iter().map(|part| part.value.as_str()).collect();
                        Some(Some(parts.join(".")))
                    }
                    Expr::Identifier(_) | Expr::CompoundIdentifier(_) => Some(None),
                    // It expands to several columns, which the binder names.
                    expr if super::binder::has_columns(expr) => None,
                    // It may be the field of a struct, which has a name.
                    Expr::Function(call)
                        if is_called(call, "unnest") && arguments(call).len() > 1 =>
                    {
                        Some(None)
                    }
                    other => Some(Some(markers::as_written(&printed_name(other)))),
                }
            }
            SelectItem::ExprWithAlias { .. } => Some(None),
            _ => None,
        })
        .collect()
}

/// The text of an expression in the name of its column. `x IN [a, NULL]` is named `x IN (a)`.
pub(crate) fn printed_name(expr: &Expr) -> String {
    fn as_in_list(expr: &Expr) -> Option<Expr> {
        let Expr::BinaryOp { left, op: BinaryOperator::Custom(op), right } = expr else {
            return None;
        };
        let Expr::Array(Array { elem, named: false }) = right.as_ref() else { return None };
        let list = Vec::from_iter(elem.iter().filter(|item| **item != build::null()).cloned());
        let negated = op == dialect::NOT_IN_VALUE;
        (!list.is_empty() && (negated || op == dialect::IN_VALUE)).then(|| Expr::InList {
            expr: left.clone(),
            list,
            negated,
        })
    }
    let printed = expr.to_string();
    if !printed.contains("IN [") {
        return printed;
    }
    let mut named = expr.clone();
    let _ = visit_expressions_mut(&mut named, |part| {
        if let Some(in_list) = as_in_list(part) {
            *part = in_list;
        }
        ControlFlow::<()>::Continue(())
    });
    named.to_string()
}

/// The SELECT that names the columns, which is the first one of a set operation.
fn naming_side(body: &SetExpr) -> Option<&Select> {
    use SetQuantifier::{AllByName, ByName, DistinctByName};
    match body {
        SetExpr::Select(select) => Some(select),
        SetExpr::SetOperation { set_quantifier: ByName | AllByName | DistinctByName, .. } => None,
        SetExpr::SetOperation { left, .. } => naming_side(left),
        SetExpr::Query(query) => naming_side(&query.body),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use swath_common::error::Place;

    use super::*;
    use crate::statement::explain::ExplainView;

    #[test]
    fn what_the_parser_takes_for_something_else_needs_quotes() {
        for name in ["amount", "Amount", "date", "select", "größe"] {
            assert!(is_plain_name(name), "{name}");
        }
        for name in ["from", "null", "all", "a b", "2x", "a-b", ""] {
            assert!(!is_plain_name(name), "{name}");
        }
    }

    #[test]
    fn statement_ends_respect_sql_syntax() {
        assert!(is_complete("SELECT 1;"));
        assert!(is_complete("SELECT 1; -- done; really"));
        assert!(!is_complete("SELECT 1"));
        assert!(!is_complete("SELECT ';"));
        assert!(!is_complete("SELECT 1 -- a;"));
        assert!(!is_complete("SELECT 1 /* ; */"));
        assert!(is_complete("  "));
    }

    #[test]
    fn copy_accepts_the_options_of_other_dialects() {
        let copy = |sql: &str| {
            let Ok(mut parsed) = parse(sql) else { panic!("{sql}: {:?}", parse(sql)) };
            let Statement::CopyTo(copy) = parsed.remove(0) else { panic!("{sql}") };
            format!("{} {:?} {:?}", copy.target, copy.options.partition_by, copy.options.values)
        };
        let plain = copy("COPY (SELECT 1) TO 'a' OPTIONS (format 'parquet')");
        assert_eq!(copy("COPY (SELECT 1) TO 'a' (FORMAT parquet)"), plain);
        assert_eq!(copy("-- ä\nCOPY t\nTO 'a'\nWITH (FORMAT => parquet);"), plain);
        let parted = "COPY t TO 'a' (partition_by (x, \"Y z\"), append)";
        assert!(copy(parted).contains(r#"["x", "Y z"] [("append", Omitted)]"#), "{}", copy(parted));
        assert_eq!(
            copy("COPY t TO 'a' STORED AS csv PARTITIONED BY (x)"),
            r#"a ["x"] [("format", Text("csv"))]"#
        );
        assert!(parse("COPY t (a) 'x'").is_err());
    }

    #[test]
    fn explain_has_views_of_its_own() {
        let view = |sql: &str| {
            let parsed = parse(sql).expect("parses").remove(0);
            let Statement::Explain(explain) = parsed else { panic!("{sql}") };
            (explain.view, explain.options.analyze)
        };
        assert_eq!(view("EXPLAIN SELECT 1"), (ExplainView::Tree, false));
        assert_eq!(view("explain stages select 1"), (ExplainView::Stages, false));
        assert_eq!(view("EXPLAIN ANALYZE STAGES SELECT 1;"), (ExplainView::Stages, true));
        assert_eq!(view("EXPLAIN (FORMAT json) SELECT 1"), (ExplainView::Json, false));
        assert_eq!(view("EXPLAIN (ANALYZE, FORMAT JSON) (SELECT 1)"), (ExplainView::Json, true));
        assert_eq!(view("EXPLAIN ANALYZE (FORMAT json) SELECT 1"), (ExplainView::Json, true));
        assert_eq!(view("EXPLAIN (STAGES, ANALYZE false) SELECT 1"), (ExplainView::Stages, false));
        assert_eq!(view("EXPLAIN (SELECT 1)"), (ExplainView::Tree, false));
        assert_eq!(view("EXPLAIN ANALYZE SELECT 1"), (ExplainView::Tree, true));
    }

    #[test]
    fn a_syntax_error_has_a_position() {
        let error = parse("SELECT 1;\nSELEC 2").expect_err("not SQL");
        assert!(matches!(error.place(), Some(Place::Sql { line: 2, .. })), "{error}");
    }

    #[test]
    fn chains_are_bounded_and_lists_are_not() {
        let chain = |count: usize, text: &str| {
            format!("SELECT 1 WHERE {}", vec!["x = 1"; count].join(text))
        };
        assert!(parse(&chain(300, " OR ")).is_ok());
        assert!(parse(&chain(20_000, " OR ")).is_err());
        for deeper in [" IS NULL", " AT TIME ZONE 'UTC'", "->'a'", "[1]", " LIKE 'a'", " ^ 1"] {
            assert!(parse(&format!("SELECT a{}", deeper.repeat(100))).is_ok(), "{deeper}");
            assert!(parse(&format!("SELECT a{}", deeper.repeat(20_000))).is_err(), "{deeper}");
        }
        assert!(parse(&vec!["SELECT 1"; 5_000].join(" UNION ALL ")).is_err());
        let branches = "WHEN x = 1 AND y IS NULL THEN 2 ".repeat(2_000);
        assert!(parse(&format!("SELECT CASE {branches}END")).is_ok());
        assert!(parse(&vec!["CASE WHEN a THEN b END"; 20_000].join(" OR ")).is_err());
        let list = vec!["-1"; 20_000].join(", ");
        assert!(parse(&format!("SELECT 1 WHERE 1 IN ({list})")).is_ok());
    }

    #[test]
    fn deep_nesting_is_an_error_not_a_crash() {
        let deep = format!("SELECT {}1{}", "(".repeat(10_000), ")".repeat(10_000));
        assert!(parse(&deep).is_err());
    }
}
