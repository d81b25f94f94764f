//! The statements that DataFusion and sqlparser parse. Their nodes are destructured without `..`,
//! so a clause that a new version adds does not compile until it is honored or rejected.

use datafusion::sql::parser::{DFParser, ResetStatement, Statement as DfStatement};
use datafusion::sql::sqlparser::ast::{self, Expr, MacroDefinition, ObjectType};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, Result};

use super::{Checked, external_table, position, refuse, transaction};
use crate::ast::build;
use crate::ast::inspect::{arguments, is_called};
use crate::binder::identifiers::{name_parts, written_name};
use crate::parser::cursor::{Cursor, Parse};
use crate::statement::alter::{Comment, CreateIndex};
use crate::statement::change::{Action, Change, ChangeKind, Clause, FilteredChange, Rows};
use crate::statement::create::{CreateMacro, IfExists, MacroForm, MacroParameter};
use crate::statement::delegated::{Delegated, DelegatedKind};
use crate::statement::no_effect::{self, CHECKPOINT};
use crate::statement::prepare::PreparedAction;
use crate::statement::setting::StandardSetting;
use crate::statement::table_names::without_main;
use crate::statement::{Dependents, DropObjects, ObjectKind, Statement, filtered_show_tables};

pub(super) fn parse_other(outer: &mut DFParser<'_>) -> Checked<Statement> {
    let (start, parser) = (position(&outer.parser), &mut outer.parser);
    let parsed = if let Some(table) = external_table::parse_with_columns(parser)? {
        DfStatement::CreateExternalTable(table)
    } else if parser.parse_keyword(Keyword::ABORT) {
        DfStatement::Statement(Box::new(parser.parse_rollback()?))
    } else if parser.parse_keywords(&[Keyword::ANALYZE, Keyword::VERBOSE]) {
        DfStatement::Statement(Box::new(ast::Statement::Analyze(parser.parse_analyze()?)))
    } else if matches!(parser.ahead(2), Token::SingleQuotedString(_))
        && parser.parse_keywords(&[Keyword::SET, Keyword::SCHEMA])
    {
        return Ok(Statement::Set(StandardSetting::Schema, Some(parser.parse_literal_string()?)));
    } else {
        if let Some(set) = parse_pragma_assignment(parser)? {
            return convert(ast::Statement::Set(set)).or_else(|error| refuse(error, start));
        }
        if parser.is_ahead(0, Keyword::FORCE) && parser.is_ahead(1, Keyword::INSTALL) {
            parser.advance_token();
        }
        outer.parse_statement()?
    };
    let converted = match parsed {
        DfStatement::Statement(statement) => convert(*statement),
        DfStatement::CreateExternalTable(table) => external_table::convert(table),
        DfStatement::Reset(ResetStatement::Variable(name)) => {
            Ok(match StandardSetting::named(&written_name(&name)) {
                Some(setting) => Statement::Set(setting, None),
                None => Delegated::reset(name),
            })
        }
        DfStatement::CopyTo(_) | DfStatement::Explain(_) => Err(unsupported_form("this statement")),
    };
    converted.or_else(|error| refuse(error, start))
}

/// `PRAGMA name = value` is a SET.
fn parse_pragma_assignment(parser: &mut Parser<'_>) -> Parse<Option<ast::Set>> {
    if *parser.ahead(2) != Token::Eq {
        return Ok(None);
    }
    parser.after(&[Keyword::PRAGMA], |parser| {
        let variable = parser.parse_object_name(false)?;
        parser.advance_token();
        let values = vec![parser.parse_expr()?];
        Ok(ast::Set::SingleAssignment { scope: None, hivevar: false, variable, values })
    })
}

pub(super) fn convert(statement: ast::Statement) -> Result<Statement> {
    use ast::Statement as Node;
    if let Some(error) = unsupported_statement(&statement) {
        return Err(error);
    }
    if let Some(control) = transaction::convert(&statement)? {
        return Ok(control);
    }
    Ok(match statement {
        Node::Analyze(analyze) => convert_analyze(analyze),
        Node::Call(call) if is_called(&call, CHECKPOINT) && arguments(&call).is_empty() => {
            no_effect::checkpoint()
        }
        Node::Comment { object_type, object_name, comment, if_exists } => {
            let mut parts = name_parts(&object_name);
            let column = match object_type {
                ast::CommentObject::Table => None,
                ast::CommentObject::Column if parts.len() > 1 => parts.pop(),
                _ => {
                    return Err(Error::unsupported("this form of COMMENT").hint(
                        "use COMMENT ON TABLE t IS 'text', or COMMENT ON COLUMN t.c IS 'text'",
                    ));
                }
            };
            Statement::Comment(Box::new(Comment {
                table: parts.into(),
                column,
                if_exists,
                text: comment,
            }))
        }
        Node::CreateFunction(function) => convert_function(function)?,
        Node::CreateIndex(index) => convert_index(index)?,
        Node::CreateSchema { clone: Some(_), .. } => {
            return Err(Error::unsupported("CREATE SCHEMA with CLONE"));
        }
        Node::CreateSchema { default_collate_spec: Some(_), .. } => {
            return Err(Error::unsupported("CREATE SCHEMA with DEFAULT COLLATE").hint("remove it"));
        }
        // Options and owners cannot affect a result.
        Node::CreateSchema {
            schema_name,
            if_not_exists,
            with: _,
            options: _,
            default_collate_spec: None,
            clone: None,
        } => {
            let name = match schema_name {
                ast::SchemaName::Simple(name) | ast::SchemaName::NamedAuthorization(name, _) => {
                    name
                }
                ast::SchemaName::UnnamedAuthorization(owner) => owner.into(),
            };
            Statement::CreateSchema { name, if_not_exists }
        }
        Node::Deallocate { name, prepare: _ } => {
            let is_one = name.quote_style.is_some() || !name.value.eq_ignore_ascii_case("all");
            Statement::Prepared(PreparedAction::Forget(is_one.then(|| name.value.to_lowercase())))
        }
        // There is no recycle bin to purge, and the name of an index is unique in its schema.
        Node::Drop {
            object_type,
            if_exists,
            names,
            cascade,
            restrict,
            temporary,
            purge: _,
            table: _,
        } => {
            let kind = match object_type {
                ObjectType::Index => ObjectKind::Index,
                ObjectType::Schema => ObjectKind::Schema,
                ObjectType::Sequence => ObjectKind::Sequence,
                ObjectType::Table if temporary => ObjectKind::TemporaryTable,
                ObjectType::Table => ObjectKind::Table,
                ObjectType::View | ObjectType::MaterializedView => ObjectKind::View,
                other => return Err(Error::unsupported(format!("DROP {other}"))),
            };
            let dependents = match (cascade, restrict) {
                (true, _) => Dependents::Cascade,
                (false, true) => Dependents::Restrict,
                (false, false) => Dependents::Unstated,
            };
            Statement::Drop(DropObjects { kind, names, if_exists, dependents })
        }
        // All overloads are dropped, and nothing depends on a macro.
        Node::DropFunction(ast::DropFunction { if_exists, func_desc, drop_behavior: _ }) => {
            let names = func_desc.into_iter().map(|ast::FunctionDesc { name, args: _ }| name);
            super::create::drop_macros(names.collect(), if_exists)
        }
        Node::Execute {
            name: Some(name),
            parameters,
            has_parentheses: _,
            immediate: false,
            into,
            using,
            output: false,
            default: false,
        } if into.is_empty() && using.is_empty() => {
            Statement::Prepared(PreparedAction::Run(written_name(&name).to_lowercase(), parameters))
        }
        Node::Execute { .. } => {
            return Err(unsupported_form("EXECUTE").hint("use EXECUTE name(value, ...)"));
        }
        Node::Install { extension_name } | Node::Load { extension_name } => {
            no_effect::load_extension(&extension_name.value)?
        }
        Node::Set(set) => StandardSetting::from_set(&set)
            .unwrap_or_else(|| Delegated::wrap(DelegatedKind::Set, Node::Set(set))),
        Node::ShowCreate { obj_type: _, obj_name } => Statement::ShowCreate(obj_name),
        // The other words choose more or fewer details.
        Node::ShowTables {
            show_options,
            terse: _,
            history: _,
            extended: _,
            full: _,
            external: _,
        } => {
            let ast::ShowStatementOptions {
                show_in,
                starts_with: None,
                limit: None,
                limit_from: None,
                filter_position: None,
            } = show_options
            else {
                return Err(filtered_show_tables());
            };
            match show_in {
                Some(ast::ShowStatementIn { parent_name, clause: _, parent_type: _ }) => {
                    Statement::ShowTablesIn(parent_name.ok_or_else(filtered_show_tables)?)
                }
                None => Statement::ShowTables,
            }
        }
        Node::ShowVariable { variable } => Statement::Show(variable),
        Node::Truncate(truncate) => convert_truncate(truncate)?,
        Node::Use(ast::Use::Object(name) | ast::Use::Schema(name) | ast::Use::Database(name)) => {
            Statement::Set(StandardSetting::SearchPath, Some(name.to_string()))
        }
        Node::ShowColumns { .. } | Node::ShowFunctions { .. } => {
            Delegated::wrap(DelegatedKind::Show, statement)
        }
        // With words that the grammar does not have. DataFusion must not create these.
        Node::CreateTable(_) => return Err(unsupported_form("CREATE TABLE")),
        Node::CreateView(_) => return Err(unsupported_form("CREATE VIEW")),
        other => Delegated::wrap(DelegatedKind::Other, other),
    })
}

/// The error for a statement that has a better hint than DataFusion's.
fn unsupported_statement(statement: &ast::Statement) -> Option<Error> {
    let hint = "use SET name = value to change a setting, and SHOW ALL to list them";
    matches!(statement, ast::Statement::Pragma { .. })
        .then(|| Error::unsupported("this PRAGMA").hint(hint))
}

fn unsupported_form(statement: &str) -> Error {
    Error::unsupported(format!("this form of {statement}"))
}

/// Statistics are read when a query is planned, so only the names matter.
fn convert_analyze(analyze: ast::Analyze) -> Statement {
    let ast::Analyze {
        table_name,
        columns,
        partitions: _,
        for_columns: _,
        cache_metadata: _,
        noscan: _,
        compute_statistics: _,
        has_table_keyword: _,
    } = analyze;
    let items = [build::null()].into_iter().chain(columns.into_iter().map(Expr::Identifier));
    let select = |name| Box::new(build::select_columns(items, build::table(name, None, None)));
    Statement::Analyze(table_name.map(select))
}

fn convert_function(function: ast::CreateFunction) -> Result<Statement> {
    let ast::CreateFunction {
        or_alter: _,
        or_replace,
        if_not_exists,
        temporary,
        name,
        args,
        return_type,
        function_body,
        called_on_null,
        set_params,
        using,
        remote_connection,
        // These cannot affect a result: the body is SQL, and is expanded where it is called.
        behavior: _,
        determinism_specifier: _,
        language: _,
        options: _,
        parallel: _,
        security: _,
    } = function;
    let refuse = |clause: &str| {
        Error::unsupported(format!("CREATE FUNCTION with {clause}"))
            .hint("use CREATE OR REPLACE FUNCTION f(x INTEGER) RETURNS INTEGER RETURN x + 1")
    };
    let clauses = [
        (!set_params.is_empty(), "SET"),
        (using.is_some() || remote_connection.is_some(), "external code"),
    ];
    if let Some((_, clause)) = clauses.into_iter().find(|(is_given, _)| *is_given) {
        return Err(refuse(clause));
    }
    let parameter = |ast::OperateFunctionArg { mode, name, data_type, default_expr }| {
        if mode.is_some_and(|mode| mode != ast::ArgMode::In) {
            return Err(refuse("an OUT, INOUT or VARIADIC parameter"));
        }
        let name = name.ok_or_else(|| refuse("a parameter without a name"))?;
        Ok(MacroParameter { name, data_type: Some(data_type), default: default_expr })
    };
    let parameters = args.into_iter().flatten().map(parameter).collect::<Result<_>>()?;
    let Some(ast::CreateFunctionBody::Return(body)) = function_body else {
        return Err(refuse("a body other than RETURN expression"));
    };
    let return_type = match return_type {
        Some(ast::FunctionReturnType::DataType(data_type)) => Some(data_type),
        // The body is an expression, so SETOF has one value.
        _ => None,
    };
    let is_strict =
        called_on_null.is_some_and(|it| it != ast::FunctionCalledOnNull::CalledOnNullInput);
    let body = MacroDefinition::Expr(body);
    Ok(Statement::CreateMacro(Box::new(CreateMacro {
        name: without_main(name),
        if_exists: IfExists::new(or_replace, if_not_exists),
        is_temporary: temporary,
        forms: vec![MacroForm { parameters, body, return_type, is_strict }],
    })))
}

fn convert_index(index: ast::CreateIndex) -> Result<Statement> {
    let ast::CreateIndex {
        name,
        table_name,
        columns,
        unique,
        if_not_exists,
        nulls_distinct,
        predicate,
        // These say how an index is built, and none is.
        using: _,
        concurrently: _,
        include: _,
        with: _,
        index_options: _,
        alter_options: _,
    } = index;
    if unique && (predicate.is_some() || nulls_distinct == Some(false)) {
        return Err(Error::unsupported("a unique index with WHERE or NULLS NOT DISTINCT"));
    }
    Ok(Statement::CreateIndex(Box::new(CreateIndex {
        name: name.and_then(|name| name_parts(&name).pop()),
        table: table_name,
        columns: columns.into_iter().map(|column| column.column.expr).collect(),
        is_unique: unique,
        if_not_exists,
    })))
}

fn convert_truncate(truncate: ast::Truncate) -> Result<Statement> {
    // No table has child tables or enforced foreign keys.
    let ast::Truncate {
        mut table_names,
        partitions,
        if_exists,
        on_cluster,
        table: _,
        identity,
        cascade: _,
    } = truncate;
    let is_plain = table_names.len() == 1 && partitions.is_none() && on_cluster.is_none();
    let Some(ast::TruncateTableTarget { name, only: _, has_asterisk: _ }) =
        table_names.pop().filter(|_| is_plain)
    else {
        return Err(super::dml::unsupported_form("TRUNCATE"));
    };
    // A missing table is an error even so, which is never a wrong result.
    let _ = if_exists;
    let clause = Clause {
        rows: Rows::TargetOnly,
        condition: None,
        action: Action::Delete,
        assignments: Vec::new(),
    };
    let restarts_identity = identity == Some(ast::TruncateIdentityOption::Restart);
    let change = FilteredChange {
        clause,
        others: Vec::new(),
        selection: None,
        is_truncate: true,
        restarts_identity,
    };
    Ok(Statement::Change(Box::new(Change::new(name, ChangeKind::Filtered(change)))))
}
