//! CREATE TABLE, ALTER TABLE and the definitions of columns.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTable, AlterTableOperation, ColumnDef, ColumnOptionDef,
    CreateTableOptions, Ident, LimitClause, PipeOperator, Query, Statement, TableConstraint,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::create::Modifiers;
use super::query::parse_query;
use super::types::{self, parse_type};
use crate::sql::ast::build;
use crate::sql::parser::cursor::{Cursor, Parse, is_any_keyword};

/// What follows CREATE TABLE: `[IF NOT EXISTS] name [(definitions)] [COMMENT text]
/// [AS query [WITH [NO] DATA]]`.
pub(super) fn parse_create_table(
    parser: &mut Parser<'_>,
    modifiers: Modifiers,
) -> Parse<Statement> {
    use Keyword::{AS, BY, DATA, EXISTS, IF, NO, NOT, PARTITION, WITH};
    let if_not_exists = parser.parse_keywords(&[IF, NOT, EXISTS]);
    let name = parser.parse_object_name(false)?;
    // `CREATE TABLE t (a, b) AS ..` only names the columns of its query.
    let has_names = *parser.ahead(0) == Token::LParen
        && matches!(
            (parser.ahead(1), parser.ahead(2)),
            (Token::Word(_), Token::Comma | Token::RParen)
        );
    let (mut names, mut definitions) = Default::default();
    if has_names {
        names = parser.parse_parenthesized_column_list(IsOptional::Mandatory, false)?;
        if !parser.peek_keyword(AS) {
            return parser.fail("AS and a query after column names without types");
        }
    } else {
        definitions = parse_columns(parser)?;
    }
    let options = parser.parse_plain_options()?;
    // Parsed only so that the error can name the option of COPY that does this.
    let partition_by = parser.after(&[PARTITION, BY], Parser::parse_expr)?.map(Box::new);
    let mut query = parser.after(&[AS], parse_query)?;
    if let Some(query) = &mut query {
        if parser.parse_keywords(&[WITH, NO, DATA]) {
            limit_to_no_rows(query);
        } else {
            let _ = parser.parse_keywords(&[WITH, DATA]);
        }
    }
    if has_names {
        let alias = build::alias_with_columns(Ident::new("renamed"), names);
        query = query.map(|rows| Box::new(build::select_all(build::derived(*rows, Some(alias)))));
    }
    let (columns, constraints) = definitions;
    let table = CreateTableBuilder::new(name)
        .or_replace(modifiers.or_replace)
        .temporary(modifiers.temporary)
        .global(modifiers.global)
        .if_not_exists(if_not_exists)
        .columns(columns)
        .constraints(constraints)
        .table_options(if options.is_empty() {
            CreateTableOptions::None
        } else {
            CreateTableOptions::Plain(options)
        })
        .partition_by(partition_by)
        .query(query);
    Ok(Statement::CreateTable(table.build()))
}

fn limit_to_no_rows(query: &mut Query) {
    let zero = build::number(0);
    if query.pipe_operators.is_empty() {
        query.fetch = None;
        query.limit_clause = Some(LimitClause::LimitOffset {
            limit: Some(zero),
            offset: None,
            limit_by: Vec::new(),
        });
    } else {
        query.pipe_operators.push(PipeOperator::Limit { expr: zero, offset: None });
    }
}

/// `[(column or constraint, ...)]`
pub(crate) fn parse_columns(
    parser: &mut Parser<'_>,
) -> Parse<(Vec<ColumnDef>, Vec<TableConstraint>)> {
    let (mut columns, mut constraints) = (Vec::new(), Vec::new());
    if !parser.consume_token(&Token::LParen) {
        return Ok((columns, constraints));
    }
    while !parser.consume_token(&Token::RParen) {
        // sqlparser takes these words for the start of an index, as in MySQL.
        let is_name = is_any_keyword(parser.ahead(0), &[Keyword::INDEX, Keyword::KEY])
            && matches!(parser.ahead(1), Token::Word(_));
        if is_name {
            let mut column = parse_column(parser)?;
            let Ident { value, span, .. } = &column.name;
            column.name = Ident::with_quote_and_span('"', *span, value.to_lowercase());
            columns.push(column);
        } else if let Some(constraint) = parser.parse_optional_table_constraint()? {
            constraints.push(constraint);
        } else if matches!(parser.ahead(0), Token::Word(_)) {
            columns.push(parse_column(parser)?);
        } else {
            return parser.fail("column name or constraint definition");
        }
        if !parser.consume_token(&Token::Comma) && *parser.ahead(0) != Token::RParen {
            return parser.fail("',' or ')' after column definition");
        }
    }
    Ok((columns, constraints))
}

/// `name type [[CONSTRAINT name] option]...`
fn parse_column(parser: &mut Parser<'_>) -> Parse<ColumnDef> {
    let mut column = ColumnDef {
        name: parser.parse_identifier()?,
        data_type: parse_type(parser)?,
        options: Vec::new(),
    };
    loop {
        let name = parser.after(&[Keyword::CONSTRAINT], Parser::parse_identifier)?;
        match parser.parse_optional_column_option()? {
            Some(option) => column.options.push(ColumnOptionDef { name, option }),
            None if name.is_some() => return parser.fail("a constraint after its name"),
            None => return Ok(column),
        }
    }
}

/// `ALTER TABLE [IF EXISTS] [ONLY] name operation, ...`, if that follows.
pub(super) fn parse_alter_table(parser: &mut Parser<'_>) -> Parse<Option<Statement>> {
    use Keyword::{ALTER, CLUSTER, EXISTS, IF, ON, ONLY, TABLE};
    parser.after(&[ALTER, TABLE], |parser| {
        Ok(Statement::AlterTable(AlterTable {
            if_exists: parser.parse_keywords(&[IF, EXISTS]),
            only: parser.parse_keyword(ONLY),
            name: parser.parse_object_name(false)?,
            on_cluster: parser.after(&[ON, CLUSTER], Parser::parse_identifier)?,
            operations: parser.parse_comma_separated(parse_operation)?,
            location: None,
            table_type: None,
            end_token: AttachedToken(parser.get_current_token().clone()),
        }))
    })
}

/// sqlparser parses an operation unless it has a type that needs this grammar.
fn parse_operation(parser: &mut Parser<'_>) -> Parse<AlterTableOperation> {
    use Keyword::{ADD, ALTER, COLUMN, DATA, EXISTS, IF, NOT, SET, TYPE, USING};
    let is_skipped = |at: &usize| is_any_keyword(parser.ahead(*at), &[COLUMN, EXISTS, IF, NOT]);
    let name_at = 1 + (1..).take_while(is_skipped).count();
    if parser.is_ahead(0, ADD) && types::needs_grammar(parser, name_at + 1) {
        parser.advance_token();
        let exists_first = parser.parse_keywords(&[IF, NOT, EXISTS]);
        return Ok(AlterTableOperation::AddColumn {
            column_keyword: parser.parse_keyword(COLUMN),
            if_not_exists: parser.parse_keywords(&[IF, NOT, EXISTS]) || exists_first,
            column_def: parse_column(parser)?,
            column_position: None,
        });
    }
    let had_set = parser.is_ahead(name_at + 1, SET) && parser.is_ahead(name_at + 2, DATA);
    let type_at = name_at + if had_set { 4 } else { 2 };
    if parser.is_ahead(0, ALTER) && parser.is_ahead(type_at - 1, TYPE) {
        (0..name_at).for_each(|_| parser.advance_token());
        let column_name = parser.parse_identifier()?;
        (name_at + 1..type_at).for_each(|_| parser.advance_token());
        let (data_type, using) = (parse_type(parser)?, parser.after(&[USING], Parser::parse_expr)?);
        let op = AlterColumnOperation::SetDataType { data_type, using, had_set };
        return Ok(AlterTableOperation::AlterColumn { column_name, op });
    }
    parser.parse_alter_table_operation()
}
