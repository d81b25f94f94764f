//! MERGE.

use datafusion::sql::sqlparser::ast::{ObjectName, TableWithJoins};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Error;

use super::dml::{parse_assignments, parse_target};
use super::from::parse_table;
use super::{Checked, position, refuse};
use crate::parser::cursor::{Cursor, is_any_keyword};
use crate::statement::change::{Action, Assignment, Change, ChangeKind, Clause, Rows, is_default};
use crate::statement::merge::{Merge, MergeClause, MergeColumns, MergeCondition, assign};

/// An action, how it names its columns, and its assignments.
type WrittenAction = (Action, MergeColumns, Vec<Assignment>);

/// What follows MERGE: `[INTO] table USING table {ON condition | USING (columns)} clauses`
pub(super) fn parse_merge(parser: &mut Parser<'_>) -> Checked<Change> {
    use Keyword::{INTO, ON, USING, WHEN};
    let _ = parser.parse_keyword(INTO);
    let (table, alias) = parse_target(parser, "MERGE", |parser| {
        Ok(vec![TableWithJoins { relation: parse_table(parser)?, joins: Vec::new() }])
    })?;
    parser.expect_keyword_is(USING)?;
    let source = parse_table(parser)?;
    let condition = match parser.expect_one_of_keywords(&[ON, USING])? {
        ON => MergeCondition::On(Box::new(parser.parse_expr()?)),
        _ => MergeCondition::Using(
            parser.parse_parenthesized_column_list(IsOptional::Mandatory, false)?,
        ),
    };
    let mut clauses = Vec::new();
    while parser.parse_keyword(WHEN) {
        clauses.push(parse_clause(parser)?);
    }
    if clauses.is_empty() {
        let error = Error::sql("MERGE requires a WHEN clause")
            .hint("add WHEN MATCHED THEN UPDATE WHEN NOT MATCHED THEN INSERT");
        return refuse(error, parser.get_current_token().span.end);
    }
    Ok(Change {
        alias,
        ..Change::new(table, ChangeKind::Merge(Merge { source, condition, clauses }))
    })
}

/// `[NOT] MATCHED [BY {SOURCE | TARGET}] [AND condition] THEN action`
fn parse_clause(parser: &mut Parser<'_>) -> Checked<MergeClause> {
    use Keyword::{AND, BY, DO, MATCHED, NOT, NOTHING, SOURCE, TARGET, THEN};
    let is_matched = !parser.parse_keyword(NOT);
    parser.expect_keyword_is(MATCHED)?;
    let rows = match is_matched {
        true => Rows::Matched,
        false if parser.parse_keywords(&[BY, SOURCE]) => Rows::TargetOnly,
        false => {
            let _ = parser.parse_keywords(&[BY, TARGET]);
            Rows::SourceOnly
        }
    };
    let condition = parser.after(&[AND], Parser::parse_expr)?;
    parser.expect_keyword_is(THEN)?;
    let start = position(parser);
    let (action, columns, assignments) = match rows {
        _ if parser.parse_keywords(&[DO, NOTHING]) => {
            (Action::Nothing, MergeColumns::Listed, Vec::new())
        }
        Rows::Matched | Rows::TargetOnly => parse_change(parser)?,
        Rows::SourceOnly => parse_insert(parser)?,
    };
    if rows == Rows::TargetOnly && columns != MergeColumns::Listed {
        let error = Error::sql("WHEN NOT MATCHED BY SOURCE has no source row to copy")
            .hint("list the new values: UPDATE SET column = value");
        return refuse(error, start);
    }
    Ok(MergeClause { clause: Clause { rows, condition, action, assignments }, columns })
}

/// The action for a row of the target.
fn parse_change(parser: &mut Parser<'_>) -> Checked<WrittenAction> {
    if parser.parse_keyword(Keyword::DELETE) {
        return Ok((Action::Delete, MergeColumns::Listed, Vec::new()));
    }
    if !parser.parse_keyword(Keyword::UPDATE) {
        return Ok(parser.fail("UPDATE, DELETE or DO NOTHING for a row of the target")?);
    }
    if let Some(columns) = parse_all_columns(parser) {
        return Ok((Action::Update, columns, Vec::new()));
    }
    parser.expect_keyword_is(Keyword::SET)?;
    Ok((Action::Update, MergeColumns::Listed, parse_assignments(parser)?))
}

/// The action for a row of the source that has no match.
fn parse_insert(parser: &mut Parser<'_>) -> Checked<WrittenAction> {
    use Keyword::{DEFAULT, INSERT, VALUES};
    if !parser.parse_keyword(INSERT) {
        return Ok(parser.fail("INSERT or DO NOTHING for a row without a match")?);
    }
    if parser.parse_keywords(&[DEFAULT, VALUES]) {
        return Ok((Action::Insert, MergeColumns::Listed, Vec::new()));
    }
    if let Some(columns) = parse_all_columns(parser) {
        return Ok((Action::Insert, columns, Vec::new()));
    }
    let start = position(parser);
    let mut names =
        parser.parse_parenthesized_qualified_column_list(IsOptional::Optional, false)?;
    parser.expect_keyword_is(VALUES)?;
    let values = parser.in_parens(|parser| parser.parse_comma_separated(Parser::parse_expr))?;
    let values =
        Vec::from_iter(values.into_iter().map(|value| Some(value).filter(|it| !is_default(it))));
    let columns = if names.is_empty() { MergeColumns::Unnamed } else { MergeColumns::Listed };
    if names.is_empty() {
        names.resize(values.len(), ObjectName(Vec::new()));
    }
    Ok((Action::Insert, columns, assign(names, values).or_else(|error| refuse(error, start))?))
}

/// `[BY {NAME | POSITION}] [[SET] *]`, if the action ends with that.
fn parse_all_columns(parser: &mut Parser<'_>) -> Option<MergeColumns> {
    use Keyword::{BY, NAME, POSITION, RETURNING, SET, WHEN};
    let order = match parser.parse_keywords(&[BY, NAME]) {
        true => Some(MergeColumns::ByName),
        false => parser.parse_keywords(&[BY, POSITION]).then_some(MergeColumns::ByPosition),
    };
    let has_star =
        parser.parse_keyword_with_tokens(SET, &[Token::Mul]) || parser.consume_token(&Token::Mul);
    let is_end = parser.is_at_end() || is_any_keyword(parser.ahead(0), &[RETURNING, WHEN]);
    order.or((has_star || is_end).then_some(MergeColumns::All))
}
