//! The native module of the `swath` Python package. It runs statements and moves Arrow data; the
//! interface that users see is written in Python, in `python/swath`.

mod command;
mod convert;
mod error;
mod frame;
mod frame_stream;
mod function;
mod params;
mod process;
mod pruning;
mod session;
mod stream;
mod table;
mod temporal;
mod values;
mod wait;

use pyo3::prelude::*;

#[pymodule]
fn _swath(module: &Bound<'_, PyModule>) -> PyResult<()> {
    command::configure_allocator();
    swath::binding::isolate_sqlite_locks();
    module.add("__version__", env!("CARGO_PKG_VERSION"))?;
    module.add_class::<session::Handle>()?;
    module.add_class::<session::Registration>()?;
    module.add_class::<session::Session>()?;
    module.add_class::<session::Statement>()?;
    module.add_class::<session::UpdateCheck>()?;
    module.add_class::<stream::Stream>()?;
    module.add_class::<table::Table>()?;
    module.add_function(wrap_pyfunction!(error::mask_secrets, module)?)?;
    module.add_function(wrap_pyfunction!(function::call_by_row, module)?)?;
    command::register(module)
}
