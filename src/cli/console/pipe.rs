//! Piping results to an external command.

use std::io::Write;
use std::process::{Child, Command, Stdio};

use swath_common::error::{Error, ErrorCode, Result};
use swath_storage::sandbox::Sandbox;

use super::platform::process::shell_command;

/// A running command. Dropping this waits for it to exit.
#[derive(Debug)]
pub(crate) struct Pipe {
    line: String,
    child: Child,
}

impl Pipe {
    /// Starts a command line in the system's shell.
    ///
    /// # Errors
    /// When there is no shell to run it, or it may not be run.
    pub(crate) fn open(line: &str, sandbox: &Sandbox) -> Result<Self> {
        let child = external_command(line, sandbox)?.stdin(Stdio::piped()).spawn();
        let child = child.map_err(|error| {
            Error::usage(format!("cannot run `{line}`: {error}")).with_code(ErrorCode::IoError)
        })?;
        Ok(Pipe { line: line.to_string(), child })
    }

    /// The command's standard input.
    pub(crate) fn stdin(&self) -> Box<dyn Write + Send + '_> {
        match &self.child.stdin {
            Some(stdin) => Box::new(stdin),
            None => Box::new(std::io::sink()),
        }
    }

    /// Closes the command's input, and waits for it to exit.
    ///
    /// # Errors
    /// When it fails.
    pub(crate) fn close(mut self) -> Result<()> {
        let line = &self.line;
        match self.child.wait() {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(Error::usage(format!("command `{line}` failed: {status}"))),
            Err(error) => Err(Error::usage(format!("cannot wait for `{line}`: {error}"))
                .with_code(ErrorCode::IoError)),
        }
    }
}

/// Builds a shell command from user input.
///
/// # Errors
/// When there is a sandbox, which other programs would bypass.
pub(crate) fn external_command(line: &str, sandbox: &Sandbox) -> Result<Command> {
    if sandbox.is_confined() {
        return Err(Error::usage(
            "cannot run external programs: they could access files outside the allowed directories",
        )
        .with_code(ErrorCode::InsufficientPrivilege)
        .hint("start without --allow-dir, or pipe the whole output: swath ... | sort"));
    }
    Ok(shell_command(line))
}

impl Drop for Pipe {
    fn drop(&mut self) {
        let _ = self.child.wait();
    }
}
