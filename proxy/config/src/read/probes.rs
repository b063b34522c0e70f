//! Reader for the `probes` section.

use crate::{
    HttpProbe, Jitsi, ProbeTiming, Probes, Shards, TcpProbe, defaults,
    section::{Field, Section, Switch},
    units::format_duration,
};

const MAX_PATH: usize = 1024;

pub(super) fn read(mut s: Section<'_>, shards: &Shards, jitsi: Option<&Jitsi>) -> Probes {
    let (tcp_switch, http_switch) = (s.switch("tcp"), s.switch("http"));
    let is_tcp_off = matches!(tcp_switch, Switch::Off);

    let tcp = match tcp_switch {
        Switch::On(mut section) => Some(TcpProbe::read_fields(&mut section)),
        Switch::Off | Switch::Absent => None,
    };

    // A configured HTTP check of the shard's own port covers what the TCP check would find.
    let mut needs_tcp = !is_tcp_off;
    let mut http = match http_switch {
        Switch::On(section) => {
            let http = http(section, jitsi);
            needs_tcp &= http.port.is_some();
            Some(http)
        }
        Switch::Absent if !is_tcp_off => Some(HttpProbe {
            timing: tcp.clone().unwrap_or_default().timing,
            path: bosh_path(jitsi),
            ..HttpProbe::default()
        }),
        Switch::Off | Switch::Absent => None,
    };
    if let Some((http, jitsi)) = http.as_mut().zip(jitsi) {
        http.host.get_or_insert_with(|| jitsi.domain.clone());
    }
    let tcp = tcp.or_else(|| needs_tcp.then(TcpProbe::default));

    let has_agents = shards.has_agents();
    let agent = match s.switch("agent") {
        Switch::On(mut section) => Some(timing(&mut section)),
        Switch::Absent if has_agents => Some(ProbeTiming::default()),
        Switch::Off | Switch::Absent => None,
    };

    Probes { tcp, http, agent, ..Probes::read_fields(&mut s) }
}

fn bosh_path(jitsi: Option<&Jitsi>) -> String {
    jitsi.map_or_else(|| defaults::BOSH_PATH.into(), |jitsi| jitsi.path_of(defaults::BOSH_PATH))
}

pub(crate) fn timing(s: &mut Section<'_>) -> ProbeTiming {
    let mut timing = ProbeTiming::read_fields(s);
    timing.fast = !["interval", "rise", "fall"].into_iter().any(|name| s.has(name));

    if !s.has("timeout") {
        timing.timeout = timing.timeout.min(timing.interval);
    }
    if timing.timeout > timing.interval && s.all_valid(&["interval", "timeout"]) {
        s.error("timeout", format!("must not be longer than the interval, {}", format_duration(timing.interval)));
    }
    timing
}

fn http(mut s: Section<'_>, jitsi: Option<&Jitsi>) -> HttpProbe {
    let mut http = HttpProbe::read_fields(&mut s);
    if http.expect.is_empty() && s.all_valid(&["expect"]) {
        s.error("expect", "must accept at least one status");
    }

    // Prosody responds on the shard's own port, and with 200.
    let accepts_ok = http.expect.iter().any(|(first, last)| (*first..=*last).contains(&200));
    let checks_prosody = http.port.is_none() && accepts_ok && !s.has("path");
    if !s.has("path") {
        http.path = if checks_prosody { bosh_path(jitsi) } else { "/".into() };
    }
    if !s.has("optional") {
        http.may_lack = checks_prosody;
    }
    http
}

/// Reads a path that is valid in a request line.
pub(crate) fn path(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(MAX_PATH)?;
    if text.starts_with('/') && text.chars().all(|c| c.is_ascii_graphic() && c != '#') {
        Ok(text.to_owned())
    } else {
        Err("must start with '/' and have no spaces, '#' or non-ASCII characters".into())
    }
}

/// Reads a `Host` header value: a name or address with an optional port.
pub(crate) fn host(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    match text.parse::<http::uri::Authority>() {
        Ok(authority) if !authority.as_str().contains('@') => Ok(text.to_owned()),
        _ => Err("must be a host name with an optional port".into()),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Config;

    #[test]
    fn prosody_is_checked_unless_the_file_says_otherwise() {
        for (probes, expected) in [
            ("{}", "tcp /video/http-bind? 2s"),
            ("{agent: on}", "tcp /video/http-bind? 2s"),
            ("{tcp: {interval: 5s}}", "tcp /video/http-bind? 5s"),
            ("{http: {interval: 5s}}", "/video/http-bind? 5s"),
            ("{http: {expect: 200}}", "/video/http-bind? 2s"),
            ("{http: {optional: false}}", "/video/http-bind 2s"),
            ("{http: {expect: 401}}", "/ 2s"),
            ("{http: {port: 6000}}", "tcp / 2s"),
            ("{http: {path: /}}", "/ 2s"),
            ("{http: off}", "tcp"),
            ("{tcp: off}", ""),
        ] {
            let site = "shards: {static: [{name: a, address: '192.0.2.1:80'}]}\njitsi: {domain: a.test, path: /video}";
            let read = Config::parse(&format!("{site}\nprobes: {probes}"), Path::new("")).unwrap().config.probes;

            let mark = |is_optional| if is_optional { "?" } else { "" };
            let http = read.http.map(|it| format!("{}{} {:?}", it.path, mark(it.may_lack), it.timing.interval));
            let checks: Vec<_> = read.tcp.map(|_| "tcp".to_owned()).into_iter().chain(http).collect();
            assert_eq!(checks.join(" "), expected, "{probes}");
        }
    }
}
