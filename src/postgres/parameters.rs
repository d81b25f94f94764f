//! Connection parameters. Those of the connection string come first, then those of a secret, and
//! then libpq's environment variables.
//!
//! Invariant: a parameter that demands something of a connection is honored or refused.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use swath_common::error::{Error, ErrorCode, Result};

use super::connection_string;

/// Each parameter with its environment variable, without the prefix `PG` and in lower case.
pub const VARIABLES: [(&str, &str); 32] = [
    ("application_name", "appname"),
    ("channel_binding", "channelbinding"),
    ("connect_timeout", "connect_timeout"),
    ("datestyle", "datestyle"),
    ("dbname", "database"),
    ("gssencmode", "gssencmode"),
    ("host", "host"),
    ("hostaddr", "hostaddr"),
    ("load_balance_hosts", "loadbalancehosts"),
    ("min_protocol_version", "minprotocolversion"),
    ("options", "options"),
    ("passfile", "passfile"),
    ("password", "password"),
    ("port", "port"),
    ("require_auth", "requireauth"),
    ("requirepeer", "requirepeer"),
    ("requiressl", "requiressl"),
    ("service", "service"),
    ("ssl_max_protocol_version", "sslmaxprotocolversion"),
    ("ssl_min_protocol_version", "sslminprotocolversion"),
    ("sslcert", "sslcert"),
    ("sslcertmode", "sslcertmode"),
    ("sslcrl", "sslcrl"),
    ("sslcrldir", "sslcrldir"),
    ("sslkey", "sslkey"),
    ("sslmode", "sslmode"),
    ("sslnegotiation", "sslnegotiation"),
    ("sslrootcert", "sslrootcert"),
    ("sslsni", "sslsni"),
    ("target_session_attrs", "targetsessionattrs"),
    ("timezone", "tz"),
    ("user", "user"),
];
/// The parameters that have no variable.
const OTHER_NAMES: [&str; 6] = [
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "tcp_user_timeout",
];
/// They demand nothing: text is always UTF-8, and the others permit or tune what is never used.
const IGNORED: [&str; 7] = [
    "client_encoding",
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    "max_protocol_version",
    "sslcompression",
    "sslpassword",
];
/// The parameters that take one of some words, with the words that we honor.
const CHOICES: [(&str, &[&str]); 15] = [
    ("channel_binding", &["disable", "prefer", "require"]),
    ("gssencmode", &["disable", "prefer"]),
    ("load_balance_hosts", &["disable", "random"]),
    ("min_protocol_version", &["3.0"]),
    ("require_auth", &[]),
    ("requirepeer", &[]),
    ("requiressl", &["0", "1"]),
    ("service", &[]),
    ("ssl_max_protocol_version", &["TLSv1.2", "TLSv1.3"]),
    ("ssl_min_protocol_version", &["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]),
    ("sslcertmode", &["disable", "allow"]),
    ("sslmode", &["disable", "allow", "prefer", "require", "verify-ca", "verify-full"]),
    ("sslnegotiation", &["postgres", "direct"]),
    ("sslsni", &["0", "1"]),
    (
        "target_session_attrs",
        &["any", "read-write", "read-only", "primary", "standby", "prefer-standby"],
    ),
];
/// With these, a statement could read a file or reach another address than the host that it names.
const UNCONFINED: [&str; 7] =
    ["hostaddr", "passfile", "sslcert", "sslcrl", "sslcrldir", "sslkey", "sslrootcert"];
pub(crate) const SOCKET_DIRECTORIES: [&str; 2] = ["/var/run/postgresql", "/tmp"];
const PORT_DEFAULT: u16 = 5432;

pub(crate) type Parameters = BTreeMap<String, String>;

/// What applies where a connection string is silent.
#[derive(Default)]
pub struct Defaults {
    /// The parameters of a secret.
    pub secret: Parameters,
    /// The parameters from [`VARIABLES`].
    pub environment: Parameters,
    /// The directory with `.pgpass` and `.postgresql`.
    pub home: Option<PathBuf>,
    /// Whether the string and the secret must not name files or a second address.
    pub is_confined: bool,
}

/// A database on a server, with the means to log in.
#[derive(Clone, PartialEq, Eq)]
pub struct Server {
    parameters: Parameters,
    pub(crate) hosts: Vec<Host>,
}

/// One of the hosts that a connection tries in turn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Host {
    /// A name, an address, or the directory of a socket.
    pub(crate) name: String,
    /// Its `hostaddr`, which spares the lookup of the name.
    pub(crate) address: Option<IpAddr>,
    pub(crate) port: u16,
}

impl Host {
    pub(crate) fn is_socket(&self) -> bool {
        self.address.is_none() && self.name.starts_with('/')
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.parse::<Ipv6Addr>() {
            Ok(_) => write!(f, "[{}]:{}", self.name, self.port),
            Err(_) => write!(f, "{}:{}", encode(&self.name), self.port),
        }
    }
}

/// As in `postgresql://host:5432/database`.
impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = Vec::from_iter(self.hosts.iter().map(Host::to_string)).join(",");
        write!(f, "postgresql://{hosts}/{}", encode(self.database()))
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn encode(part: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(part, RESERVED).to_string()
}

impl Server {
    /// Parses a connection string, which is a URL or a list of `name=value`.
    ///
    /// # Errors
    /// When it is malformed, or has a parameter that is unknown, not supported or not allowed.
    pub fn new(text: &str, defaults: Defaults) -> Result<Self> {
        let mut given = connection_string::parse(text)?;
        given.retain(|name, value| !value.is_empty() && !IGNORED.contains(&name.as_str()));
        let mut parameters = defaults.secret;
        // The password of a secret goes only to the host that it was given for.
        if names_other_host(&given, &parameters) {
            parameters.clear();
        }
        parameters.extend(given);
        check_names(&parameters, defaults.is_confined)?;
        apply_requiressl(&mut parameters);
        for (name, value) in defaults.environment {
            if !value.is_empty() {
                parameters.entry(name).or_insert(value);
            }
        }
        apply_requiressl(&mut parameters);
        check_choices(&parameters)?;
        if !parameters.contains_key("user")
            && let Ok(user) = whoami::username()
        {
            parameters.insert("user".into(), user);
        }
        let hosts = list_hosts(&parameters)?;
        if let Some(home) = &defaults.home {
            add_default_files(&mut parameters, home);
        }
        Ok(Server { parameters, hosts })
    }

    /// The name of the database, which is by default that of the user.
    pub fn database(&self) -> &str {
        self.get("dbname").or(self.get("user")).unwrap_or_default()
    }

    /// For each host that may be tried, a URL with its port and the database.
    pub fn urls(&self) -> impl Iterator<Item = String> {
        let database = encode(self.database());
        self.hosts.iter().map(move |host| format!("postgresql://{host}/{database}"))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    pub(crate) fn get_number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let number = self.get(name).map(|text| text.trim().parse()).transpose();
        number.map_err(|_| invalid(format!("invalid value of the connection parameter `{name}`")))
    }
}

pub(crate) fn invalid(message: impl Into<String>) -> Error {
    Error::sql(message).with_code(ErrorCode::InvalidParameterValue)
}

/// Whether a connection string leads to another host than a secret does.
fn names_other_host(given: &Parameters, secret: &Parameters) -> bool {
    let names = ["host", "hostaddr"];
    let known = Vec::from_iter(names.iter().filter_map(|name| secret.get(*name)));
    let mut written = names.iter().filter_map(|name| given.get(*name));
    !known.is_empty() && written.any(|host| !known.contains(&host))
}

/// An unknown name is not shown, because it may be a part of a password that lacks its quotes.
fn check_names(parameters: &Parameters, is_confined: bool) -> Result<()> {
    for (name, value) in parameters {
        let mut known = VARIABLES.iter().map(|(name, _)| *name).chain(OTHER_NAMES);
        if !known.any(|known| known == name) {
            return Err(invalid("the connection string has an unknown parameter")
                .hint("use those of libpq, such as host, port, dbname, user and sslmode"));
        }
        let is_file = (name.as_str(), value.as_str()) != ("sslrootcert", "system");
        if is_confined && UNCONFINED.contains(&name.as_str()) && is_file {
            return Err(Error::sql(format!("permission denied to set the parameter `{name}`"))
                .with_code(ErrorCode::InsufficientPrivilege)
                .hint("in a sandbox or a server, only the environment can set it"));
        }
    }
    Ok(())
}

/// A value is not shown, for the same reason.
fn check_choices(parameters: &Parameters) -> Result<()> {
    for (name, words) in CHOICES {
        let Some(value) = parameters.get(name) else { continue };
        if words.contains(&value.as_str()) {
            continue;
        }
        let variable = VARIABLES.iter().find(|(known, _)| *known == name);
        let variable = variable.map_or_default(|(_, variable)| variable.to_uppercase());
        return Err(if words.is_empty() {
            Error::unsupported(format!("the connection parameter `{name}`"))
                .hint(format!("remove it from the connection string, or unset PG{variable}"))
        } else {
            invalid(format!("unsupported value of the connection parameter `{name}`"))
                .hint(format!("valid values of it and of PG{variable}: {}", words.join(", ")))
        });
    }
    Ok(())
}

/// `requiressl=1` is libpq's older spelling of `sslmode=require`.
fn apply_requiressl(parameters: &mut Parameters) {
    if parameters.get("requiressl").is_some_and(|value| value == "1") {
        parameters.entry("sslmode".into()).or_insert_with(|| "require".into());
    }
}

fn add_default_files(parameters: &mut Parameters, home: &Path) {
    for (name, file) in [
        ("passfile", ".pgpass"),
        ("sslcert", ".postgresql/postgresql.crt"),
        ("sslcrl", ".postgresql/root.crl"),
        ("sslkey", ".postgresql/postgresql.key"),
        ("sslrootcert", ".postgresql/root.crt"),
    ] {
        let path = home.join(file);
        if path.exists() {
            parameters.entry(name.into()).or_insert_with(|| path.display().to_string());
        }
    }
}

fn list_hosts(parameters: &Parameters) -> Result<Vec<Host>> {
    let list =
        |name: &str| Vec::from_iter(parameters.get(name).iter().flat_map(|it| it.split(',')));
    let names = list("host");
    let addresses = list("hostaddr");
    let ports = list("port");
    let count = names.len().max(addresses.len()).max(1);
    if ![&names, &addresses].iter().all(|items| [0, count].contains(&items.len())) {
        return Err(invalid("the connection string must have one hostaddr for each host"));
    }
    if ![0, 1, count].contains(&ports.len()) {
        return Err(invalid("the connection string must have one port, or one for each host"));
    }
    let hosts = (0..count).map(|position| {
        let name = names.get(position).copied().unwrap_or_default();
        let address = addresses.get(position).copied().unwrap_or_default();
        let port = ports.get(position).or(ports.first()).copied().unwrap_or_default();
        parse_host(name, address, port)
    });
    hosts.collect()
}

/// Each part may be empty.
fn parse_host(name: &str, address: &str, port: &str) -> Result<Host> {
    let port = if port.is_empty() { Ok(PORT_DEFAULT) } else { port.parse() };
    let port = port.map_err(|_| invalid("the port must be a number up to 65535"))?;
    let has_socket = |path: &&str| Path::new(&format!("{path}/.s.PGSQL.{port}")).exists();
    let name = match (name, address) {
        ("", "") => SOCKET_DIRECTORIES.into_iter().find(has_socket).unwrap_or("localhost"),
        ("", _) => address,
        _ => name,
    };
    let address = (!address.is_empty()).then(|| address.parse()).transpose();
    let address = address.map_err(|_| invalid("hostaddr must be an IP address"))?;
    Ok(Host { name: name.to_string(), address, port })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(pairs: &[(&str, &str)]) -> Parameters {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn both_forms_of_a_connection_string_are_read() {
        for (text, shown, password) in [
            ("postgresql://app:p%40s@db:6432/shop?sslmode=require", "db:6432/shop", Some("p@s")),
            ("postgres://app@[::1]/shop", "[::1]:5432/shop", None),
            ("postgresql://a:1,b/shop", "a:1,b:5432/shop", None),
            ("postgresql:///shop?host=%2Frun&password=x", "%2Frun:5432/shop", Some("x")),
            (r"host = db user=app password='a \'b' keepalives=1", "db:5432/app", Some("a 'b")),
        ] {
            let server = Server::new(text, Defaults::default()).expect(text);
            assert_eq!(format!("{server:?}"), format!("postgresql://{shown}"));
            assert_eq!(server.get("password"), password, "{text}");
        }
    }

    #[test]
    fn an_error_has_no_part_of_a_password() {
        for text in [
            "postgresql://app:HUSH/HUSH@db/shop",
            "postgresql://app:HUSH?HUSH@db/shop",
            "password=a HUSH=1",
            "password='HUSH",
            "password=a HUSH",
            "port=HUSH",
            "sslmode=HUSH",
        ] {
            let error = Server::new(text, Defaults::default()).expect_err(text);
            assert!(!error.to_string().contains("HUSH"), "{error}");
        }
    }

    #[test]
    fn a_demand_that_cannot_be_met_is_refused() {
        for (name, value, is_met) in [
            ("gssencmode", "prefer", true),
            ("gssencmode", "require", false),
            ("require_auth", "scram-sha-256", false),
            ("requirepeer", "postgres", false),
            ("service", "shop", false),
            ("sslcertmode", "disable", true),
            ("sslcertmode", "require", false),
            ("ssl_max_protocol_version", "TLSv1.1", false),
            ("ssl_min_protocol_version", "TLSv1.1", true),
        ] {
            let environment = parameters(&[(name, value)]);
            let from_variable = Server::new("", Defaults { environment, ..Defaults::default() });
            let from_string = Server::new(&format!("{name}={value}"), Defaults::default());
            assert_eq!([from_variable.is_ok(), from_string.is_ok()], [is_met; 2], "{name}={value}");
        }
    }

    #[test]
    fn the_string_precedes_a_secret_and_that_the_environment() {
        let defaults = || Defaults {
            secret: parameters(&[("host", "db"), ("password", "secret"), ("dbname", "one")]),
            environment: parameters(&[("dbname", "other"), ("port", "7")]),
            ..Defaults::default()
        };
        for (text, shown, password) in [
            ("", "db:7/one", Some("secret")),
            ("dbname=two host=db", "db:7/two", Some("secret")),
            ("host=elsewhere", "elsewhere:7/other", None),
            ("hostaddr=192.0.2.1", "192.0.2.1:7/other", None),
        ] {
            let server = Server::new(text, defaults()).expect(text);
            assert_eq!(server.to_string(), format!("postgresql://{shown}"));
            assert_eq!(server.get("password"), password, "{text}");
        }
    }
}
