//! The input sizes at which rules choose another plan. `SET swath.threshold_divisor` lowers all of
//! them, so that tests reach both sides of each with small tables.

tokio::task_local! {
    static DIVISOR: u32;
}

/// Runs `planning`, which must stay on this thread, with all thresholds divided.
pub fn with_divisor<T>(divisor: u32, planning: impl FnOnce() -> T) -> T {
    DIVISOR.sync_scope(divisor, planning)
}

/// A number of rows, bytes or joins.
#[derive(Debug, Clone, Copy)]
pub struct Threshold(u32);

impl Threshold {
    /// One that has this value unless it is lowered.
    pub const fn new(size: u32) -> Self {
        Threshold(size)
    }

    /// Its value for the statement that is being planned.
    pub fn get(self) -> f64 {
        f64::from(self.0.div_ceil(DIVISOR.try_with(|divisor| *divisor).unwrap_or(1)))
    }
}
