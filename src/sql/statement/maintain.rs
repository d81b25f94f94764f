//! VACUUM, OPTIMIZE, RESTORE and the statements for table properties, which sqlparser lacks.
//!
//! Each is represented as a procedure call. Its first argument is the table: a string for a
//! location, a name, or a parameter.

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{Expr, Statement};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::sql::ast::build;
use crate::sql::ast::inspect::{arguments, is_called, positional};
use crate::sql::binder::identifiers::{name_parts, written_name};
use crate::sql::parser::cursor::Cursor;

/// A kind of statement. The comments list the arguments after the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    /// FORCE, and optionally the hours.
    Vacuum,
    VacuumDryRun,
    Optimize,
    /// The version.
    RestoreVersion,
    /// The time.
    RestoreTimestamp,
    /// Keys and values in turn.
    SetProperties,
    /// IF EXISTS, and the keys.
    UnsetProperties,
    ShowProperties,
}

const PROCEDURES: [(Command, &str); 8] = [
    (Command::Vacuum, "__swath_vacuum"),
    (Command::VacuumDryRun, "__swath_vacuum_dry_run"),
    (Command::Optimize, "__swath_optimize"),
    (Command::RestoreVersion, "__swath_restore_version"),
    (Command::RestoreTimestamp, "__swath_restore_timestamp"),
    (Command::SetProperties, "__swath_set_properties"),
    (Command::UnsetProperties, "__swath_unset_properties"),
    (Command::ShowProperties, "__swath_show_properties"),
];

type Parsed<T> = Result<T, ParserError>;

impl Command {
    /// The command that a statement is, and its arguments.
    pub(crate) fn of(statement: &DfStatement) -> Option<(Self, Vec<&Expr>)> {
        let DfStatement::Statement(sql) = statement else { return None };
        let Statement::Call(call) = sql.as_ref() else { return None };
        let (command, _) = PROCEDURES.into_iter().find(|(_, name)| is_called(call, name))?;
        Some((command, arguments(call).iter().map(positional).collect::<Option<_>>()?))
    }

    pub(crate) fn gives_rows(self) -> bool {
        !matches!(self, Command::SetProperties | Command::UnsetProperties)
    }
}

/// Parses one of these statements, or consumes nothing.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Parsed<Option<DfStatement>> {
    let (command, args) = if parser.parse_keyword(Keyword::VACUUM) {
        parse_vacuum(parser)?
    } else if parser.parse_keyword(Keyword::OPTIMIZE) {
        (Command::Optimize, vec![parse_table(parser)?])
    } else if parser.consume_word("restore") {
        let table = parse_table(parser)?;
        let _ = parser.parse_keyword(Keyword::TO);
        let command =
            match parser.expect_one_of_keywords(&[Keyword::VERSION, Keyword::TIMESTAMP])? {
                Keyword::VERSION => Command::RestoreVersion,
                _ => Command::RestoreTimestamp,
            };
        parser.expect_keywords(&[Keyword::AS, Keyword::OF])?;
        (command, vec![table, parser.parse_expr()?])
    } else if parser.parse_keywords(&[Keyword::SHOW, Keyword::TBLPROPERTIES]) {
        (Command::ShowProperties, vec![parse_table(parser)?])
    } else if let Some((table, verb)) = parser.maybe_parse(parse_alter_head)? {
        parse_properties(parser, table, verb == Keyword::SET)?
    } else {
        return Ok(None);
    };
    let procedure = PROCEDURES.into_iter().find(|(own, _)| *own == command);
    Ok(procedure.map(|(_, name)| build::statement(Statement::Call(build::function(name, args)))))
}

fn parse_table(parser: &mut Parser<'_>) -> Parsed<Expr> {
    let _ = parser.parse_keyword(Keyword::TABLE);
    match parser.peek_token().token {
        Token::Placeholder(_) | Token::SingleQuotedString(_) => {
            parser.parse_value().map(Expr::Value)
        }
        Token::Word(_) => {
            Ok(Expr::CompoundIdentifier(name_parts(&parser.parse_object_name(false)?)))
        }
        _ => parser.expected("a table or a location", parser.peek_token()),
    }
}

fn parse_vacuum(parser: &mut Parser<'_>) -> Parsed<(Command, Vec<Expr>)> {
    let (mut command, mut args) =
        (Command::Vacuum, vec![parse_table(parser)?, build::boolean(false)]);
    loop {
        if args.len() == 2 && parser.consume_word("retain") {
            args.push(parser.parse_expr()?);
            parser.expect_one_of_keywords(&[Keyword::HOURS, Keyword::HOUR])?;
        } else if parser.parse_keywords(&[Keyword::DRY, Keyword::RUN]) {
            command = Command::VacuumDryRun;
        } else if parser.parse_keyword(Keyword::FORCE) {
            args[1] = build::boolean(true);
        } else {
            return Ok((command, args));
        }
    }
}

/// `ALTER TABLE t SET TBLPROPERTIES`, or the same with UNSET.
fn parse_alter_head(parser: &mut Parser<'_>) -> Parsed<(Expr, Keyword)> {
    parser.expect_keywords(&[Keyword::ALTER, Keyword::TABLE])?;
    let table = parse_table(parser)?;
    let verb = parser.expect_one_of_keywords(&[Keyword::SET, Keyword::UNSET])?;
    parser.expect_keyword_is(Keyword::TBLPROPERTIES).map(|()| (table, verb))
}

fn parse_properties(
    parser: &mut Parser<'_>,
    table: Expr,
    sets: bool,
) -> Parsed<(Command, Vec<Expr>)> {
    let mut args = vec![table];
    if !sets {
        args.push(build::boolean(parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS])));
    }
    parser.expect_token(&Token::LParen)?;
    parser.parse_comma_separated(|parser| {
        args.push(build::text(written_name(&parser.parse_object_name(false)?)));
        if sets {
            parser.expect_token(&Token::Eq)?;
            args.push(parser.parse_expr()?);
        }
        Ok(())
    })?;
    parser.expect_token(&Token::RParen)?;
    Ok((if sets { Command::SetProperties } else { Command::UnsetProperties }, args))
}
