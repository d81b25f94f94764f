//! The check of explicit casts from numbers to dates and timestamps. Such a cast counts days or
//! seconds since 1970, which is rarely meant by `20240105::DATE`. The value stays, with a note if
//! it shows that mistake.

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use swath_common::notes::NoteKind;
use swath_common::time_zone::ticks_per_second;

use crate::polymorphic_function::{Call, polymorphic_udf};

pub(crate) const NAME: &str = "swath_check_epoch";

/// 2500-01-01. A number of the form YYYYMM or YYYYMMDD lies after it.
const DAYS_MAX: i64 = 193_579;
/// 9999-12-31, which commonly means "no end".
const LAST_DAY: i64 = 2_932_896;
const SECONDS_PER_YEAR: i64 = 365 * 86_400;

/// Returns its argument, the result of such a cast.
pub fn function() -> ScalarUDF {
    polymorphic_udf(&[NAME], &[1], |_, types| Ok(types[0].clone()), check)
}

fn check(call: &Call<'_>) -> Result<ArrayRef> {
    let times = call.array(0)?;
    let ticks = cast(&times, &DataType::Int64)?;
    let mut ticks = ticks.as_primitive::<Int64Type>().iter().flatten();
    let message = match times.data_type() {
        // Seconds that are taken for microseconds, and YYYYMMDD in any unit, end up early in 1970.
        DataType::Timestamp(unit, _) => {
            let year = SECONDS_PER_YEAR * ticks_per_second(*unit);
            ticks.any(|time| (1..year).contains(&time)).then_some(
                "a number was cast to a timestamp in 1970; for seconds since 1970 use \
                 to_timestamp(x), for milliseconds epoch_ms(x), and for 20240105 \
                 strptime(x::VARCHAR, '%Y%m%d')",
            )
        }
        _ => ticks.any(|day| day >= DAYS_MAX && day != LAST_DAY).then_some(
            "a number was cast to a DATE after the year 2500, because the cast counts days since \
             1970; for 20240105 use strptime(x::VARCHAR, '%Y%m%d')::DATE",
        ),
    };
    if let (Some(message), Some(notes)) = (message, call.bounds.notes()) {
        notes.add(NoteKind::Cast, message);
    }
    Ok(times)
}
