//! The settings that have standard names, such as `threads`, and the statements that change them.

use datafusion::sql::sqlparser::ast::{ContextModifier, Expr, ObjectName, Set};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Result;

use super::Statement;
use crate::binder::identifiers::written_name;
use crate::binder::references::parameter_key;
use crate::parser::location_parameters::marked;
use crate::parser::parse_with;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StandardSetting {
    DefaultTransactionIsolation,
    FileSearchPath,
    MemoryLimit,
    PreserveInsertionOrder,
    Schema,
    SearchPath,
    TempDirectory,
    Threads,
    TimeZone,
    TransactionIsolation,
}

impl StandardSetting {
    pub const ALL: [(&'static str, Self); 9] = [
        ("default_transaction_isolation", Self::DefaultTransactionIsolation),
        ("file_search_path", Self::FileSearchPath),
        ("memory_limit", Self::MemoryLimit),
        ("preserve_insertion_order", Self::PreserveInsertionOrder),
        ("search_path", Self::SearchPath),
        ("temp_directory", Self::TempDirectory),
        ("threads", Self::Threads),
        ("TimeZone", Self::TimeZone),
        ("transaction_isolation", Self::TransactionIsolation),
    ];

    pub fn named(name: &str) -> Option<Self> {
        Some(match name.to_lowercase().as_str() {
            "default_transaction_isolation" => Self::DefaultTransactionIsolation,
            "file_search_path" => Self::FileSearchPath,
            "memory_limit" | "max_memory" => Self::MemoryLimit,
            "preserve_insertion_order" => Self::PreserveInsertionOrder,
            "schema" => Self::Schema,
            "search_path" => Self::SearchPath,
            "temp_directory" => Self::TempDirectory,
            "threads" | "worker_threads" => Self::Threads,
            "timezone" | "time.zone" => Self::TimeZone,
            "transaction_isolation" => Self::TransactionIsolation,
            _ => return None,
        })
    }

    /// The statement for a SET of a standard setting. DataFusion runs the others.
    pub(crate) fn from_set(set: &Set) -> Option<Statement> {
        let (setting, values) = match set {
            Set::SetTimeZone { local: false, value } => {
                (Self::TimeZone, std::slice::from_ref(value))
            }
            Set::SingleAssignment {
                scope: None | Some(ContextModifier::Session),
                hivevar: false,
                variable,
                values,
            } => (Self::named(&written_name(variable))?, &values[..]),
            _ => return None,
        };
        let is_word = |wanted: &str| {
            matches!(values, [Expr::Identifier(word)]
                if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted))
        };
        if is_word("default") || setting == Self::TimeZone && is_word("local") {
            return Some(Statement::Set(setting, None));
        }
        if setting == Self::TimeZone && matches!(set, Set::SingleAssignment { scope: None, .. }) {
            // DataFusion knows this form, in which the value may be a parameter or a variable.
            return None;
        }
        let strings = values.iter().map(|value| match value {
            Expr::Identifier(word) if !matches!(setting, Self::Schema | Self::SearchPath) => {
                word.value.clone()
            }
            _ if let Some(key) = parameter_key(value) => marked(&format!("${key}")),
            Expr::Value(literal) => {
                literal.value.clone().into_string().unwrap_or_else(|| value.to_string())
            }
            other => other.to_string(),
        });
        Some(Statement::Set(setting, Some(strings.collect::<Vec<_>>().join(","))))
    }
}

/// The names of the schemas in a value of `search_path`.
pub fn parse_schema_names(text: &str) -> Result<Vec<ObjectName>> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    parse_with(text, |parser| {
        let names = parser.parse_comma_separated(|parser| parser.parse_object_name(false))?;
        parser.expect_token(&Token::EOF).map(|_| names)
    })
}
