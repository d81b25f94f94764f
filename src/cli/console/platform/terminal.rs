//! The terminal's size, mode and escape sequences, and the reader of stdout.

pub(crate) use self::system::{Mode, enable_ansi, size, wait_for_closed_stdout};

#[cfg(unix)]
mod system {
    use std::io::{self, Write};
    use std::os::fd::AsRawFd;

    use mio::{Events, Interest, Poll, Token, unix::SourceFd};
    use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};

    /// Switches escape sequences on. Returns false if the terminal would print them.
    pub(crate) fn enable_ansi() -> bool {
        true
    }

    /// Columns and rows.
    pub(crate) fn size() -> io::Result<(u16, u16)> {
        // Without a terminal, `terminal::size` starts `tput` twice, which takes milliseconds.
        crossterm::terminal::window_size().map(|size| (size.columns, size.rows))
    }

    /// Waits until the reader of stdout closes it. Fails if that cannot be detected, as for a file.
    pub(crate) fn wait_for_closed_stdout() -> io::Result<()> {
        let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(1));
        let out = io::stdout().as_raw_fd();
        poll.registry().register(&mut SourceFd(&out), Token(0), Interest::READABLE)?;
        while !events.iter().any(|event| event.is_error() || event.is_read_closed()) {
            match poll.poll(&mut events, None) {
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// The settings of the terminal, which a line editor changes.
    #[derive(Debug)]
    pub(crate) struct Mode(Termios);

    impl Mode {
        pub(crate) fn save() -> Option<Self> {
            tcgetattr(io::stdin()).ok().map(Mode)
        }

        pub(crate) fn restore(&self) {
            // A process in the background would be stopped for touching the terminal.
            if is_in_foreground() {
                let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
                let _ = writeln!(io::stderr());
            }
        }
    }

    #[cfg(target_os = "macos")]
    fn is_in_foreground() -> bool {
        rustix::termios::tcgetpgrp(io::stdin()) == Ok(rustix::process::getpgrp())
    }

    #[cfg(not(target_os = "macos"))]
    fn is_in_foreground() -> bool {
        let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
        // After the name, which may hold anything: state, parent, group, session, terminal, and the
        // terminal's group.
        let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
        let fields: Vec<&str> = fields.split_whitespace().collect();
        matches!(fields[..], [_, _, group, _, _, foreground_group, ..] if group == foreground_group)
    }
}

#[cfg(windows)]
mod system {
    use std::io::{self, IsTerminal};

    pub(crate) use crossterm::terminal::size;

    pub(crate) fn enable_ansi() -> bool {
        let has_terminal = io::stdout().is_terminal() || io::stderr().is_terminal();
        !has_terminal || crossterm::ansi_support::supports_ansi()
    }

    pub(crate) fn wait_for_closed_stdout() -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    #[derive(Debug)]
    pub(crate) struct Mode;

    impl Mode {
        pub(crate) fn save() -> Option<Self> {
            io::stdin().is_terminal().then_some(Mode)
        }

        pub(crate) fn restore(&self) {
            let _ = crossterm::terminal::disable_raw_mode();
        }
    }
}
