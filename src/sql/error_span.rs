//! Error spans: finds the position in the SQL text that an error refers to.
//!
//! The planner knows the spans of names, but it sees them after macros and views are expanded, and
//! those come from other texts. A span is therefore trusted only if the name that the error is
//! about is found there. Execution has no spans at all, so a failed cast is looked up by its target
//! type among the casts of the statement.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType as SqlType, Expr, ObjectName, Spanned,
};
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};
use swath_common::error::{Detail, Error, ErrorCode, ErrorKind, Place};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;

use super::parser::dialect::SwathDialect;
use crate::ast::inspect::text_in;
use crate::binder::identifiers::name_parts;
use crate::types::type_names::plan_element;

/// Adds its position in `text` to an error, if that can be determined. `index` is the number of the
/// failed statement in the text.
pub fn locate(error: Error, text: &str, index: Option<usize>) -> Error {
    let may_have_position =
        matches!(error.kind(), ErrorKind::Sql | ErrorKind::Data | ErrorKind::Usage);
    // A data error with a position already points at the source of its value.
    let is_found = error.kind() == ErrorKind::Data
        && error.place().is_some()
        && error.written_name().is_none();
    if !may_have_position || is_found || matches!(error.place(), Some(Place::File { .. })) {
        return error;
    }
    let error = hint_single_quotes(error, text);
    let names = names_in(&error);
    let mut tokens = Vec::new();
    // A tokenizer error has its own position.
    let _ =
        Tokenizer::new(&SwathDialect::default(), text).tokenize_with_location_into_buf(&mut tokens);
    let place_of = |found: &TokenWithSpan| Place::Sql {
        line: found.span.start.line,
        column: found.span.start.column,
    };
    if let (Some(name), Some(Place::Sql { line, column })) = (error.written_name(), error.place()) {
        let start = Location::new(*line, *column);
        let found = find_operation(name, start, &tokens).map(place_of);
        return match found {
            Some(place) => error.at(place),
            None => error.without_place(),
        };
    }
    if let Some(place) = error.place() {
        let is_valid_position = names.is_empty()
            || tokens.iter().any(|found| {
                place_of(found) == *place && names.iter().any(|name| is_named(&found.token, name))
            });
        if is_valid_position {
            return error;
        }
    }
    let has_words = |tokens: &&[TokenWithSpan]| {
        tokens.iter().any(|found| !matches!(found.token, Token::Whitespace(_)))
    };
    let mut statements = tokens.split(|found| found.token == Token::SemiColon).filter(has_words);
    let statement_tokens = index.and_then(|index| statements.nth(index)).unwrap_or(&tokens);
    for name in &names {
        let mut same = statement_tokens.iter().filter(|found| is_named(&found.token, name));
        if let (Some(found), None) = (same.next(), same.next()) {
            return error.at(place_of(found));
        }
    }
    error.without_place()
}

/// Points an error at the name of a call. Its message may name another spelling of the function.
pub(crate) fn locate_call(error: Error, function: &ObjectName) -> Error {
    match name_parts(function).pop() {
        Some(name) if error.place().is_none() && error.code() != ErrorCode::UndefinedColumn => {
            let Location { line, column } = name.span.start;
            error.with_detail(Detail::WrittenName(name.value)).at(Place::Sql { line, column })
        }
        _ => error,
    }
}

/// The name of an operation that is nearest to `start`, where it or its first operand begins or ends.
fn find_operation<'t>(
    name: &str,
    start: Location,
    tokens: &'t [TokenWithSpan],
) -> Option<&'t TokenWithSpan> {
    let first_word = name.split(' ').next()?;
    let is_name = |found: &&TokenWithSpan| {
        let is_cast = name == "CAST"
            && (found.token == Token::DoubleColon || is_named(&found.token, "TRY_CAST"));
        is_cast || is_named(&found.token, first_word) || found.token.to_string() == first_word
    };
    let (before, after) = tokens.split_at(tokens.partition_point(|found| found.span.start < start));
    // Only parentheses lie between a prefix and its operand.
    let prefix = before
        .iter()
        .rev()
        .find(|it| !matches!(it.token, Token::Whitespace(_) | Token::LParen))
        .filter(is_name);
    let is_near = |found: &&TokenWithSpan| found.token != Token::SemiColon;
    let following = after.iter().take_while(is_near).find(is_name);
    let exact = following.filter(|found| found.span.start == start);
    exact.or(prefix).or(following).or_else(|| before.iter().rev().take_while(is_near).find(is_name))
}

/// The explicit casts of a statement, among which a failed cast is looked up.
#[derive(Debug, Clone, Default)]
pub struct StatementCasts {
    text: Arc<str>,
    casts: Vec<StatementCast>,
    /// The strings that are compared with something, and so may be cast implicitly.
    compared: Vec<String>,
}

#[derive(Debug, Clone)]
struct StatementCast {
    /// The operand as SQL.
    value: String,
    to: SqlType,
    start: Location,
}

impl StatementCast {
    /// The target type, as errors name it. JSON and UUID are planned as VARCHAR.
    fn target_name(&self) -> Option<String> {
        match &self.to {
            SqlType::JSON | SqlType::JSONB => Some("JSON".to_string()),
            SqlType::Uuid => Some("UUID".to_string()),
            other => Some(sql_type_name(&plan_element(other).ok()?)),
        }
    }
}

impl StatementCasts {
    /// Adds what one node of a statement casts.
    pub(crate) fn add(&mut self, expr: &Expr) {
        if let Expr::Cast {
            kind: CastKind::Cast | CastKind::DoubleColon, expr, data_type, ..
        } = expr
        {
            let start = expr.span().start;
            self.casts.push(StatementCast {
                value: expr.to_string(),
                to: data_type.clone(),
                start,
            });
        }
        let strings = compared_operands(expr).into_iter().filter_map(text_in);
        self.compared.extend(strings.map(|text| text.trim().to_string()));
    }

    /// The same casts, whose positions refer to this SQL text.
    pub fn in_text(&self, text: &Arc<str>) -> Self {
        StatementCasts { text: Arc::clone(text), ..self.clone() }
    }

    /// Adds the position of the failed cast to an error, unless several casts may have caused it.
    pub fn locate(&self, error: Error) -> Error {
        const SHOWN_LEN_MAX: usize = 40;
        let is_invalid = |text: &String| error.has_detail(&Detail::InvalidValue(text.clone()));
        if error.kind() != ErrorKind::Data
            || error.place().is_some()
            || self.compared.iter().any(is_invalid)
        {
            return error;
        }
        let is_to = |cast: &&StatementCast| {
            cast.target_name().is_some_and(|name| error.has_detail(&Detail::CastTarget(name)))
        };
        let mut meant = self.casts.iter().filter(is_to);
        let Some(cast) = meant.next().filter(|first| meant.all(|cast| cast.value == first.value))
        else {
            return error;
        };
        let error =
            if cast.value.len() <= SHOWN_LEN_MAX { error.about(&cast.value) } else { error };
        // The span of a cast in a view refers to another text.
        let is_valid_position = cast.start.line > 0 && {
            let at = Offsets::new(&self.text).advance_to(cast.start);
            let first = words(&self.text[at..]).next();
            first.is_some_and(|first| {
                words(&cast.value).any(|word| word.eq_ignore_ascii_case(first))
            })
        };
        match is_valid_position {
            true => error.at(Place::Sql { line: cast.start.line, column: cast.start.column }),
            false => error,
        }
    }
}

fn compared_operands(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::BinaryOp { left, op, right } if *op != BinaryOperator::StringConcat => {
            vec![left, right]
        }
        Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
            vec![left, right]
        }
        Expr::Between { expr, low, high, .. } => vec![expr, low, high],
        Expr::InList { list, .. } => list.iter().collect(),
        _ => Vec::new(),
    }
}

/// The identifiers, keywords and numbers in SQL text.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_part = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.split(move |letter| !is_part(letter)).filter(|word| !word.is_empty())
}

/// Double quotes enclose an identifier in SQL, but a string in many other languages.
fn hint_single_quotes(error: Error, text: &str) -> Error {
    let is_quoted = |name: &&str| text.contains(&format!("\"{name}\""));
    let name = error.subjects().next().filter(is_quoted).map(str::to_string);
    let name = name.filter(|_| error.code() == ErrorCode::UndefinedColumn);
    match name {
        Some(name) => {
            error.hint(format!("for a string, use single quotes: {}", quote_literal(&name)))
        }
        None => error,
    }
}

/// The tokens that an error is about: what its message quotes as a `name` or a 'value', and its
/// recorded subjects.
fn names_in(error: &Error) -> Vec<&str> {
    let mut names = Vec::new();
    for quote in ['`', '\''] {
        names.extend(error.message().split(quote).skip(1).step_by(2));
    }
    names.extend(error.subjects());
    let plain = |name: &&str| !name.is_empty() && name.len() < 200;
    names.into_iter().map(|name| name.trim_matches(['`', '\'', '"'])).filter(plain).collect()
}

fn is_named(token: &Token, name: &str) -> bool {
    // `t.x` is two words, of which the last is the name.
    let last = name.rsplit('.').next().unwrap_or(name);
    match token {
        Token::Word(word) => {
            word.value.eq_ignore_ascii_case(name) || word.value.eq_ignore_ascii_case(last)
        }
        Token::SingleQuotedString(text) | Token::Number(text, _) => text == name,
        Token::Plus | Token::Minus | Token::Mul => token.to_string() == name,
        _ => false,
    }
}

/// Converts lines and columns, both counted from 1, to byte offsets. Positions must be requested in
/// ascending order.
#[derive(Debug)]
pub struct Offsets<'a> {
    text: &'a str,
    at: usize,
    line: u64,
    column: u64,
}

impl<'a> Offsets<'a> {
    /// Starts at the beginning of `text`.
    pub fn new(text: &'a str) -> Self {
        Offsets { text, at: 0, line: 1, column: 1 }
    }

    /// The offset of a position, or the length of the text if the position is past its end.
    pub fn advance_to(&mut self, wanted: Location) -> usize {
        for c in self.text[self.at..].chars() {
            if (self.line, self.column) >= (wanted.line, wanted.column) {
                break;
            }
            self.at += c.len_utf8();
            (self.line, self.column) =
                if c == '\n' { (self.line + 1, 1) } else { (self.line, self.column + 1) };
        }
        self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(message: &str, at: Option<(u64, u64)>, text: &str) -> Option<String> {
        let mut error = Error::sql(message);
        if let Some((line, column)) = at {
            error = error.at(Place::Sql { line, column });
        }
        locate(error, text, None).place().map(ToString::to_string)
    }

    #[test]
    fn the_position_is_that_of_the_name() {
        let at = |text: &str| Some(text.to_string());
        let text = "SELECT a,\n  nme FROM t WHERE nme > 1";
        // The planner's position is correct.
        assert_eq!(place("column `nme` does not exist", Some((2, 20)), text), at("statement:2:20"));
        // The position comes from another text, and the name appears twice in this one.
        assert_eq!(place("column `nme` does not exist", Some((1, 8)), text), None);
        assert_eq!(
            place("column `nme` does not exist", Some((1, 8)), "SELECT nme"),
            at("statement:1:8")
        );
        assert_eq!(place("table `t` does not exist", None, text), at("statement:2:12"));
        assert_eq!(place("nothing matches 'a/b'", None, "FROM 'a/b'"), at("statement:1:6"));
        assert_eq!(place("something else", None, text), None);
    }

    #[test]
    fn keywords_locate_an_unsupported_feature() {
        let error = locate(Error::unsupported("PREWHERE"), "SELECT a FROM t prewhere a", None);
        assert_eq!(error.place(), Some(&Place::Sql { line: 1, column: 17 }));
    }
}
