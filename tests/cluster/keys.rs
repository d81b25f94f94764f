//! Every cluster has a key. The user who starts it needs no setup, and others need that key.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use swath::{Engine, EngineBuilder};
use tempfile::TempDir;

use super::statements::Part;
use crate::support::isolated_swath;

const COUNT: &str = "SELECT count(*) AS n FROM 'testdata/sales'";

/// A user with a new home directory.
struct User(TempDir);

impl User {
    fn new() -> Self {
        User(tempfile::tempdir().expect("a directory"))
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().expect("a path").to_string()
    }

    fn key(&self) -> PathBuf {
        self.0.path().join(".config/swath/cluster.key")
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = isolated_swath();
        command.env_remove("XDG_CONFIG_HOME").env("HOME", self.0.path()).args(args);
        command
    }

    /// The output of a command, or its error.
    fn run(&self, args: &[&str]) -> Result<String, String> {
        let output = self.command(args).output().expect("it runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// Starts a scheduler with a job queue, and an executor.
    fn start_cluster(&self, flags: &[&str]) -> ([Part; 2], String) {
        let start = |args: &[&str]| Part::spawn(self.command(&[args, flags].concat()));
        let jobs = self.path("jobs");
        let (scheduler, address) =
            start(&["scheduler", "--listen", "127.0.0.1:0", "--jobs", &jobs]);
        let (executor, _) = start(&["executor", "--scheduler", &address, "--cores", "1"]);
        ([executor, scheduler], address)
    }
}

#[test]
fn only_holders_of_the_key_are_admitted() {
    let owner = User::new();
    let (_cluster, address) = owner.start_cluster(&[]);
    let clients: [&[&str]; 5] = [
        &["--cluster", &address, COUNT],
        &["submit", COUNT, "--cluster", &address],
        &["job", "1", "--wait", "--cluster", &address],
        &["jobs", "--cluster", &address],
        &["cluster", "status", "--cluster", &address],
    ];
    let executor: &[&str] = &["executor", "--scheduler", &address, "--cores", "1"];
    let stranger = User::new();
    let check_refused = |cause: &str| {
        for args in clients.into_iter().chain([executor]) {
            let error = stranger.run(args).expect_err("it lacks the key");
            assert!(error.contains(cause) && error.contains("--cluster-key"), "{args:?}: {error}");
        }
    };
    check_refused("there is no cluster key in");
    assert!(!stranger.key().exists());
    drop(stranger.start_cluster(&[]));
    check_refused("another cluster key");

    let key = owner.key();
    let with_key = ["--cluster-key", key.to_str().expect("a path")];
    for args in clients {
        assert_eq!(owner.run(args).err(), None, "{args:?}");
        assert_eq!(stranger.run(&[args, &with_key[..]].concat()).err(), None, "{args:?}");
    }

    let query = |builder: EngineBuilder| {
        builder.cluster(&address).expect("an address").build().expect("an engine").query(COUNT)
    };
    let error = query(Engine::builder()).expect_err("it lacks the key").to_string();
    assert!(error.contains("no cluster key") && error.contains("credentials_from_env"), "{error}");
    query(Engine::builder().cluster_key(&key).expect("a key")).expect("rows");
    assert!(Engine::builder().cluster_key("README.md").is_err());
}

#[test]
fn a_named_key_replaces_that_of_the_user() {
    let user = User::new();
    let key = user.path("named.key");
    user.run(&["cluster", "key", &key]).expect("a key");
    let text = fs::read(&key).expect("a key");
    assert!(user.run(&["cluster", "key", &key]).expect_err("it exists").contains("already exists"));
    assert_eq!(fs::read(&key).expect("a key"), text);

    let (_cluster, address) = user.start_cluster(&["--cluster-key", &key]);
    let run =
        |args: &[&str]| user.run(&[args, &["--cluster", &address, "--cluster-key", &key]].concat());
    assert_eq!(run(&["submit", COUNT]).as_deref(), Ok("1\n"));
    assert_eq!(run(&["job", "1", "--wait", "--format", "csv"]).as_deref(), Ok("n\n173\n"));
    assert!(!user.key().exists());
}

#[cfg(unix)]
#[test]
fn the_key_and_the_job_queue_are_private() {
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;

    let mode = |path: &Path| fs::metadata(path).expect("it exists").permissions().mode() & 0o777;
    let user = User::new();
    let (cluster, address) = user.start_cluster(&[]);
    user.run(&["submit", COUNT, "--cluster", &address]).expect("an ID");
    user.run(&["job", "1", "--wait", "--cluster", &address]).expect("a result");
    let jobs = PathBuf::from(user.path("jobs"));
    let result = jobs.join("1.arrow");
    assert_eq!(mode(&jobs), 0o700);
    for file in [&user.key(), &jobs.join("1.json"), &result] {
        assert_eq!(mode(file), 0o600, "{}", file.display());
    }

    // A restart keeps the key, and protects a result that others could read.
    drop(cluster);
    let key = fs::read(user.key()).expect("a key");
    fs::set_permissions(&result, fs::Permissions::from_mode(0o644)).expect("a mode");
    let _cluster = user.start_cluster(&[]);
    assert_eq!(fs::read(user.key()).expect("a key"), key);
    assert_eq!(mode(&result), 0o600);
}
