//! The values of parameters and variables that stand for locations and BATCH names.

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::build;
use swath_sql::ast::inspect::text_in;
use swath_sql::params::{self, Param, Params};
use swath_sql::parser::location_parameters::substitute;
use swath_sql::statement::Statement as SqlStatement;

use super::resolve::Resolver;

impl Resolver<'_> {
    /// Replaces them by strings, so that statement handlers see only quoted locations.
    pub(crate) fn bind_locations(
        &self,
        statement: &mut SqlStatement,
        params: &Params,
    ) -> Result<()> {
        if matches!(statement, SqlStatement::Prepared(_)) {
            return Ok(());
        }
        // A catalog stores the text of a definition, which would not have the value.
        let is_definition = statement.is_definition();
        substitute(statement, &mut |key| match is_definition {
            true => Err(Error::unsupported(format!("${key} as a location in a view or a macro"))
                .hint("write the location in single quotes")),
            false => self.location_value(key, params),
        })
    }

    fn location_value(&self, key: &str, params: &Params) -> Result<String> {
        let (zone, variable) = (self.catalog.time_zone(), |name: &str| self.catalog.variable(name));
        let mut value = match params.get(key) {
            Some(Param::Input { text, type_name: None }) => build::text(text),
            _ => params::value_of(&format!("${key}"), key, params, &zone, &variable)?,
        };
        if text_in(&value).is_none() {
            let string = build::varchar(value);
            value = self.evaluate_constant(&string, &self.catalog.context().state())?;
        }
        // An unset shell variable must not select the working directory.
        text_in(&value).filter(|text| !text.is_empty()).map(str::to_string).ok_or_else(|| {
            Error::sql(format!("parameter ${key} must not be NULL or empty here"))
                .with_code(ErrorCode::InvalidParameterValue)
        })
    }
}
