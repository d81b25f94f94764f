//! `CREATE EXTERNAL TABLE`, in the syntax of DataFusion and Hive.

use datafusion::sql::parser::{CreateExternalTable, DFParserBuilder, Statement as DfStatement};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, Result};

use super::Checked;
use super::create_table::parse_columns;
use crate::locations::external_table::ExternalTable;
use crate::parser::cursor::Cursor;
use crate::parser::dialect::SwathDialect;
use crate::statement::Statement;
use crate::statement::create::IfExists;

/// Parses a CREATE EXTERNAL TABLE with a list of columns, or consumes nothing. The columns need
/// swath's grammar for their types. DataFusion parses the tokens around them.
pub(super) fn parse_with_columns(parser: &mut Parser<'_>) -> Checked<Option<CreateExternalTable>> {
    use Keyword::{CREATE, EXISTS, EXTERNAL, IF, NOT, OR, REPLACE, TABLE, UNBOUNDED};
    let start = parser.index();
    let head = parser.maybe_parse(|parser| {
        parser.expect_keyword_is(CREATE)?;
        let _ = (parser.parse_keywords(&[OR, REPLACE]), parser.parse_keyword(UNBOUNDED));
        parser.expect_keywords(&[EXTERNAL, TABLE])?;
        let _ = parser.parse_keywords(&[IF, NOT, EXISTS]);
        parser.parse_object_name(true)?;
        if *parser.ahead(0) == Token::LParen { Ok(parser.index()) } else { parser.fail("columns") }
    })?;
    let Some(head_end) = head else { return Ok(None) };
    let (columns, constraints) = parse_columns(parser)?;
    let mut tokens = Vec::from_iter((start..head_end).map(|at| parser.token_at(at).clone()));
    while !parser.is_at_end() {
        tokens.push(parser.next_token());
    }
    let dialect = SwathDialect::default();
    let mut rest = DFParserBuilder::new(tokens).with_dialect(&dialect).build()?;
    let DfStatement::CreateExternalTable(mut table) = rest.parse_statement()? else {
        return Err(Error::internal("expected CREATE EXTERNAL TABLE").into());
    };
    rest.parser.expect_token(&Token::EOF)?;
    // Those of PARTITIONED BY come last.
    table.columns.splice(..0, columns);
    Ok(Some(CreateExternalTable { constraints, ..table }))
}

pub(super) fn convert(table: CreateExternalTable) -> Result<Statement> {
    let CreateExternalTable {
        name,
        columns,
        file_type,
        locations,
        options,
        or_replace,
        if_not_exists,
        temporary: is_temporary,
        unbounded,
        order_exprs,
        constraints,
        // Partition keys are found in the paths.
        table_partition_cols: _,
    } = table;
    let clauses = [
        (unbounded, "UNBOUNDED"),
        (!order_exprs.is_empty(), "WITH ORDER"),
        (!constraints.is_empty(), "a constraint on an external table"),
    ];
    if let Some((_, clause)) = clauses.into_iter().find(|(is_given, _)| *is_given) {
        return Err(Error::unsupported(clause).hint("remove it"));
    }
    let if_exists = IfExists::new(or_replace, if_not_exists);
    let table =
        ExternalTable { name, if_exists, is_temporary, columns, file_type, locations, options };
    Ok(Statement::CreateExternalTable(Box::new(table)))
}
