//! DDL that sqlparser lacks: the options of CREATE SEQUENCE in any order, and WITH NO DATA.

use datafusion::error::Result;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    CreateTable, LimitClause, PipeOperator, SequenceOptions, Statement,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::sql::ast::build;
use crate::sql::binder::identifiers::sql_of_mut;

/// Stands for WITH NO DATA, after a semicolon that keeps it out of the query's last clause.
pub(crate) const NO_DATA: &str = "__swath_no_data";
/// Stands for OR REPLACE as the owner of a sequence, which cannot have another one.
const OR_REPLACE: &str = "__swath_or_replace";

/// Limits the query of a CREATE TABLE to no rows if [`NO_DATA`] follows.
pub(crate) fn parse_no_data(parser: &mut Parser<'_>, statement: &mut DfStatement) {
    if let Some(Statement::CreateTable(CreateTable { query: Some(query), .. })) =
        sql_of_mut(statement)
        && parser.consume_tokens(&[Token::SemiColon, Token::make_word(NO_DATA, None)])
    {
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
}

/// Parses a CREATE SEQUENCE, if one follows. With OR REPLACE, the statement has an owner.
pub(crate) fn parse_create_sequence(parser: &mut Parser<'_>) -> Result<Option<Statement>> {
    use Keyword::{
        BY, CACHE, CREATE, CYCLE, EXISTS, IF, INCREMENT, MAXVALUE, MINVALUE, NO, NOT, OR, REPLACE,
        SEQUENCE, START, TEMP, TEMPORARY, WITH,
    };
    let start = parser.maybe_parse(|parser| {
        parser.expect_keyword_is(CREATE)?;
        let or_replace = parser.parse_keywords(&[OR, REPLACE]);
        let temporary = parser.parse_one_of_keywords(&[TEMP, TEMPORARY]).is_some();
        parser.expect_keyword_is(SEQUENCE).map(|()| (or_replace, temporary))
    })?;
    let Some((or_replace, temporary)) = start else { return Ok(None) };
    let if_not_exists = parser.parse_keywords(&[IF, NOT, EXISTS]);
    let name = parser.parse_object_name(false)?;
    let mut sequence_options = Vec::new();
    while let Some(word) =
        parser.parse_one_of_keywords(&[INCREMENT, START, MINVALUE, MAXVALUE, CACHE, CYCLE, NO])
    {
        let has_preposition = word == INCREMENT && parser.parse_keyword(BY)
            || word == START && parser.parse_keyword(WITH);
        sequence_options.push(match word {
            INCREMENT => SequenceOptions::IncrementBy(parser.parse_number()?, has_preposition),
            START => SequenceOptions::StartWith(parser.parse_number()?, has_preposition),
            MINVALUE => SequenceOptions::MinValue(Some(parser.parse_number()?)),
            MAXVALUE => SequenceOptions::MaxValue(Some(parser.parse_number()?)),
            CACHE => SequenceOptions::Cache(parser.parse_number()?),
            // The flag means NO.
            CYCLE => SequenceOptions::Cycle(false),
            _ => match parser.expect_one_of_keywords(&[MINVALUE, MAXVALUE, CYCLE])? {
                MINVALUE => SequenceOptions::MinValue(None),
                MAXVALUE => SequenceOptions::MaxValue(None),
                _ => SequenceOptions::Cycle(true),
            },
        });
    }
    let owned_by = or_replace.then(|| build::object_name(OR_REPLACE));
    Ok(Some(Statement::CreateSequence {
        temporary,
        if_not_exists,
        name,
        data_type: None,
        sequence_options,
        owned_by,
    }))
}
