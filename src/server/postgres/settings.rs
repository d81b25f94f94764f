//! The run-time parameters of PostgreSQL that drivers set and read.
//!
//! A value that the server would not honor is an error. The engine handles all other names.

use std::collections::BTreeMap;
use std::time::Duration;

use swath_engine::IsolationLevel;
use swath_engine::binding::Zone;

use super::time_zone;
use super::values::encode::Encoder;
use crate::client::Client;
use crate::error::{ClientError, Result, sqlstate};

/// The release of PostgreSQL whose catalog is emulated.
pub(super) const SERVER_VERSION: &str = concat!("15.0 (swath ", env!("CARGO_PKG_VERSION"), ")");

pub(super) const SEARCH_PATH: &str = "search_path";
pub(super) const TIME_ZONE: &str = "TimeZone";
pub(super) const READ_ONLY: &str = "transaction_read_only";
pub(super) const DEFAULT_READ_ONLY: &str = "default_transaction_read_only";
pub(super) const ISOLATION: &str = "transaction_isolation";
pub(super) const DEFAULT_ISOLATION: &str = "default_transaction_isolation";
pub(super) const IDLE_IN_TRANSACTION: &str = "idle_in_transaction_session_timeout";
const STATEMENT_TIMEOUT: &str = "statement_timeout";

/// In a search path, the schema with the name of the user.
const USER_SCHEMA: &str = "\"$user\"";

const MESSAGE_LEVELS: &[&str] = &[
    "debug5", "debug4", "debug3", "debug2", "debug1", "debug", "log", "info", "notice", "warning",
    "error",
];

/// Limit (Server): Length of the value of a PostgreSQL setting
const VALUE_BYTES_MAX: usize = 1024;

/// The parameters whose values are sent to the client whenever they change.
pub(super) const REPORTED: [&str; 13] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    DEFAULT_READ_ONLY,
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    TIME_ZONE,
];

/// Which values a parameter accepts.
#[derive(Debug, Clone, Copy)]
enum Accepts {
    /// Only its current value.
    Nothing,
    /// Any value, because it does not affect results.
    Anything,
    Boolean,
    /// The least and the greatest value.
    Integer(i8, i8),
    OneOf(&'static [&'static str]),
    /// ISO with any order of fields. No order changes a result, because an ambiguous date is an
    /// error.
    DateStyle,
    Isolation,
    /// A list of schemas that includes the default one, which the engine always searches, or has
    /// only those of the system.
    SearchPath,
    TimeZone,
    Timeout,
}

const PARAMETERS: [(&str, &str, Accepts); 35] = [
    ("application_name", "", Accepts::Anything),
    ("bytea_output", "hex", Accepts::Nothing),
    ("check_function_bodies", "on", Accepts::Boolean),
    // SQL_ASCII means that the client wants no conversion.
    ("client_encoding", "UTF8", Accepts::OneOf(&["UTF8", "UNICODE", "SQL_ASCII"])),
    ("client_min_messages", "notice", Accepts::OneOf(MESSAGE_LEVELS)),
    ("DateStyle", "ISO, MDY", Accepts::DateStyle),
    ("default_table_access_method", "heap", Accepts::Nothing),
    ("default_tablespace", "", Accepts::Nothing),
    (DEFAULT_ISOLATION, "read committed", Accepts::Isolation),
    (DEFAULT_READ_ONLY, "off", Accepts::Boolean),
    ("extra_float_digits", "1", Accepts::Integer(-15, 3)),
    (IDLE_IN_TRANSACTION, "0", Accepts::Timeout),
    ("in_hot_standby", "off", Accepts::Nothing),
    ("integer_datetimes", "on", Accepts::Nothing),
    ("IntervalStyle", "postgres", Accepts::Nothing),
    ("is_superuser", "off", Accepts::Nothing),
    ("jit", "off", Accepts::Boolean),
    ("lc_collate", "C", Accepts::Nothing),
    ("lock_timeout", "0", Accepts::Timeout),
    ("max_connections", "", Accepts::Nothing),
    ("max_identifier_length", "63", Accepts::Nothing),
    ("max_index_keys", "32", Accepts::Nothing),
    ("row_security", "on", Accepts::Boolean),
    (SEARCH_PATH, "public", Accepts::SearchPath),
    ("server_encoding", "UTF8", Accepts::Nothing),
    ("server_version", SERVER_VERSION, Accepts::Nothing),
    ("server_version_num", "150000", Accepts::Nothing),
    ("session_authorization", "", Accepts::Nothing),
    ("standard_conforming_strings", "on", Accepts::Nothing),
    (STATEMENT_TIMEOUT, "0", Accepts::Timeout),
    ("synchronize_seqscans", "on", Accepts::Boolean),
    (TIME_ZONE, "UTC", Accepts::TimeZone),
    (ISOLATION, "read committed", Accepts::Isolation),
    (READ_ONLY, "off", Accepts::Boolean),
    ("xmloption", "content", Accepts::Nothing),
];

/// The canonical name of a parameter of the server, or `None` if there is none of this name.
pub(super) fn canonical_name(name: &str) -> Option<&'static str> {
    if ["time.zone", "datafusion.execution.time_zone"].contains(&name) {
        return Some(TIME_ZONE);
    }
    PARAMETERS.iter().map(|(known, ..)| *known).find(|known| known.eq_ignore_ascii_case(name))
}

type Values = BTreeMap<&'static str, String>;

#[derive(Debug, Clone)]
pub(super) struct Settings {
    /// What RESET restores.
    defaults: Values,
    session: Values,
    /// The values of SET LOCAL, until the transaction ends.
    local: Values,
    /// The level of the engine's transaction, once that has begun.
    pub running_level: Option<IsolationLevel>,
    may_write: bool,
    timeout_max: Duration,
}

impl Settings {
    /// The settings of a new connection with these startup parameters.
    pub(super) fn new(client: &Client, startup: &BTreeMap<String, String>) -> Result<Self> {
        let limits = &client.server.limits;
        let mut defaults: Values =
            PARAMETERS.iter().map(|(name, value, _)| (*name, value.to_string())).collect();
        defaults.insert("session_authorization", client.user.clone());
        defaults.insert("max_connections", limits.connections.to_string());
        let mut settings = Settings {
            defaults,
            session: Values::new(),
            local: Values::new(),
            running_level: None,
            may_write: client.may_write,
            timeout_max: limits.statement_timeout,
        };
        let options = startup.get("options").into_iter().flat_map(|text| text.split_whitespace());
        let options = options.filter(|word| *word != "-c").map(|word| {
            let word = word.strip_prefix("-c").or(word.strip_prefix("--")).unwrap_or(word);
            word.split_once('=').unwrap_or((word, ""))
        });
        let given = startup.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let given = given.filter(|(name, _)| {
            !["user", "database", "options"].contains(name) && !name.starts_with("_pq_.")
        });
        for (name, value) in options.chain(given) {
            let name = canonical_name(name).ok_or_else(|| unknown(name))?;
            // A client that cannot connect cannot find out the limit.
            let is_capped =
                name == STATEMENT_TIMEOUT && parse_timeout(value) > Some(settings.timeout_max);
            let capped = is_capped.then(|| format!("{}ms", settings.timeout_max.as_millis()));
            let value = capped.map_or_else(|| settings.check(name, value), Ok)?;
            let values =
                if is_of_transaction(name) { &mut settings.local } else { &mut settings.session };
            values.insert(name, value);
        }
        settings.defaults.append(&mut settings.session);
        Ok(settings)
    }

    pub(super) fn get(&self, name: &str) -> &str {
        let value = self.local.get(name).or(self.session.get(name));
        match name {
            READ_ONLY | DEFAULT_READ_ONLY if !self.may_write => "on",
            READ_ONLY if value.is_none() => self.get(DEFAULT_READ_ONLY),
            ISOLATION if value.is_none() => self.get(DEFAULT_ISOLATION),
            _ => value.or(self.defaults.get(name)).map_or("", String::as_str),
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&'static str, &str)> {
        PARAMETERS.iter().map(|(name, ..)| (*name, self.get(name)))
    }

    /// Changes a parameter, or resets it if there is no value.
    pub(super) fn set(
        &mut self,
        name: &'static str,
        value: Option<&str>,
        is_local: bool,
    ) -> Result<()> {
        let value = match value {
            Some(value) => self.check(name, value)?,
            None => self.defaults.get(name).cloned().unwrap_or_default(),
        };
        if name == ISOLATION && self.running_level.is_some_and(|it| it.to_string() != value) {
            let message = "the isolation level must be set before the first query";
            return Err(ClientError::new(sqlstate::ACTIVE_TRANSACTION, message));
        }
        if is_local || is_of_transaction(name) {
            self.local.insert(name, value);
        } else {
            self.local.remove(name);
            self.session.insert(name, value);
        }
        Ok(())
    }

    pub(super) fn reset_all(&mut self) {
        self.session.clear();
        self.local.retain(|name, _| is_of_transaction(name));
    }

    pub(super) fn end_transaction(&mut self) {
        self.local.clear();
        self.running_level = None;
    }

    /// Keeps the level of a new transaction from following later changes of the default.
    pub(super) fn begin_transaction(&mut self) {
        let level = self.level(ISOLATION);
        self.local.insert(ISOLATION, level.to_string());
    }

    pub(super) fn level(&self, name: &str) -> IsolationLevel {
        IsolationLevel::named(self.get(name)).unwrap_or(IsolationLevel::ReadCommitted)
    }

    /// postgres_fdw can have any application name, but always sets up its session in this way.
    pub(super) fn is_postgres_fdw(&self) -> bool {
        self.get("application_name") == "postgres_fdw"
            || [
                (SEARCH_PATH, "pg_catalog"),
                ("IntervalStyle", "postgres"),
                ("extra_float_digits", "3"),
            ]
            .into_iter()
            .all(|(name, value)| self.session.get(name).is_some_and(|set| set == value))
    }

    pub(super) fn time_zone(&self) -> Result<Zone> {
        Ok(self.time_zone_name().parse()?)
    }

    /// The time zone as the engine names it.
    pub(super) fn time_zone_name(&self) -> String {
        time_zone::engine_name(self.get(TIME_ZONE))
    }

    /// The schemas to search, in lower case and without those of the system.
    pub(super) fn search_path(&self) -> Vec<String> {
        let user = self.get("session_authorization");
        let names = user_schemas(self.get(SEARCH_PATH));
        names
            .map(|name| if name == USER_SCHEMA { user } else { name })
            .map(str::to_lowercase)
            .collect()
    }

    pub(super) fn statement_timeout(&self) -> Option<Duration> {
        self.timeout(STATEMENT_TIMEOUT)
    }

    pub(super) fn lock_timeout(&self) -> Option<Duration> {
        self.timeout("lock_timeout")
    }

    pub(super) fn encoder(&self) -> Result<Encoder> {
        let mut encoder = Encoder::new(self.time_zone()?);
        encoder.extra_float_digits = self.get("extra_float_digits").parse().unwrap_or(1);
        Ok(encoder)
    }

    pub(super) fn timeout(&self, name: &str) -> Option<Duration> {
        parse_timeout(self.get(name)).filter(|timeout| !timeout.is_zero())
    }

    /// Whether the client wants messages of this severity.
    pub(super) fn shows(&self, severity: &str) -> bool {
        match self.get("client_min_messages").to_ascii_uppercase().as_str() {
            "ERROR" => false,
            "WARNING" => severity == "WARNING",
            _ => true,
        }
    }

    /// The normal form of a valid value.
    fn check(&self, name: &str, value: &str) -> Result<String> {
        let (_, _, accepts) =
            PARAMETERS.iter().find(|(known, ..)| *known == name).ok_or_else(|| unknown(name))?;
        let invalid = |hint: &str| {
            ClientError::new(sqlstate::INVALID_VALUE, format!("cannot set {name} to '{value}'"))
                .hint(hint)
        };
        if value.len() > VALUE_BYTES_MAX || value.contains('\0') {
            return Err(ClientError::new(
                sqlstate::INVALID_VALUE,
                format!("invalid value for {name}"),
            ));
        }
        let lower = value.to_ascii_lowercase();
        let only = || invalid(&format!("the only supported value is '{}'", self.get(name)));
        match *accepts {
            Accepts::Anything => Ok(value.to_string()),
            Accepts::Nothing if self.get(name).eq_ignore_ascii_case(value) => {
                Ok(self.get(name).to_string())
            }
            Accepts::Nothing => Err(only()),
            Accepts::Boolean => match lower.as_str() {
                "on" | "true" | "yes" | "1" => Ok("on".to_string()),
                "off" | "false" | "no" | "0" => Ok("off".to_string()),
                _ => Err(invalid("use on or off")),
            },
            Accepts::OneOf(choices) => {
                // PostgreSQL ignores punctuation in the name of an encoding, as in 'utf-8'.
                let letters = |text: &str| text.replace(|c: char| !c.is_ascii_alphanumeric(), "");
                let is_value =
                    |choice: &&&str| letters(choice).eq_ignore_ascii_case(&letters(value));
                let choice = choices.iter().find(is_value).map(ToString::to_string);
                choice.ok_or_else(|| invalid(&format!("use one of {}", choices.join(", "))))
            }
            Accepts::Integer(min, max) => match value.parse::<i8>() {
                Ok(number) if (min..=max).contains(&number) => Ok(number.to_string()),
                _ => Err(invalid(&format!("use an integer from {min} to {max}"))),
            },
            Accepts::Isolation => match IsolationLevel::named(value) {
                Some(level) => Ok(level.to_string()),
                None => Err(invalid("use 'read committed', 'repeatable read' or 'serializable'")),
            },
            Accepts::DateStyle => {
                let style =
                    lower.split(',').try_fold(self.get(name), |style, word| match word.trim() {
                        "iso" => Some(style),
                        "mdy" | "us" | "noneuro" | "noneuropean" => Some("ISO, MDY"),
                        "dmy" | "euro" | "european" => Some("ISO, DMY"),
                        "ymd" => Some("ISO, YMD"),
                        _ => None,
                    });
                style.map(String::from).ok_or_else(|| invalid("the only supported style is ISO"))
            }
            Accepts::SearchPath => {
                let names = lower.split(',').map(|name| name.trim().trim_matches(['"', '\'']));
                let names = names.map(|name| if name == "$user" { USER_SCHEMA } else { name });
                let path = names.collect::<Vec<_>>().join(", ");
                let is_valid = user_schemas(&path).next().is_none()
                    || user_schemas(&path).any(|name| name == "public");
                is_valid
                    .then_some(path)
                    .ok_or_else(|| invalid("include public: SET search_path = s, public"))
            }
            Accepts::TimeZone => time_zone::normalize(value)
                .ok_or_else(|| invalid("use a name such as 'Europe/Berlin', or 'UTC'")),
            Accepts::Timeout => match parse_timeout(&lower) {
                Some(timeout) if name == STATEMENT_TIMEOUT && timeout > self.timeout_max => {
                    Err(ClientError::new(
                        sqlstate::PERMISSION_DENIED,
                        format!(
                            "{name} cannot exceed the server's limit of {:?}",
                            self.timeout_max
                        ),
                    )
                    .hint("the limit is set with --timeout when the server starts"))
                }
                Some(_) => Ok(lower),
                None => Err(invalid("use a time such as '30s' or '5min'")),
            },
        }
    }
}

/// Whether a parameter ends with the transaction, even without SET LOCAL.
fn is_of_transaction(name: &str) -> bool {
    name == READ_ONLY || name == ISOLATION
}

pub(super) fn unknown(name: &str) -> ClientError {
    ClientError::new(sqlstate::UNDEFINED_OBJECT, format!("setting `{name}` does not exist"))
}

fn parse_timeout(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let units =
        [("", 0.001), ("ms", 0.001), ("s", 1.0), ("min", 60.0), ("h", 3600.0), ("d", 86400.0)];
    let (_, seconds) = units.into_iter().find(|(name, _)| *name == unit.trim())?;
    Duration::try_from_secs_f64(number.trim().parse::<f64>().ok()? * seconds).ok()
}

/// The schemas of a normalized search path that can hold the user's tables.
fn user_schemas(path: &str) -> impl Iterator<Item = &str> {
    path.split(", ").filter(|name| !["", "pg_catalog", "pg_temp"].contains(name))
}
