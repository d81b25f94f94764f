//! Which identity signs a request. One mock acts as the store and as every credential service.

use std::collections::BTreeSet;

use super::{CSV, Reply, Request, Server, object, reply, value};
use crate::support::isolated_swath;

const KEYS: &str = "[default]\naws_access_key_id = DEFAULT\naws_secret_access_key = s\n";
const EXPIRY: &str = "2100-01-01T00:00:00Z";

fn json_credentials(key: &str, expiry: &str) -> Reply {
    let body = serde_json::json!({
        "AccessKeyId": key, "SecretAccessKey": "s", "Token": "t", "Expiration": expiry,
    });
    reply(200, "", &body.to_string())
}

fn sts(request: &Request) -> Reply {
    let (action, key) = if request.body.contains("WebIdentityToken=web-token") {
        ("AssumeRoleWithWebIdentity", "WEB")
    } else if request.body.contains("reader") && signer(request).starts_with("DEFAULT/") {
        ("AssumeRole", "ROLE")
    } else {
        let error = "<Error><Code>AccessDenied</Code><Message>not allowed</Message></Error>";
        return reply(403, "", &format!("<ErrorResponse>{error}</ErrorResponse>"));
    };
    let body = format!(
        "<{action}Response><{action}Result><Credentials><AccessKeyId>{key}</AccessKeyId>\
         <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
         <Expiration>{EXPIRY}</Expiration></Credentials></{action}Result></{action}Response>"
    );
    reply(200, "", &body)
}

fn respond(request: &Request, count: usize) -> Reply {
    let path = request.line.split(' ').nth(1).unwrap_or_default();
    let is = |prefix: &str| path.starts_with(prefix);
    if is("/sts") {
        sts(request)
    } else if is("/sso") && request.header("x-amz-sso_bearer_token") == "sso-token" {
        let body = serde_json::json!({"roleCredentials": {
            "accessKeyId": "SSO", "secretAccessKey": "s", "sessionToken": "t",
            "expiration": 4_102_444_800_000_u64,
        }});
        reply(200, "", &body.to_string())
    } else if is("/container") && request.header("authorization") == "container-token" {
        json_credentials("CONTAINER", EXPIRY)
    } else if is("/expiring") {
        json_credentials(&format!("K{count}"), "2020-01-01T00:00:00Z")
    } else if path.ends_with("/api/token") {
        reply(200, "x-aws-ec2-metadata-token-ttl-seconds: 21600\r\n", "token")
    } else if is("/latest") && path.ends_with('/') {
        reply(200, "", "role")
    } else if is("/latest") {
        json_credentials("INSTANCE", EXPIRY)
    } else if is("/far/") && !signer(request).ends_with("/eu-north-1") {
        reply(301, "x-amz-bucket-region: eu-north-1\r\n", "")
    } else if is_store_request(request) {
        object(request, CSV)
    } else {
        reply(404, "", "")
    }
}

fn is_store_request(request: &Request) -> bool {
    request.line.replace("%2E", ".").contains("/x.csv")
}

/// `KEY/region` for S3, the scheme and account for Azure, or nothing for an unsigned request.
fn signer(request: &Request) -> String {
    let header = request.header("authorization");
    match header.split_once("Credential=") {
        Some((_, scope)) => scope.split('/').step_by(2).take(2).collect::<Vec<_>>().join("/"),
        None => header.split(':').next().unwrap_or_default().to_string(),
    }
}

/// Reads `url` in a process with these files in its home directory and these variables. Returns
/// who signed the requests to the store, or the error. `$URL` and `$HOME` are replaced in values.
fn run(url: &str, files: &[(&str, &str)], variables: &[(&str, &str)]) -> Result<String, String> {
    let (server, home) = (Server::start(respond), tempfile::tempdir().expect("a directory"));
    let expand = |text: &str| {
        text.replace("$URL", &server.url)
            .replace("$HOST", &server.url["http://".len()..])
            .replace("$HOME", &home.path().to_string_lossy())
    };
    for (name, text) in files {
        let path = home.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        std::fs::write(path, expand(text)).expect("written");
    }
    let defaults = [
        ("HOME", "$HOME"),
        ("PATH", "/usr/bin:/bin"),
        ("AWS_ENDPOINT_URL", "$URL"),
        ("AWS_ENDPOINT_URL_STS", "$URL/sts"),
        ("AWS_ENDPOINT_URL_SSO", "$URL/sso"),
        ("AWS_ENDPOINT_URL_SSO_OIDC", "$URL/oidc"),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "$URL"),
        // A request for any other host would end at the mock too.
        ("ALL_PROXY", "$URL"),
        ("NO_PROXY", "127.0.0.1"),
    ];
    let variables = defaults.iter().chain(variables).map(|(name, value)| (name, expand(value)));
    let mut command = isolated_swath();
    command.args(["--format", "csv", &format!("FROM '{url}'")]).envs(variables);
    let output = command.output().expect("runs");
    let requests = server.requests();
    assert!(requests.iter().all(|request| request.line.contains(" /")), "{requests:?}");
    let signers: BTreeSet<String> =
        requests.iter().filter(|request| is_store_request(request)).map(signer).collect();
    if !output.status.success() {
        assert!(signers.is_empty(), "{signers:?} {output:?}");
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    assert_eq!(String::from_utf8_lossy(&output.stdout), CSV);
    Ok(signers.into_iter().collect::<Vec<_>>().join(" "))
}

/// The same for S3, with a default profile, an SSO token, and `config` as `~/.aws/config`.
fn run_s3(config: &str, variables: &[(&str, &str)]) -> Result<String, String> {
    let sso_token = format!(r#"{{"accessToken": "sso-token", "expiresAt": "{EXPIRY}"}}"#);
    let files = [
        (".aws/credentials", KEYS),
        (".aws/config", config),
        // The name is the SHA-1 of "abc".
        (".aws/sso/cache/a9993e364706816aba3e25717850c26c9cd0d89d.json", &sso_token),
        ("token", "web-token"),
        ("process", r#"{"Version": 1, "AccessKeyId": "PROCESS", "SecretAccessKey": "s"}"#),
    ];
    run("s3://b/x.csv", &files, variables)
}

fn sso_profile(session: &str) -> String {
    format!(
        "sso_session = {session}\nsso_account_id = 1\nsso_role_name = r\n\
         [sso-session {session}]\nsso_region = us-east-1\nsso_start_url = $URL"
    )
}

#[test]
fn every_kind_of_profile_signs_as_its_identity() {
    let process = match cfg!(windows) {
        true => r"credential_process = type $HOME\process",
        false => "credential_process = cat $HOME/process",
    };
    for (profile, key) in [
        ("  aws_access_key_id = A#B;C\n  aws_secret_access_key = s", "A#B;C"),
        ("role_arn = arn:aws:iam::1:role/reader\nsource_profile = default", "ROLE"),
        ("role_arn = arn:aws:iam::1:role/r\nweb_identity_token_file = $HOME/token", "WEB"),
        (process, "PROCESS"),
        (&sso_profile("abc"), "SSO"),
    ] {
        let signer = run_s3(&format!("[profile p]\n{profile}"), &[("AWS_PROFILE", "p")]);
        assert_eq!(signer, Ok(format!("{key}/us-east-1")), "{profile}");
    }
}

#[test]
fn an_unusable_profile_is_an_error_and_no_other_identity_signs() {
    for (config, expected) in [
        ("", "set AWS_PROFILE to one of: default"),
        ("[profile p]\nregion = eu-west-1", "'p' has no credentials"),
        ("[profile p]\nnonsense", "cannot read ~/.aws/config"),
        ("[profile p]\naws_access_key_id = A", "aws_secret_access_key"),
        ("[profile p]\nrole_arn = arn:aws:iam::1:role/x\nsource_profile = default", "not allowed"),
        ("[profile p]\nrole_arn = arn:aws:iam::1:role/reader\nsource_profile = gone", "gone"),
        ("[profile p]\ncredential_process = echo locked >&2; false", "locked"),
        (&format!("[profile p]\n{}", sso_profile("other")), "aws sso login --profile p"),
    ] {
        let error = run_s3(config, &[("AWS_PROFILE", "p")]).expect_err(config);
        assert!(error.contains(expected), "{config}: {error}");
    }
}

#[test]
fn variables_choose_the_identity_and_the_region() {
    let keys = [("AWS_ACCESS_KEY_ID", "ENV"), ("AWS_SECRET_ACCESS_KEY", "s")];
    let web = [("AWS_ROLE_ARN", "arn:r"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "$HOME/token")];
    let config = "[default]\nregion = r-1";
    let cases: [(&[(&str, &str)], &str); 7] = [
        (&[("AWS_PROFILE", "")], "DEFAULT/r-1"),
        (&keys, "ENV/r-1"),
        (&web, "WEB/r-1"),
        (&[("AWS_DEFAULT_REGION", "r-2")], "DEFAULT/r-2"),
        (&[("AWS_DEFAULT_REGION", "r-2"), ("AWS_REGION", "r-3")], "DEFAULT/r-3"),
        (&[("AWS_SKIP_SIGNATURE", "true")], ""),
        (&[("AWS_ENDPOINT_URL", "$HOST")], "DEFAULT/r-1"),
    ];
    for (variables, signer) in cases {
        assert_eq!(run_s3(config, variables).as_deref(), Ok(signer), "{variables:?}");
    }
    let cases: [(&[(&str, &str)], &str); 4] = [
        (&keys[..1], "AWS_SECRET_ACCESS_KEY is not"),
        (&web[..1], "AWS_WEB_IDENTITY_TOKEN_FILE is not"),
        (&[keys[0], keys[1], ("AWS_SESSION_TOKEN", "t\n")], "control character"),
        (&[("AWS_CA_BUNDLE", "$HOME/token")], "no valid certificate"),
    ];
    for (variables, expected) in cases {
        let error = run_s3(config, variables).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn containers_and_instances_provide_credentials() {
    let container = [
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "$URL/container"),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "container-token"),
    ];
    let cases: [(&[(&str, &str)], &str); 4] = [
        (&container, "CONTAINER/us-east-1"),
        (&[], "INSTANCE/us-east-1"),
        (&[("AWS_EC2_METADATA_SERVICE_ENDPOINT", "$URL/without-role")], ""),
        (&[("AWS_EC2_METADATA_DISABLED", "true")], ""),
    ];
    for (variables, signer) in cases {
        assert_eq!(run("s3://b/x.csv", &[], variables).as_deref(), Ok(signer), "{variables:?}");
    }
    let error = run("s3://b/x.csv", &[], &container[..1]).expect_err("no token");
    assert!(error.contains("from the container"), "{error}");
}

#[test]
fn expiring_credentials_are_renewed() {
    let signers =
        run("s3://b/x.csv", &[], &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "$URL/expiring")]);
    assert!(signers.expect("read").split(' ').count() > 1);
}

#[test]
fn a_bucket_in_another_region_is_followed() {
    let signers = run("s3://far/x.csv", &[(".aws/credentials", KEYS)], &[("AWS_REGION", "r-1")]);
    assert_eq!(signers.as_deref(), Ok("DEFAULT/eu-north-1 DEFAULT/r-1"));
}

#[test]
fn azure_cli_variables_and_unsigned_requests() {
    let account = ("AZURE_STORAGE_ACCOUNT", "one");
    let endpoint = ("AZURE_STORAGE_SERVICE_ENDPOINT", "$URL");
    let key = ("AZURE_STORAGE_KEY", "a2V5");
    let connection = "AccountName=two;AccountKey=a2V5;BlobEndpoint=$URL/two;";
    let cases: [(&[(&str, &str)], &str); 4] = [
        (&[account, endpoint, key], "SharedKey one"),
        (&[("AZURE_STORAGE_CONNECTION_STRING", connection)], "SharedKey two"),
        (&[account, endpoint, key, ("AZURE_SKIP_SIGNATURE", "true")], ""),
        (&[account, endpoint, ("AZURE_ALLOW_HTTP", "true")], ""),
    ];
    for (variables, signer) in cases {
        assert_eq!(run("az://c/x.csv", &[], variables).as_deref(), Ok(signer), "{variables:?}");
    }
    let unusable = [(".config/gcloud/application_default_credentials.json", "{}")];
    let google = [("GOOGLE_BASE_URL", "$URL"), ("GOOGLE_SKIP_SIGNATURE", "true")];
    assert_eq!(run("gs://b/x.csv", &unusable, &google).as_deref(), Ok(""));
    let error = run("gs://b/x.csv", &unusable, &google[..1]).expect_err("no key");
    assert!(error.contains("GOOGLE_SKIP_SIGNATURE"), "{error}");
}

fn engine_with_keys(server: &Server) -> swath::Engine {
    let options = [
        ("aws_endpoint_url", server.url.as_str()),
        ("aws_region", "us-east-1"),
        ("aws_access_key_id", "SERVER"),
        ("aws_secret_access_key", "s"),
    ];
    let add = |it: swath::EngineBuilder, (name, value)| it.object_store_option(name, value);
    options.into_iter().fold(swath::Engine::builder(), add).build().expect("an engine")
}

#[test]
fn a_secret_applies_to_its_session_and_scope() {
    let (server, other) = (Server::start(respond), Server::start(respond));
    let engine = engine_with_keys(&server);
    let (session, bystander) = (engine.session(), engine.session());
    let signer_of = |session: &swath::Session, bucket: &str| {
        session.query(&format!("FROM 's3://{bucket}/x.csv'")).expect(bucket);
        signer(server.requests().last().expect("a request"))
    };
    for (sql, bucket, expected) in [
        ("SET s3_region = 'eu-west-1'", "a", "SERVER/eu-west-1"),
        ("SET s3_access_key_id = 'SET'; SET s3_secret_access_key = 's'", "a", "SET/eu-west-1"),
        ("CREATE SECRET (TYPE s3, KEY_ID 'ALL', SECRET 's')", "a", "ALL/us-east-1"),
        (
            "CREATE SECRET b (TYPE s3, KEY_ID 'B', SECRET 's', SCOPE 's3://b/')",
            "a",
            "ALL/us-east-1",
        ),
        ("SELECT 1", "b", "B/us-east-1"),
        ("DROP SECRET b", "b", "ALL/us-east-1"),
    ] {
        session.query(sql).expect(sql);
        assert_eq!(signer_of(&session, bucket), expected, "{sql}");
        assert_eq!(signer_of(&bystander, bucket), "SERVER/us-east-1", "{sql}");
    }
    let endpoint = other.url.trim_start_matches("http://");
    let sql = format!(
        "CREATE OR REPLACE SECRET (TYPE s3, KEY_ID 'O', SECRET 's', ENDPOINT '{endpoint}', USE_SSL false); \
         FROM 's3://a/x.csv'"
    );
    session.query(&sql).expect("rows");
    assert_eq!(signer(&other.requests()[0]), "O/us-east-1");
}

#[test]
fn a_restricted_session_cannot_send_credentials_elsewhere() {
    let (server, other) = (Server::start(respond), Server::start(respond));
    let options = swath::SessionOptions::default().restricted(true);
    let session = engine_with_keys(&server).session_with(options);
    for sql in [
        "SET s3_endpoint = '{}'",
        "CREATE SECRET (TYPE s3, ENDPOINT '{}')",
        "CREATE SECRET (TYPE s3, PROVIDER credential_chain, PROFILE 'admin')",
        "CREATE SECRET (TYPE azure, CONNECTION_STRING 'BlobEndpoint={}')",
    ] {
        let error = session.query(&sql.replace("{}", &other.url)).expect_err(sql);
        assert_eq!(error.code(), swath::ErrorCode::InsufficientPrivilege, "{sql}");
    }
    assert!(other.requests().is_empty());
}

#[test]
fn no_message_shows_a_secret() {
    let engine = swath::Engine::open().expect("an engine");
    for sql in [
        "CREATE SECRET (TYPE s3, SECRET 'hush', NONSENSE 1)",
        "CREATE SECRET (TYPE s3, SECRET 'hush'",
        "CREATE PERSISTENT SECRET (TYPE s3, SECRET 'hush')",
        "EXPLAIN CREATE SECRET (TYPE s3, SESSION_TOKEN 'hush')",
        "SET s3_secret_access_key = 'hush' nonsense",
        "SET s3_session_token = 'hush'; SHOW ALL",
        "SET s3_session_token = 'hush'; SELECT current_setting('s3_session_token')",
    ] {
        let shown = match engine.query(sql) {
            Ok(answer) => answer.to_string(),
            Err(error) => format!("{error} {error:?}"),
        };
        let output = isolated_swath().args(["--agent", sql]).output().expect("runs");
        let plain = isolated_swath().arg(sql).output().expect("runs");
        let printed = [output.stdout, plain.stdout, plain.stderr].concat();
        let text = shown + &String::from_utf8_lossy(&printed);
        assert!(!text.contains("hush"), "{sql}: {text}");
    }
}

#[test]
fn google_is_asked_for_objects_as_they_are_stored() {
    let server = Server::start(|request, _| object(request, CSV));
    let options = [("google_base_url", server.url.as_str()), ("google_skip_signature", "true")];
    let builder = options.into_iter().fold(swath::Engine::builder(), |builder, (name, value)| {
        builder.object_store_option(name, value)
    });
    assert_eq!(
        value(&builder.build().expect("an engine"), "FROM 'gs://b/x.csv'").expect("read"),
        "4711"
    );
    for request in server.requests() {
        let is_listing = request.line.contains('?');
        assert_eq!(request.header("accept-encoding") == "gzip", !is_listing, "{request:?}");
    }
}
