//! The client for Azure Storage, configured by the variables of object_store or of the Azure CLI.

use std::collections::HashMap;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};
use swath_common::error::Result;

use super::settings::{Settings, endpoint_url};
use super::transport::{Transport, client_options};
use super::{invalid_setting, misconfigured, unusable_credentials};
use crate::object_store::Inner;

const CONNECTION_STRING: &str = "azure_storage_connection_string";
const AUTH_MODE: &str = "azure_storage_auth_mode";

type Config = HashMap<Key, String>;

pub(super) fn connect(root: &str, registry: &Inner) -> Result<Arc<dyn ObjectStore>> {
    let settings = Settings::new(registry, "azure_", is_credential);
    let transport = Transport::new(registry)?;
    let config = configure(root, &settings)?;
    let is_unsigned = settings.flag("azure_skip_signature")?.unwrap_or(!has_identity(&config));
    let builder = MicrosoftAzureBuilder::new()
        .with_url(root)
        .with_retry(transport.retry_config())
        .with_http_connector(transport)
        .with_client_options(client_options(config.get(&Key::Endpoint).map(String::as_str)));
    let builder = config.into_iter().fold(builder, |all, (key, value)| all.with_config(key, value));
    let store = builder.with_skip_signature(is_unsigned).build();
    let store =
        store.map_err(|error| misconfigured(root, &error).hint(super::credentials_hint(root)))?;
    Ok(Arc::new(store))
}

/// Translates the settings into those of object_store.
fn configure(root: &str, settings: &Settings) -> Result<Config> {
    let mut config: Config = settings.known().into_iter().collect();
    for (key, names) in [
        (Key::AccountName, ["azure_storage_account_name", "azure_storage_account"]),
        (Key::AccessKey, ["azure_storage_account_key", "azure_storage_key"]),
        (Key::Endpoint, ["azure_storage_endpoint", "azure_storage_service_endpoint"]),
    ] {
        config.extend(settings.first(&names).map(|value| (key, value.to_string())));
    }
    for (key, name) in [
        (Key::UseEmulator, "azure_storage_use_emulator"),
        (Key::UseAzureCli, "azure_use_azure_cli"),
    ] {
        if settings.flag(name)? == Some(false) {
            config.remove(&key);
        }
    }
    if let Some(text) = settings.get(CONNECTION_STRING).filter(|_| !has_identity(&config)) {
        let connection = parse_connection_string(text)?;
        let in_url = root.split_once('@').and_then(|(_, host)| host.split('.').next());
        let named = in_url.or(config.get(&Key::AccountName).map(String::as_str));
        // Its endpoint would lead to a container of the same name in another account.
        if named.is_none() || named == connection.get(&Key::AccountName).map(String::as_str) {
            config.extend(connection);
        }
    }
    if settings.get(AUTH_MODE).is_some_and(|mode| mode.eq_ignore_ascii_case("login")) {
        config.retain(|key, _| !names_identity(*key));
        config.insert(Key::UseAzureCli, "true".to_string());
    }
    // With half a service principal, object_store would use the identity of the machine.
    let has = |key: Key| config.contains_key(&key);
    if (has(Key::ClientSecret) || has(Key::FederatedTokenFile))
        && !(has(Key::ClientId) && has(Key::AuthorityId))
        && ![Key::AccessKey, Key::SasKey, Key::Token, Key::UseAzureCli].into_iter().any(has)
    {
        return Err(unusable_credentials("the Azure service principal is incomplete")
            .hint("set both AZURE_CLIENT_ID and AZURE_TENANT_ID"));
    }
    if let Some(endpoint) = config.get_mut(&Key::Endpoint) {
        *endpoint = endpoint_url(endpoint)?;
    }
    Ok(config)
}

/// Parses `AccountName=...;AccountKey=...` and the other forms that the Azure portal shows.
fn parse_connection_string(text: &str) -> Result<Config> {
    let field = |name: &str| {
        let mut fields = text.split(';').filter_map(|field| field.split_once('='));
        fields.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    };
    if field("UseDevelopmentStorage").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Ok(Config::from([(Key::UseEmulator, "true".to_string())]));
    }
    let endpoint = field("BlobEndpoint");
    let in_endpoint = endpoint.and_then(|url| url.rsplit("://").next()?.split('.').next());
    let Some(account) = field("AccountName").or(in_endpoint) else {
        return Err(invalid_setting("AZURE_STORAGE_CONNECTION_STRING names no account")
            .hint("use the output of `az storage account show-connection-string --output tsv`"));
    };
    let scheme = field("DefaultEndpointsProtocol").unwrap_or("https");
    let suffix = field("EndpointSuffix").unwrap_or("core.windows.net");
    let endpoint =
        endpoint.map_or_else(|| format!("{scheme}://{account}.blob.{suffix}"), str::to_string);
    let mut config =
        Config::from([(Key::AccountName, account.to_string()), (Key::Endpoint, endpoint)]);
    for (key, name) in [(Key::AccessKey, "AccountKey"), (Key::SasKey, "SharedAccessSignature")] {
        config.extend(field(name).map(|value| (key, value.to_string())));
    }
    Ok(config)
}

fn has_identity(config: &Config) -> bool {
    config.keys().copied().any(names_identity)
}

fn names_identity(key: Key) -> bool {
    matches!(
        key,
        Key::AccessKey
            | Key::SasKey
            | Key::Token
            | Key::ClientId
            | Key::ClientSecret
            | Key::FederatedTokenFile
            | Key::MsiEndpoint
            | Key::MsiResourceId
            | Key::ObjectId
            | Key::FabricSessionToken
            | Key::UseAzureCli
            | Key::UseEmulator
    )
}

pub(super) fn is_credential(name: &str) -> bool {
    matches!(name, CONNECTION_STRING | AUTH_MODE | "azure_storage_key" | "azure_skip_signature")
        || name.parse().is_ok_and(names_identity)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object_store::Objects;

    fn check(root: &str, options: &[(&str, &str)], expected: &[(Key, &str)]) {
        let objects =
            options.iter().fold(Objects::default(), |all, (name, value)| all.with(name, value));
        let config = configure(root, &Settings::new(&objects.0, "azure_", is_credential));
        let expected = expected.iter().map(|(key, value)| (*key, value.to_string()));
        assert_eq!(config.expect("valid"), expected.collect::<Config>());
    }

    #[test]
    fn a_connection_string_applies_to_its_own_account() {
        let options = [(CONNECTION_STRING, "AccountName=one;AccountKey=a2V5=;EndpointSuffix=test")];
        let expected = [
            (Key::AccountName, "one"),
            (Key::AccessKey, "a2V5="),
            (Key::Endpoint, "https://one.blob.test"),
        ];
        check("az://c", &options, &expected);
        check("abfss://c@one.dfs.core.windows.net", &options, &expected);
        check("abfss://c@two.dfs.core.windows.net", &options, &[]);
    }

    #[test]
    fn login_mode_ignores_keys() {
        let options = [("azure_storage_key", "a2V5"), (AUTH_MODE, "login")];
        check("az://c", &options, &[(Key::UseAzureCli, "true")]);
    }
}
