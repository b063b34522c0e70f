//! Reader for the `probes` section.

use std::time::Duration;

use crate::{
    HttpProbe, Jitsi, ProbePorts, ProbeTiming, Probes, Shards, defaults,
    section::{Field, Section, Switch},
    units::{HOUR, MILLISECOND, format_duration},
};

/// Maximum number of accepted status ranges.
const MAX_RANGES: usize = 32;
/// Maximum grace period. Jitsi's Prosody keeps a disconnected session for 60 s, so no client could resume its session
/// after a longer wait.
const MAX_GRACE: Duration = Duration::from_secs(60);
const MAX_PATH: usize = 1024;

pub(super) fn read(mut s: Section<'_>, shards: &Shards, jitsi: Option<&Jitsi>) -> (Probes, ProbePorts) {
    let unconfigured = ["http", "tcp", "agent"].into_iter().all(|kind| s.field(kind).is_none());
    let mut ports = ProbePorts::default();

    let mut http = match s.switch("http") {
        Switch::On(mut section) => {
            ports.http = port(&mut section);
            Some(http(section))
        }
        Switch::Absent if unconfigured => default_http(jitsi),
        Switch::Off | Switch::Absent => None,
    };
    if let Some((http, jitsi)) = http.as_mut().zip(jitsi) {
        http.host.get_or_insert_with(|| jitsi.domain.clone());
    }

    let tcp = match s.switch("tcp") {
        Switch::On(mut section) => {
            ports.tcp = port(&mut section);
            Some(timing(&mut section))
        }
        Switch::Absent if unconfigured || http.is_none() || ports.http.is_some() => Some(ProbeTiming::default()),
        Switch::Off | Switch::Absent => None,
    };

    let has_agents = shards.has_agents();
    let agent = match s.switch("agent") {
        Switch::On(mut section) => Some(timing(&mut section)),
        Switch::Absent if has_agents => Some(ProbeTiming::default()),
        Switch::Off | Switch::Absent => None,
    };

    let grace = s.duration("grace", defaults::PROBE_GRACE, Duration::ZERO, MAX_GRACE);
    (Probes { tcp, http, agent, grace }, ports)
}

fn default_http(jitsi: Option<&Jitsi>) -> Option<HttpProbe> {
    let mut http = Probes::default().http?;
    if let Some(jitsi) = jitsi {
        http.path = jitsi.path_of(&http.path);
    }
    Some(http)
}

fn port(s: &mut Section<'_>) -> Option<u16> {
    s.optional("port", |field| field.number(1, u16::MAX))
}

fn timing(s: &mut Section<'_>) -> ProbeTiming {
    let interval = s.duration("interval", defaults::PROBE_INTERVAL, 100 * MILLISECOND, HOUR);
    let timing = ProbeTiming {
        interval,
        timeout: s.duration("timeout", defaults::PROBE_TIMEOUT.min(interval), 10 * MILLISECOND, HOUR),
        rise: s.number("rise", defaults::RISE, 1, 100),
        fall: s.number("fall", defaults::FALL, 1, 100),
        fast: ["interval", "rise", "fall"].into_iter().all(|name| s.field(name).is_none()),
    };

    if timing.timeout > interval && s.all_valid(&["interval", "timeout"]) {
        s.error("timeout", format!("must not be longer than the interval, {}", format_duration(interval)));
    }
    timing
}

fn http(mut s: Section<'_>) -> HttpProbe {
    let timing = timing(&mut s);
    let expect = s.list("expect", MAX_RANGES, Field::statuses);
    if expect.as_ref().is_some_and(Vec::is_empty) && s.all_valid(&["expect"]) {
        s.error("expect", "must accept at least one status");
    }

    HttpProbe {
        timing,
        path: s.read("path", defaults::PROBE_PATH.into(), path),
        host: s.optional("host", host),
        expect: expect
            .map_or(vec![defaults::PROBE_EXPECT], |ranges| ranges.into_iter().map(|(_, range)| range).collect()),
        may_lack: s.read("optional", false, Field::boolean),
    }
}

/// Reads a path that is valid in a request line.
fn path(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(MAX_PATH)?;
    if text.starts_with('/') && text.chars().all(|c| c.is_ascii_graphic() && c != '#') {
        Ok(text.to_owned())
    } else {
        Err("must start with '/' and have no spaces, '#' or non-ASCII characters".into())
    }
}

/// Reads a `Host` header value: a name or address with an optional port.
fn host(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    match text.parse::<http::uri::Authority>() {
        Ok(authority) if !authority.as_str().contains('@') => Ok(text.to_owned()),
        _ => Err("must be a host name with an optional port".into()),
    }
}
