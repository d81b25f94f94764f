//! The start of CREATE, and the statements for macros, types and sequences.

use datafusion::sql::sqlparser::ast::{DataType, MacroDefinition, ObjectName};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Error;

use super::create_table::parse_create_table;
use super::create_view::{VIEW_STARTS, parse_create_view};
use super::query::parse_query;
use super::types::parse_type;
use super::{Checked, position, refuse};
use crate::ast::build;
use crate::binder::identifiers::written_name;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword, skip_to_closing};
use crate::parser::names::is_keyword;
use crate::statement::create::{
    CreateMacro, CreateSequence, CreateType, IfExists, MacroForm, MacroParameter, SequenceOptions,
};
use crate::statement::table_names::without_main;
use crate::statement::{Dependents, DropObjects, ObjectKind, Statement};
use crate::types::type_names::plan_enum;

/// The words between CREATE and the kind of object.
#[derive(Clone, Copy)]
pub(super) struct Modifiers {
    or_replace: bool,
    pub(super) is_temporary: bool,
}

impl Modifiers {
    pub(super) fn if_exists(self, if_not_exists: bool) -> IfExists {
        IfExists::new(self.or_replace, if_not_exists)
    }
}

/// Parses a CREATE, or consumes nothing if it is one that sqlparser parses.
pub(super) fn parse_create(parser: &mut Parser<'_>) -> Checked<Option<Statement>> {
    use Keyword::{
        ALTER, GLOBAL, LOCAL, OR, REPLACE, SEQUENCE, TABLE, TEMP, TEMPORARY, TRANSIENT, TYPE, VIEW,
    };
    let Some(kind) = peek_kind(parser) else { return Ok(None) };
    parser.advance_token();
    let or_replace = parser.parse_keywords(&[OR, REPLACE]);
    // With it, a name that is taken is still an error.
    let _ = parser.parse_keywords(&[OR, ALTER]);
    let start = position(parser);
    let is_transient = parser.parse_keyword(TRANSIENT);
    let has_scope = parser.parse_one_of_keywords(&[GLOBAL, LOCAL]).is_some();
    let is_temporary = parser.parse_one_of_keywords(&[TEMP, TEMPORARY]).is_some();
    if (has_scope || is_transient) && kind == TABLE {
        return refuse(
            Error::unsupported("a GLOBAL, LOCAL or TRANSIENT table").hint("remove the word"),
            start,
        );
    }
    if is_temporary && kind == TYPE {
        return refuse(Error::unsupported("a temporary type").hint("remove TEMPORARY"), start);
    }
    let modifiers = Modifiers { or_replace, is_temporary };
    if kind == VIEW {
        return Ok(Some(parse_create_view(parser, modifiers)?));
    }
    parser.expect_keyword_is(kind)?;
    Ok(Some(match kind {
        SEQUENCE => parse_sequence(parser, modifiers)?,
        TABLE => parse_create_table(parser, modifiers)?,
        TYPE => parse_named_type(parser, modifiers)?,
        _ => parse_macro(parser, modifiers)?,
    }))
}

/// The kind of object that a CREATE is for, if this grammar has it.
fn peek_kind(parser: &Parser<'_>) -> Option<Keyword> {
    use Keyword::{
        ALTER, FUNCTION, GLOBAL, LOCAL, MACRO, OR, REPLACE, SEQUENCE, TABLE, TEMP, TEMPORARY,
        TRANSIENT, TYPE, VIEW,
    };
    let is_modifier = |it: &&Token| {
        is_any_keyword(it, &[ALTER, GLOBAL, LOCAL, OR, REPLACE, TEMP, TEMPORARY, TRANSIENT])
    };
    let mut rest = parser.remaining().skip(1).skip_while(is_modifier);
    let Token::Word(word) = rest.next()? else { return None };
    match word.keyword {
        MACRO | SEQUENCE | TABLE | TYPE => Some(word.keyword),
        FUNCTION => is_macro(rest).then_some(FUNCTION),
        other => VIEW_STARTS.contains(&other).then_some(VIEW),
    }
}

/// Whether the tokens after FUNCTION are `name(parameters) AS body`, and the body is not a string.
fn is_macro<'t>(mut tokens: impl Iterator<Item = &'t Token>) -> bool {
    tokens.any(|token| matches!(token, Token::LParen | Token::SemiColon))
        && skip_to_closing(&mut tokens)
        && tokens.next().is_some_and(|word| is_keyword(word, Keyword::AS))
        && !matches!(
            tokens.next(),
            Some(Token::SingleQuotedString(_) | Token::DollarQuotedString(_))
        )
}

/// `[IF NOT EXISTS] name form, ...`
fn parse_macro(parser: &mut Parser<'_>, modifiers: Modifiers) -> Checked<Statement> {
    let if_not_exists = parser.parse_keywords(&[Keyword::IF, Keyword::NOT, Keyword::EXISTS]);
    let name = without_main(parser.parse_object_name(false)?);
    let mut forms: Vec<MacroForm> = Vec::new();
    for (start, form) in
        parser.parse_comma_separated(|it| Ok((position(it), parse_macro_form(it)?)))?
    {
        if forms.iter().any(|other| other.parameters.len() == form.parameters.len()) {
            let error =
                Error::unsupported("overloads of a macro with the same number of parameters")
                    .hint("give them different names, or choose with CASE typeof(x) in one body");
            return refuse(error, start);
        }
        forms.push(form);
    }
    let (if_exists, is_temporary) = (modifiers.if_exists(if_not_exists), modifiers.is_temporary);
    Ok(Statement::CreateMacro(Box::new(CreateMacro { name, if_exists, is_temporary, forms })))
}

/// A statement for each overload in the text of a CREATE MACRO.
pub fn split_overloads(text: &str) -> Result<Vec<String>, Error> {
    crate::parser::parse_with(text, |parser| {
        while !matches!(parser.ahead(0), Token::LParen | Token::EOF) {
            parser.advance_token();
        }
        let head = parser.text_since(0);
        parser.parse_comma_separated(|parser| {
            let start = parser.index();
            parse_macro_form(parser).map(|_| format!("{head}{}", parser.text_since(start)))
        })
    })
}

/// `([parameter [type] [:= default], ...]) AS {expression | TABLE query}`
fn parse_macro_form(parser: &mut Parser<'_>) -> Parse<MacroForm> {
    let parameter = |parser: &mut Parser<'_>| {
        let name = parser.parse_identifier()?;
        let data_type =
            matches!(parser.ahead(0), Token::Word(_)).then(|| parse_type(parser)).transpose()?;
        let has_default =
            parser.consume_token(&Token::Assignment) || parser.consume_token(&Token::RArrow);
        let default = has_default.then(|| parser.parse_expr()).transpose()?;
        Ok(MacroParameter { name, data_type, default })
    };
    let parameters =
        parser.in_parens(|parser| parser.parse_comma_separated0(parameter, Token::RParen))?;
    parser.expect_keyword_is(Keyword::AS)?;
    let body = match parser.parse_keyword(Keyword::TABLE) {
        true => MacroDefinition::Table(parse_query(parser)?),
        false => MacroDefinition::Expr(parser.parse_expr()?),
    };
    Ok(MacroForm { parameters, body, return_type: None, is_strict: false })
}

/// `[IF NOT EXISTS] name AS {type | ENUM (query)}`
fn parse_named_type(parser: &mut Parser<'_>, modifiers: Modifiers) -> Checked<Statement> {
    use Keyword::{AS, ENUM, EXISTS, FROM, IF, NOT, SELECT, VALUES, WITH};
    let if_exists = modifiers.if_exists(parser.parse_keywords(&[IF, NOT, EXISTS]));
    let name = parse_type_name(parser)?;
    parser.expect_keyword_is(AS)?;
    let has_query = is_any_keyword(parser.ahead(2), &[FROM, SELECT, VALUES, WITH])
        || *parser.ahead(2) == Token::LParen;
    let (data_type, labels) = if has_query && parser.parse_keyword(ENUM) {
        let rows = build::derived(*parser.in_parens(parse_query)?, None);
        let strings =
            build::cast(build::call("columns", [build::text(".*")]), DataType::Varchar(None));
        (DataType::Unspecified, Some(Box::new(build::select_columns([strings], rows))))
    } else {
        (parse_type(parser)?, None)
    };
    if let DataType::Enum(members, _) = &data_type {
        plan_enum(members)?;
    }
    Ok(Statement::CreateType(Box::new(CreateType { name, if_exists, data_type, labels })))
}

/// The name in lower case.
fn parse_type_name(parser: &mut Parser<'_>) -> Parse<String> {
    let first = parser.peek_token();
    match parser.parse_data_type()? {
        DataType::Custom(name, arguments) if name.0.len() == 1 && arguments.is_empty() => {
            Ok(written_name(&name).to_lowercase())
        }
        _ => parser.expected("an unqualified name that no built-in type has", first),
    }
}

/// `[IF NOT EXISTS] name option...`
fn parse_sequence(parser: &mut Parser<'_>, modifiers: Modifiers) -> Parse<Statement> {
    use Keyword::{EXISTS, IF, NOT};
    let if_exists = modifiers.if_exists(parser.parse_keywords(&[IF, NOT, EXISTS]));
    let (name, options) = (parser.parse_object_name(false)?, parse_sequence_options(parser)?);
    let sequence =
        CreateSequence { name, if_exists, is_temporary: modifiers.is_temporary, options };
    Ok(Statement::CreateSequence(Box::new(sequence)))
}

/// The options of a sequence, in any order.
pub(super) fn parse_sequence_options(parser: &mut Parser<'_>) -> Parse<SequenceOptions> {
    use Keyword::{BY, CACHE, CYCLE, INCREMENT, MAXVALUE, MINVALUE, NO, START, WITH};
    let mut options = SequenceOptions::default();
    let words = [INCREMENT, START, MINVALUE, MAXVALUE, CACHE, CYCLE, NO];
    while let Some(word) = parser.parse_one_of_keywords(&words) {
        let _ = word == INCREMENT && parser.parse_keyword(BY)
            || word == START && parser.parse_keyword(WITH);
        let mut number = || parser.parse_number().map(|number| Some(number.to_string()));
        match word {
            INCREMENT => options.increment = number()?,
            START => options.start = number()?,
            MINVALUE => options.min = number()?,
            MAXVALUE => options.max = number()?,
            // Values are never allocated in advance.
            CACHE => drop(number()?),
            CYCLE => options.cycles = true,
            _ => match parser.expect_one_of_keywords(&[MINVALUE, MAXVALUE, CYCLE])? {
                MINVALUE => options.min = None,
                MAXVALUE => options.max = None,
                _ => options.cycles = false,
            },
        }
    }
    Ok(options)
}

/// `DROP {MACRO [TABLE] | TYPE} [IF EXISTS] name, ... [CASCADE | RESTRICT]`, if that follows.
pub(super) fn parse_drop(parser: &mut Parser<'_>) -> Parse<Option<Statement>> {
    use Keyword::{CASCADE, DROP, EXISTS, IF, MACRO, RESTRICT, TABLE, TYPE};
    let is_type = parser.parse_keywords(&[DROP, TYPE]);
    if !is_type && !parser.parse_keywords(&[DROP, MACRO]) {
        return Ok(None);
    }
    let _ = !is_type && parser.parse_keyword(TABLE);
    let if_exists = parser.parse_keywords(&[IF, EXISTS]);
    let names = parser.parse_comma_separated(|parser| {
        if is_type {
            return parse_type_name(parser).map(|name| build::name(name).into());
        }
        let name = parser.parse_object_name(false)?;
        // All overloads are dropped, whatever parameters are listed.
        parser.parse_parenthesized_column_list(IsOptional::Optional, true).map(|_| name)
    })?;
    // Nothing depends on either: a macro is expanded where it is used, and a table holds its types.
    let _ = parser.parse_one_of_keywords(&[CASCADE, RESTRICT]);
    Ok(Some(match is_type {
        true => Statement::Drop(DropObjects {
            kind: ObjectKind::Type,
            names,
            if_exists,
            dependents: Dependents::Unstated,
        }),
        false => drop_macros(names, if_exists),
    }))
}

pub(super) fn drop_macros(names: Vec<ObjectName>, if_exists: bool) -> Statement {
    let names = names.into_iter().map(without_main).collect();
    let (kind, dependents) = (ObjectKind::Macro, Dependents::Unstated);
    Statement::Drop(DropObjects { kind, names, if_exists, dependents })
}
