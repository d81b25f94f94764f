//! Memory and CPU readings. Each is `None` if the system does not report it.

pub use self::system::{cpu_time, resident_bytes};

/// Set by an allocator that keeps freed memory. It is called when the process exceeds its limit,
/// and when the engine is idle.
pub static RELEASE_FREE_MEMORY: std::sync::OnceLock<fn()> = std::sync::OnceLock::new();

/// The memory of the machine or of its control group.
pub fn machine_bytes() -> Option<usize> {
    static BYTES: std::sync::OnceLock<Option<usize>> = std::sync::OnceLock::new();
    *BYTES.get_or_init(system::machine_bytes)
}

#[cfg(not(any(target_os = "macos", windows)))]
mod system {
    use std::fs::read_to_string;
    use std::time::Duration;

    use crate::platform::cgroup::find_memory_limit;

    pub(super) fn machine_bytes() -> Option<usize> {
        let group = find_memory_limit(|path| read_to_string(path).ok());
        read_size("/proc/meminfo", "MemTotal:").into_iter().chain(group).min()
    }

    /// How much memory this process has written to and still holds.
    pub fn resident_bytes() -> Option<usize> {
        read_size("/proc/self/status", "RssAnon:")
    }

    fn read_size(path: &str, label: &str) -> Option<usize> {
        let text = read_to_string(path).ok()?;
        let line = text.lines().find(|line| line.starts_with(label))?;
        Some(line.split_whitespace().nth(1)?.parse::<usize>().ok()? * 1024)
    }

    /// The CPU time of this process, in steps of 10 ms.
    pub fn cpu_time() -> Option<Duration> {
        let stat = read_to_string("/proc/self/stat").ok()?;
        // After the name, which may hold anything, these are the twelfth and thirteenth fields.
        let fields = stat.rsplit_once(')')?.1.split_ascii_whitespace().skip(11).take(2);
        let ticks: u64 = fields.filter_map(|field| field.parse::<u64>().ok()).sum();
        Some(Duration::from_millis(ticks * 10))
    }
}

#[cfg(target_os = "macos")]
#[expect(unsafe_code, reason = "system calls")]
mod system {
    use std::time::Duration;

    use rustix::time::{ClockId, clock_gettime};

    pub(super) fn machine_bytes() -> Option<usize> {
        let read = |name| {
            // SAFETY: the argument is a number.
            let value = unsafe { libc::sysconf(name) };
            usize::try_from(value).ok()
        };
        read(libc::_SC_PHYS_PAGES)?.checked_mul(read(libc::_SC_PAGESIZE)?)
    }

    /// The footprint, which unlike the resident size excludes code and pages that were given back.
    pub(crate) fn resident_bytes() -> Option<usize> {
        let pid = std::process::id().cast_signed();
        // SAFETY: the structure has only integers, and is the one that this flavor fills.
        let (status, usage) = unsafe {
            let mut usage: libc::rusage_info_v0 = std::mem::zeroed();
            (libc::proc_pid_rusage(pid, libc::RUSAGE_INFO_V0, (&raw mut usage).cast()), usage)
        };
        usize::try_from(usage.ri_phys_footprint).ok().filter(|_| status == 0)
    }

    pub(crate) fn cpu_time() -> Option<Duration> {
        clock_gettime(ClockId::ProcessCPUTime).try_into().ok()
    }
}

#[cfg(windows)]
#[expect(unsafe_code, reason = "system calls")]
mod system {
    use std::time::Duration;

    use windows_sys::Win32::Foundation::FILETIME;
    use windows_sys::Win32::System::ProcessStatus::{
        K32GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS,
    };
    use windows_sys::Win32::System::SystemInformation::{GlobalMemoryStatusEx, MEMORYSTATUSEX};
    use windows_sys::Win32::System::Threading::{GetCurrentProcess, GetProcessTimes};

    pub(super) fn machine_bytes() -> Option<usize> {
        let len = size_of::<MEMORYSTATUSEX>() as u32;
        let mut memory = MEMORYSTATUSEX { dwLength: len, ..MEMORYSTATUSEX::default() };
        // SAFETY: the structure states its own length.
        let status = unsafe { GlobalMemoryStatusEx(&raw mut memory) };
        usize::try_from(memory.ullTotalPhys).ok().filter(|_| status != 0)
    }

    /// The lower of two upper bounds: the working set includes code, and the commit charge includes
    /// pages that were never touched.
    pub(crate) fn resident_bytes() -> Option<usize> {
        let mut usage = PROCESS_MEMORY_COUNTERS::default();
        let len = size_of_val(&usage) as u32;
        // SAFETY: the structure has the given length.
        let status = unsafe { K32GetProcessMemoryInfo(GetCurrentProcess(), &raw mut usage, len) };
        (status != 0).then_some(usage.WorkingSetSize.min(usage.PagefileUsage))
    }

    pub(crate) fn cpu_time() -> Option<Duration> {
        let mut times = [FILETIME::default(); 4];
        let [start, end, kernel, user] = &mut times;
        // SAFETY: each pointer comes from a reference to a separate value.
        let status = unsafe { GetProcessTimes(GetCurrentProcess(), start, end, kernel, user) };
        let ticks =
            |it: &FILETIME| (u64::from(it.dwHighDateTime) << 32) | u64::from(it.dwLowDateTime);
        (status != 0).then_some(Duration::from_nanos((ticks(kernel) + ticks(user)) * 100))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_gives_each_reading() {
        assert!(resident_bytes().expect("resident") < machine_bytes().expect("total"));
        assert!(cpu_time().is_some());
    }
}
