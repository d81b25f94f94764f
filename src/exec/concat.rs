//! Concatenation of a large column on several threads. Most of its time goes to touching new
//! memory.

use datafusion::arrow::array::{Array, ArrayData, ArrayRef, NullBufferBuilder, make_array};
use datafusion::arrow::buffer::MutableBuffer;
use datafusion::arrow::compute::concat;
use datafusion::common::Result;
use swath_common::parallel::{map_in_parallel, split_into, split_rows};

/// Like [`concat`]. Only values of a fixed width are copied in parallel.
pub(crate) fn concat_in_parallel(parts: &[&dyn Array], thread_count: usize) -> Result<ArrayRef> {
    let row_count = parts.iter().map(|part| part.len()).sum();
    let thread_count = split_rows(row_count, thread_count).len();
    let data_type = parts.first().map(|part| part.data_type());
    let (Some(data_type), Some(width), 2..) =
        (data_type, data_type.and_then(|it| it.primitive_width()), thread_count)
    else {
        return Ok(concat(parts)?);
    };
    if parts.iter().any(|part| part.data_type() != data_type) {
        return Ok(concat(parts)?);
    }
    let mut values = MutableBuffer::from_len_zeroed(row_count * width);
    let targets = split_into(values.as_slice_mut(), parts.iter().map(|part| part.len() * width));
    // Each thread takes neighboring parts, so that it has pages of its own.
    let mut copies = Vec::from_iter(parts.iter().zip(targets));
    let len = copies.len().div_ceil(thread_count);
    map_in_parallel(copies.chunks_mut(len).collect(), thread_count, |copies| {
        for (part, target) in copies {
            let data = part.to_data();
            target.copy_from_slice(&data.buffers()[0][data.offset() * width..][..target.len()]);
        }
    });
    let mut nulls = NullBufferBuilder::new(row_count);
    for part in parts {
        match part.nulls() {
            Some(part_nulls) => nulls.append_buffer(part_nulls),
            None => nulls.append_n_non_nulls(part.len()),
        }
    }
    let data = ArrayData::builder(data_type.clone()).len(row_count).add_buffer(values.into());
    Ok(make_array(data.nulls(nulls.finish()).align_buffers(true).build()?))
}
