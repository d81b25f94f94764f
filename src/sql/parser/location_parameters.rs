//! Parameters that stand for a location, a BATCH name or a setting, as in `DELETE FROM $lake`.
//!
//! The grammar accepts only a name or a string there, so such a parameter is parsed as a string
//! with a reserved prefix. Its value replaces that string in the syntax tree, and is never parsed.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ObjectName, ObjectNamePart, Value, ValueWithSpan, VisitorMut,
};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use swath_common::error::{Error, Result};

use crate::ast::visit::{flow, result, walk_mut};
use crate::statement::Statement;
use crate::statement::attach::Attachment;
use crate::statement::copy::CopyValue;

/// No path contains a NUL character.
const PREFIX: &str = "\0__swath_parameter";

/// What has been seen of a statement, or within one pair of brackets.
#[derive(Default)]
struct Scope {
    /// The last token in lower case, if it can be a keyword.
    previous: String,
    /// Whether FROM belongs to a call, as in `substring(s FROM $n)`.
    is_call: bool,
    is_in_from: bool,
    /// The word before a further location of the statement: TO, USING or ON.
    preposition: Option<&'static str>,
    expects_location: bool,
}

impl Scope {
    fn advance(&mut self, token: &Token) {
        let word = match token {
            Token::Word(_) if self.previous == "." => "name".to_string(),
            Token::Word(_) | Token::Comma | Token::Period => token.to_string().to_lowercase(),
            _ => "other".to_string(),
        };
        match (self.previous.as_str(), word.as_str()) {
            ("", "from" | "with") | (_, "select" | "union") => self.is_call = false,
            ("" | "explain" | "analyze", "copy") => self.preposition = Some("to"),
            ("delete", "from") | ("merge", "into") => self.preposition = Some("using"),
            ("create" | "unique", "index") => self.preposition = Some("on"),
            _ => {}
        }
        self.expects_location = match word.as_str() {
            "from" if self.is_call || self.previous == "distinct" => false,
            word if word == "from" || self.preposition == Some(word) => {
                self.is_in_from = true;
                true
            }
            "by" | "limit" | "returning" | "select" | "set" | "values" | "where" => {
                self.is_in_from = false;
                false
            }
            "," => {
                // `SELECT a AS from, $b`
                self.is_in_from &= self.previous != "from";
                self.is_in_from
            }
            "batch" | "copy" | "into" | "join" | "optimize" | "overwrite" | "restore"
            | "summarize" | "table" | "tblproperties" | "truncate" | "update" | "vacuum" => true,
            "describe" | "history" | "partitions" => true,
            "if" => self.previous == "table",
            "not" | "exists" => self.expects_location && matches!(&*self.previous, "if" | "not"),
            _ => false,
        };
        self.previous = word;
    }
}

/// Turns the parameters that stand for locations into marked strings.
pub(super) fn mark(tokens: &mut [TokenWithSpan]) {
    let (mut scope, mut outer) = (Scope::default(), Vec::new());
    for TokenWithSpan { token, .. } in tokens {
        if let Token::Placeholder(name) = &*token
            && scope.expects_location
        {
            *token = Token::SingleQuotedString(marked(name));
        }
        match &*token {
            Token::Whitespace(_) => {}
            Token::SemiColon => scope = Scope::default(),
            Token::LParen | Token::LBracket | Token::LBrace => {
                scope.advance(token);
                let inner = Scope { is_call: true, ..Scope::default() };
                outer.push(std::mem::replace(&mut scope, inner));
            }
            Token::RParen | Token::RBracket | Token::RBrace => {
                scope = outer.pop().unwrap_or_default();
            }
            other => scope.advance(other),
        }
    }
}

/// The string that stands for a parameter, such as `$lake`.
pub(crate) fn marked(placeholder: &str) -> String {
    format!("{PREFIX}{placeholder}")
}

/// The key of the parameter that a marked string stands for.
pub fn key_of(text: &str) -> Option<&str> {
    text.strip_prefix(PREFIX)?.get(1..)
}

/// A printed statement with its parameters as they were written.
pub fn unmark(sql: &str) -> String {
    let start = format!("'{PREFIX}");
    let parts = sql.split(&start).enumerate();
    parts.map(|(idx, part)| part.replacen('\'', "", idx.min(1))).collect()
}

/// Gives the value for the key of a parameter.
type Lookup<'a> = &'a mut dyn FnMut(&str) -> Result<String>;

/// Replaces each marked string by its value.
pub fn substitute(statement: &mut Statement, lookup: Lookup<'_>) -> Result<()> {
    let mut values = Substitution(lookup);
    result(walk_mut(statement, &mut values))?;
    let options = match statement.innermost_mut() {
        Statement::CopyTo(copy) => values.replace(&mut copy.target).map(|()| &mut copy.options)?,
        Statement::CopyInto(copy) => &mut copy.options,
        Statement::Attachment(Attachment::Attach(attach)) => {
            values.replace(&mut attach.target)?;
            return attach.options.0.iter_mut().try_for_each(|(_, value)| values.replace(value));
        }
        Statement::Set(_, Some(value)) => return values.replace(value),
        Statement::Secret(secret) => {
            return secret.values_mut().try_for_each(|it| values.replace(it));
        }
        _ => return Ok(()),
    };
    options.values.iter_mut().try_for_each(|(_, value)| match value {
        CopyValue::Text(text) => values.replace(text),
        CopyValue::Number(_) | CopyValue::Omitted => Ok(()),
    })
}

struct Substitution<'a>(Lookup<'a>);

impl Substitution<'_> {
    fn replace(&mut self, text: &mut String) -> Result<()> {
        if let Some(key) = key_of(text) {
            *text = (self.0)(key)?;
        }
        Ok(())
    }
}

impl VisitorMut for Substitution<'_> {
    type Break = Error;

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<Self::Break> {
        let [ObjectNamePart::Identifier(name)] = &mut name.0[..] else {
            return ControlFlow::Continue(());
        };
        flow(self.replace(&mut name.value))
    }

    fn pre_visit_value(&mut self, literal: &mut ValueWithSpan) -> ControlFlow<Self::Break> {
        let Value::SingleQuotedString(text) = &mut literal.value else {
            return ControlFlow::Continue(());
        };
        flow(self.replace(text))
    }
}
