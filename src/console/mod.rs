//! The console: what one-shot and shell share of the terminal.
//!
//! Running a statement under Ctrl-C, writing its answer, saying on stderr how it went. What the
//! terminal is like comes from `cli`.

pub(crate) mod about;
mod bar;
pub(crate) mod chart;
mod excerpt;
mod interrupt;
mod job;
mod kept;
mod pager;
mod pipe;
mod report;
mod stage_page;
mod watch;

pub(crate) use self::bar::ProgressForm;
pub(crate) use self::interrupt::{Interrupt, next_stop};
pub(crate) use self::job::{Destination, Failure, Job, show_rows, show_text};
pub(crate) use self::kept::Kept;
pub(crate) use self::pager::{Screen, is_dumb, terminal_width};
pub(crate) use self::pipe::{Pipe, users_command};
pub(crate) use self::report::Report;
pub(crate) use self::watch::watch;

use crate::engine::Params;
use crate::output::{Format, TableOptions};

/// What flags and terminal say about showing answers.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    /// How things are said on stderr.
    pub report: Report,
    /// How tables look.
    pub table: TableOptions,
    /// The format that was asked for.
    pub format: Option<Format>,
    /// Bound parameters.
    pub params: Params,
}
