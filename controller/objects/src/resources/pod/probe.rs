//! Probes and preStop hooks.

use k8s_openapi::{
    api::core::v1::{ExecAction, HTTPGetAction, Lifecycle, LifecycleHandler, Probe, TCPSocketAction},
    apimachinery::pkg::util::intstr::IntOrString,
};

/// Period in seconds and failure threshold of a probe.
#[derive(Clone, Copy)]
pub(crate) struct ProbeTiming {
    pub(crate) period: i32,
    pub(crate) failures: i32,
}

/// Readiness probes are frequent, so that proxies learn early that a pod has started.
pub(crate) const READINESS: ProbeTiming = ProbeTiming { period: 5, failures: 3 };
/// Liveness probes tolerate three minutes of failures, because restarting a component ends conferences.
pub(crate) const LIVENESS: ProbeTiming = ProbeTiming { period: 20, failures: 9 };
/// Startup probes allow five minutes, for nodes with slow disks.
pub(crate) const STARTUP: ProbeTiming = ProbeTiming { period: 5, failures: 60 };

fn timed_probe(timing: ProbeTiming) -> Probe {
    Probe {
        period_seconds: Some(timing.period),
        failure_threshold: Some(timing.failures),
        timeout_seconds: Some(5),
        ..Default::default()
    }
}

pub(crate) fn tcp(port: &str, timing: ProbeTiming) -> Probe {
    Probe {
        tcp_socket: Some(TCPSocketAction { port: IntOrString::String(port.to_owned()), host: None }),
        ..timed_probe(timing)
    }
}

pub(crate) fn http_get(port: &str, path: &str, timing: ProbeTiming) -> Probe {
    let action =
        HTTPGetAction { path: Some(path.to_owned()), port: IntOrString::String(port.to_owned()), ..Default::default() };
    Probe { http_get: Some(action), ..timed_probe(timing) }
}

pub(crate) fn exec(command: &[&str], timing: ProbeTiming) -> Probe {
    Probe { exec: Some(command_of(command)), ..timed_probe(timing) }
}

/// Returns a preStop hook that runs `shutdown_command` and then polls `poll_url` until the process has exited.
///
/// Only a refused connection (curl's exit code 7) ends the wait. The wait can last hours, and a single timeout or error
/// response must not drop calls.
pub(crate) fn pre_stop_hook(shutdown_command: &str, poll_url: &str) -> Lifecycle {
    let script =
        format!("{shutdown_command}while curl -s -m 5 -o /dev/null {poll_url}; [ $? -ne 7 ]; do sleep 5; done\n");
    Lifecycle { pre_stop: Some(hook(&script)), ..Default::default() }
}

/// Returns a lifecycle hook that runs a shell script.
pub(crate) fn hook(script: &str) -> LifecycleHandler {
    LifecycleHandler { exec: Some(command_of(&["/bin/sh", "-c", script])), ..Default::default() }
}

fn command_of(command: &[&str]) -> ExecAction {
    ExecAction { command: Some(command.iter().map(|argument| (*argument).to_owned()).collect()) }
}
