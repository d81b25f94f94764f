//! CREATE VIEW and CREATE MATERIALIZED VIEW.
//!
//! The clauses that other systems have for storage and privileges are accepted, because they do not
//! change the rows of a view.

use datafusion::sql::sqlparser::ast::{
    ColumnOptions, CreateTableOptions, CreateView, Statement, ViewColumnDef,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::create::Modifiers;
use super::query::parse_query;
use crate::sql::ast::build;
use crate::sql::parser::cursor::{Cursor, Parse};

/// The words that may follow the modifiers.
pub(super) const VIEW_STARTS: [Keyword; 6] = {
    use Keyword::{ALGORITHM, DEFINER, MATERIALIZED, SECURE, SQL, VIEW};
    [ALGORITHM, DEFINER, MATERIALIZED, SECURE, SQL, VIEW]
};

/// `[MATERIALIZED] VIEW [IF NOT EXISTS] name [(columns)] [WITH (options)] [COMMENT = text] AS query`
pub(super) fn parse_create_view(parser: &mut Parser<'_>, modifiers: Modifiers) -> Parse<Statement> {
    use Keyword::{
        AS, BINDING, BY, CLUSTER, COMMENT, COPY, EXISTS, GRANTS, IF, MATERIALIZED, NO, NOT, SCHEMA,
        SECURE, TO, VIEW, WITH,
    };
    skip_mysql_parameters(parser)?;
    let (secure, materialized) = (parser.parse_keyword(SECURE), parser.parse_keyword(MATERIALIZED));
    parser.expect_keyword_is(VIEW)?;
    let exists_first = parser.parse_keywords(&[IF, NOT, EXISTS]);
    let name = parser.parse_object_name(false)?;
    let name_before_not_exists = !exists_first && parser.parse_keywords(&[IF, NOT, EXISTS]);
    let copy_grants = parser.parse_keywords(&[COPY, GRANTS]);
    let columns = match parser.ahead(0) {
        Token::LParen => {
            parser.in_parens(|parser| parser.parse_comma_separated0(parse_column, Token::RParen))?
        }
        _ => Vec::new(),
    };
    let with_options = parser.parse_options(WITH)?;
    let cluster_by = parser.after(&[CLUSTER, BY], |parser| {
        parser.parse_parenthesized_column_list(IsOptional::Optional, false)
    })?;
    let options = match parser.parse_options(Keyword::OPTIONS)? {
        options if !options.is_empty() => CreateTableOptions::Options(options),
        _ if !with_options.is_empty() => CreateTableOptions::With(with_options),
        _ => CreateTableOptions::None,
    };
    let to = parser.after(&[TO], |parser| parser.parse_object_name(false))?;
    let comment = parser.after(&[COMMENT], |parser| {
        parser.expect_token(&Token::Eq)?;
        parser.parse_comment_value()
    })?;
    parser.expect_keyword_is(AS)?;
    let query = parse_query(parser)?;
    Ok(Statement::CreateView(CreateView {
        or_replace: modifiers.or_replace,
        temporary: modifiers.temporary,
        secure,
        materialized,
        if_not_exists: exists_first || name_before_not_exists,
        name_before_not_exists,
        copy_grants,
        columns,
        cluster_by: cluster_by.unwrap_or_default(),
        options,
        to,
        comment,
        // Every view is bound when it is read.
        with_no_schema_binding: parser.parse_keywords(&[WITH, NO, SCHEMA, BINDING]),
        ..build::view(name, query)
    }))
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

fn parse_column(parser: &mut Parser<'_>) -> Parse<ViewColumnDef> {
    let (name, mut options) = (parser.parse_identifier()?, Vec::new());
    while let Some(option) = parser.parse_optional_column_option()? {
        options.push(option);
    }
    let options = (!options.is_empty()).then_some(ColumnOptions::CommaSeparated(options));
    Ok(ViewColumnDef { name, data_type: None, options })
}
