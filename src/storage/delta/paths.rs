//! The paths of data files in a log, and the matching of actions that spell them differently.
//!
//! A path is a URI, so `k=AT%26T/a` and `k=AT&T/a` are one file, as are `/a` and `file:///a`. The
//! kernel compares paths as text, and keeps an `add` action that a later action for the same file
//! has superseded under another spelling. Such actions are found here. Readers skip them, and
//! writers remove them under their own spelling, after which all programs agree.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::schema::{DataType, StructField, StructType};
use delta_kernel::{FileMeta, KernelResult, Snapshot};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::Deserialize;
use serde_json::Value;
use swath_common::error::Result;
use url::Url;

use super::DeltaLog;

/// What is escaped in a path: only what a URI does not allow. Some programs decode a path and
/// encode it again in this way before they log its removal, so they cannot remove one that escapes
/// more.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'!')
    .remove(b'$')
    .remove(b'&')
    .remove(b'\'')
    .remove(b'(')
    .remove(b')')
    .remove(b'+')
    .remove(b',')
    .remove(b'-')
    .remove(b'.')
    .remove(b'/')
    .remove(b';')
    .remove(b'=')
    .remove(b'@')
    .remove(b'_')
    .remove(b'~');

/// A path below a table, as the log stores it.
pub(super) fn encode(path: &str) -> String {
    utf8_percent_encode(path, ESCAPED).to_string()
}

/// Whether a path is relative and has no character that programs escape differently.
pub(super) fn is_plain(path: &str) -> bool {
    let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"/=-_.".contains(&byte);
    !path.starts_with('/') && path.bytes().all(is_safe)
}

/// Whether a path escapes a character that [`encode`] does not.
pub(super) fn has_needless_escape(path: &str) -> bool {
    let mut codes = path.split('%').skip(1).filter_map(|rest| rest.get(..2));
    codes.any(|code| {
        u8::from_str_radix(code, 16)
            .is_ok_and(|byte| !encode(&char::from(byte).to_string()).starts_with('%'))
    })
}

/// One string for all spellings of a path: decoded, and relative if it is below the table.
pub(super) fn file_id<'a>(path: &'a str, root: &Url) -> Cow<'a, str> {
    if is_plain(path) {
        return Cow::Borrowed(path);
    }
    let Ok(url) = root.join(path) else { return Cow::Borrowed(path) };
    let [url, root] = [&url, root].map(|url| percent_decode_str(url.as_str()).decode_utf8_lossy());
    Cow::Owned(url.strip_prefix(&*root).unwrap_or(&*url).to_string())
}

/// The spellings under which one file was added.
#[derive(Debug, Clone, Default)]
struct Spellings {
    /// That of the last `add` action, unless a removal under another spelling has followed.
    current: Option<String>,
    superseded: HashSet<String>,
}

impl Spellings {
    fn add(&mut self, path: &str) {
        self.superseded.extend(self.current.replace(path.to_string()));
        self.superseded.remove(path);
    }

    /// The kernel applies a removal that has the spelling of an `add` action.
    fn remove(&mut self, path: &str) {
        if self.current.as_deref() != Some(path) && !self.superseded.contains(path) {
            self.superseded.extend(self.current.take());
        }
    }
}

/// The history of one file.
#[derive(Debug, Default)]
struct FileHistory {
    /// The paths of its `add` and `remove` actions in the checkpoint.
    added: Vec<String>,
    removed: Vec<String>,
    /// Its actions in commits, in order.
    changes: Vec<(u64, Change)>,
}

#[derive(Debug)]
enum Change {
    Add(String),
    Remove(String),
    /// A RESTORE of this version. Its writer logs no action for a file that it has failed to
    /// remove.
    Restore(u64),
}

impl FileHistory {
    /// The tombstone that may have removed an `add` action of the checkpoint. A checkpoint has no
    /// order, but a program that respells paths drops needless escapes and never adds one.
    fn respelled_tombstone(&self) -> Option<&String> {
        let is_other = |tombstone: &&String| !self.added.contains(*tombstone);
        let has_escape = self.added.iter().any(|path| has_needless_escape(path));
        self.removed.iter().find(is_other).filter(|_| has_escape)
    }

    fn replay(mut self) -> Spellings {
        let mut state = Spellings::default();
        self.added.sort_by_key(|path| !has_needless_escape(path));
        self.added.iter().for_each(|path| state.add(path));
        if let Some(tombstone) = self.respelled_tombstone()
            && state.current.as_deref().is_some_and(has_needless_escape)
            && !self.changes.iter().any(|(_, change)| matches!(change, Change::Remove(_)))
        {
            state.remove(tombstone);
        }
        // The state before each change.
        let mut earlier: Vec<(u64, Spellings)> = Vec::new();
        for (version, change) in &self.changes {
            earlier.push((*version, state.clone()));
            match change {
                Change::Add(path) => state.add(path),
                Change::Remove(path) => state.remove(path),
                Change::Restore(target) => {
                    if let Some((_, restored)) = earlier.iter().find(|(at, _)| at > target) {
                        state = restored.clone();
                    }
                }
            }
        }
        state
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Action {
    commit_info: Option<Value>,
    add: Option<FileAction>,
    remove: Option<FileAction>,
}

#[derive(Deserialize)]
struct FileAction {
    path: String,
}

/// By [`file_id`].
type Histories = HashMap<String, FileHistory>;

impl DeltaLog {
    /// Takes the paths that the kernel lists for a snapshot, and returns a set that contains those
    /// of them that are superseded. Most tables have only plain paths, and nothing is read for
    /// them.
    pub(super) fn find_superseded<'a>(
        &self,
        snapshot: &Snapshot,
        paths: impl Iterator<Item = &'a str>,
    ) -> Result<HashSet<String>> {
        let ids = paths.filter(|path| !is_plain(path)).map(|path| file_id(path, &self.url));
        let mut files: Histories =
            ids.map(|id| (id.into_owned(), FileHistory::default())).collect();
        if files.is_empty() {
            return Ok(HashSet::new());
        }
        self.read_checkpoint_paths(snapshot, &mut files).map_err(|error| self.error(error))?;
        let mut commits: Vec<(u64, FileMeta)> =
            if files.values().any(|file| file.respelled_tombstone().is_some()) {
                // The commits before the checkpoint show whether a RESTORE has undone the removal.
                self.list_commits()?
            } else {
                let commits = snapshot.log_segment().listed.ascending_commit_files.iter();
                commits.map(|commit| (commit.version, commit.location.clone())).collect()
            };
        commits.retain(|(version, _)| *version <= snapshot.version());
        self.read_commit_paths(&commits, &mut files).map_err(|error| self.error(error))?;
        Ok(files.into_values().flat_map(|file| file.replay().superseded).collect())
    }

    fn read_checkpoint_paths(
        &self,
        snapshot: &Snapshot,
        files: &mut Histories,
    ) -> KernelResult<()> {
        let segment = snapshot.log_segment();
        if segment.checkpoint_version.is_none() {
            return Ok(());
        }
        let action = DataType::try_struct_type([StructField::nullable("path", DataType::STRING)])?;
        let actions = ["add", "remove"].map(|name| StructField::nullable(name, action.clone()));
        for batch in segment.read_actions(self.engine(), Arc::new(StructType::try_new(actions)?))? {
            let batch = batch?;
            if batch.is_log_batch {
                continue;
            }
            let batch = batch.actions.try_into_record_batch()?;
            for name in ["add", "remove"] {
                for path in paths_in(&batch, name).into_iter().flatten() {
                    let Some(file) = files.get_mut(&*file_id(path, &self.url)) else { continue };
                    let paths = if name == "add" { &mut file.added } else { &mut file.removed };
                    paths.push(path.to_string());
                }
            }
        }
        Ok(())
    }

    fn read_commit_paths(
        &self,
        commits: &[(u64, FileMeta)],
        files: &mut Histories,
    ) -> KernelResult<()> {
        let locations: Vec<FileMeta> = commits.iter().map(|(_, file)| file.clone()).collect();
        for ((version, _), read) in commits.iter().zip(self.engine.read_each(&locations)) {
            let (_, bytes) = read?;
            let (mut removed, mut added) = (Vec::new(), Vec::new());
            for action in serde_json::Deserializer::from_slice(&bytes).into_iter::<Action>() {
                let action = action?;
                if let Some(target) =
                    action.commit_info.and_then(|it| restored_version(&it, commits))
                {
                    for file in files.values_mut() {
                        file.changes.push((*version, Change::Restore(target)));
                    }
                }
                removed.extend(action.remove.map(|it| it.path));
                added.extend(action.add.map(|it| it.path));
            }
            // A commit that changes a deletion vector removes a file and adds it again.
            for (paths, is_added) in [(removed, false), (added, true)] {
                for path in paths {
                    let Some(file) = files.get_mut(&*file_id(&path, &self.url)) else { continue };
                    let change = if is_added { Change::Add(path) } else { Change::Remove(path) };
                    file.changes.push((*version, change));
                }
            }
        }
        Ok(())
    }
}

/// The paths of the actions of one kind in a batch of a checkpoint.
fn paths_in<'a>(batch: &'a RecordBatch, kind: &str) -> Option<Vec<&'a str>> {
    let actions = batch.column_by_name(kind)?.as_struct_opt()?;
    let paths = actions.column_by_name("path")?.as_string_opt::<i32>()?;
    let rows = (0..paths.len()).filter(|row| actions.is_valid(*row) && paths.is_valid(*row));
    Some(rows.map(|row| paths.value(row)).collect())
}

/// The version that a commit restores, which it names by number or by time.
fn restored_version(info: &Value, commits: &[(u64, FileMeta)]) -> Option<u64> {
    if info["operation"] != "RESTORE" {
        return None;
    }
    let number = |name: &str| {
        let value = &info["operationParameters"][name];
        value.as_i64().or_else(|| value.as_str()?.parse().ok())
    };
    if let Some(version) = number("version") {
        return u64::try_from(version).ok();
    }
    let time_ms = number("datetime")?;
    let (next, _) = commits.iter().find(|(_, file)| file.last_modified > time_ms)?;
    next.checked_sub(1)
}
