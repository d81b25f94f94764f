//! CREATE VIEW and CREATE MATERIALIZED VIEW.
//!
//! The clauses that other systems have for storage and privileges are accepted, because they do not
//! change the rows of a view.

use datafusion::sql::sqlparser::ast::{ColumnOption, Ident};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Error;

use super::create::Modifiers;
use super::query::parse_query;
use super::{Checked, position, refuse};
use crate::parser::cursor::{Cursor, Parse};
use crate::statement::Statement;
use crate::statement::create::CreateView;

/// The words that may follow the modifiers.
pub(super) const VIEW_STARTS: [Keyword; 6] = {
    use Keyword::{ALGORITHM, DEFINER, MATERIALIZED, SECURE, SQL, VIEW};
    [ALGORITHM, DEFINER, MATERIALIZED, SECURE, SQL, VIEW]
};

/// `[MATERIALIZED] VIEW [IF NOT EXISTS] name [(columns)] [WITH (options)] [COMMENT = text] AS
/// query`
pub(super) fn parse_create_view(
    parser: &mut Parser<'_>,
    modifiers: Modifiers,
) -> Checked<Statement> {
    use Keyword::{
        AS, BINDING, BY, CLUSTER, COMMENT, COPY, EXISTS, GRANTS, IF, MATERIALIZED, NO, NOT, SCHEMA,
        SECURE, TO, VIEW, WITH,
    };
    skip_mysql_parameters(parser)?;
    let _ = parser.parse_keyword(SECURE);
    let is_materialized = parser.parse_keyword(MATERIALIZED);
    parser.expect_keyword_is(VIEW)?;
    let exists_first = parser.parse_keywords(&[IF, NOT, EXISTS]);
    let name = parser.parse_object_name(false)?;
    let if_not_exists = exists_first || parser.parse_keywords(&[IF, NOT, EXISTS]);
    let _ = parser.parse_keywords(&[COPY, GRANTS]);
    let columns = match parser.ahead(0) {
        Token::LParen => {
            parser.in_parens(|parser| parser.parse_comma_separated0(parse_column, Token::RParen))?
        }
        _ => Vec::new(),
    };
    parser.parse_options(WITH)?;
    parser.after(&[CLUSTER, BY], |parser| {
        parser.parse_parenthesized_column_list(IsOptional::Optional, false)
    })?;
    parser.parse_options(Keyword::OPTIONS)?;
    if parser.peek_keyword(TO) {
        let error = Error::unsupported("a view that writes TO a table")
            .hint("remove TO and the table, and query the view");
        return refuse(error, position(parser));
    }
    parser.after(&[COMMENT], |parser| {
        parser.expect_token(&Token::Eq)?;
        parser.parse_comment_value()
    })?;
    parser.expect_keyword_is(AS)?;
    let query = parse_query(parser)?;
    // Every view is bound when it is read.
    let _ = parser.parse_keywords(&[WITH, NO, SCHEMA, BINDING]);
    let (if_exists, is_temporary) = (modifiers.if_exists(if_not_exists), modifiers.is_temporary);
    let view = CreateView { name, if_exists, is_temporary, is_materialized, columns, query };
    Ok(Statement::CreateView(Box::new(view)))
}

/// `[ALGORITHM = name] [DEFINER = user] [SQL SECURITY name]`, which `mysqldump` writes.
fn skip_mysql_parameters(parser: &mut Parser<'_>) -> Parse<()> {
    for keyword in [Keyword::ALGORITHM, Keyword::DEFINER] {
        parser.after(&[keyword], |parser| {
            parser.expect_token(&Token::Eq)?;
            parser.parse_grantee_name()
        })?;
    }
    parser.after(&[Keyword::SQL, Keyword::SECURITY], Parser::parse_identifier).map(drop)
}

fn parse_column(parser: &mut Parser<'_>) -> Parse<Ident> {
    let name = parser.parse_identifier()?;
    let start = parser.peek_token();
    while let Some(option) = parser.parse_optional_column_option()? {
        if !matches!(
            option,
            ColumnOption::Comment(_) | ColumnOption::Null | ColumnOption::Options(_)
        ) {
            return parser.expected("a view column without a constraint or a default", start);
        }
    }
    Ok(name)
}
