//! The lifecycle of recorders, and forged reports that try to end a recording early.

mod abuse;
mod adoption;
mod audit;
mod availability;
mod flood;
mod interruptions;
pub(super) mod kit;
mod lifecycle;
