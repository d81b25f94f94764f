//! The time that an operator computes, without that of its inputs, which run within its polls.
//!
//! An operator wraps each of its streams and tasks in [`timed`], and each input in [`excluded`].

use std::cell::Cell;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::metrics::Time;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{Stream, StreamExt};

thread_local! {
    /// The time of the measured polls that have ended within the current one.
    static NESTED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// A stream or a future whose polls are added to a metric.
pub(crate) struct Timed<T> {
    inner: Pin<Box<T>>,
    time: Time,
}

pub(crate) fn timed<T>(inner: T, time: &Time) -> Timed<T> {
    Timed { inner: Box::pin(inner), time: time.clone() }
}

/// An input whose time does not count for the operator that polls it.
pub(crate) fn excluded(input: SendableRecordBatchStream) -> SendableRecordBatchStream {
    let schema = input.schema();
    Box::pin(RecordBatchStreamAdapter::new(schema, timed(input, &Time::new()).boxed()))
}

fn measure<R>(time: &Time, poll: impl FnOnce() -> R) -> R {
    let earlier = NESTED.replace(Duration::ZERO);
    let started = Instant::now();
    let result = poll();
    let elapsed = started.elapsed();
    let nested = NESTED.replace(earlier + elapsed);
    time.add_duration(elapsed.saturating_sub(nested));
    result
}

impl<T: Stream> Stream for Timed<T> {
    type Item = T::Item;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T::Item>> {
        let Timed { inner, time } = self.get_mut();
        measure(time, || inner.as_mut().poll_next(context))
    }
}

impl<T: Future> Future for Timed<T> {
    type Output = T::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T::Output> {
        let Timed { inner, time } = self.get_mut();
        measure(time, || inner.as_mut().poll(context))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_time_counts_once() {
        let [outer, inner] = [Time::new(), Time::new()];
        let pause = Duration::from_millis(20);
        let started = Instant::now();
        measure(&outer, || {
            std::thread::sleep(pause);
            measure(&inner, || std::thread::sleep(pause));
            measure(&inner, || std::thread::sleep(pause));
        });
        let whole = started.elapsed().as_nanos() as usize;
        assert!(outer.value() as u128 >= pause.as_nanos());
        assert!(inner.value() as u128 >= 2 * pause.as_nanos());
        assert!(outer.value() + inner.value() <= whole);
    }
}
