//! The calls of the Iceberg REST protocol that read: configuration, listings and loading a table.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use swath_common::error::{Error, ErrorCode, Result};

use super::client::{CatalogClient, encode, malformed};
use super::options::{CatalogOptions, parse_url};
use crate::iceberg::files::TableFiles;
use crate::iceberg::metadata::{TableMetadata, null_as_default};
use crate::iceberg::{TableState, unsupported};
use crate::object_store::{Objects, shown};
use crate::sandbox::Sandbox;

/// Ends a listing whose pages or namespaces never do.
/// Limit (Tables): Namespaces, or pages of one listing, in an Iceberg catalog
const REQUESTS_MAX: usize = 100_000;
/// The properties of a table that configure its stores, and our settings for them.
const STORE_PROPERTIES: [(&str, &str); 7] = [
    ("s3.access-key-id", "aws_access_key_id"),
    ("s3.secret-access-key", "aws_secret_access_key"),
    ("s3.session-token", "aws_session_token"),
    ("client.region", "aws_region"),
    ("s3.region", "aws_region"),
    ("s3.endpoint", ENDPOINT_SETTING),
    ("gcs.oauth2.token", "google_bearer_token"),
];
const ENDPOINT_SETTING: &str = "aws_endpoint_url_s3";
/// An account or a host follows.
const SAS_TOKEN_PREFIX: &str = "adls.sas-token.";

type Properties = BTreeMap<String, Value>;

pub struct RestCatalog {
    /// The name of the database.
    name: String,
    /// The URL above `namespaces`.
    base: String,
    /// What joins the levels of a namespace, percent-encoded.
    separator: String,
    /// What the catalog configures for all tables.
    defaults: Properties,
    uses_vended_credentials: bool,
    client: CatalogClient,
}

impl fmt::Debug for RestCatalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RestCatalog({})", self.base)
    }
}

#[derive(Deserialize)]
struct Configuration {
    #[serde(default, deserialize_with = "null_as_default")]
    defaults: Properties,
    #[serde(default, deserialize_with = "null_as_default")]
    overrides: Properties,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct LoadedTable {
    metadata_location: Option<String>,
    metadata: Box<RawValue>,
    #[serde(default, deserialize_with = "null_as_default")]
    config: Properties,
    #[serde(default, deserialize_with = "null_as_default")]
    storage_credentials: Vec<StorageCredential>,
    #[serde(default, deserialize_with = "null_as_default")]
    read_restrictions: Properties,
}

#[derive(Deserialize)]
struct StorageCredential {
    prefix: String,
    config: Properties,
}

impl RestCatalog {
    pub(super) fn connect(name: &str, options: CatalogOptions, objects: &Objects) -> Result<Self> {
        let CatalogOptions { endpoint, warehouse, prefix, authorization, uses_vended_credentials } =
            options;
        let mut client = CatalogClient::new(authorization, objects)?;
        let query = Some(encode(&warehouse))
            .filter(|it| !it.is_empty())
            .map(|it| format!("?warehouse={it}"));
        let url = format!("{endpoint}/v1/config{}", query.unwrap_or_default());
        let Configuration { mut defaults, overrides } = client.get(&url, &[])?;
        let moved = overrides.get("uri").and_then(Value::as_str);
        let origin = |url: &str| Url::parse(url).ok().map(|url| url.origin());
        let endpoint = match moved.and_then(|uri| parse_url("uri", uri).ok()) {
            Some(moved) if origin(&moved) == origin(&endpoint) => moved,
            // The credentials were not given for another server.
            moved => {
                client.other_endpoint = moved;
                endpoint
            }
        };
        defaults.extend(overrides);
        let property = |key: &str| defaults.get(key)?.as_str();
        let prefix = prefix.as_deref().or(property("prefix")).unwrap_or_default().trim_matches('/');
        Ok(RestCatalog {
            name: name.to_string(),
            base: format!("{endpoint}/v1/{prefix}").trim_end_matches('/').to_string(),
            separator: property("namespace-separator").unwrap_or("%1F").to_string(),
            defaults,
            uses_vended_credentials,
            client,
        })
    }

    fn encode_namespace(&self, namespace: &[String]) -> String {
        Vec::from_iter(namespace.iter().map(|level| encode(level))).join(&self.separator)
    }

    fn tables_url(&self, namespace: &[String]) -> String {
        format!("{}/namespaces/{}/tables", self.base, self.encode_namespace(namespace))
    }

    pub(super) fn table_url(&self, namespace: &[String], table: &str) -> String {
        format!("{}/{}", self.tables_url(namespace), encode(table))
    }

    pub(super) fn load_table(
        &self,
        namespace: &[String],
        table: &str,
        objects: &Objects,
        sandbox: &Sandbox,
    ) -> Result<TableState> {
        let name = format!("{}.{}.{table}", self.name, namespace.join("."));
        let delegation = [("x-iceberg-access-delegation", "vended-credentials")];
        let headers = if self.uses_vended_credentials { &delegation[..] } else { &[] };
        let loaded = self.client.get(&self.table_url(namespace, table), headers);
        let loaded: LoadedTable = loaded.map_err(|error| match error.code() {
            ErrorCode::UndefinedObject => error
                .hints()
                .iter()
                .fold(Error::sql(format!("table `{name}` does not exist")), Error::hint)
                .with_code(ErrorCode::UndefinedTable)
                .hint(format!(
                    "SHOW TABLES FROM {} lists the tables; quote names with capitals",
                    self.name
                )),
            _ => error,
        })?;
        let mut config = self.defaults.clone();
        config.extend(loaded.config);
        if config.get("scan-planning-mode").is_some_and(|mode| mode == "server") {
            return Err(unsupported(&name, "scan planning by the catalog"));
        }
        let is_set =
            |value: &Value| !value.is_null() && value.as_array().is_none_or(|it| !it.is_empty());
        if loaded.read_restrictions.values().any(is_set) {
            return Err(unsupported(&name, "row filters and column masks of the catalog"));
        }
        let metadata_file = loaded.metadata_location.map_or_else(|| name.clone(), |it| shown(&it));
        let metadata = TableMetadata::parse(loaded.metadata.get().as_bytes(), &metadata_file)?;
        let mut files = TableFiles::new(&metadata.location, objects, sandbox);
        let is_true = |value: &Value| value.as_bool().unwrap_or(value.as_str() == Some("true"));
        files.expects_remote_signing = config.contains_key("s3.signer")
            || config.get("s3.remote-signing-enabled").is_some_and(is_true);
        let for_all = StorageCredential { prefix: String::new(), config: Properties::new() };
        let credentials = [for_all].into_iter().chain(loaded.storage_credentials);
        for credential in credentials.filter(|_| self.uses_vended_credentials) {
            let mut properties = config.clone();
            // A session token belongs to its key.
            if credential.config.contains_key("s3.access-key-id") {
                properties.remove("s3.session-token");
            }
            properties.extend(credential.config);
            let settings = find_store_settings(&properties, &metadata.location);
            if let Some(endpoint) = settings.get(ENDPOINT_SETTING) {
                sandbox.check_url(endpoint.trim_end_matches('/'))?;
            }
            files.vended.get_mut().push((credential.prefix, objects.with_credentials(settings)?));
        }
        Ok(TableState { name, is_attached: true, metadata_file, metadata, files, note: None })
    }

    /// The namespaces and names of the tables in a namespace, or in all if that is empty. Sorted.
    pub fn list_tables(&self, namespace: &[String]) -> Result<Vec<(String, String)>> {
        #[derive(Deserialize)]
        struct Identifier {
            name: String,
        }
        let namespaces = match namespace {
            [] => self.list_namespaces()?,
            _ => BTreeSet::from([namespace.to_vec()]),
        };
        let mut tables = BTreeSet::new();
        for namespace in namespaces {
            let listed = self.list::<Identifier>(&self.tables_url(&namespace), "identifiers")?;
            tables.extend(listed.into_iter().map(|table| (namespace.join("."), table.name)));
        }
        Ok(tables.into_iter().collect())
    }

    /// The namespaces at all levels.
    fn list_namespaces(&self) -> Result<BTreeSet<Vec<String>>> {
        let url = format!("{}/namespaces", self.base);
        let (mut pending, mut found) =
            (self.list::<Vec<String>>(&url, "namespaces")?, BTreeSet::new());
        while let Some(parent) = pending.pop() {
            if found.len() >= REQUESTS_MAX {
                return Err(malformed(&url));
            }
            let query = format!("{url}?parent={}", self.encode_namespace(&parent));
            // A catalog with one level may reject the parameter, or ignore it.
            let children = match self.list::<Vec<String>>(&query, "namespaces") {
                Err(error)
                    if matches!(error.code(), ErrorCode::UndefinedObject | ErrorCode::IoError) =>
                {
                    vec![]
                }
                children => children?,
            };
            pending.extend(
                children
                    .into_iter()
                    .filter(|it| it.len() > parent.len() && it.starts_with(&parent)),
            );
            found.insert(parent);
        }
        Ok(found)
    }

    /// The items under `key` of all pages of a listing.
    fn list<T: for<'de> Deserialize<'de>>(&self, url: &str, key: &str) -> Result<Vec<T>> {
        let (mut items, mut tokens, mut next) = (Vec::new(), BTreeSet::new(), url.to_string());
        loop {
            let page: Value = self.client.get(&next, &[])?;
            let page_items =
                Option::<Vec<T>>::deserialize(&page[key]).map_err(|_| malformed(url))?;
            items.extend(page_items.into_iter().flatten());
            let Some(token) = page["next-page-token"].as_str().filter(|it| !it.is_empty()) else {
                return Ok(items);
            };
            if !tokens.insert(token.to_string()) || tokens.len() > REQUESTS_MAX {
                return Err(malformed(url));
            }
            next = format!(
                "{url}{}pageToken={}",
                if url.contains('?') { '&' } else { '?' },
                encode(token)
            );
        }
    }
}

/// Our settings for the stores of the table at `location`.
fn find_store_settings(config: &Properties, location: &str) -> BTreeMap<String, String> {
    let is_own_token = |key: &&String| {
        key.strip_prefix(SAS_TOKEN_PREFIX)
            .is_some_and(|host| location.contains(&format!("@{host}")))
    };
    let sas_token = config.keys().find(is_own_token).map(|key| (&**key, "azure_storage_sas_token"));
    let setting =
        |(key, name): (&str, &str)| Some((name.into(), config.get(key)?.as_str()?.into()));
    STORE_PROPERTIES.into_iter().chain(sas_token).filter_map(setting).collect()
}
