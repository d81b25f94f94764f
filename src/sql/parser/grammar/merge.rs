//! MERGE. In the short forms of an action, a marker takes the place of the columns;
//! `sql/statement/merge.rs` reads it.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    Assignment, AssignmentTarget, Expr, Merge, MergeAction, MergeClause, MergeClauseKind,
    MergeInsertExpr, MergeInsertKind, MergeUpdateExpr, ObjectName, OutputClause, Parens, Statement,
    Values,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::dml::parse_returning;
use super::from::parse_table;
use crate::sql::ast::build;
use crate::sql::parser::cursor::{Cursor, Parse, is_any_keyword};
use crate::sql::parser::markers::BY_NAME;
use crate::sql::parser::markers::merge::{
    ALL_COLUMNS, BY_POSITION, DEFAULT_VALUES, DO_NOTHING, USING_COLUMNS,
};

/// `MERGE [INTO] table USING table {ON condition | USING (columns)} clauses [RETURNING items]`
pub(super) fn parse_merge(parser: &mut Parser<'_>) -> Parse<Statement> {
    use Keyword::{INTO, ON, USING, WHEN};
    let merge_token = AttachedToken(parser.next_token());
    let (into, table) = (parser.parse_keyword(INTO), parse_table(parser)?);
    parser.expect_keyword_is(USING)?;
    let source = parse_table(parser)?;
    let on = Box::new(match parser.expect_one_of_keywords(&[ON, USING])? {
        ON => parser.parse_expr()?,
        _ => {
            let columns = parser.parse_parenthesized_column_list(IsOptional::Mandatory, false)?;
            build::call(USING_COLUMNS, columns.into_iter().map(Expr::Identifier))
        }
    });
    let mut clauses = Vec::new();
    while let Some(clause) = parser.after(&[WHEN], parse_clause)? {
        clauses.push(clause);
    }
    let output = parse_returning(parser)?.map(|select_items| OutputClause::Returning {
        returning_token: AttachedToken::empty(),
        select_items,
    });
    let optimizer_hints = Vec::new();
    Ok(Statement::Merge(Merge {
        merge_token,
        optimizer_hints,
        into,
        table,
        source,
        on,
        clauses,
        output,
    }))
}

/// `[NOT] MATCHED [BY {SOURCE | TARGET}] [AND condition] THEN action`
fn parse_clause(parser: &mut Parser<'_>) -> Parse<MergeClause> {
    use Keyword::{AND, BY, MATCHED, NOT, SOURCE, TARGET, THEN};
    let when_token = AttachedToken(parser.get_current_token().clone());
    let is_matched = !parser.parse_keyword(NOT);
    parser.expect_keyword_is(MATCHED)?;
    let clause_kind = match is_matched {
        true => MergeClauseKind::Matched,
        false if parser.parse_keywords(&[BY, SOURCE]) => MergeClauseKind::NotMatchedBySource,
        false if parser.parse_keywords(&[BY, TARGET]) => MergeClauseKind::NotMatchedByTarget,
        false => MergeClauseKind::NotMatched,
    };
    let predicate = parser.after(&[AND], Parser::parse_expr)?;
    parser.expect_keyword_is(THEN)?;
    let action = match clause_kind {
        MergeClauseKind::Matched | MergeClauseKind::NotMatchedBySource => parse_change(parser)?,
        MergeClauseKind::NotMatched | MergeClauseKind::NotMatchedByTarget => parse_insert(parser)?,
    };
    Ok(MergeClause { when_token, clause_kind, predicate, action })
}

/// The action for a row of the target.
fn parse_change(parser: &mut Parser<'_>) -> Parse<MergeAction> {
    use Keyword::{DELETE, DO, NOTHING, SET, UPDATE};
    let token = AttachedToken(parser.peek_token());
    let marker = if parser.parse_keyword(DELETE) {
        return Ok(MergeAction::Delete { delete_token: token });
    } else if parser.parse_keywords(&[DO, NOTHING]) {
        Some(DO_NOTHING)
    } else if parser.parse_keyword(UPDATE) {
        parse_all_columns(parser)
    } else {
        return parser.fail("UPDATE, DELETE or DO NOTHING for a row of the target");
    };
    let assignments = match marker {
        Some(marker) => {
            let target = AssignmentTarget::ColumnName(build::object_name(marker));
            vec![Assignment { target, value: build::null() }]
        }
        None => {
            parser.expect_keyword_is(SET)?;
            parser.parse_comma_separated(Parser::parse_assignment)?
        }
    };
    Ok(MergeAction::Update(MergeUpdateExpr {
        update_token: token,
        assignments,
        update_predicate: None,
        delete_predicate: None,
    }))
}

/// The action for a row of the source that has no match.
fn parse_insert(parser: &mut Parser<'_>) -> Parse<MergeAction> {
    use Keyword::{DEFAULT, DO, INSERT, NOTHING, VALUES};
    let insert_token = AttachedToken(parser.peek_token());
    let marker = if parser.parse_keywords(&[DO, NOTHING]) {
        Some(DO_NOTHING)
    } else if parser.parse_keywords(&[INSERT, DEFAULT, VALUES]) {
        Some(DEFAULT_VALUES)
    } else if parser.parse_keyword(INSERT) {
        parse_all_columns(parser)
    } else {
        return parser.fail("INSERT or DO NOTHING for a row without a match");
    };
    let (columns, values): (Vec<ObjectName>, _) = match marker {
        Some(marker) => {
            let rows = vec![Parens::with_empty_span(vec![build::null()])];
            (
                vec![build::object_name(marker)],
                Values { explicit_row: false, value_keyword: false, rows },
            )
        }
        None => {
            let columns =
                parser.parse_parenthesized_qualified_column_list(IsOptional::Optional, false)?;
            parser.expect_keyword_is(VALUES)?;
            (columns, parser.parse_values(false, false)?)
        }
    };
    Ok(MergeAction::Insert(MergeInsertExpr {
        insert_token,
        columns,
        kind_token: AttachedToken::empty(),
        kind: MergeInsertKind::Values(values),
        insert_predicate: None,
    }))
}

/// `[BY {NAME | POSITION}] [[SET] *]`, if the action ends with that.
fn parse_all_columns(parser: &mut Parser<'_>) -> Option<&'static str> {
    use Keyword::{BY, NAME, POSITION, RETURNING, SET, WHEN};
    let order = match parser.parse_keywords(&[BY, NAME]) {
        true => Some(BY_NAME),
        false => parser.parse_keywords(&[BY, POSITION]).then_some(BY_POSITION),
    };
    let has_star =
        parser.parse_keyword_with_tokens(SET, &[Token::Mul]) || parser.consume_token(&Token::Mul);
    let is_end = parser.is_at_end() || is_any_keyword(parser.ahead(0), &[RETURNING, WHEN]);
    order.or((has_star || is_end).then_some(ALL_COLUMNS))
}
