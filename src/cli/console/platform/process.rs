//! The setup of this process, and the programs that it starts.

use std::path::Path;
use std::process::{Command, ExitCode};

pub(crate) const DEFAULT_EDITOR: &str = if cfg!(windows) { "notepad" } else { "vi" };
/// A placeholder in a command line for the path of [`pass_path`], so that the shell does not
/// interpret the path.
pub(crate) const PATH_ARGUMENT: &str = if cfg!(windows) { "\"%SWATH_FILE%\"" } else { "\"$0\"" };

/// Another handle to standard input.
pub(crate) fn duplicate_stdin() -> std::io::Result<std::fs::File> {
    let stdin = std::io::stdin();
    #[cfg(unix)]
    let handle = std::os::fd::AsFd::as_fd(&stdin);
    #[cfg(windows)]
    let handle = std::os::windows::io::AsHandle::as_handle(&stdin);
    Ok(handle.try_clone_to_owned()?.into())
}

/// Runs the command with as much stack as it would have on Linux, and with enough open files for a
/// transaction on many directories.
pub(crate) fn run_main(main: impl FnOnce() -> ExitCode + Send + Copy + 'static) -> ExitCode {
    const STACK_LEN_BYTES: usize = 8 << 20;
    const OPEN_FILES_MIN: u64 = 65_536;
    // The system may allow fewer.
    let _ = rlimit::increase_nofile_limit(OPEN_FILES_MIN);
    // Also needed for `--color always`, which skips terminal detection.
    super::terminal::enable_ansi();
    // The main thread of Windows has 1 MB.
    if cfg!(windows)
        && let Ok(thread) = std::thread::Builder::new().stack_size(STACK_LEN_BYTES).spawn(main)
    {
        return thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    }
    main()
}

/// A command that runs `line` in the system's shell.
pub(in crate::console) fn shell_command(line: &str) -> Command {
    let mut command = Command::new(if cfg!(windows) { "cmd" } else { "sh" });
    #[cfg(unix)]
    command.args(["-c", line]);
    // `cmd` does not understand the escaping that `arg` applies to quotes.
    #[cfg(windows)]
    std::os::windows::process::CommandExt::raw_arg(&mut command, format!("/S /C \"{line}\""));
    command
}

/// Gives [`PATH_ARGUMENT`] its value.
pub(crate) fn pass_path<'a>(command: &'a mut Command, path: &Path) -> &'a mut Command {
    if cfg!(windows) { command.env("SWATH_FILE", path) } else { command.arg(path) }
}
