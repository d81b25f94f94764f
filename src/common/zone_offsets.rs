//! UTC offsets by table lookup, for converting whole arrays.
//!
//! The years 1970 to 2105 are divided into periods of about three days, whose offsets are found on
//! first use. Other years, and periods near a transition, search the time zone database each time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use chrono::{DateTime, Offset, TimeZone};
use datafusion::arrow::datatypes::TimeUnit;
use parking_lot::Mutex;

use super::calendar::SECONDS_PER_DAY;
use super::time_zone::{self, ticks_per_second};
use super::zone::Zone;

/// The base-2 logarithm of the length of a period in seconds.
const PERIOD_BITS: u32 = 18;
const PERIOD_COUNT: usize = 1 << 14;
/// Each table takes 64 KiB.
const CACHED_ZONES_MAX: usize = 64;
const UNKNOWN: i32 = i32::MIN;
const NEAR_TRANSITION: i32 = i32::MAX;

pub struct ZoneOffsets {
    zone: Zone,
    periods: Vec<AtomicI32>,
}

impl ZoneOffsets {
    /// The table of a zone, which all statements share. `name` is what `zone` was parsed from.
    pub fn shared(name: &str, zone: Zone) -> Arc<Self> {
        static CACHE: Mutex<BTreeMap<String, Arc<ZoneOffsets>>> = Mutex::new(BTreeMap::new());
        let mut cache = CACHE.lock();
        if cache.len() > CACHED_ZONES_MAX {
            cache.clear();
        }
        Arc::clone(cache.entry(name.to_string()).or_insert_with(|| {
            let periods = (0..PERIOD_COUNT).map(|_| AtomicI32::new(UNKNOWN)).collect();
            Arc::new(ZoneOffsets { zone, periods })
        }))
    }

    /// See [`time_zone::utc_to_local`].
    #[inline(always)]
    pub fn utc_to_local(&self, time: i64, unit: TimeUnit) -> Option<i64> {
        match self.stable_offset(time, unit) {
            Some(offset) => time.checked_add(offset),
            None => time_zone::utc_to_local(time, unit, &self.zone),
        }
    }

    /// See [`time_zone::local_to_utc`].
    #[inline(always)]
    pub fn local_to_utc(&self, time: i64, unit: TimeUnit) -> Option<i64> {
        match self.stable_offset(time, unit) {
            Some(offset) => time.checked_sub(offset),
            None => time_zone::local_to_utc(time, unit, &self.zone),
        }
    }

    /// The instant of `local`, which is the truncated local time of the instant `time`, in seconds.
    /// An hour or a minute that occurs twice keeps the offset of `time`. A date has only one
    /// instant, that of its cast, so that its rows form one group.
    #[inline]
    pub fn truncated_instant(&self, local: i64, time: i64, is_date: bool) -> Option<i64> {
        self.unique_instant(local).or_else(|| {
            if is_date {
                return self.local_to_utc(local, TimeUnit::Second);
            }
            let instant = local - (self.utc_to_local(time, TimeUnit::Second)? - time);
            match self.utc_to_local(instant, TimeUnit::Second)? == local {
                true => Some(instant),
                false => self.local_to_utc(local, TimeUnit::Second),
            }
        })
    }

    /// The instant of a local time, in seconds, unless a transition skips or repeats it.
    #[inline]
    pub fn unique_instant(&self, local: i64) -> Option<i64> {
        let offset = self.stable_offset(local, TimeUnit::Second).or_else(|| {
            let local = DateTime::from_timestamp(local, 0)?.naive_utc();
            Some(
                self.zone
                    .offset_from_local_datetime(&local)
                    .single()?
                    .fix()
                    .local_minus_utc()
                    .into(),
            )
        });
        local.checked_sub(offset?)
    }

    /// The offset, if it holds for a day before and after `time`, which may thus be local or UTC.
    #[inline(always)]
    fn stable_offset(&self, time: i64, unit: TimeUnit) -> Option<i64> {
        let time = u64::try_from(time).ok()?;
        // Division by a constant is several times faster.
        let seconds = match unit {
            TimeUnit::Second => time,
            TimeUnit::Millisecond => time / 1_000,
            TimeUnit::Microsecond => time / 1_000_000,
            TimeUnit::Nanosecond => time / 1_000_000_000,
        };
        let period = usize::try_from(seconds >> PERIOD_BITS).ok()?;
        let offset = match self.periods.get(period)?.load(Ordering::Relaxed) {
            UNKNOWN => self.fill_period(period),
            known => known,
        };
        (offset != NEAR_TRANSITION).then(|| i64::from(offset) * ticks_per_second(unit))
    }

    /// One sample a day is enough, because no zone has reverted a transition within a day.
    #[cold]
    fn fill_period(&self, period: usize) -> i32 {
        let offset_on = |day: i64| {
            let time = ((period as i64) << PERIOD_BITS) + day * SECONDS_PER_DAY;
            time_zone::utc_to_local(time, TimeUnit::Second, &self.zone)
                .map(|local| (local - time) as i32)
        };
        let stable =
            offset_on(-1).filter(|first| (0..=5).all(|day| offset_on(day) == Some(*first)));
        let offset = stable.unwrap_or(NEAR_TRANSITION);
        self.periods[period].store(offset, Ordering::Relaxed);
        offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookups_agree_with_the_database() {
        for name in
            ["America/Sao_Paulo", "Pacific/Apia", "Australia/Lord_Howe", "Africa/Cairo", "-03:30"]
        {
            let zone: Zone = name.parse().expect("a zone");
            let (table, unit) = (ZoneOffsets::shared(name, zone), TimeUnit::Second);
            assert!(table.stable_offset(1_600_000_000, unit).is_some());
            for time in
                (1_270_000_000..1_340_000_000).step_by(1_800).chain([-1, 0, 1 << 32, i64::MAX])
            {
                assert_eq!(
                    table.utc_to_local(time, unit),
                    time_zone::utc_to_local(time, unit, &zone)
                );
                assert_eq!(
                    table.local_to_utc(time, unit),
                    time_zone::local_to_utc(time, unit, &zone)
                );
            }
        }
    }
}
