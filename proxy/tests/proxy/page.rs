//! Tests the pages of the real proxy binary in Chromium.

mod accessibility;
pub(crate) mod browser;
mod crowded;
mod machines;
mod operator;
mod retry;
mod stream;
mod timings;
