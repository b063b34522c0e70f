//! Keeps auto traits of released types. They contain `parking_lot` locks, which do not implement these traits.

use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::{events::Events, metrics::ShardMetrics, readiness::Readiness};

impl RefUnwindSafe for ShardMetrics {}
impl RefUnwindSafe for Events {}
impl UnwindSafe for Events {}
impl RefUnwindSafe for Readiness {}
impl UnwindSafe for Readiness {}
