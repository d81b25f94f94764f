//! A statement that the engine runs, with its parameters in the order of the protocol.
//!
//! A name that is a variable of the session is not a parameter.

use std::sync::OnceLock;

use arrow::datatypes::{FieldRef, Schema};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::Token;
use pgwire::api::Type;
use swath_engine::binding::postgres::{adapt_expressions, adapt_type_names, name_columns};
use swath_engine::{Session, Statement};

use super::catalog::CatalogQuery;
use super::command::Command;
use super::tokens::Tokens;
use super::values::types::{Column, JSON, VARIANT, vector_for};
use crate::error::{ClientError, Result, sqlstate};

/// The protocol counts parameters in 16 bits.
const PARAMETERS_MAX: usize = u16::MAX as usize;

/// Limit (Server): Statements in one query string
const STATEMENTS_MAX: usize = 10_000;

/// The text of one message from the client.
pub(super) struct Script<'a> {
    pub session: &'a Session,
    pub text: &'a str,
    pub is_from_fdw: bool,
}

#[derive(Debug)]
pub(super) struct Query {
    pub statement: Statement,
    /// Set if it runs in the session of `pg_catalog`.
    pub catalog: Option<CatalogQuery>,
    /// The translation for a database without keys, and why `statement` cannot run, if it cannot.
    pub keyless: Option<(Statement, OnceLock<Option<ClientError>>)>,
    pub sql: String,
    /// The number of characters before it in the client's text.
    offset: Option<usize>,
    /// The keys of `$1`, `$2` and so on, followed by named parameters in order of appearance.
    pub parameter_keys: Vec<String>,
    /// Sent once it has started.
    pub notices: Vec<&'static str>,
    /// PostgreSQL's names of its first columns.
    postgres_names: Vec<String>,
}

impl<'a> Script<'a> {
    /// Parses all statements, and returns each with its text.
    pub(super) fn parse(&self) -> Result<Vec<(&'a str, Command)>> {
        let located = |error| ClientError::from(error).within(self.text, Some(0));
        let statements = self.session.split(self.text).map_err(located)?;
        if statements.len() > STATEMENTS_MAX {
            let message = format!("a query string can have at most {STATEMENTS_MAX} statements");
            return Err(ClientError::new(sqlstate::LIMIT_EXCEEDED, message)
                .hint("send them in several parts"));
        }
        statements.into_iter().map(|sql| Ok((sql, Command::parse(self, sql)?))).collect()
    }

    /// The number of characters before a slice of the text, or `None` for any other string.
    pub(super) fn offset_of(&self, part: &str) -> Option<usize> {
        /// Counting for each statement of a longer script would take quadratic time.
        const COUNTED_BYTES_MAX: usize = 64 << 10;
        let start = part.as_ptr().addr().checked_sub(self.text.as_ptr().addr())?;
        let before = self.text.get(..start).filter(|_| start <= COUNTED_BYTES_MAX)?;
        Some(before.chars().count())
    }

    /// Parses a text that holds one statement for the engine.
    pub(super) fn query(&self, text: &str) -> Result<Query> {
        let catalog = CatalogQuery::recognize(text, self.session);
        let offset = self.offset_of(text).filter(|_| catalog.is_none());
        let sql = catalog.as_ref().map_or(text, |catalog| &catalog.sql);
        let keyless = catalog.as_ref().and_then(|catalog| catalog.keyless_sql.as_ref());
        let keyless = keyless.and_then(|sql| self.session.parse(sql).ok()?.pop());
        let failure = OnceLock::new();
        let parsed = self.session.parse(sql).or_else(|error| {
            failure.get_or_init(|| Some(ClientError::from(error.clone())));
            keyless.clone().map(|statement| vec![statement]).ok_or(error)
        });
        let keyless = keyless.map(|statement| (statement, failure));
        let parsed = parsed.map_err(|error| ClientError::from(error).within(sql, offset))?;
        let Ok([mut statement]) = <[Statement; 1]>::try_from(parsed) else {
            return Err(ClientError::new(sqlstate::SYNTAX_ERROR, "expected one statement"));
        };
        let (numbers, mut names): (Vec<_>, Vec<_>) =
            statement.parameters().into_iter().partition(|key| key.parse::<usize>().is_ok());
        names.retain(|name| !self.session.has_variable(name));
        let numbers = numbers.iter().filter_map(|key| key.parse().ok());
        let count = numbers.chain(catalog.iter().map(|catalog| catalog.parameter_count)).max();
        if count.unwrap_or(0).saturating_add(names.len()) > PARAMETERS_MAX {
            let message = format!("a statement can have at most {PARAMETERS_MAX} parameters");
            return Err(ClientError::new(sqlstate::LIMIT_EXCEEDED, message));
        }
        // Each number takes memory, whether or not the text uses it.
        if count > Some(text.len()) {
            return Err(ClientError::new(
                sqlstate::SYNTAX_ERROR,
                "the parameters are not numbered consecutively",
            )
            .hint("use $1, $2 and so on"));
        }
        let keys = (1..=count.unwrap_or(0)).map(|number| number.to_string()).chain(names);
        let parameter_keys = keys.collect();
        let postgres_names = name_columns(&mut statement);
        if self.is_from_fdw && catalog.is_none() {
            adapt_expressions(&mut statement)?;
        }
        let notices = adapt_type_names(&mut statement);
        Ok(Query {
            statement,
            catalog,
            keyless,
            sql: text.to_string(),
            offset,
            parameter_keys,
            notices,
            postgres_names,
        })
    }
}

impl Query {
    pub(super) fn locate(&self, error: ClientError) -> ClientError {
        error.within(&self.sql, self.offset)
    }

    /// The columns of its result as the client sees them. Only JSON among `logical_types` counts.
    pub(super) fn columns(&self, schema: &Schema, logical_types: &[Option<String>]) -> Vec<Column> {
        let column = |(idx, field): (usize, &FieldRef)| {
            let is_catalog =
                self.catalog.as_ref().is_some_and(|it| it.may_have_system_type(field.data_type()));
            let mut column = Column::new(field, is_catalog);
            if matches!(logical_types.get(idx).and_then(Option::as_deref), Some(JSON | VARIANT)) {
                column.wire_type = Type::JSON;
            }
            if self.catalog.as_ref().is_some_and(|it| it.may_be_vector(&column.name))
                && let Some(vector) = vector_for(&column.wire_type)
            {
                column.wire_type = vector;
            }
            // The engine numbers a repeated name, and PostgreSQL does not.
            if let Some(name) = self.postgres_names.get(idx)
                && let Some((stem, number)) = field.name().rsplit_once('_')
                && stem == name.as_str()
                && number.parse::<usize>().is_ok()
            {
                column.name.truncate(column.name.len() - number.len() - 1);
            }
            // The precision of a decimal can depend on the values of parameters.
            if self.parameter_keys.is_empty() { column } else { Column { modifier: -1, ..column } }
        };
        schema.fields().iter().enumerate().map(column).collect()
    }

    /// The command tag of a statement that returns no rows. `count` is the number that it wrote.
    pub(super) fn tag(&self, count: Option<u64>) -> String {
        const VERBS: [&str; 5] = ["INSERT", "UPDATE", "DELETE", "MERGE", "COPY"];
        const OBJECTS: [&str; 6] = ["TABLE", "VIEW", "INDEX", "SEQUENCE", "MACRO", "FUNCTION"];
        let words = self.sql.split(|c: char| !c.is_ascii_alphabetic());
        let mut words = words.filter(|word| !word.is_empty()).map(str::to_ascii_uppercase);
        let mut verb = words.next().unwrap_or_default();
        if verb == "WITH" {
            verb = self.main_verb().unwrap_or(verb);
        }
        match (verb.as_str(), count) {
            ("CREATE" | "DROP" | "ALTER", _) => {
                let object = words.take(6).find(|word| OBJECTS.contains(&word.as_str()));
                format!("{verb} {}", object.unwrap_or_default()).trim_end().to_string()
            }
            ("TRUNCATE", _) => "TRUNCATE TABLE".to_string(),
            ("REFRESH", _) => "REFRESH MATERIALIZED VIEW".to_string(),
            ("INSERT", Some(count)) => format!("INSERT 0 {count}"),
            (verb, Some(count)) if VERBS.contains(&verb) => format!("{verb} {count}"),
            // Drivers read a count only after the verbs that they know.
            (_, Some(count)) => format!("SELECT {count}"),
            (_, None) => verb,
        }
    }

    /// The verb after the common table expressions.
    fn main_verb(&self) -> Option<String> {
        let verbs = [Keyword::INSERT, Keyword::UPDATE, Keyword::DELETE, Keyword::MERGE];
        let mut tokens = Tokens::new(&self.sql).ok()?;
        tokens.until(|token| matches!(token, Token::Word(word) if verbs.contains(&word.keyword)));
        Some(tokens.name().ok()?.to_ascii_uppercase())
    }
}
