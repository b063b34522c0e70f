//! The pod of the whiteboard server.

use crate::resources::pod::{self, Parts};

pub(super) const METRICS_PORT: i32 = 9090;

pub(super) fn parts() -> Parts {
    Parts {
        // The image's default command compiles the server first, which fails on a read-only root file system.
        args: Some(vec!["node".to_owned(), "dist/index.js".to_owned()]),
        ports: vec![pod::port("metrics", METRICS_PORT)],
        // The server ignores SIGTERM and has nothing to save. A longer grace period would only delay its successor.
        grace: Some(1),
        ..Parts::default()
    }
}
