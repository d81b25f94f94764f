//! What the kernels use of DataFusion, without all the rest, which Miri would have to look at too.
pub mod arrow {
    pub mod array {
        pub use arrow_array::*;
        pub use arrow_buffer::NullBufferBuilder;
        pub use arrow_data::MAX_INLINE_VIEW_LEN;
    }
    pub use arrow_buffer as buffer;
}
