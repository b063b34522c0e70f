//! The alternative settings that a diagnosis tries, and the messages that name them. No message contains text from the
//! network.

use proxy_config::ProxyVersion;
use rustls::pki_types::ServerName;

use crate::shards::connect::{ClientHello, Transport};

const HTTP_1_1: &[u8] = b"http/1.1";

pub(super) const CERTIFICATE: &str = "add the shard's certificate or its CA to shards.tls.ca, check shards.tls.name, or \
                                      set shards.tls.verify: false on a trusted network";

/// Returns the transports that might suit a shard that rejects `current`, those with the fewest changes first. `host`
/// is the configured `Host` header, which is the only known candidate for SNI.
pub(super) fn alternatives(current: &Transport, host: Option<&str>) -> Vec<Transport> {
    let hello = current.tls.clone().unwrap_or_default();
    let name = host.and_then(|host| ServerName::try_from(host.split(':').next()?.to_owned()).ok());
    let name = name.filter(|name| matches!(name, ServerName::DnsName(_)));

    let mut layers = vec![None];
    for sni in [hello.sni.clone(), name.or(hello.sni)] {
        for alpn in [hello.alpn.clone(), vec![HTTP_1_1.to_vec()]] {
            layers.push(Some(ClientHello { sni: sni.clone(), alpn }));
        }
    }

    let mut transports = Vec::new();
    for send_proxy in [None, current.send_proxy.or(Some(ProxyVersion::V1))] {
        for tls in &layers {
            let transport = Transport { send_proxy, tls: tls.clone() };
            if transport != *current && !transports.contains(&transport) {
                transports.push(transport);
            }
        }
    }

    transports.sort_by_cached_key(|transport| changes(current, transport).len());
    transports
}

/// Describes each setting that must change to turn `current` into `working`.
pub(super) fn changes(current: &Transport, working: &Transport) -> Vec<String> {
    let mut changes = Vec::new();
    match (current.send_proxy, working.send_proxy) {
        (None, Some(_)) => changes.push("the port expects a PROXY header: set shards.send_proxy: v1".into()),
        (Some(_), None) => changes.push("the port does not accept the PROXY header: remove shards.send_proxy".into()),
        _ => {}
    }

    match (&current.tls, &working.tls) {
        (None, Some(_)) => changes.push("the port expects TLS: set shards.tls".into()),
        (Some(_), None) => {
            changes.push("the port does not use TLS: use the shard's HTTPS port, or remove shards.tls".into());
        }
        _ => {}
    }

    if let Some(working) = &working.tls {
        let current = current.tls.clone().unwrap_or_default();
        if let Some(name) = working.sni.as_ref()
            && working.sni != current.sni
        {
            changes.push(format!("the port selects its web server by SNI: set shards.tls.sni: {}", name.to_str()));
        }
        if working.alpn != current.alpn {
            changes.push("the port selects its web server by ALPN: set shards.tls.alpn: [http/1.1]".into());
        }
    }
    changes
}

/// Returns the advice for a shard that rejects every alternative transport. It lists the remaining possible causes.
pub(super) fn no_alternative(current: &Transport, host: &str) -> String {
    let shared_port = match current.tls {
        Some(_) => "set shards.tls.sni if the port is shared with TURN",
        None => "set shards.tls with sni if the port is shared with TURN",
    };
    format!("the port serves no HTTP for the host {host}: check the address and probes.http.host, and {shared_port}")
}

/// Explains that a web server closes the connection for the guessed `host`.
pub(super) fn unknown_host(host: &str) -> String {
    format!(
        "the web server closes the connection for the host {host}, so only its port is checked: set probes.http.host \
         to Jitsi's domain"
    )
}

/// Explains a redirect of `/http-bind` to its own https URL.
pub(super) fn redirect_loop(current: &Transport, host: &str) -> String {
    let change = match current.tls {
        Some(_) => "remove the redirect from the shard's web server",
        None => "use the shard's port 443 and set shards.tls",
    };
    format!(
        "redirect loop: the shard redirects to https, so {change}; if it redirects only the host {host}, set \
         probes.http.host to Jitsi's domain instead"
    )
}

/// Explains a 404 for `/http-bind`. With Jitsi's Debian packages, the web server's default site may send this 404 on
/// port 80 in place of Jitsi's redirect to https, so the advice for plain HTTP also suggests port 443.
pub(super) fn no_bosh(current: &Transport, host: &str, is_default_check: bool) -> String {
    let problem = format!("the shard has no /http-bind for the host {host}");
    let problem = match is_default_check {
        true => format!(
            "{problem}, so only its port is checked: set probes.http.host to Jitsi's domain and probes.http.path to \
             /http-bind"
        ),
        false => format!("{problem}: set probes.http.host to Jitsi's domain"),
    };

    match current.tls {
        Some(_) => problem,
        None => format!("{problem}; with Jitsi's Debian packages, also use port 443 and set shards.tls"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternatives_are_few_and_the_smallest_change_comes_first() {
        let plain = Transport::default();
        let counts = |host| alternatives(&plain, host).iter().map(|to| changes(&plain, to).len()).collect::<Vec<_>>();
        assert_eq!(counts(Some("meet.example.org:8443")), [1, 1, 2, 2, 2, 3, 3, 3, 4]);
        for host in [None, Some("192.0.2.1"), Some("[2001:db8::1]:443")] {
            assert_eq!(counts(host), [1, 1, 2, 2, 3], "{host:?} is not a name for SNI");
        }
    }
}
