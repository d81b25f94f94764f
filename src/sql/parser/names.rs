//! Unquoted names: the characters that they may contain, and where a keyword is a name.
//!
//! sqlparser knows the keywords of many dialects. Most of them are ordinary names in DuckDB and
//! PostgreSQL, so the surrounding tokens decide.

use datafusion::sql::sqlparser::ast::{DataType, Expr, ObjectName};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::cursor::{is_any_keyword, is_word};

/// Whether a character is outside ASCII and may be part of a name. Invisible characters,
/// typographic quotes and full-width separators are typos, so they are syntax errors.
pub(super) fn is_extended_part(ch: char) -> bool {
    let is_invisible = ch.is_whitespace()
        || ch.is_control()
        || matches!(ch, '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
        || matches!(ch, '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}');
    !(ch.is_ascii() || is_invisible || "‘’‚“”„«»´，；".contains(ch))
}

/// Whether such a character may also start a name. One that looks like an operator may not, or
/// `SELECT 2×3` would return 2 with the alias `×3`.
pub(super) fn is_extended_start(ch: char) -> bool {
    is_extended_part(ch) && !"‐‑–—−×·÷≤≥≠²³＋－＊／＝＜＞（）".contains(ch)
}

pub(super) fn is_keyword(token: &Token, keyword: Keyword) -> bool {
    matches!(token, Token::Word(word) if word.keyword == keyword)
}

/// Whether a token cannot start an operand, so that the word before it is a name.
pub(super) fn ends_operand(token: &Token) -> bool {
    use Keyword::{
        AND, AS, ASC, BETWEEN, DESC, ELSE, END, EXCEPT, FROM, GROUP, HAVING, IN, INTERSECT, IS,
        JOIN, LIKE, LIMIT, NOT, OR, ORDER, THEN, UNION, WHEN, WHERE,
    };
    let words = [
        AND, AS, ASC, BETWEEN, DESC, ELSE, END, EXCEPT, FROM, GROUP, HAVING, IN, INTERSECT, IS,
        JOIN, LIKE, LIMIT, NOT, OR, ORDER, THEN, UNION, WHEN, WHERE,
    ];
    is_any_keyword(token, &words)
}

/// Whether a word is an operator or a keyword that only follows an operand.
pub(super) fn continues_operand(token: &Token) -> bool {
    const OPERATORS: [&str; 7] = ["at", "collate", "glob", "ilike", "isnull", "notnull", "similar"];
    use Keyword::{AND, AS, BETWEEN, IN, IS, LIKE, NOT, OR};
    is_any_keyword(token, &[AND, AS, BETWEEN, IN, IS, LIKE, NOT, OR])
        || OPERATORS.iter().any(|operator| is_word(token, operator))
}

/// Whether a keyword that the parser reserves is a name here, because its clause does not follow.
/// The keyword has been consumed.
pub(super) fn is_unreserved(keyword: Keyword, parser: &Parser<'_>) -> bool {
    let next = &parser.peek_token_ref().token;
    let is_last = matches!(next, Token::Comma | Token::RParen | Token::SemiColon | Token::EOF)
        || ends_operand(next)
        || is_keyword(next, Keyword::ON);
    match keyword {
        Keyword::CLUSTER | Keyword::DISTRIBUTE | Keyword::SORT | Keyword::CONNECT => {
            !is_keyword(next, Keyword::BY)
        }
        Keyword::EXPLAIN | Keyword::VIEW => true,
        Keyword::VALUES => *next != Token::LParen,
        Keyword::GLOBAL => is_last && !is_keyword(next, Keyword::JOIN),
        Keyword::EXCLUDE
        | Keyword::FORMAT
        | Keyword::MINUS
        | Keyword::OPEN
        | Keyword::OUTPUT
        | Keyword::PARTITION
        | Keyword::MATCH_CONDITION
        | Keyword::MATCH_RECOGNIZE
        | Keyword::SAMPLE
        | Keyword::SETTINGS
        | Keyword::START => is_last,
        _ => false,
    }
}

/// Whether a consumed keyword starts a QUALIFY or WINDOW clause. The parser reserves neither.
pub(super) fn starts_window_clause(keyword: Keyword, parser: &Parser<'_>) -> bool {
    let [next, after] = [0, 1].map(|at| &parser.peek_nth_token_ref(at).token);
    match (keyword, next) {
        (Keyword::WINDOW, Token::Word(_)) => !ends_operand(next) && is_keyword(after, Keyword::AS),
        (Keyword::QUALIFY, Token::Number(..) | Token::LParen) => true,
        (Keyword::QUALIFY, _) if is_keyword(next, Keyword::NOT) => !ends_operand(after),
        (Keyword::QUALIFY, Token::Word(_) | Token::SingleQuotedString(_)) => {
            !ends_operand(next) && *after != Token::Comma && !is_keyword(after, Keyword::FROM)
        }
        _ => false,
    }
}

/// Whether a consumed keyword after a comma in FROM starts the next clause instead of a table.
pub(super) fn ends_table_list(keyword: Keyword, parser: &Parser<'_>) -> bool {
    use Keyword::{EXCEPT, HAVING, INTERSECT, LIMIT, RETURNING, SELECT, UNION, WHERE};
    let next = &parser.peek_token_ref().token;
    match keyword {
        EXCEPT | HAVING | INTERSECT | LIMIT | RETURNING | SELECT | UNION | WHERE => true,
        Keyword::GROUP | Keyword::ORDER => is_keyword(next, Keyword::BY),
        Keyword::OFFSET => {
            matches!(next, Token::Number(..) | Token::Placeholder(_) | Token::LParen)
        }
        Keyword::FETCH => is_keyword(next, Keyword::FIRST) || is_keyword(next, Keyword::NEXT),
        _ => starts_window_clause(keyword, parser),
    }
}

/// Whether the next word is an alias although it is also an operator of the parser.
pub(super) fn is_operator_alias(keyword: Keyword, parser: &Parser<'_>) -> bool {
    use Keyword::{DIV, MATCH, REGEXP, RLIKE, XOR};
    let next = &parser.peek_nth_token_ref(1).token;
    match keyword {
        Keyword::MEMBER => !is_keyword(next, Keyword::OF),
        Keyword::OPERATOR => *next != Token::LParen,
        DIV | MATCH | REGEXP | RLIKE | XOR => {
            matches!(next, Token::Comma | Token::RParen | Token::SemiColon | Token::EOF)
                || ends_operand(next) && !is_keyword(next, Keyword::NOT)
        }
        _ => false,
    }
}

/// Parses the keyword at the start of an operand if it names a column, a field or a method.
pub(super) fn parse_keyword_as_name(parser: &mut Parser<'_>) -> Result<Option<Expr>, ParserError> {
    let keyword = match &parser.peek_token_ref().token {
        Token::Word(word) if word.keyword != Keyword::NoKeyword => word.keyword,
        _ => return Ok(None),
    };
    let is_qualified = parser.get_current_token().token == Token::Period;
    let is_name = match (keyword, &parser.peek_nth_token_ref(1).token) {
        (Keyword::SUBSTR | Keyword::SUBSTRING | Keyword::TRIM, Token::LParen) if is_qualified => {
            let name = ObjectName::from(vec![parser.parse_identifier()?]);
            return parser.parse_function(name).map(Some);
        }
        (_, Token::LParen) => false,
        _ if is_qualified => true,
        (Keyword::USER, Token::Period) => true,
        (Keyword::STRUCT, Token::Lt) => false,
        (Keyword::EXISTS | Keyword::STRUCT | Keyword::TRIM, _) => true,
        // `DATE "2024-01-01"` is a literal, as in BigQuery.
        (_, Token::Word(alias))
            if alias.quote_style.is_some() && !alias.value.starts_with(char::is_numeric) =>
        {
            return parser.maybe_parse(parse_type_as_name);
        }
        _ => false,
    };
    is_name.then(|| parser.parse_identifier().map(Expr::Identifier)).transpose()
}

/// The column of `text "Alias"`, which the parser would read as the string 'Alias'.
fn parse_type_as_name(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    if matches!(parser.parse_data_type()?, DataType::Custom(..) | DataType::Interval { .. }) {
        return parser.expected("a type name", parser.peek_token());
    }
    parser.prev_token();
    parser.parse_identifier().map(Expr::Identifier)
}
