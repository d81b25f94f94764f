//! The settings under which the SQL tests must give the same results, and the files of each.
//!
//! Every file runs with the defaults, and under one more setting. A hash of its path chooses that,
//! so a new file does not move the others. Those that read files also run on a cluster with
//! low thresholds.

use std::path::{Path, PathBuf};

use twox_hash::XxHash64;

use crate::support::with_slashes;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setting {
    Defaults,
    OneThread,
    ManyTasks,
    PlainPlans,
    SmallBatches,
    Cluster,
    /// Small files get the shuffled joins of large ones. All tests that read files run under it.
    ClusterLowThresholds,
    /// The files of statements lie in an object store.
    Store,
    /// Operators spill, and plans are those for little memory.
    Frugal,
    /// Each query is also planned without the triggers of optimizer rules.
    AllRules,
    PostgresProtocol,
    FlightProtocol,
    /// The plan of each query is checked for readability. All files run under it.
    Explained,
    /// No plan is small or reused, and none runs on the direct path. All files run under it.
    NoShortcuts,
    /// Every plan over tables in memory is small, and each query runs twice, so that its plan comes
    /// from the cache. All files run under it.
    AllShortcuts,
}

const REPETITIONS: [Setting; 10] = [
    Setting::OneThread,
    Setting::ManyTasks,
    Setting::PlainPlans,
    Setting::SmallBatches,
    Setting::Cluster,
    Setting::Store,
    Setting::Frugal,
    Setting::AllRules,
    Setting::PostgresProtocol,
    Setting::FlightProtocol,
];

impl Setting {
    /// The names by which `skipif` and `onlyif` refer to it.
    pub(super) fn labels(self) -> &'static [&'static str] {
        match self {
            Setting::PlainPlans => &["plain_plans"],
            Setting::Cluster | Setting::ClusterLowThresholds => &["a_cluster"],
            Setting::PostgresProtocol => &["postgres_protocol", "a_server"],
            Setting::FlightProtocol => &["flight_protocol", "a_server"],
            _ => &[],
        }
    }

    /// The files that run under this setting. `SWATH_SLT=joins` selects the files whose path
    /// contains `joins`, whichever setting they are assigned to.
    pub(super) fn files(self) -> Vec<PathBuf> {
        let mut files = all_files();
        match std::env::var("SWATH_SLT") {
            Ok(part) => {
                files.retain(|file| with_slashes(file).contains(&part));
                assert!(!files.is_empty(), "no path of a SQL test contains `{part}`");
                files.retain(|file| self.affects(file));
            }
            Err(_) if !REPETITIONS.contains(&self) => files.retain(|file| self.affects(file)),
            Err(_) => files.retain(|file| self == assigned(file)),
        }
        files
    }

    fn affects(self, file: &Path) -> bool {
        !matches!(self, Setting::Store | Setting::ClusterLowThresholds) || reads_files(file)
    }
}

fn reads_files(file: &Path) -> bool {
    std::fs::read_to_string(file).expect("a file").contains("'testdata/")
}

fn all_files() -> Vec<PathBuf> {
    super::files(Path::new("testdata/slt"))
}

fn assigned(file: &Path) -> Setting {
    let candidates = Vec::from_iter(REPETITIONS.into_iter().filter(|it| it.affects(file)));
    let hash = XxHash64::oneshot(0, with_slashes(file).as_bytes());
    candidates[(hash % candidates.len() as u64) as usize]
}

#[test]
fn every_setting_has_files() {
    let assignments = Vec::from_iter(all_files().iter().map(|file| assigned(file)));
    for setting in REPETITIONS {
        let count = assignments.iter().filter(|it| **it == setting).count();
        assert!(count >= 3, "{setting:?} has {count} files");
    }
}
