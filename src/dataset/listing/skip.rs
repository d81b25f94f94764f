//! Skip rules: which directory entries are not data files, and the reason that is reported.
//!
//! The rules apply to entries that a walk finds. A file that the user names explicitly is read
//! whatever its name.

use crate::formats::InputFormat;

/// The directory that holds the transaction log of a Delta Lake table.
const DELTA_LOG: &str = "_delta_log";

/// Why an entry was skipped. Notes appear in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipReason {
    /// The transaction log of a Delta Lake table.
    DeltaLog,
    /// A symbolic link that leads out of the sandbox.
    OutsideSandbox,
    /// A symbolic link to one of its own ancestors.
    LinkLoop,
    /// A symbolic link whose target does not exist.
    BrokenLink,
    /// A name that is not valid UTF-8.
    InvalidName,
    /// A pipe or device that was not named explicitly.
    SpecialFile,
    /// A file of zero bytes.
    Empty,
    /// A hidden name, such as `.git` or `_SUCCESS`.
    Hidden,
    /// A name such as `_old.csv`, which may well be data.
    Underscored,
    /// A file that several locations match. It is read once.
    Repeated,
    /// A file such as a README or an image.
    NotData,
}

impl SkipReason {
    /// The reason as notes show it.
    pub(crate) fn describe(self) -> &'static str {
        match self {
            SkipReason::DeltaLog => "Delta log",
            SkipReason::OutsideSandbox => "symbolic link to a path outside the allowed directories",
            SkipReason::LinkLoop => "symbolic link loop",
            SkipReason::BrokenLink => "broken symbolic link",
            SkipReason::InvalidName => "name is not valid UTF-8",
            SkipReason::SpecialFile => "pipe or device",
            SkipReason::Empty => "empty",
            SkipReason::Hidden => "hidden",
            SkipReason::Underscored => {
                "name starts with _ (to read it, use its full path or '_*.csv')"
            }
            SkipReason::Repeated => "listed more than once, read once",
            SkipReason::NotData => "not a data file name",
        }
    }
}

/// `.git`, `_SUCCESS` and the like; `_year=2024` is a partition.
pub(crate) fn is_hidden(name: &str) -> bool {
    name.starts_with('.') || (name.starts_with('_') && !name.contains('='))
}

/// Why a hidden entry is left out: `_old.csv` may be meant, other than `_SUCCESS`.
pub(super) fn why_hidden(name: &str) -> SkipReason {
    if name == DELTA_LOG {
        SkipReason::DeltaLog
    } else if name.starts_with('_') && name.contains('.') && is_data_name(name) {
        SkipReason::Underscored
    } else {
        SkipReason::Hidden
    }
}

/// Whether a file in a directory may be data; a file that the user names always is.
pub(super) fn is_data_name(name: &str) -> bool {
    const FOREIGN: [&str; 44] = [
        "md",
        "pdf",
        "html",
        "htm",
        "png",
        "jpg",
        "jpeg",
        "gif",
        "svg",
        "sql",
        "py",
        "r",
        "rmd",
        "ipynb",
        "sh",
        "js",
        "css",
        "zip",
        "tar",
        "7z",
        "rar",
        "xls",
        "xlsx",
        "ods",
        "doc",
        "docx",
        "yml",
        "yaml",
        "toml",
        "lock",
        "log",
        "xml",
        "tmp",
        "bak",
        "old",
        "orig",
        "part",
        "partial",
        "crdownload",
        "download",
        "swp",
        "swo",
        "ini",
        "db",
    ];
    let file_name = name.rsplit('/').next().unwrap_or(name);
    let lower = file_name.to_lowercase();
    // What editors leave behind.
    if lower.ends_with('~') || lower.starts_with('#') && lower.ends_with('#') {
        return false;
    }
    if matches!(
        lower.as_str(),
        "license" | "licence" | "readme" | "readme.txt" | "makefile" | "changelog"
    ) {
        return false;
    }
    match lower.rsplit_once('.') {
        Some((_, extension)) => {
            !FOREIGN.contains(&extension) || InputFormat::is_known_extension(extension)
        }
        None => true,
    }
}
