//! Complexity limits: a statement that would exhaust the stack, the memory or the planning time is
//! rejected before it can.
//!
//! ```text
//! text    check_len      more tokens than can be planned in time
//! tokens  check_chains   a syntax tree too deep to traverse
//! parser  Retries        exponential backtracking
//! tree    check_copies   exponential growth during planning
//! ```
//!
//! These limits count, and never measure time, so that they do not depend on the machine. Planning
//! a statement within them can still take long. It can be canceled, but its thread runs to the end
//! of the current optimizer rule.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::time::Duration;

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, ObjectName, Query, Visitor};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan, Word};
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::units::format_count;

use super::parser::dialect::{IN_VALUE, NOT_IN_VALUE, is_glob, is_null_test};
use crate::ast::inspect::{is_subquery, positional_args};
use crate::survey::Surveyed;

/// Expressions nested deeper than this are rejected before they can exhaust the stack.
/// Limit (Queries): Nesting depth of a statement; a subquery in `FROM` counts twice
pub(crate) const DEPTH_MAX: usize = 200;
/// The maximum number of operators in one chain (`a + b + ...`, `x OR y OR ...`) and set operations
/// in one statement. Each adds a level to the syntax tree.
/// Limit (Queries): Operators in one chain, plus the set operations of the statement
const CHAIN_LEN_MAX: usize = 1500;
/// DataFusion's check of a plan takes twice as long for each level of subqueries in expressions.
/// Limit (Queries): Nesting depth of subqueries in expressions
const SUBQUERY_DEPTH_MAX: usize = 24;

const MORE_TIME: &str =
    "or raise the limit, in the shell or in an earlier call: SET swath.planning_limit = '1min'";

fn words_max(planning_limit: Option<Duration>) -> usize {
    const WORDS_PER_SECOND: f64 = 200_000.0;
    /// A comma, a `)` or a whitespace character counts as a quarter of a token.
    /// Limit (Queries): Tokens in a statement, if `swath.planning_limit` is not set
    const WORDS_DEFAULT: usize = 340_000;
    planning_limit
        .map_or(WORDS_DEFAULT, |limit| (limit.as_secs_f64().max(1.0) * WORDS_PER_SECOND) as usize)
}

/// Rejects a statement that is too long to plan within the limit. This runs before the tokenizer,
/// whose output can take a thousand times the memory of the text.
///
/// # Errors
/// When there are too many tokens between two semicolons. A quoted string counts as one.
pub fn check_len(sql: &str, planning_limit: Option<Duration>) -> Result<()> {
    /// The weight of a token relative to a separator, which creates no syntax node.
    const WORD_WEIGHT: usize = 4;
    let words_max = words_max(planning_limit);
    let (mut rest, mut weight) = (sql.as_bytes(), 0);
    while let Some(first) = rest.first() {
        weight = match first {
            b';' => 0,
            b' ' | b'\t' | b'\r' | b'\n' | b',' | b')' => weight + 1,
            _ => weight + WORD_WEIGHT,
        };
        if weight / WORD_WEIGHT > words_max {
            let most = format_count(words_max as u64);
            let message = format!("the statement has more than {most} tokens");
            return Err(Error::new(ErrorKind::Limit, message)
                .hint("move its values into a file: FROM 'values.csv'")
                .hint(MORE_TIME));
        }
        rest = &rest[token_len(rest)..];
    }
    Ok(())
}

/// The approximate length of the first token, found without allocating.
fn token_len(text: &[u8]) -> usize {
    let up_to = |start: usize, end: &[u8]| {
        memchr::memmem::find(&text[start..], end).map_or(text.len(), |at| start + at + end.len())
    };
    let is_letter =
        |byte: &&u8| byte.is_ascii_alphanumeric() || b"_.".contains(byte) || !byte.is_ascii();
    match text {
        [b'\'' | b'"' | b'`', ..] => up_to(1, &text[..1]),
        [b'-', b'-', ..] => up_to(2, b"\n"),
        [b'/', b'*', ..] => up_to(2, b"*/"),
        [b'$', b'$', ..] => up_to(2, b"$$"),
        _ => text.iter().take_while(is_letter).count().max(1),
    }
}

pub(crate) fn too_deep() -> Error {
    Error::sql(format!("the statement is nested more than {DEPTH_MAX} levels deep"))
        .with_code(ErrorCode::LimitExceeded)
        .hint("move parts of it into CTEs: WITH a AS (SELECT ...) SELECT ...")
}

/// Rejects chains of operators, brackets and names so long that their tree would exhaust the stack.
pub(crate) fn check_chains(tokens: &[TokenWithSpan]) -> Result<()> {
    // One count for each open parenthesis or CASE, and the sum of all; a comma starts a new chain.
    let mut open: Vec<usize> = vec![0];
    let (mut sum, mut query_steps, mut name_parts) = (0, 0, 0);
    let mut before = &Token::EOF;
    let tokens = tokens.iter().map(|found| &found.token);
    for token in tokens.filter(|token| !matches!(token, Token::Whitespace(_))) {
        let is_query_step = nests_query(token);
        query_steps += usize::from(is_query_step);
        let keyword =
            if let Token::Word(Word { keyword, .. }) = token { Some(keyword) } else { None };
        // The branches of a CASE are siblings, like the items of a list.
        let is_branch = matches!(keyword, Some(Keyword::WHEN | Keyword::THEN | Keyword::ELSE));
        let chain = open.last_mut().expect("the first one is never taken off");
        if *token == Token::Comma || is_branch || is_query_step {
            sum -= std::mem::take(chain);
        } else if is_operator(token, before) {
            *chain += 1;
            sum += 1;
        }
        match (token, keyword) {
            (Token::LParen | Token::LBracket, _) | (_, Some(Keyword::CASE)) => open.push(0),
            (Token::RParen | Token::RBracket, _) | (_, Some(Keyword::END)) if open.len() > 1 => {
                sum -= open.pop().unwrap_or_default();
            }
            (Token::SemiColon, _) => (open, sum, query_steps) = (vec![0], 0, 0),
            _ => {}
        }
        name_parts = if [token, before].contains(&&Token::Period) { name_parts + 1 } else { 0 };
        if open.len() > CHAIN_LEN_MAX || name_parts > CHAIN_LEN_MAX {
            return Err(too_deep());
        }
        if sum + query_steps > CHAIN_LEN_MAX {
            let message =
                format!("the statement has a chain of more than {CHAIN_LEN_MAX} operators");
            return Err(Error::sql(message)
                .with_code(ErrorCode::LimitExceeded)
                .hint("use x IN (...) for many values, and a file or VALUES for many rows"));
        }
        before = token;
    }
    Ok(())
}

/// Whether a token nests a query or a statement in another one.
fn nests_query(token: &Token) -> bool {
    use Keyword::{EXCEPT, EXPLAIN, INTERSECT, MINUS, PIVOT, UNION, UNPIVOT};
    let words = [EXCEPT, EXPLAIN, INTERSECT, MINUS, PIVOT, UNION, UNPIVOT];
    *token == Token::VerticalBarRightAngleBracket
        || matches!(token, Token::Word(word) if words.contains(&word.keyword))
}

/// Whether a token may nest an expression in another one; `-`, `*` and `[` do so only after a
/// value.
fn is_operator(token: &Token, before: &Token) -> bool {
    use Keyword::{
        AND, AT, COLLATE, DIV, ILIKE, IN, INTERVAL, IS, LIKE, MATCH, MEMBER, NOT, OPERATOR, OR,
        OVERLAPS, REGEXP, RLIKE, SIMILAR, XOR,
    };
    let words = [
        AND, AT, COLLATE, DIV, ILIKE, IN, INTERVAL, IS, LIKE, MATCH, MEMBER, NOT, OPERATOR, OR,
        OVERLAPS, REGEXP, RLIKE, SIMILAR, XOR,
    ];
    match token {
        Token::Minus | Token::Mul | Token::LBracket => {
            !matches!(before, Token::Comma | Token::LParen | Token::LBracket | Token::Eq)
        }
        Token::Word(word) => words.contains(&word.keyword) || is_null_test(word) || is_glob(word),
        Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_) => false,
        Token::LParen | Token::RParen | Token::RBracket | Token::LBrace | Token::RBrace => false,
        Token::Period | Token::SemiColon => false,
        _ => true,
    }
}

/// Counts how often the parser has backtracked in a statement.
///
/// If `CAST(` or `CASE` fails to parse, sqlparser tries a function or a column of that name. A
/// syntax error inside thirty of them is therefore reached 2^30 times.
#[derive(Debug, Default)]
pub(crate) struct Retries {
    /// The retries in this statement beyond `COUNT_MAX` at one token.
    excess_count: u32,
    furthest_idx: usize,
    counts: HashMap<usize, u32>,
    stopped_at: Option<Location>,
}

impl Retries {
    /// Parts of a valid statement can be parsed a few times too.
    const COUNT_MAX: u32 = 8;
    const EXCESS_MAX: u32 = 100_000;

    pub(crate) fn next_statement(&mut self) {
        self.excess_count = 0;
    }

    /// Counts the start of an expression. Returns false once the limit is exceeded.
    pub(crate) fn count_attempt(&mut self, parser: &Parser<'_>) -> bool {
        if parser.index() > self.furthest_idx {
            self.furthest_idx = parser.index();
        } else if self.stopped_at.is_none() {
            let count = self.counts.entry(parser.index()).or_default();
            *count = count.saturating_add(1);
            self.excess_count += u32::from(*count > Self::COUNT_MAX);
            if self.excess_count > Self::EXCESS_MAX {
                self.stopped_at = Some(parser.peek_token_ref().span.start);
            }
        }
        self.stopped_at.is_none()
    }

    pub(crate) fn stopped_at(&self) -> Option<Location> {
        self.stopped_at
    }
}

/// Rejects a statement whose parts planning would copy too often to finish in time.
///
/// # Errors
/// When CTEs that use another one twice, or expressions that repeat an operand such as `coalesce`
/// and BETWEEN, or subqueries in expressions, are nested about twenty levels deep.
pub fn check_copies(statement: &Surveyed, planning_limit: Option<Duration>) -> Result<()> {
    let copies = &statement.survey().size;
    if copies.is_too_deep {
        let message = format!(
            "subqueries in expressions are nested more than {SUBQUERY_DEPTH_MAX} levels deep"
        );
        return Err(Error::sql(message)
            .with_code(ErrorCode::LimitExceeded)
            .hint("store an inner result first: CREATE TABLE t AS ..."));
    }
    if copies.total.saturating_sub(copies.written_count) <= words_max(planning_limit) {
        return Ok(());
    }
    let message = "the statement is too large to plan after its repeated parts are expanded";
    Err(Error::new(ErrorKind::Limit, message)
        .hint(
            "each use of a CTE copies it, and coalesce and BETWEEN copy their operand; to store \
             an intermediate result: CREATE TABLE t AS ...",
        )
        .hint(MORE_TIME))
}

/// Counts the nodes of a tree, both as written and after repeated parts are expanded.
#[derive(Default)]
pub(crate) struct ExpandedSize {
    pub(crate) written_count: usize,
    pub(crate) total: usize,
    subquery_depth: usize,
    is_too_deep: bool,
    /// The expanded size so far of each node that is being visited.
    open: Vec<usize>,
    /// How many copies there will be of the operands at these addresses.
    operands: HashMap<usize, usize>,
    names: HashMap<usize, String>,
    tables: HashMap<String, usize>,
}

impl ExpandedSize {
    fn begin(&mut self, weight: usize) -> ControlFlow<()> {
        self.written_count += weight;
        self.open.push(weight);
        ControlFlow::Continue(())
    }

    fn add(&mut self, count: usize) -> ControlFlow<()> {
        let outer = self.open.last_mut().unwrap_or(&mut self.total);
        *outer = outer.saturating_add(count);
        ControlFlow::Continue(())
    }
}

impl Visitor for ExpandedSize {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        /// The operators of a query cost as much as this many expressions.
        const QUERY_WEIGHT: usize = 10;
        for table in query.with.iter().flat_map(|with| &with.cte_tables) {
            self.names.insert(address(table.query.as_ref()), table.alias.name.value.to_lowercase());
        }
        self.begin(QUERY_WEIGHT)
    }

    fn post_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let count = self.open.pop().unwrap_or_default();
        let Some(name) = self.names.remove(&address(query)) else {
            return self.add(count);
        };
        self.tables.insert(name, count);
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        self.add(self.tables.get(&name_of(name)).copied().unwrap_or(0))
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.subquery_depth += usize::from(is_subquery(expr));
        self.is_too_deep |= self.subquery_depth > SUBQUERY_DEPTH_MAX;
        let (operands, times) = copied(expr);
        self.operands.extend(operands.into_iter().map(|operand| (address(operand), times)));
        self.add(pattern_len(expr))?;
        self.begin(1)
    }

    fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        let count = self.open.pop().unwrap_or_default();
        self.subquery_depth -= usize::from(is_subquery(expr));
        let times = self.operands.remove(&address(expr)).unwrap_or(1);
        self.add(count.saturating_mul(times))
    }
}

fn address<T>(node: &T) -> usize {
    std::ptr::from_ref(node).addr()
}

/// The length of the regular expression in a call. Each character becomes a node of its tree.
fn pattern_len(expr: &Expr) -> usize {
    let Expr::Function(call) = expr else { return 0 };
    match positional_args(call).unwrap_or_default().get(1) {
        Some(Expr::Value(pattern)) if name_of(&call.name).starts_with("regexp_") => {
            pattern.to_string().len()
        }
        _ => 0,
    }
}

fn name_of(name: &ObjectName) -> String {
    let last = name.0.last().and_then(|part| part.as_ident());
    last.map(|name| name.value.to_lowercase()).unwrap_or_default()
}

/// The operands that an expression repeats when it is simplified, and the number of copies.
fn copied(expr: &Expr) -> (Vec<&Expr>, usize) {
    match expr {
        Expr::Between { expr, .. } | Expr::InSubquery { expr, .. } => (vec![expr], 2),
        Expr::InList { expr, list, .. } => (vec![expr], list.len().clamp(1, 3)),
        Expr::BinaryOp { left, op: BinaryOperator::Custom(op), .. }
            if op == IN_VALUE || op == NOT_IN_VALUE =>
        {
            (vec![left], 3)
        }
        Expr::AnyOp { left, .. } | Expr::AllOp { left, .. } => (vec![left], 3),
        Expr::Function(call)
            if matches!(name_of(&call.name).as_str(), "coalesce" | "ifnull" | "nvl") =>
        {
            let mut tried = positional_args(call).unwrap_or_default();
            tried.pop();
            (tried, 2)
        }
        _ => (Vec::new(), 1),
    }
}
