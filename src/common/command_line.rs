//! The command line of the `swath` command, and how to start that command again.
//!
//! The command may run inside another program, such as the Python interpreter. The arguments and
//! the executable of the process are then those of the host.

use std::ffi::OsString;
use std::io;
use std::process::Command;
use std::sync::OnceLock;

struct Hosted {
    /// The executable and the arguments that start the command.
    program: Vec<OsString>,
    arguments: Vec<OsString>,
}

static HOSTED: OnceLock<Hosted> = OnceLock::new();

/// Replaces the command line of the process. Only the first call has an effect.
pub fn set_hosted(program: Vec<OsString>, arguments: Vec<OsString>) {
    let _ = HOSTED.set(Hosted { program, arguments });
}

/// The name of the command, followed by its arguments.
pub fn words() -> Vec<OsString> {
    match HOSTED.get() {
        Some(hosted) => {
            [OsString::from("swath")].into_iter().chain(hosted.arguments.clone()).collect()
        }
        None => std::env::args_os().collect(),
    }
}

/// A command that starts swath in a new process.
pub fn new_process() -> io::Result<Command> {
    let Some((program, arguments)) = HOSTED.get().and_then(|hosted| hosted.program.split_first())
    else {
        return std::env::current_exe().map(Command::new);
    };
    let mut command = Command::new(program);
    command.args(arguments);
    Ok(command)
}
