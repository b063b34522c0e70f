//! Tests the pages of the real proxy binary in Chromium.

mod accessibility;
pub(crate) mod browser;
mod controller;
mod crowded;
mod dialog;
mod operator;
mod retry;
mod rooms;
mod state;
mod stream;
mod timings;
