//! CREATE SECRET, DROP SECRET, and SET and RESET of `s3_region` and its relatives. No error quotes a
//! token, which may be a secret.

use datafusion::sql::sqlparser::keywords::Keyword::{
    self, CREATE, DROP, EXISTS, GLOBAL, IF, NOT, OR, PERSISTENT, PRAGMA, REPLACE, RESET, SECRET,
    SESSION, SET, TEMP, TEMPORARY, TO,
};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Error;

use super::attach::{expected, parse_options, parse_value};
use super::{Checked, position, refuse};
use crate::parser::cursor::{Cursor, is_any_keyword, is_word};
use crate::statement::attach::SecretOptions;
use crate::statement::create::IfExists;
use crate::statement::secret::{STORE_SETTINGS, SecretAction};

const USAGE: &str = "CREATE SECRET (TYPE s3, KEY_ID '...', SECRET '...', REGION 'eu-west-1')";

/// Parses one of these statements, or consumes nothing.
pub(super) fn parse_secret(parser: &mut Parser<'_>) -> Checked<Option<SecretAction>> {
    let is_any = |at: usize, keywords: &[Keyword]| is_any_keyword(parser.ahead(at), keywords);
    let object = (1..5).find(|at| !is_any(*at, &[OR, REPLACE, PERSISTENT, TEMP, TEMPORARY]));
    let name_at = 1 + usize::from(is_any(1, &[GLOBAL, SESSION]));
    let setting = STORE_SETTINGS.into_iter().find(|(name, _)| is_word(parser.ahead(name_at), name));
    let action = if is_any(0, &[CREATE, DROP]) && object.is_some_and(|at| is_any(at, &[SECRET])) {
        parse_definition(parser)?
    } else if let Some(setting) = setting.filter(|_| is_any(0, &[PRAGMA, RESET, SET])) {
        parse_setting(parser, name_at, setting)?
    } else {
        return Ok(None);
    };
    match parser.ahead(0) {
        Token::SemiColon | Token::EOF => Ok(Some(action)),
        _ => expected("the end of the statement", "a value in single quotes", parser),
    }
}

fn parse_setting(
    parser: &mut Parser<'_>,
    name_at: usize,
    (name, option): (&str, &str),
) -> Checked<SecretAction> {
    let (is_reset, usage) = (parser.is_ahead(0, RESET), format!("SET {name} = '...'"));
    (0..=name_at).for_each(|_| parser.advance_token());
    let value = if is_reset {
        Some(String::new())
    } else if parser.consume_token(&Token::Eq) || parser.parse_keyword(TO) {
        if parser.parse_keyword(Keyword::DEFAULT) {
            Some(String::new())
        } else {
            parse_value(parser)
        }
    } else {
        return expected("= or TO", &usage, parser);
    };
    let Some(value) = value else { return expected("a value in single quotes", &usage, parser) };
    Ok(SecretAction::Set(SecretOptions(vec![(option.to_string(), value)])))
}

/// `CREATE [OR REPLACE] [TEMPORARY] SECRET [IF NOT EXISTS] [name] (option value, ...)` or
/// `DROP [TEMPORARY] SECRET [IF EXISTS] name`
fn parse_definition(parser: &mut Parser<'_>) -> Checked<SecretAction> {
    let (start, is_drop) = (position(parser), parser.is_ahead(0, DROP));
    parser.advance_token();
    let or_replace = parser.parse_keywords(&[OR, REPLACE]);
    if parser.parse_one_of_keywords(&[PERSISTENT, TEMP, TEMPORARY]) == Some(PERSISTENT) {
        let hint = "omit PERSISTENT; for credentials that last, set AWS_PROFILE or the variables \
                    of docs/reference/object-stores.md#credentials";
        return refuse(Error::unsupported("a persistent secret").hint(hint), start);
    }
    parser.expect_keyword_is(SECRET)?;
    let is_optional =
        parser.parse_keywords(if is_drop { &[IF, EXISTS] } else { &[IF, NOT, EXISTS] });
    let is_named = matches!(parser.ahead(0), Token::Word(_));
    let name = is_named.then(|| parser.parse_identifier()).transpose()?;
    match name.map(|name| name.value.to_lowercase()) {
        Some(name) if is_drop => Ok(SecretAction::Drop { name, if_exists: is_optional }),
        None if is_drop => expected("the name of a secret", "DROP SECRET name", parser),
        _ if !parser.consume_token(&Token::LParen) => expected("(", USAGE, parser),
        name => {
            let options = SecretOptions(parse_options(parser, USAGE)?);
            Ok(SecretAction::Create {
                name,
                if_exists: IfExists::new(or_replace, is_optional),
                options,
            })
        }
    }
}
