//! Simulated participants. They join and leave conferences, which are assigned to bridges as Jicofo would.

use rand::RngExt;

use super::world::{EVENING, MAX_CONFERENCE_SECS, World};

/// A conference. Without Octo, all its participants are on one bridge.
#[derive(Clone, Debug)]
pub(super) struct Conference {
    pub(super) pod: u64,
    pub(super) size: u32,
    pub(super) end: i64,
}

impl World {
    /// Returns the number of conferences that start per second.
    fn rate(&self) -> f64 {
        if self.now >= EVENING {
            return 0.0;
        }
        let bell_curve = |center: i64, width: f64| {
            #[allow(clippy::cast_precision_loss, reason = "seconds of a day are exact in f64")]
            let away = (self.now - center) as f64 / width;
            (-away * away).exp()
        };
        let day = bell_curve(self.peak_time, 7000.0) + self.second_peak * bell_curve(self.peak_time + 4 * 3600, 5000.0);
        self.peak * day.clamp(0.02, 1.0)
    }

    pub(super) fn advance_participants(&mut self, seconds: i64) {
        #[allow(clippy::cast_precision_loss, reason = "a step of a few seconds is exact in f64")]
        let mut due = self.rate() * seconds as f64;
        while due > 0.0 && self.rng.random_bool(due.min(1.0)) {
            due -= 1.0;
            if let Some(pod) = self.select() {
                let size = self.rng.random_range(2..=14);
                let length = if self.rng.random_range(0..20) == 0 { MAX_CONFERENCE_SECS } else { 3000 };
                self.conferences.push(Conference { pod, size, end: self.now + self.rng.random_range(300..length) });
            }
        }
        let now = self.now;
        self.conferences.retain(|meeting| meeting.end > now);
        // A participant joins or leaves. This also happens on a draining bridge, because a conference stays on its
        // bridge.
        if !self.conferences.is_empty() {
            let index = self.rng.random_range(0..self.conferences.len());
            let joins = self.rng.random_bool(0.5);
            let size = &mut self.conferences[index].size;
            *size = if joins { (*size + 1).min(20) } else { size.saturating_sub(1) };
            self.conferences.retain(|meeting| meeting.size > 0);
        }
        self.recount_participants();
    }

    /// Recounts the participants, and reassigns conferences whose bridge is gone.
    pub(super) fn recount_participants(&mut self) {
        for pod in &mut self.pods {
            if let Some(process) = &mut pod.process {
                process.participants = 0;
            }
        }
        let mut orphaned = Vec::new();
        for (index, meeting) in self.conferences.iter().enumerate() {
            match self.pods.iter_mut().find(|pod| pod.uid == meeting.pod).and_then(|pod| pod.process.as_mut()) {
                Some(process) => process.participants += meeting.size,
                None => orphaned.push(index),
            }
        }
        for index in orphaned.into_iter().rev() {
            match self.select() {
                Some(pod) => {
                    self.conferences[index].pod = pod;
                    let size = self.conferences[index].size;
                    if let Some(process) =
                        self.pods.iter_mut().find(|found| found.uid == pod).and_then(|pod| pod.process.as_mut())
                    {
                        process.participants += size;
                    }
                }
                None => drop(self.conferences.swap_remove(index)),
            }
        }
    }

    /// Selects the bridge for a new conference: the least loaded one, preferring bridges that are not draining. Jicofo
    /// learns of a drain after 5 s.
    pub(super) fn select(&self) -> Option<u64> {
        let now = self.now;
        self.pods
            .iter()
            .filter(|pod| pod.healthy(now))
            .filter_map(|pod| Some((pod.uid, pod.process.as_ref()?)))
            .filter(|(_, process)| !process.graceful)
            .min_by_key(|(_, process)| (process.drain.is_some_and(|then| now - then >= 5), process.participants))
            .map(|(uid, _)| uid)
    }

    /// Simulates Jicofo moving the conferences off a bridge, if another bridge is available.
    pub(super) fn move_away(&mut self, uid: u64) {
        for index in 0..self.conferences.len() {
            if self.conferences[index].pod == uid
                && self.rng.random_bool(0.7)
                && let Some(other) = self.select().filter(|other| *other != uid)
            {
                self.conferences[index].pod = other;
            }
        }
        self.recount_participants();
    }
}
