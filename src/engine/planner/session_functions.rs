//! `current_setting`, `current_schema`, `current_database`, `getenv`, and `getvariable` of a
//! variable that was not set when macros were expanded.
//!
//! Their calls become constants after views are inlined. So a view follows the session that reads
//! it, and caches and clusters see only values.

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::environment;
use swath_sql::ast::inspect::{args_of_call, is_literal, text_in, unparenthesized};
use swath_sql::ast::{Expr, build};
use swath_sql::statement::setting::StandardSetting;

use super::definitions::standard_setting;
use super::resolve::Resolver;
use crate::catalog::names::DATABASE;
use crate::catalog::seeded_random::SETSEED;

impl Resolver<'_> {
    pub(super) fn bind_session_function(&self, expr: &mut Expr) -> Result<()> {
        let call = &*expr;
        let args_of = |name: &str| args_of_call(call, name);
        let value = if let Some(args) = args_of("current_setting") {
            self.setting_value(only_name(&args, "current_setting", "TimeZone")?)?
        } else if let Some(args) = args_of("getenv") {
            self.environment_value(only_name(&args, "getenv", "HOME")?)?
        } else if args_of(SETSEED).is_some() {
            self.catalog.bind_setseed();
            return Ok(());
        } else if args_of("current_schema").is_some_and(|args| args.is_empty()) {
            build::varchar(build::text(self.catalog.current_schema()))
        } else if args_of("current_database").is_some_and(|args| args.is_empty()) {
            build::varchar(build::text(DATABASE))
        } else if let Some([name]) = args_of("getvariable").as_deref()
            && is_literal(name)
        {
            text_in(name).and_then(|name| self.catalog.variable(name)).unwrap_or_else(build::null)
        } else {
            let is_read_only =
                self.runtime.is_read_only() || self.runtime.check_catalog_access().is_err();
            return self.catalog.bind_sequence_call(expr, is_read_only);
        };
        *expr = value;
        Ok(())
    }

    /// A variable that is not set is an empty string, as in DuckDB.
    fn environment_value(&self, name: &str) -> Result<Expr> {
        let refused = |hint: &str| {
            let error = Error::sql("`getenv` is not allowed in this session");
            Err(error.with_code(ErrorCode::InsufficientPrivilege).hint(hint))
        };
        if self.catalog.sandbox().is_confined() || self.runtime.options().is_restricted {
            return refused(
                "a sandbox and a server hide the environment; pass a parameter instead",
            );
        }
        if !self.runtime.engine().options.reads_environment {
            return refused("in a Rust program, call EngineBuilder::credentials_from_env");
        }
        Ok(build::text(environment::variable(name).unwrap_or_default()))
    }

    fn setting_value(&self, name: &str) -> Result<Expr> {
        if let Some(setting) = StandardSetting::named(name) {
            let cast = match setting {
                StandardSetting::PreserveInsertionOrder => build::cast_to_boolean,
                StandardSetting::Threads => build::cast_to_bigint,
                _ => build::varchar,
            };
            return Ok(cast(build::text(standard_setting(self.catalog, self.runtime, setting))));
        }
        let (context, key) = (self.catalog.context(), name.to_lowercase());
        let mut entries = context.copied_config().options().entries();
        entries.extend(context.runtime_env().config_entries());
        let entry = entries
            .into_iter()
            .find(|it| it.key == key || it.key.strip_prefix("swath.") == Some(key.as_str()));
        let entry = entry.ok_or_else(|| {
            Error::sql(format!("setting `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedObject)
                .hint("SHOW ALL lists the settings")
        })?;
        Ok(build::varchar(entry.value.map_or_else(build::null, build::text)))
    }
}

/// The argument of a function that takes one constant string.
fn only_name<'a>(args: &[&'a Expr], function: &str, example: &str) -> Result<&'a str> {
    let name = match args {
        [name] => text_in(unparenthesized(name)),
        _ => None,
    };
    name.ok_or_else(|| {
        Error::sql(format!("`{function}` requires one constant string"))
            .hint(format!("for example: {function}('{example}')"))
    })
}
