//! SQL parser: turns text into statements, or into a syntax error with a position.
//!
//! It wraps the DataFusion parser with the token rewrite, the complexity limits, and the statements
//! that DataFusion lacks or spells differently: `COPY`, `SUMMARIZE`, `SET VARIABLE` and `EXPLAIN
//! STAGES`. All statements of a text are parsed before any of them runs.

pub(crate) mod dialect;
mod errors;
pub(crate) mod location_parameters;
pub(crate) mod markers;
mod names;
mod split;
pub(crate) mod token_rewrite;

use datafusion::common::format::ExplainStatementOptions;
use datafusion::error::DataFusionError;
use datafusion::sql::parser::{
    CopyToSource, CopyToStatement, DFParser, DFParserBuilder, ExplainStatement, Statement,
};
use datafusion::sql::sqlparser::ast::{
    Expr, Query, Select, SelectItem, SetExpr, SetQuantifier, Statement as SqlStatement, VisitMut,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use super::complexity_limits::{DEPTH_MAX, check_chains};
use crate::common::error::{Detail, Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::inspect::{arguments, is_called};
use crate::sql::statement::ddl::{parse_create_sequence, parse_no_data};
use dialect::SwathDialect;
pub(crate) use split::split_statements;
use token_rewrite::rewrite_tokens;

/// Walking the deepest tree that is let through needs less stack than this.
const STACK_LEN_BYTES: usize = 64 << 20;

/// One statement, and how EXPLAIN is to show it if it is one.
#[derive(Debug, Clone)]
pub(crate) struct Parsed {
    /// The statement.
    pub statement: Statement,
    /// Of no meaning unless it is an EXPLAIN.
    pub view: ExplainView,
    /// `SUMMARIZE`: what is known of each column of the query is wanted, and not its rows.
    pub summarize: bool,
}

/// How EXPLAIN shows a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ExplainView {
    /// As a tree of operators; measured, as stages.
    #[default]
    Tree,
    /// `EXPLAIN STAGES`: cut at its exchanges.
    Stages,
    /// `EXPLAIN (FORMAT json)`: the stages as JSON.
    Json,
}

/// Reads all statements of a text; none runs if one cannot be parsed.
///
/// # Errors
/// When the text is not SQL; the place is the line and column of what was unexpected.
pub(crate) fn parse(sql: &str) -> Result<Vec<Parsed>> {
    let dialect = SwathDialect::default();
    // What cannot be cut into tokens is the parser's to report.
    let tokens = Tokenizer::new(&dialect, sql).tokenize_with_location().unwrap_or_default();
    check_chains(&tokens)?;
    let rewritten = rewrite_tokens(sql, &tokens).ok_or_else(|| {
        Error::sql("the statement has too many clauses")
            .with_code(ErrorCode::LimitExceeded)
            .hint("move parts of it into views: CREATE VIEW v AS ...")
    })?;
    let has_arrows = tokens.iter().any(|found| found.token == Token::Arrow);
    let has_parameters = tokens.iter().any(|found| matches!(found.token, Token::Placeholder(_)));
    let marked = || {
        let mut tokens = Tokenizer::new(&dialect, &rewritten.text).tokenize_with_location().ok()?;
        if has_arrows {
            super::desugar::json_operators::mark_operators(&mut tokens);
        }
        location_parameters::mark(&mut tokens);
        Some(DFParserBuilder::new(tokens))
    };
    let builder = (has_arrows || has_parameters).then(marked).flatten();
    let builder = builder.unwrap_or_else(|| DFParserBuilder::new(rewritten.text.as_ref()));
    let parser = builder.with_dialect(&dialect).with_recursion_limit(DEPTH_MAX).build();
    let all = parser.and_then(|mut parser| parse_all(&mut parser, &dialect));
    // Whatever the parser has made of the rest.
    if let Some(location) = dialect.retries.borrow().given_up_at() {
        return Err(errors::backtracking_limit(location, sql, &rewritten));
    }
    let mut all = all.map_err(|error| errors::translate(error, sql, &rewritten))?;
    all.iter_mut().for_each(|parsed| finish(&mut parsed.statement, has_arrows));
    Ok(all)
}

/// Parses a fragment of SQL, without the token rewrites that a whole statement gets.
pub(crate) fn parse_with<T>(
    text: &str,
    parse: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
) -> Result<T> {
    let dialect = SwathDialect::default();
    Parser::new(&dialect)
        .try_with_sql(text)
        .and_then(|mut parser| parse(&mut parser))
        .map_err(|error| Error::sql(error.to_string()).with_code(ErrorCode::SyntaxError))
}

/// Gives a statement that was built from nodes the normal form of a parsed one.
pub(crate) fn normalize(mut statement: Statement) -> Statement {
    finish(&mut statement, false);
    statement
}

fn finish(mut statement: &mut Statement, has_arrows: bool) {
    fn finish_tree(tree: &mut impl VisitMut, has_arrows: bool) {
        super::ast::build::make_printable(tree);
        super::statement::table_names::unqualify_functions(tree);
        // `j -> 'a'` is a key of JSON wherever no function is expected.
        if has_arrows {
            super::desugar::json_operators::unmark_operators(tree);
        }
    }
    while let Statement::Explain(explain) = statement {
        statement = explain.statement.as_mut();
    }
    with_stack(|| match statement {
        Statement::CopyTo(CopyToStatement { source: CopyToSource::Query(query), .. }) => {
            finish_tree(query, has_arrows);
        }
        Statement::Statement(sql) => {
            super::statement::leading_with::move_into_source(sql);
            super::statement::on_conflict::split_insert_alias(sql);
            finish_tree(sql, has_arrows);
        }
        _ => {}
    });
}

fn parse_all(
    parser: &mut DFParser<'_>,
    dialect: &SwathDialect,
) -> Result<Vec<Parsed>, DataFusionError> {
    let mut all = Vec::new();
    loop {
        while parser.parser.consume_token(&Token::SemiColon) {}
        if parser.parser.peek_token().token == Token::EOF {
            return Ok(all);
        }
        dialect.retries.borrow_mut().next_statement();
        let mut parsed = match parse_explain_options(&mut parser.parser) {
            Some((view, analyze)) => {
                let options = ExplainStatementOptions { analyze, ..Default::default() };
                let statement = Box::new(statement(parser)?);
                let statement = Statement::Explain(ExplainStatement { statement, options });
                Parsed { statement, view, summarize: false }
            }
            None => {
                let summarize = consume_word(&mut parser.parser, "summarize");
                let statement = if summarize && !starts_query(&parser.parser) {
                    let table = parser.parser.parse_table_factor()?;
                    build::statement(build::select_all(table))
                } else if !summarize && consume_word(&mut parser.parser, "refresh") {
                    super::statement::refresh::parse(&mut parser.parser)?
                } else if !summarize
                    && let Some(command) = super::statement::maintain::parse(&mut parser.parser)?
                {
                    command
                } else if let Some(definition) =
                    super::macros::parse_type_statement(&mut parser.parser)?
                {
                    build::statement(definition)
                } else if let Some(sequence) = parse_create_sequence(&mut parser.parser)? {
                    build::statement(sequence)
                } else if let Some(alter) =
                    super::statement::rename_view::parse(&mut parser.parser)?
                {
                    build::statement(alter)
                } else if parser.parser.parse_keywords(&[Keyword::ANALYZE, Keyword::VERBOSE]) {
                    build::statement(SqlStatement::Analyze(parser.parser.parse_analyze()?))
                } else if let Some(variable) = parse_set_variable(&mut parser.parser)? {
                    Statement::Statement(Box::new(variable))
                } else {
                    statement(parser)?
                };
                Parsed { statement, view: ExplainView::Tree, summarize }
            }
        };
        parse_no_data(&mut parser.parser, &mut parsed.statement);
        all.push(parsed);
        let next = parser.parser.peek_token();
        if !matches!(next.token, Token::SemiColon | Token::EOF) {
            parser.parser.expected("end of statement", next)?;
        }
    }
}

fn statement(parser: &mut DFParser<'_>) -> Result<Statement, DataFusionError> {
    reject_secret(&parser.parser)?;
    match parser.parser.parse_keyword(Keyword::COPY) {
        true => super::statement::copy::parse(&mut parser.parser),
        false => parser.parse_statement(),
    }
}

/// Refuses CREATE SECRET and DROP SECRET by their first words, so that no message quotes a key.
fn reject_secret(parser: &Parser<'_>) -> Result<()> {
    use Keyword::{CREATE, DROP, OR, PERSISTENT, REPLACE, SECRET, TEMP, TEMPORARY};
    let is_any = |at: usize, keywords: &[Keyword]| {
        keywords.iter().any(|it| names::is_keyword(&parser.peek_nth_token_ref(at).token, *it))
    };
    let object = (1..5).find(|at| !is_any(*at, &[OR, REPLACE, PERSISTENT, TEMP, TEMPORARY]));
    if is_any(0, &[CREATE, DROP]) && object.is_some_and(|at| is_any(at, &[SECRET])) {
        return Err(Error::unsupported("creating or dropping a secret").hint(
            "credentials come from the environment, such as AWS_ACCESS_KEY_ID or AWS_PROFILE; \
             see docs/object-stores.md#credentials",
        ));
    }
    Ok(())
}

/// Takes in a word that is no keyword of the parser's, if a statement begins with it.
pub(super) fn consume_word(parser: &mut Parser<'_>, wanted: &str) -> bool {
    let is_word = matches!(parser.peek_token().token, Token::Word(word)
        if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted));
    if is_word {
        parser.next_token();
    }
    is_word
}

fn starts_query(parser: &Parser<'_>) -> bool {
    match parser.peek_token_ref().token {
        Token::LParen => true,
        Token::Word(ref word) => {
            let starts = [Keyword::SELECT, Keyword::FROM, Keyword::WITH, Keyword::VALUES];
            starts.contains(&word.keyword)
        }
        _ => false,
    }
}

/// `SET VARIABLE name = value`, as a macro that `getvariable('name')` calls.
fn parse_set_variable(parser: &mut Parser<'_>) -> Result<Option<SqlStatement>, DataFusionError> {
    let is_variable = matches!(parser.peek_token().token, Token::Word(ref word) if word.keyword == Keyword::SET)
        && matches!(parser.peek_nth_token(1).token, Token::Word(ref word) if word.keyword == Keyword::VARIABLE)
        && matches!(parser.peek_nth_token(2).token, Token::Word(_));
    if !is_variable {
        return Ok(None);
    }
    parser.next_token();
    parser.next_token();
    let name = parser.parse_identifier()?;
    if !parser.consume_token(&Token::Eq) {
        parser.expect_keyword(Keyword::TO)?;
    }
    let value = parser.parse_expr()?;
    Ok(Some(super::macros::variable(&name.value, value)))
}

/// Takes in `EXPLAIN [ANALYZE] STAGES` and `EXPLAIN (FORMAT json, ANALYZE)`, in whatever order, which the parser
/// does not know; returns how to show the plan, and whether to run it.
fn parse_explain_options(parser: &mut Parser<'_>) -> Option<(ExplainView, bool)> {
    let word_at = |at: usize| match parser.peek_nth_token(at).token {
        Token::Word(word) if word.quote_style.is_none() => word.value.to_lowercase(),
        Token::LParen => "(".to_string(),
        Token::RParen => ")".to_string(),
        Token::Comma => ",".to_string(),
        _ => String::new(),
    };
    if word_at(0) != "explain" {
        return None;
    }
    let (mut view, mut analyze) = (None, false);
    // Behind the last option; within brackets it is not known yet whether they hold options.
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
        // A query in brackets.
        return None;
    }
    // The parser knows the rest, but for COPY as we write it.
    let view = view.or_else(|| (word_at(len) == "copy").then_some(ExplainView::Tree))?;
    // `EXPLAIN stages` alone describes a table of that name.
    if matches!(parser.peek_nth_token(len).token, Token::SemiColon | Token::EOF) {
        return None;
    }
    for _ in 0..len {
        parser.next_token();
    }
    Some((view, analyze))
}

/// Runs work on a statement's tree with stack enough for it, whatever the caller's thread has.
pub(crate) fn with_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STACK_LEN_BYTES / 2, STACK_LEN_BYTES, work)
}

/// Whether a text is one or more whole statements: the last one ends with `;`.
///
/// Quotes, dollar quotes and comments are respected, because the tokenizer knows them.
pub(crate) fn is_complete(text: &str) -> bool {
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

/// What may come behind the beginning of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Following {
    /// Nothing: no statement begins so.
    Nothing,
    /// A value, such as a column.
    Value,
    /// Something else, or nothing more.
    Other,
}

/// What may come behind a text that is not yet a statement.
pub(crate) fn following(text: &str) -> Following {
    match parse(text) {
        // A comma may be the last thing of a list, but one more is likely. In FROM it is a table.
        Ok(_) if text.trim_end().ends_with(',') && parse(&format!("{text} 1")).is_ok() => {
            Following::Value
        }
        Ok(_) => Following::Other,
        Err(error) if !error.has_detail(&Detail::EndOfInput) => Following::Nothing,
        Err(error) if error.has_detail(&Detail::ExpectedExpression) => Following::Value,
        Err(_) => Following::Other,
    }
}

/// Whether a name needs no quotes where a column stands.
pub(crate) fn is_plain_name(name: &str) -> bool {
    let parsed = Parser::new(&SwathDialect::default())
        .try_with_sql(&format!("SELECT {name} FROM a"))
        .and_then(|mut parser| parser.parse_select());
    parsed.is_ok_and(|select| {
        matches!(&select.projection[..], [SelectItem::UnnamedExpr(Expr::Identifier(ident))]
            if ident.value == name)
    })
}

/// The headers of a query's result as the user wrote them: `sum(amount)`, not `sum(sales.amount)`.
///
/// `None` where a column has a name of its own, or a wildcard makes the list unknown.
pub(crate) fn written_headers(query: &Query) -> Option<Vec<Option<String>>> {
    naming_side(&query.body)?
        .projection
        .iter()
        .map(|item| match item {
            SelectItem::UnnamedExpr(expr) => {
                use datafusion::sql::sqlparser::ast::Expr;
                match expr {
                    // Many columns, named when they are known.
                    expr if super::binder::has_columns(expr) => None,
                    // It may be the field of a struct, which has a name.
                    Expr::Function(call)
                        if is_called(call, "unnest") && arguments(call).len() > 1 =>
                    {
                        Some(None)
                    }
                    // A field of a field has no name of its own.
                    Expr::CompoundIdentifier(parts) if parts.len() > 2 => {
                        let parts: Vec<&str> =
                            parts.iter().map(|part| part.value.as_str()).collect();
                        Some(Some(parts.join(".")))
                    }
                    Expr::Identifier(_) | Expr::CompoundIdentifier(_) => Some(None),
                    other => Some(Some(token_rewrite::as_written(&other.to_string()))),
                }
            }
            SelectItem::ExprWithAlias { .. } => Some(None),
            _ => None,
        })
        .collect()
}

/// The SELECT that names the columns: of set operations the first one.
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
    use super::*;
    use crate::common::error::Place;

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
    fn statements_end_where_sql_says() {
        assert!(is_complete("SELECT 1;"));
        assert!(is_complete("SELECT 1; -- done; really"));
        assert!(!is_complete("SELECT 1"));
        assert!(!is_complete("SELECT ';"));
        assert!(!is_complete("SELECT 1 -- a;"));
        assert!(!is_complete("SELECT 1 /* ; */"));
        assert!(is_complete("  "));
    }

    #[test]
    fn copy_takes_options_as_others_write_them() {
        let copy = |sql: &str| {
            let Ok(mut parsed) = parse(sql) else { panic!("{sql}: {:?}", parse(sql)) };
            let Statement::CopyTo(copy) = parsed.remove(0).statement else { panic!("{sql}") };
            format!(
                "{} {:?} {:?} {:?}",
                copy.target, copy.stored_as, copy.partitioned_by, copy.options
            )
        };
        let plain = copy("COPY (SELECT 1) TO 'a' OPTIONS (format 'parquet')");
        assert_eq!(copy("COPY (SELECT 1) TO 'a' (FORMAT parquet)"), plain);
        assert_eq!(copy("-- ä\nCOPY t\nTO 'a'\nWITH (FORMAT => parquet);"), plain);
        let parted = "COPY t TO 'a' (partition_by (x, \"Y z\"), append)";
        assert!(
            copy(parted).contains(r#"["x", "Y z"] [("append", Boolean(true))]"#),
            "{}",
            copy(parted)
        );
        assert_eq!(
            copy("COPY t TO 'a' STORED AS csv PARTITIONED BY (x)"),
            r#"a Some("csv") ["x"] []"#
        );
        assert!(parse("COPY t (a) 'x'").is_err());
    }

    #[test]
    fn explain_has_views_of_its_own() {
        let view = |sql: &str| {
            let parsed = parse(sql).expect("parses").remove(0);
            let Statement::Explain(explain) = parsed.statement else { panic!("{sql}") };
            (parsed.view, explain.options.analyze)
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
    fn a_mistake_has_a_place() {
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
    fn depth_is_an_error_and_not_the_end() {
        let deep = format!("SELECT {}1{}", "(".repeat(10_000), ")".repeat(10_000));
        assert!(parse(&deep).is_err());
    }
}
