//! The memory limit of the control groups (cgroups) of Linux, versions 1 and 2.
//!
//! A container has its limit at the root of the hierarchy that it sees, and systemd and Slurm set
//! theirs below. The limit of every group above the process applies.

use std::path::{Path, PathBuf};

/// Above `memory.high`, the kernel throttles a process until it hardly runs.
const LIMIT_FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];
/// These are found without `/proc`.
const USUAL_ROOTS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/memory"];

/// The lowest limit in bytes. `read` returns the contents of a file.
pub(super) fn find_memory_limit(read: impl Fn(&Path) -> Option<String>) -> Option<usize> {
    let [mounts, groups] = ["/proc/self/mountinfo", "/proc/self/cgroup"]
        .map(|path| read(Path::new(path)).unwrap_or_default());
    let mut directories =
        Vec::from_iter(mounts.lines().filter_map(|mount| list_groups(mount, &groups)).flatten());
    if directories.is_empty() {
        directories.extend(USUAL_ROOTS.map(PathBuf::from));
    }
    let files = directories.iter().flat_map(|group| LIMIT_FILES.map(|name| group.join(name)));
    files.filter_map(|file| read(&file)?.trim().parse::<usize>().ok()).min()
}

/// The directories of the group of the process and of its ancestors, if a line of `mountinfo`
/// describes a hierarchy that can limit memory.
fn list_groups(mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let (paths, file_system) = mount.split_once(" - ")?;
    let controller = match file_system.split_once(' ')? {
        ("cgroup2", _) => "",
        ("cgroup", options) if options.split([' ', ',']).any(|it| it == "memory") => "memory",
        _ => return None,
    };
    let mut paths = paths.split(' ').skip(3);
    let (root, mount_point) = (paths.next()?, Path::new(paths.next()?));
    let group = groups.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|it| it == controller).then_some(group)
    })?;
    let below = Path::new(group).strip_prefix(root).unwrap_or(Path::new(""));
    Some(below.ancestors().map(|group| mount_point.join(group)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_above_the_process_applies() {
        let version_2 = "1 0 0:1 / /two rw shared:9 - cgroup2 cgroup2 rw";
        let version_1 = "2 0 0:2 /docker/x /one rw - cgroup cgroup rw,cpu,memory";
        for (mounts, groups, expected) in [
            (version_2, "0::/", None),
            (version_2, "0::/job/step/task", Some(50)),
            (version_2, "1:cpu:/job\n0::/job/a:b", Some(20)),
            (version_1, "4:cpu,memory:/docker/x", Some(90)),
            (version_1, "4:cpu,memory:/docker/x/job\n0::/", Some(30)),
            (version_1, "4:cpu,memory:/elsewhere", Some(90)),
            ("", "", Some(10)),
        ] {
            let files = [
                ("/proc/self/mountinfo", mounts),
                ("/proc/self/cgroup", groups),
                ("/two/job/memory.max", "50\n"),
                ("/two/job/step/memory.max", "70\n"),
                ("/two/job/step/task/memory.max", "max\n"),
                ("/two/job/a:b/memory.high", "20\n"),
                ("/one/memory.limit_in_bytes", "90\n"),
                ("/one/job/memory.limit_in_bytes", "30\n"),
                ("/sys/fs/cgroup/memory.max", "10\n"),
            ];
            let read = |path: &Path| {
                files.iter().find(|(name, _)| Path::new(name) == path).map(|it| it.1.to_string())
            };
            assert_eq!(find_memory_limit(read), expected, "{groups}");
        }
    }
}
