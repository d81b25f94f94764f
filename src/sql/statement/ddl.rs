//! CREATE SEQUENCE with its options in any order, which sqlparser lacks.

use datafusion::error::Result;
use datafusion::sql::sqlparser::ast::{SequenceOptions, Statement};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;

use crate::sql::ast::build;

/// Stands for OR REPLACE as the owner of a sequence, which cannot have another one.
const OR_REPLACE: &str = "__swath_or_replace";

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
