//! Measures the memory of idle connections, with a fresh process for each measurement.

use std::{sync::Arc, time::Duration};

use anyhow::Context;

use super::{Bench, Setup, result::SubjectRun, workloads::Idle};
use crate::{
    launch::{self, Coturn},
    load::{self, IdlePlan, RequestPlan, TunnelPlan, defaults, http2, participants, turn},
    result::IdleRun,
};

/// Time between opening the connections and measuring.
const SETTLE_TIME: Duration = Duration::from_millis(500);
/// The same for participants. It grows with their number, so that `--quick` stays quick.
const MEETING_TIME_PER_PARTICIPANT: Duration = Duration::from_millis(20);

/// Number and size of the files that a page load requests at once.
const PAGE_FILES: usize = 30;
const PAGE_FILE_BYTES: usize = 20_000;

impl Bench {
    /// Measures the memory of `count` connections for each entry of `plan`, and adds the results to `runs`.
    pub(super) async fn memory(&mut self, plan: &[(Idle, usize)], runs: &mut [SubjectRun]) -> anyhow::Result<()> {
        for &(kind, count) in plan {
            for subject in self.subjects_where(|subject| subject.memory && (kind != Idle::Turn || subject.turn)) {
                let what = format!("{}, {count} connections: {}", kind.label(), self.subjects[subject].name);
                self.next_step(&what);
                let run = self.idle(subject, kind, count).await.context(what)?;
                match kind {
                    Idle::Participant => runs[subject].participant_memory.push(run),
                    Idle::Tunnel { .. } => runs[subject].memory.push(run),
                    Idle::Http2 => runs[subject].http2_memory.push(run),
                    Idle::Http2Page => runs[subject].http2_page_memory.push(run),
                    Idle::Turn => runs[subject].turn_memory.push(run),
                }
            }
        }
        Ok(())
    }

    async fn idle(&self, subject: usize, kind: Idle, count: usize) -> anyhow::Result<IdleRun> {
        let coturn = if kind == Idle::Turn { Some(Coturn::start(&self.coturn).await?) } else { None };
        let setup = match kind {
            Idle::Participant => Setup { closes_idle: true, observes_sessions: true, ..Setup::default() },
            _ => Setup { keeps_idle: true, turn: coturn.as_ref().map(|coturn| coturn.address), ..Setup::default() },
        };

        let (_fleet, replicas) = self.start(subject, 1, setup).await?;
        let (host, pid, seed) = (&replicas[0].host, replicas[0].process.id(), self.settings.seed);
        let certificate = self.certificate(false);
        let idle = IdlePlan { connections: count, pid, settle: SETTLE_TIME };
        let run = match kind {
            Idle::Participant => {
                let plan = RequestPlan { certificate: Some(certificate), seed, ..defaults(&[host.secure]) };
                let settle = MEETING_TIME_PER_PARTICIPANT * u32::try_from(count)?;
                participants::memory(plan, IdlePlan { settle, ..idle }).await?
            }
            Idle::Tunnel { tls } => {
                let plan = TunnelPlan {
                    tunnels: count,
                    certificate: tls.then_some(certificate),
                    rooms: 1_000,
                    seed,
                    ..TunnelPlan::new(if tls { host.secure } else { host.serve })
                };
                load::idle(&plan, pid, SETTLE_TIME, &Arc::default()).await?
            }
            Idle::Http2 | Idle::Http2Page => {
                let (streams, answer) =
                    if kind == Idle::Http2 { (1, None) } else { (PAGE_FILES, Some(PAGE_FILE_BYTES)) };
                let plan =
                    RequestPlan { certificate: Some(certificate), streams, answer, seed, ..defaults(&[host.secure]) };
                http2::idle(plan, idle).await?
            }
            Idle::Turn => turn::idle(turn::Target { address: host.secure, certificate }, idle).await?,
        };
        launch::kill_all(replicas).await?;
        Ok(run)
    }
}
