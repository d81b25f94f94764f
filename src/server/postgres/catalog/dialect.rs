//! PostgreSQL's dialect with a limit on backtracking, and with queries that start with FROM.
//!
//! sqlparser tries some constructs twice, so nested ones that fail take exponential time.

use std::any::TypeId;
use std::cell::Cell;

use datafusion::sql::sqlparser::ast::Expr;
use datafusion::sql::sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};

/// The most operands that the parser may try to read in one text.
const ATTEMPTS_MAX: u32 = 50_000;

#[derive(Debug, Default)]
pub(super) struct BoundedDialect {
    attempts: Cell<u32>,
}

macro_rules! forward {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        fn $name(&self, $($argument: $type),*) -> $result {
            PostgreSqlDialect {}.$name($($argument),*)
        }
    )*};
}

impl Dialect for BoundedDialect {
    fn dialect(&self) -> TypeId {
        TypeId::of::<PostgreSqlDialect>()
    }

    fn parse_prefix(&self, _: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        self.attempts.set(self.attempts.get().saturating_add(1));
        (self.attempts.get() > ATTEMPTS_MAX).then_some(Err(ParserError::RecursionLimitExceeded))
    }

    fn supports_from_first_select(&self) -> bool {
        true
    }

    forward! {
        get_next_precedence(parser: &Parser<'_>) -> Option<Result<u8, ParserError>>;
        is_custom_operator_part(character: char) -> bool;
        is_delimited_identifier_start(character: char) -> bool;
        is_identifier_part(character: char) -> bool;
        is_identifier_start(character: char) -> bool;
        is_reserved_for_identifier(keyword: Keyword) -> bool;
        prec_value(precedence: Precedence) -> u8;
        supports_array_typedef_with_brackets() -> bool;
        supports_bitwise_shift_operators() -> bool;
        supports_comma_separated_trim() -> bool;
        supports_filter_during_aggregation() -> bool;
        supports_group_by_expr() -> bool;
        supports_nested_comments() -> bool;
        supports_notnull_operator() -> bool;
        supports_string_escape_constant() -> bool;
    }
}
