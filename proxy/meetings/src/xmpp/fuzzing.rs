//! The fuzz target for the observer.

use proxy_http::tunnel::{self, frames::text_frame};

use super::observer::Observer;

/// Checks the frame scanner and the observer, which read the same bytes.
pub fn frames(data: &[u8]) {
    tunnel::fuzzing::frames(data);

    let step = 1 + usize::from(data.first().copied().unwrap_or_default()) % 9;
    observe(data, step);
    observe(&text_frame(&String::from_utf8_lossy(data)), step);
}

/// Checks that the observer chooses the same action however the input is split.
fn observe(data: &[u8], step: usize) {
    let [split, whole] = [step, usize::MAX].map(|step| {
        let mut observer = Observer::default();
        data.chunks(step).for_each(|piece| observer.scan_shard(piece));
        data.chunks(step).for_each(|piece| observer.scan_client(piece));
        observer
    });

    assert_eq!(split.move_action(|_| true), whole.move_action(|_| true));
}
