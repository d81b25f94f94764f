//! Types. sqlparser parses the scalar ones, and has the node `Tuple` for `STRUCT(..)` and
//! `ROW(..)`.

use datafusion::sql::sqlparser::ast::{ArrayElemTypeDef, DataType, StructField, TimezoneInfo};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::nest;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword};

const STRUCTS: [Keyword; 3] = [Keyword::ROW, Keyword::STRUCT, Keyword::TUPLE];

pub(crate) fn parse_type(parser: &mut Parser<'_>) -> Parse<DataType> {
    let mut data_type = if is_nested(parser, 0) {
        nest(|| parse_nested(parser))?
    } else if is_before_with_clause(parser, 0) {
        match parser.parse_one_of_keywords(&[Keyword::TIME, Keyword::TIMESTAMP]) {
            Some(Keyword::TIME) => DataType::Time(None, TimezoneInfo::None),
            _ => DataType::Timestamp(None, TimezoneInfo::None),
        }
    } else if is_text_with_length(parser, 0) {
        // As for VARCHAR, the length is not enforced.
        parser.advance_token();
        DataType::Varchar(parser.parse_optional_character_length()?)
    } else {
        parser.parse_data_type()?
    };
    loop {
        // `INTEGER ARRAY` is the standard spelling of `INTEGER[]`.
        let is_array = is_array_suffix(parser, 0) && parser.parse_keyword(Keyword::ARRAY);
        let len = match parser.consume_token(&Token::LBracket) {
            true => {
                let len = parser.maybe_parse(|parser| parser.parse_literal_uint())?;
                parser.expect_token(&Token::RBracket).map(|_| len)?
            }
            false if is_array => None,
            false => return Ok(data_type),
        };
        data_type = DataType::Array(ArrayElemTypeDef::SquareBracket(Box::new(data_type), len));
    }
}

/// Whether the type that starts after `skipped` tokens is one that sqlparser cannot parse.
pub(super) fn needs_grammar(parser: &Parser<'_>, skipped: usize) -> bool {
    is_nested(parser, skipped)
        || is_before_with_clause(parser, skipped)
        || is_text_with_length(parser, skipped)
        || is_array_suffix(parser, skipped + 1)
}

fn is_nested(parser: &Parser<'_>, skipped: usize) -> bool {
    (is_any_keyword(parser.ahead(skipped), &STRUCTS) || parser.is_ahead(skipped, Keyword::MAP))
        && *parser.ahead(skipped + 1) == Token::LParen
}

fn is_text_with_length(parser: &Parser<'_>, skipped: usize) -> bool {
    parser.is_ahead(skipped, Keyword::TEXT) && *parser.ahead(skipped + 1) == Token::LParen
}

fn is_array_suffix(parser: &Parser<'_>, skipped: usize) -> bool {
    parser.is_ahead(skipped, Keyword::ARRAY) && *parser.ahead(skipped + 1) != Token::LParen
}

/// `TIMESTAMP WITH NO DATA`, where sqlparser expects a time zone.
fn is_before_with_clause(parser: &Parser<'_>, skipped: usize) -> bool {
    is_any_keyword(parser.ahead(skipped), &[Keyword::TIME, Keyword::TIMESTAMP])
        && parser.is_ahead(skipped + 1, Keyword::WITH)
        && is_any_keyword(parser.ahead(skipped + 2), &[Keyword::NO, Keyword::DATA])
}

fn parse_nested(parser: &mut Parser<'_>) -> Parse<DataType> {
    let is_map = parser.is_ahead(0, Keyword::MAP);
    parser.advance_token();
    parser.in_parens(|parser| {
        if is_map {
            let key = parse_type(parser)?;
            parser.expect_token(&Token::Comma)?;
            let value = parse_type(parser)?;
            let _ = parser.consume_token(&Token::Comma);
            return Ok(DataType::Map(Box::new(key), Box::new(value)));
        }
        // A field may have any name, also that of a keyword that ends other lists.
        let mut fields = vec![parse_field(parser)?];
        while parser.consume_token(&Token::Comma) && *parser.ahead(0) != Token::RParen {
            fields.push(parse_field(parser)?);
        }
        Ok(DataType::Tuple(fields))
    })
}

/// `[name [:]] type`
fn parse_field(parser: &mut Parser<'_>) -> Parse<StructField> {
    let field_name = match (parser.ahead(0), parser.ahead(1)) {
        (Token::Word(_), Token::Word(_)) => Some(parser.parse_identifier()?),
        _ => parser.parse_prefix_alias()?,
    };
    Ok(StructField { field_name, field_type: parse_type(parser)?, options: None })
}
