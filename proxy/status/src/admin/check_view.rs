//! The results of the meeting check and the steps of joining for one shard, for `/v1/status` and the status page.

use proxy_api::status::{CheckView, StepState, StepView};
use proxy_base::clock::Clock;
use proxy_meetings::shard_module::Status;
use proxy_routing::{joining::Step, metrics::JoinRecorder, participants::Participants};
use router_core::{shard::ShardState, shard_set::Shard};

use super::AdminState;

pub(super) fn check_view(state: &AdminState, shard: &Shard, participants: &Participants) -> CheckView {
    let check = if shard.health == ShardState::Down { None } else { state.meeting_check.assessment(&shard.name) };
    let check = check.as_deref();
    let report = state.modules.report(&shard.name);
    let health = report.as_ref().and_then(|it| it.health.as_ref());
    let has_counters = health.is_some_and(|health| !health.media.is_empty());

    let metrics = &state.routing.metrics;
    let recorder = &metrics.shard(shard.id).joining;
    let mut joining = vec![step_view(metrics.tls_joining(), Step::Tls, state.settings.load().terminates_tls)];
    let is_checked = |step| shard.health != ShardState::Down && (step != Step::Media || has_counters);
    joining.extend(Step::OF_SHARD.map(|step| step_view(recorder, step, is_checked(step))));

    CheckView {
        websocket: check.and_then(|it| it.websocket),
        jicofo: check.and_then(|it| it.jicofo),
        bridges: check.and_then(|it| it.bridges),
        recorders: check.and(health).and_then(|it| it.recorders),
        login: check.and_then(|it| it.access).map(|access| access.to_string()),
        media: joining.last().and_then(|media| media.state.clone()),
        module: state.modules.status(&shard.name).map(|status| status == Status::Connected),
        jitsi: check.map(|it| it.seen.version.clone()).filter(|version| !version.is_empty()),
        jitsi_supported: check.and_then(|it| it.seen.application.can_rejoin()),
        participants: participants.on(&shard.name),
        joining,
    }
}

fn step_view(recorder: &JoinRecorder, step: Step, is_checked: bool) -> StepView {
    let now = Clock::wall();
    let account = recorder.account.lock();
    let recent = account.recent(step, now);

    let is_failing = account.failing(now).iter().any(|it| it.subject.step() == step && it.summary.is_conclusive);
    let state = if is_failing {
        StepState::Failing
    } else if recent.attempts > recent.failures {
        StepState::Ok
    } else {
        StepState::Untried
    };
    StepView {
        step: step.as_str().into(),
        state: is_checked.then_some(state),
        attempts: recent.attempts,
        failures: recent.failures,
    }
}
