//! SQL dialect: the generic dialect of sqlparser, extended with syntax from DuckDB and PostgreSQL
//! and with the operator precedence of PostgreSQL.

use std::any::TypeId;
use std::cell::RefCell;

use datafusion::sql::sqlparser::ast::{BinaryOperator, DateTimeField, Expr, UnaryOperator, Value};
use datafusion::sql::sqlparser::dialect::{Dialect, GenericDialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, Word};
use swath_common::error::Result;

use super::cursor::Cursor;
use super::grammar;
use super::names::{self, ends_operand, is_keyword, is_unreserved};
use crate::ast::build;
use crate::ast::inspect::text_in;
use crate::complexity_limits::Retries;

/// The generic dialect with numbers such as `1_000_000`, `ORDER BY ALL`, lambdas and trailing
/// commas.
#[derive(Debug, Default)]
pub struct SwathDialect {
    /// The parser calls its dialect before each expression, which is the only place to stop it.
    pub(crate) retries: RefCell<Retries>,
}

/// The JSON operator `->`, as opposed to the arrow of a lambda.
pub(crate) const ARROW: &str = "->";

/// Whether `<->` follows, which the tokenizer splits into `<` and an arrow.
fn peek_distance(parser: &Parser<'_>) -> bool {
    parser.peek_token_ref().token == Token::Lt
        && match &parser.peek_nth_token_ref(1).token {
            Token::CustomBinaryOperator(operator) => operator == ARROW,
            other => *other == Token::Arrow,
        }
}

/// `ISNULL` or `NOTNULL` after a value.
pub(crate) fn is_null_test(word: &Word) -> bool {
    let is_test = word.keyword == Keyword::NOTNULL || word.value.eq_ignore_ascii_case("isnull");
    is_test && word.quote_style.is_none()
}

/// The operators that match a string with a glob pattern.
pub(crate) const GLOB: &str = "GLOB";
pub(crate) const NOT_GLOB: &str = "NOT GLOB";

/// Whether a word is GLOB, which is not a keyword of the parser.
pub(crate) fn is_glob(word: &Word) -> bool {
    word.quote_style.is_none() && word.value.eq_ignore_ascii_case(GLOB)
}

/// Whether the next token is NOT, and the `N` tokens that follow an optional NOT.
fn peek_negatable<'a, const N: usize>(parser: &'a Parser<'_>) -> (bool, [&'a Token; N]) {
    let negated = is_keyword(&parser.peek_token_ref().token, Keyword::NOT);
    let skipped = usize::from(negated);
    (negated, std::array::from_fn(|at| &parser.peek_nth_token_ref(skipped + at).token))
}

/// Whether `[NOT] GLOB` and a pattern follow, and if so whether it is negated. Without a pattern
/// the word is an alias.
fn peek_glob(parser: &Parser<'_>) -> Option<bool> {
    let (negated, [Token::Word(word), next]) = peek_negatable::<2>(parser) else { return None };
    let is_alias = match next {
        Token::Comma | Token::RParen | Token::SemiColon | Token::EOF => true,
        Token::Word(next) => [Keyword::FROM, Keyword::UNION].contains(&next.keyword),
        _ => false,
    };
    (is_glob(word) && !is_alias).then_some(negated)
}

/// The operators that search a list or a string that is not in parentheses.
pub(crate) const IN_VALUE: &str = "IN";
pub(crate) const NOT_IN_VALUE: &str = "NOT IN";

/// `10 %` or `10 PERCENT` after LIMIT, as a number with the suffix `%`. The node for
/// `FETCH FIRST 10 PERCENT` does not fit: that clause rounds the number of rows up, and this one
/// rounds it down.
fn parse_percentage(parser: &mut Parser<'_>) -> Option<Expr> {
    if !is_keyword(&parser.get_current_token().token, Keyword::LIMIT) {
        return None;
    }
    let [number, unit, next] = [0, 1, 2].map(|at| &parser.peek_nth_token_ref(at).token);
    let Token::Number(digits, _) = number else { return None };
    let has_unit = *unit == Token::Mod || is_keyword(unit, Keyword::PERCENT);
    let is_last = matches!(next, Token::RParen | Token::SemiColon | Token::EOF)
        || is_keyword(next, Keyword::OFFSET);
    let literal = (has_unit && is_last).then(|| build::number(format!("{digits}%")))?;
    parser.next_token();
    parser.next_token();
    Some(literal)
}

/// The digits of a percentage after LIMIT.
pub(crate) fn percentage_in(expr: &Expr) -> Option<&str> {
    let Expr::Value(literal) = expr else { return None };
    let Value::Number(digits, _) = &literal.value else { return None };
    digits.strip_suffix('%')
}

/// `INTERVAL` starts a literal only if a string follows, or a value and a unit. Otherwise it is a
/// name.
fn parse_interval_or_name(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    let literal = parser.maybe_parse(|parser| {
        parser.expect_keyword_is(Keyword::INTERVAL)?;
        let next = parser.peek_token();
        if ends_operand(&next.token) {
            return parser.expected("an interval", next);
        }
        match parse_interval_value(parser)? {
            Expr::Interval(interval)
                if interval.leading_field.is_none() && !has_literal_start(&interval.value) =>
            {
                parser.expected("an interval", next)
            }
            interval => Ok(interval),
        }
    })?;
    literal.map_or_else(|| parser.parse_identifier().map(Expr::Identifier), Ok)
}

/// What follows INTERVAL, with the units that sqlparser knows only in the singular.
fn parse_interval_value(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    use DateTimeField::{Century, Decade, Quarter};
    let mut literal = parser.parse_interval()?;
    if let Expr::Interval(interval) = &mut literal
        && interval.leading_field.is_none()
        && text_in(&interval.value).is_none_or(|count| count.parse::<i64>().is_ok())
    {
        let mut units =
            [("quarters", Quarter), ("decades", Decade), ("centuries", Century)].into_iter();
        interval.leading_field =
            units.find(|(plural, _)| parser.consume_word(plural)).map(|it| it.1);
    }
    Ok(literal)
}

/// Whether the value of an interval without a unit cannot be the rest of an expression or an alias.
fn has_literal_start(value: &Expr) -> bool {
    match value {
        Expr::UnaryOp { expr, .. } => text_in(expr).is_some(),
        other => matches!(other, Expr::Value(_) | Expr::Nested(_)),
    }
}

/// A literal of a type whose name is not a keyword of the parser.
fn parse_typed_literal(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    let data_type = parser.parse_data_type()?;
    Ok(build::cast(Expr::Value(parser.parse_value()?), data_type))
}

/// Enables features that the generic dialect has.
macro_rules! yes {
    ($($name:ident)*) => { $(fn $name(&self) -> bool { true })* };
}

impl Dialect for SwathDialect {
    /// Makes sqlparser's checks of the dialect's type find the generic dialect.
    fn dialect(&self) -> TypeId {
        TypeId::of::<GenericDialect>()
    }

    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        GenericDialect.is_delimited_identifier_start(ch)
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        GenericDialect.is_identifier_start(ch) || names::is_extended_start(ch)
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        GenericDialect.is_identifier_part(ch) || names::is_extended_part(ch)
    }

    /// As in DuckDB, from loosest to tightest: IS; comparisons; LIKE, IN and BETWEEN; operators
    /// such as `@>`; `||`; the bitwise operators, which share one level; `+` and `-`.
    fn prec_value(&self, precedence: Precedence) -> u8 {
        let generic = |level| GenericDialect.prec_value(level);
        match precedence {
            Precedence::Eq => generic(Precedence::Is) + 1,
            Precedence::Like => generic(Precedence::Between),
            Precedence::PgOther => generic(Precedence::Colon) + 1,
            Precedence::Ampersand | Precedence::Caret | Precedence::Pipe => {
                generic(Precedence::PlusMinus) - 2
            }
            Precedence::Xor => generic(Precedence::PlusMinus) - 1,
            other => generic(other),
        }
    }

    /// As in PostgreSQL: `j ->> 'a' = 'x'` compares the extracted value, `2 * 3 ^ 2` is 18, and
    /// `'n: ' || 1 + 2` is `n: 3`.
    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        let below = |other| Some(Ok(self.prec_value(other) - 1));
        match &parser.peek_token_ref().token {
            Token::Arrow | Token::LongArrow => below(Precedence::DoubleColon),
            Token::CustomBinaryOperator(operator) if operator == ARROW => {
                below(Precedence::DoubleColon)
            }
            Token::Caret => Some(Ok(self.prec_value(Precedence::AtTz))),
            Token::StringConcat | Token::CaretAt | Token::HashArrow | Token::HashLongArrow => {
                below(Precedence::Pipe)
            }
            Token::Lt if peek_distance(parser) => below(Precedence::Pipe),
            Token::Overlap => Some(Ok(self.prec_value(Precedence::PgOther))),
            Token::Tilde
            | Token::TildeAsterisk
            | Token::ExclamationMarkTilde
            | Token::ExclamationMarkTildeAsterisk
            | Token::DoubleTilde
            | Token::DoubleTildeAsterisk
            | Token::ExclamationMarkDoubleTilde
            | Token::ExclamationMarkDoubleTildeAsterisk => {
                Some(Ok(self.prec_value(Precedence::Like)))
            }
            Token::Word(word) if is_null_test(word) => Some(Ok(self.prec_value(Precedence::Is))),
            // The parser takes it only directly after an operand, so not after a cast.
            Token::Word(word) if word.keyword == Keyword::COLLATE => below(Precedence::DoubleColon),
            Token::Word(word) if names::is_operator_alias(word.keyword, parser) => {
                Some(Ok(self.prec_unknown()))
            }
            Token::Word(_) => peek_glob(parser).map(|_| Ok(self.prec_value(Precedence::Like))),
            _ => None,
        }
    }

    fn is_select_item_alias(
        &self,
        explicit: bool,
        keyword: &Keyword,
        parser: &mut Parser<'_>,
    ) -> bool {
        explicit
            || is_unreserved(*keyword, parser)
            || GenericDialect.is_column_alias(keyword, parser)
                && !names::starts_window_clause(*keyword, parser)
    }

    /// The parser asks this after a comma, to find out whether the list continues.
    fn is_column_alias(&self, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        match keyword {
            Keyword::EXCLUDE => true,
            Keyword::MINUS => !parser.peek_keyword(Keyword::SELECT),
            _ => self.is_select_item_alias(false, keyword, parser),
        }
    }

    fn is_table_alias(&self, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        GenericDialect.is_table_alias(keyword, parser) || is_unreserved(*keyword, parser)
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        if !self.retries.borrow_mut().count_attempt(parser) {
            return Some(Err(ParserError::RecursionLimitExceeded));
        }
        if let Some(percentage) = parse_percentage(parser) {
            return Some(Ok(percentage));
        }
        if let Some(name) = names::parse_keyword_as_name(parser).transpose() {
            return Some(name);
        }
        if let Some(parsed) = grammar::parse_prefix(parser).transpose() {
            return Some(parsed);
        }
        let [first, second] = [0, 1].map(|at| &parser.peek_nth_token_ref(at).token);
        if is_keyword(first, Keyword::INTERVAL) {
            if !matches!(second, Token::SingleQuotedString(_) | Token::Number(..)) {
                return Some(parse_interval_or_name(parser));
            }
            parser.advance_token();
            return Some(parse_interval_value(parser));
        }
        if let Token::NationalStringLiteral(text) | Token::UnicodeStringLiteral(text) = first {
            let literal = build::text(text.as_str());
            parser.next_token();
            return Some(Ok(literal));
        }
        if let (Token::Word(word), Token::SingleQuotedString(_)) = (first, second)
            && word.quote_style.is_none()
            && ["timestamp_s", "timestamp_ms", "timestamp_ns"]
                .contains(&word.value.to_lowercase().as_str())
        {
            return Some(parse_typed_literal(parser));
        }
        // As in PostgreSQL and DuckDB, `~1 + 1` is `~(1 + 1)`.
        parser.consume_token(&Token::Tilde).then(|| {
            let expr = Box::new(parser.parse_subexpr(self.prec_value(Precedence::PlusMinus) - 1)?);
            Ok(Expr::UnaryOp { op: UnaryOperator::BitwiseNot, expr })
        })
    }

    /// Parses `x IS DISTINCT FROM y AND z`, where sqlparser would take `y AND z` as the operand,
    /// and `x ISNULL`, `<->`, GLOB, COLLATE and the operators of the grammar.
    fn parse_infix(
        &self,
        parser: &mut Parser<'_>,
        expr: &Expr,
        precedence: u8,
    ) -> Option<Result<Expr, ParserError>> {
        use Keyword::{DISTINCT, FROM, IS, NOT};
        let left = || Box::new(expr.clone());
        if let Token::Word(word) = &parser.peek_token_ref().token
            && is_null_test(word)
        {
            let is_null = word.keyword != Keyword::NOTNULL;
            parser.next_token();
            return Some(Ok(if is_null { Expr::IsNull(left()) } else { Expr::IsNotNull(left()) }));
        }
        if peek_distance(parser) {
            parser.next_token();
            parser.next_token();
            let right = parser.parse_subexpr(precedence).map(Box::new);
            let op = BinaryOperator::LtDashGt;
            return Some(right.map(|right| Expr::BinaryOp { left: left(), op, right }));
        }
        if let Some(negated) = peek_glob(parser) {
            let _ = parser.parse_keyword(NOT);
            parser.next_token();
            let op = BinaryOperator::Custom(if negated { NOT_GLOB } else { GLOB }.to_string());
            let right = parser.parse_subexpr(self.prec_value(Precedence::Like)).map(Box::new);
            return Some(right.map(|right| Expr::BinaryOp { left: left(), op, right }));
        }
        if parser.parse_keyword(Keyword::COLLATE) {
            let name = parser.parse_object_name(false);
            return Some(name.map(|collation| Expr::Collate { expr: left(), collation }));
        }
        if let Some(parsed) = grammar::parse_infix(parser, expr, precedence).transpose() {
            return Some(parsed);
        }
        let is_negated = if parser.parse_keywords(&[IS, DISTINCT, FROM]) {
            false
        } else if parser.parse_keywords(&[IS, NOT, DISTINCT, FROM]) {
            true
        } else {
            return None;
        };
        Some(parser.parse_subexpr(self.prec_value(Precedence::Is)).map(|right| {
            let right = Box::new(right);
            match is_negated {
                true => Expr::IsNotDistinctFrom(left(), right),
                false => Expr::IsDistinctFrom(left(), right),
            }
        }))
    }

    yes! {
        allow_extract_custom allow_extract_single_quotes support_map_literal_syntax
        supports_array_typedef_with_brackets supports_asc_desc_in_column_definition
        supports_bitwise_shift_operators supports_comma_separated_set_assignments
        supports_comma_separated_trim supports_comment_on supports_constraint_keyword_without_name
        supports_create_index_with_clause supports_data_type_signed_suffix supports_detach
        supports_dictionary_syntax supports_explain_with_utility_options
        supports_extract_comma_syntax supports_filter_during_aggregation supports_group_by_expr
        supports_install supports_interpolate supports_interval_options supports_key_column_option
        supports_load_extension supports_named_fn_args_with_assignment_operator
        supports_nested_comments supports_optimize_table supports_parenthesized_set_variables
        supports_pipe_operator supports_quote_delimited_string
        supports_select_item_multi_column_alias supports_select_wildcard_except
        supports_select_wildcard_exclude supports_select_wildcard_ilike
        supports_select_wildcard_rename supports_select_wildcard_replace supports_set_names
        supports_start_transaction_modifier supports_string_escape_constant supports_struct_literal
        supports_try_convert supports_unicode_string_literal supports_user_host_grantee
        supports_window_function_null_treatment_arg supports_with_fill supports_xml_expressions
    }

    // The generic dialect does not have these.
    yes! {
        supports_alter_column_type_using supports_factorial_operator supports_lambda_functions
        supports_numeric_literal_underscores supports_order_by_all
        supports_string_literal_concatenation_with_newline supports_trailing_commas
    }
}
