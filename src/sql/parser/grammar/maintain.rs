//! VACUUM, OPTIMIZE, RESTORE and the statements for table properties.

use datafusion::sql::sqlparser::ast::Expr;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::binder::identifiers::written_name;
use crate::parser::cursor::{Cursor, Parse};
use crate::statement::Statement;
use crate::statement::maintain::{Command, MaintainedTable, Maintenance};

/// Parses a `VACUUM [ANALYZE]` without a table, or consumes nothing.
pub(super) fn parse_database_vacuum(parser: &mut Parser<'_>) -> Option<Statement> {
    let len = 1 + usize::from(parser.is_ahead(1, Keyword::ANALYZE));
    let is_last = matches!(parser.ahead(len), Token::SemiColon | Token::EOF);
    (parser.is_ahead(0, Keyword::VACUUM) && is_last).then(|| {
        (0..len).for_each(|_| parser.advance_token());
        let note =
            "VACUUM without a table has no effect: name the Delta table whose old files to delete";
        Statement::NoEffect(note.into())
    })
}

/// Parses one of these statements, or consumes nothing.
pub(super) fn parse_maintenance(parser: &mut Parser<'_>) -> Parse<Option<Maintenance>> {
    let (table, command) = if parser.parse_keyword(Keyword::VACUUM) {
        (parse_table(parser)?, parse_vacuum(parser)?)
    } else if parser.parse_keyword(Keyword::OPTIMIZE) {
        (
            parse_table(parser)?,
            Command::Optimize { is_forced: parser.parse_keyword(Keyword::FORCE) },
        )
    } else if parser.consume_word("restore") {
        (parse_table(parser)?, parse_restore(parser)?)
    } else if parser.parse_keywords(&[Keyword::SHOW, Keyword::TBLPROPERTIES]) {
        (parse_table(parser)?, Command::ShowProperties)
    } else if parser.is_ahead(0, Keyword::ALTER)
        && let Some((table, verb)) = parser.maybe_parse(parse_alter_head)?
    {
        (table, parse_properties(parser, verb)?)
    } else {
        return Ok(None);
    };
    Ok(Some(Maintenance { table, command }))
}

fn parse_table(parser: &mut Parser<'_>) -> Parse<MaintainedTable> {
    let _ = parser.parse_keyword(Keyword::TABLE);
    match parser.ahead(0) {
        Token::Placeholder(_) | Token::SingleQuotedString(_) => {
            Ok(MaintainedTable::Location(Box::new(Expr::Value(parser.parse_value()?))))
        }
        Token::Word(_) => parser.parse_object_name(false).map(MaintainedTable::Name),
        _ => parser.fail("a table or a location"),
    }
}

/// `[RETAIN n HOURS] [DRY RUN] [FORCE]`, in any order.
fn parse_vacuum(parser: &mut Parser<'_>) -> Parse<Command> {
    let (mut hours, mut is_forced, mut is_dry_run) = (None, false, false);
    loop {
        if hours.is_none() && parser.consume_word("retain") {
            hours = Some(parser.parse_expr()?);
            parser.expect_one_of_keywords(&[Keyword::HOURS, Keyword::HOUR])?;
        } else if parser.parse_keywords(&[Keyword::DRY, Keyword::RUN]) {
            is_dry_run = true;
        } else if parser.parse_keyword(Keyword::FORCE) {
            is_forced = true;
        } else {
            return Ok(Command::Vacuum { hours, is_forced, is_dry_run });
        }
    }
}

/// `[TO] {VERSION | TIMESTAMP} AS OF value`
fn parse_restore(parser: &mut Parser<'_>) -> Parse<Command> {
    let _ = parser.parse_keyword(Keyword::TO);
    let command = match parser.expect_one_of_keywords(&[Keyword::VERSION, Keyword::TIMESTAMP])? {
        Keyword::VERSION => Command::RestoreVersion,
        _ => Command::RestoreTimestamp,
    };
    parser.expect_keywords(&[Keyword::AS, Keyword::OF])?;
    parser.parse_expr().map(command)
}

/// `ALTER TABLE t SET TBLPROPERTIES`, or the same with UNSET.
fn parse_alter_head(parser: &mut Parser<'_>) -> Parse<(MaintainedTable, Keyword)> {
    parser.expect_keywords(&[Keyword::ALTER, Keyword::TABLE])?;
    let table = parse_table(parser)?;
    let verb = parser.expect_one_of_keywords(&[Keyword::SET, Keyword::UNSET])?;
    parser.expect_keyword_is(Keyword::TBLPROPERTIES).map(|()| (table, verb))
}

fn parse_properties(parser: &mut Parser<'_>, verb: Keyword) -> Parse<Command> {
    let key = |parser: &mut Parser<'_>| Ok(written_name(&parser.parse_object_name(false)?));
    if verb == Keyword::UNSET {
        let if_exists = parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let keys = parser.in_parens(|parser| parser.parse_comma_separated(key))?;
        return Ok(Command::UnsetProperties { keys, if_exists });
    }
    let property = |parser: &mut Parser<'_>| {
        let key = key(parser)?;
        parser.expect_token(&Token::Eq)?;
        Ok((key, parser.parse_expr()?))
    };
    parser.in_parens(|parser| parser.parse_comma_separated(property)).map(Command::SetProperties)
}
