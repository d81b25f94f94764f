//! ALTER TABLE and ALTER VIEW.

use datafusion::sql::sqlparser::ast::{AlterColumnOperation, AlterTableOperation, ObjectName};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use swath_common::error::{Error, Result};

use super::create_table::{check_column, parse_column};
use super::types::{self, parse_type};
use super::{Checked, position, refuse};
use crate::parser::cursor::{Cursor, Parse, is_any_keyword};
use crate::statement::Statement;
use crate::statement::alter::{AlterOperation, AlterTable, ColumnChange, Rename};

/// ```text
/// ALTER TABLE [IF EXISTS] [ONLY] name {operation, ... | RENAME TO name}
/// ALTER [MATERIALIZED] VIEW [IF EXISTS] name RENAME TO name
/// ```
/// Consumes nothing if another ALTER follows.
pub(super) fn parse_alter(parser: &mut Parser<'_>) -> Checked<Option<Statement>> {
    use Keyword::{ALTER, CLUSTER, EXISTS, IF, MATERIALIZED, ON, ONLY, RENAME, TABLE, TO, VIEW};
    let is_view_only = parser.parse_keywords(&[ALTER, VIEW])
        || parser.parse_keywords(&[ALTER, MATERIALIZED, VIEW]);
    if !is_view_only && !parser.parse_keywords(&[ALTER, TABLE]) {
        return Ok(None);
    }
    let if_exists = parser.parse_keywords(&[IF, EXISTS]);
    // No table inherits from another.
    let _ = !is_view_only && parser.parse_keyword(ONLY);
    let table = parser.parse_object_name(false)?;
    if is_view_only || parser.is_ahead(0, RENAME) && parser.is_ahead(1, TO) {
        parser.expect_keywords(&[RENAME, TO])?;
        let rename =
            Rename { old: table, new: parser.parse_object_name(false)?, if_exists, is_view_only };
        return Ok(Some(Statement::Rename(Box::new(rename))));
    }
    let start = position(parser);
    if parser.parse_keywords(&[ON, CLUSTER]) {
        return refuse(Error::unsupported("ON CLUSTER").hint("remove it"), start);
    }
    let mut operations = Vec::new();
    for written in parser.parse_comma_separated(|it| Ok((position(it), parse_operation(it)?)))? {
        let (start, operation) = written;
        operations.extend(convert(operation, &table).or_else(|error| refuse(error, start))?);
    }
    Ok(Some(Statement::AlterTable(Box::new(AlterTable { table, if_exists, operations }))))
}

/// Nothing depends on a column or a constraint in a way that CASCADE could end, so `drop_behavior`
/// has no effect.
fn convert(operation: AlterTableOperation, table: &ObjectName) -> Result<Vec<AlterOperation>> {
    use AlterTableOperation as Node;
    let unsupported = || {
        Error::unsupported("this form of ALTER TABLE").hint(format!(
            "recreate the table: CREATE TABLE new AS SELECT ... FROM {table}; DROP TABLE {table}"
        ))
    };
    Ok(vec![match operation {
        Node::AddColumn { column_def, if_not_exists, column_position: None, column_keyword: _ } => {
            check_column(&column_def)?;
            AlterOperation::AddColumn { column: Box::new(column_def), if_not_exists }
        }
        Node::DropColumn { column_names, if_exists, has_column_keyword: _, drop_behavior: _ } => {
            let drop = |name| AlterOperation::DropColumn { name, if_exists };
            return Ok(column_names.into_iter().map(drop).collect());
        }
        Node::RenameColumn { old_column_name: old, new_column_name: new } => {
            AlterOperation::RenameColumn { old, new }
        }
        Node::AlterColumn { column_name, op } => {
            let change = match op {
                AlterColumnOperation::SetNotNull => ColumnChange::NotNull(true),
                AlterColumnOperation::DropNotNull => ColumnChange::NotNull(false),
                AlterColumnOperation::SetDefault { value } => {
                    ColumnChange::Default(Some(Box::new(value)))
                }
                AlterColumnOperation::DropDefault => ColumnChange::Default(None),
                AlterColumnOperation::SetDataType { data_type, using, had_set: _ } => {
                    ColumnChange::Type(data_type, using.map(Box::new))
                }
                AlterColumnOperation::AddGenerated { .. } => return Err(unsupported()),
            };
            AlterOperation::AlterColumn(column_name, change)
        }
        Node::AddConstraint { constraint, not_valid: false } => {
            AlterOperation::AddConstraint(Box::new(constraint))
        }
        Node::DropConstraint { name, if_exists, drop_behavior: _ } => {
            AlterOperation::DropConstraint { name, if_exists }
        }
        Node::DropPrimaryKey { drop_behavior: _ } => AlterOperation::DropPrimaryKey,
        _ => return Err(unsupported()),
    }])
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
