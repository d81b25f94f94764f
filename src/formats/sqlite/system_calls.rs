//! Keeps our copy of SQLite from releasing the locks of another copy in the same process.

#[cfg(unix)]
use swath_common::platform::record_locks::replace_sqlite_calls;

/// Lets swath read a database that the program also has open through a copy of SQLite of its own,
/// as Python's `sqlite3` is. Without it, such a read releases the locks of the other copy, whose
/// commits can then be lost.
///
/// A binding calls it once, before its first statement. A Rust program does not need it, because
/// Cargo links only one copy. It changes how that copy locks files, for all its connections.
#[cfg_attr(unix, expect(unsafe_code, reason = "SQLite's interface for replacing system calls"))]
pub fn isolate_sqlite_locks() {
    #[cfg(unix)]
    replace_sqlite_calls(|name, function| {
        // SAFETY: the default VFS is static, and calls each function with its original signature.
        unsafe {
            let vfs = rusqlite::ffi::sqlite3_vfs_find(std::ptr::null());
            if let Some(set) = vfs.as_ref().and_then(|vfs| vfs.xSetSystemCall) {
                let function: unsafe extern "C" fn() = std::mem::transmute(function);
                set(vfs, name.as_ptr(), Some(function));
            }
        }
    });
}
