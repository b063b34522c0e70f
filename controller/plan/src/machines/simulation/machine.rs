//! A simulated machine with its instances and their sidecars.

use rand::{RngExt, rngs::StdRng};

use crate::{
    machines::Identity,
    report::{Busy, Report},
};

/// A bridge or recorder with its sidecar.
#[derive(Clone, Debug, Default)]
pub(super) struct Instance {
    pub(super) users: u32,
    /// Whether the sidecar has received the shutdown command.
    pub(super) stopping: bool,
    /// Minutes that the graceful script still needs to upload recordings, while the recorder reports that it is idle.
    pub(super) upload: u32,
    pub(super) finished: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Machine {
    pub(super) id: String,
    pub(super) name: String,
    /// The ID that the sidecars report instead of the machine's.
    pub(super) wrong_id: Option<String>,
    pub(super) ours: bool,
    pub(super) launched: i64,
    /// Minute at which the instances and their sidecars start.
    pub(super) ready: i64,
    /// Minutes by which lists lag behind the machine's creation and deletion.
    pub(super) lag: i64,
    pub(super) gone: Option<i64>,
    pub(super) off: bool,
    /// Whether the instances have died, while their sidecars keep reporting.
    pub(super) dead: bool,
    /// Whether the bridge is healthy, but cannot log in to its shard.
    pub(super) logged_out: bool,
    /// Minute until which the sidecars hang, while the instances keep working.
    pub(super) hangs_until: i64,
    /// Whether a participant never leaves.
    pub(super) stuck: bool,
    pub(super) instances: Vec<Instance>,
    /// Latest minute in which the controller received a message.
    pub(super) last_message: Option<i64>,
    /// First minute in which a sidecar received the shutdown command.
    pub(super) commanded: Option<i64>,
    /// Whether the controller has raised an alert that leads the operator to the machine.
    pub(super) flagged: bool,
}

impl Machine {
    pub(super) fn identity(&self, instance: usize) -> Identity {
        Identity {
            instance_id: self.wrong_id.as_ref().unwrap_or(&self.id).clone(),
            name: (instance > 0).then(|| "second".to_owned()),
            address: None,
        }
    }

    pub(super) fn report(&self, instance: usize, is_recorder: bool) -> Option<Report> {
        let users = self.instances[instance].users;
        (!self.dead).then(|| {
            if is_recorder {
                Report { busy: Some(if users > 0 { Busy::Busy } else { Busy::Idle }), ..Report::default() }
            } else {
                Report { stress: Some(f64::from(users) / 100.0), endpoints: Some(users.into()), ..Report::default() }
            }
        })
    }

    pub(super) fn runs(&self, minute: i64) -> bool {
        self.gone.is_none() && !self.off && minute >= self.ready
    }

    pub(super) fn reports(&self, minute: i64) -> bool {
        self.runs(minute) && minute >= self.hangs_until
    }

    /// Returns whether the machine accepts new participants or recordings.
    pub(super) fn works(&self, minute: i64) -> bool {
        self.runs(minute) && !self.dead && !self.logged_out && self.commanded.is_none()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.instances.iter().any(|one| one.users > 0 || (one.stopping && one.upload > 0))
    }

    /// Lets the machine fail with a small probability, and returns whether it did.
    pub(super) fn maybe_fail(&mut self, rng: &mut StdRng, minute: i64) -> bool {
        match rng.random_range(0..12_000) {
            0..=2 => self.gone = Some(minute),
            3..=5 => self.off = true,
            6..=8 => self.dead = true,
            // The whole machine hangs, while the cloud lists it as running.
            9..=10 => self.ready = i64::MAX,
            11..=16 => {
                self.hangs_until = minute + rng.random_range(1..600);
                return false;
            }
            // The controller has moved to an address that the machine does not know.
            17 => {
                self.hangs_until = i64::MAX;
                return false;
            }
            _ => return false,
        }
        self.instances.iter_mut().for_each(|one| (one.users, one.upload) = (0, 0));
        true
    }
}
