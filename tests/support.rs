//! Helpers that work the same way on every operating system.

use std::fs;
use std::path::Path;
use std::process::Command;

/// The configuration directory of the programs that tests start. Schedulers create their key there.
pub(crate) const CONFIG_HOME: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/config");

/// The program, in an environment without the user's settings.
pub(crate) fn isolated_swath() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_swath"));
    command.env_clear().env("XDG_CONFIG_HOME", CONFIG_HOME);
    if cfg!(windows) {
        // Sockets and temporary files need these.
        let names = ["SystemRoot", "TEMP", "TMP"].into_iter();
        command.envs(names.filter_map(|name| Some((name, std::env::var_os(name)?))));
    }
    command
}

/// Whether a program is not installed. If so, reports that the test is skipped.
#[expect(clippy::print_stderr, reason = "says why the test is skipped")]
pub(crate) fn lacks_program(name: &str) -> bool {
    let output = Command::new(name).arg("--version").output();
    output.inspect_err(|error| eprintln!("skipped: cannot run {name}: {error}")).is_err()
}

/// A path, or a message that has paths, with `/` as the separator.
pub(crate) fn with_slashes(path: impl AsRef<Path>) -> String {
    path.as_ref().to_string_lossy().replace(std::path::MAIN_SEPARATOR, "/")
}

/// The URL of an absolute path that needs no escapes.
pub(crate) fn file_url(path: &Path) -> String {
    format!("file:///{}", with_slashes(path).trim_start_matches('/'))
}

/// A scratch copy of a directory of fixtures. Git cannot check out a name that ends with a period
/// on Windows, so such a period is stored as `%2E` and restored here.
pub(crate) fn scratch_copy(source: &str) -> tempfile::TempDir {
    fn copy(from: &Path, to: &Path) {
        fs::create_dir_all(to).expect("a directory");
        for entry in fs::read_dir(from).expect("fixtures").map(|entry| entry.expect("a file")) {
            let name = entry.file_name().into_string().expect("UTF-8");
            let name = name.strip_suffix("%2E").map(|stem| format!("{stem}.")).unwrap_or(name);
            match entry.path().is_dir() {
                true => copy(&entry.path(), &to.join(name)),
                false => _ = fs::copy(entry.path(), to.join(name)).expect("copied"),
            }
        }
    }
    let dir = tempfile::tempdir().expect("a directory");
    copy(Path::new(source), dir.path());
    dir
}
