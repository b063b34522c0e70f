//! Parses the options of `server`, `server-template` and `default-server` (HAProxy configuration manual, 5.2).

use super::{certificates::join, input::Input};
use crate::{
    draft::{Timing, quoted, quoted_list},
    tokens::Tokens,
    units::parse_duration,
};

const HOUR: u64 = 3_600_000;

/// Options that take a value and have no effect on the result of a request.
const WITHOUT_EFFECT: [&str; 11] = [
    "resolvers",
    "resolve-prefer",
    "resolve-opts",
    "resolve-net",
    "init-addr",
    "pool-max-conn",
    "pool-low-conn",
    "pool-purge-delay",
    "max-reuse",
    "fastinter",
    "downinter",
];
/// Untranslated options that take a value. They are listed so that the value is not parsed as another option.
const WITH_VALUE: [&str; 9] =
    ["cookie", "track", "addr", "source", "redir", "agent-send", "agent-addr", "proto", "observe"];

/// Server options, which `default-server` sets for the servers that follow it.
#[derive(Clone, Debug, Default)]
pub(super) struct Options<'a> {
    pub(super) id: Option<&'a str>,
    pub(super) weight: Option<u16>,
    pub(super) backup: bool,
    pub(super) disabled: bool,
    pub(super) max_connections: Option<u64>,
    pub(super) timing: Timing,
    agent: bool,
    agent_port: Option<u16>,
    ssl: bool,
    verify: Option<bool>,
    ca: Option<&'a str>,
    verify_host: Option<&'a str>,
    sni: Option<&'a str>,
    check_sni: Option<&'a str>,
    check_ssl: Option<bool>,
    alpn: bool,
    send_proxy: Option<&'static str>,
}

impl<'a> Options<'a> {
    /// Consumes the rest of a line.
    pub(super) fn read(&mut self, tokens: &mut Tokens<'a>) {
        while let Some(word) = tokens.take() {
            match word {
                "id" => self.id = tokens.take(),
                "weight" => self.weight = number(tokens, word, 0, 256).and_then(|n| n.try_into().ok()),
                "backup" | "no-backup" => self.backup = word == "backup",
                "disabled" | "enabled" => self.disabled = word == "disabled",
                "maxconn" => self.max_connections = number(tokens, word, 0, 10_000_000).filter(|n| *n > 0),
                // Roompin always checks the health of shards, and uses the same TLS and PROXY settings as for requests.
                "check" | "no-check" | "check-send-proxy" | "no-sslv3" | "no-tlsv10" | "no-tlsv11" => {}
                "check-ssl" | "no-check-ssl" => self.check_ssl = Some(word == "check-ssl"),
                "check-sni" => self.check_sni = tokens.take(),
                "check-alpn" if tokens.accept(&["http/1.1"]) => {}
                "inter" => self.timing.interval = interval(tokens, word),
                "port" => self.timing.port = number(tokens, word, 1, 65_535),
                "rise" => self.timing.rise = number(tokens, word, 1, 100),
                "fall" => self.timing.fall = number(tokens, word, 1, 100),
                "agent-check" | "no-agent-check" => self.agent = word == "agent-check",
                "agent-port" => self.agent_port = number(tokens, word, 1, 65_535).and_then(|n| n.try_into().ok()),
                "agent-inter" => self.timing.agent_interval = interval(tokens, word),
                "ssl" | "no-ssl" => self.ssl = word == "ssl",
                "verify" => self.verify = Some(tokens.word() != "none"),
                "ca-file" => self.ca = tokens.take(),
                "verifyhost" => self.verify_host = tokens.take(),
                "sni" => {
                    self.sni = tokens.word().strip_prefix("str(").and_then(|name| name.strip_suffix(')'));
                    if self.sni.is_none() {
                        tokens.decide("sni: Roompin sends only a fixed server name; set it in the field tls.sni");
                    }
                }
                "alpn" => {
                    let protocols = tokens.word();
                    self.alpn = true;
                    if protocols != "http/1.1" {
                        tokens.decide("alpn: Roompin offers only http/1.1 to servers");
                    }
                }
                "send-proxy" => self.send_proxy = Some("v1"),
                "send-proxy-v2" => self.send_proxy = Some("v2"),
                "send-proxy-v2-ssl" | "send-proxy-v2-ssl-cn" => {
                    self.send_proxy = Some("v2");
                    tokens.decide(format!("{word}: the PROXY header has no TLS information"));
                }
                "no-send-proxy" | "no-send-proxy-v2" => self.send_proxy = None,
                "crt" => {
                    tokens.take();
                    tokens.decide("crt: Roompin presents no client certificate to servers");
                }
                _ if WITHOUT_EFFECT.contains(&word) => _ = tokens.take(),
                _ if WITH_VALUE.contains(&word) => {
                    let value = tokens.word();
                    [word, value].into_iter().for_each(|word| tokens.skip(word));
                }
                _ => tokens.skip(word),
            }
        }

        if self.check_ssl == Some(true) && self.timing.port.take().is_some() {
            tokens.decide("port: a health check on its own port cannot use TLS, so the server's port is checked");
        }
    }

    pub(super) fn agent_port(&self) -> Option<u16> {
        if self.agent { self.agent_port } else { None }
    }

    pub(super) fn uses_tls(&self) -> bool {
        self.ssl
    }

    /// Returns the fields `tls` and `send_proxy`, which shards and routes have in common.
    pub(super) fn connection(&self, input: &Input<'_>, tokens: &mut Tokens<'_>) -> Vec<String> {
        let checks_use_tls = self.ssl && self.timing.port.is_none();
        let checks_differ = self.check_ssl.is_some_and(|ssl| ssl != checks_use_tls)
            || self.check_sni.is_some_and(|it| Some(it) != self.sni);
        if checks_differ {
            tokens.decide("health checks use the same TLS settings as requests");
        }

        let tls = self.ssl.then(|| format!("tls: {{ {} }}", self.tls(input, tokens).join(", ")));
        tls.into_iter().chain(self.send_proxy.map(|version| format!("send_proxy: {version}"))).collect()
    }

    fn tls(&self, input: &Input<'_>, tokens: &mut Tokens<'_>) -> Vec<String> {
        let mut valid = |name: &&str| {
            let is_valid = matches!((*name).try_into(), Ok(rustls::pki_types::ServerName::DnsName(_)));
            if !is_valid {
                tokens.decide(format!("{name} is not a valid TLS server name"));
            }
            is_valid
        };
        let sni = self.sni.filter(&mut valid);
        let verify_host = self.verify_host.filter(&mut valid);

        let verifies =
            self.verify.unwrap_or_else(|| input.global("ssl-server-verify").is_none_or(|line| line.word(1) != "none"));
        let mut fields = Vec::new();
        if verifies {
            let file = self.ca.filter(|file| *file != "@system-ca");
            let ca = file.and_then(|file| usable_ca(file, input).map_err(|reason| tokens.decide(reason)).ok());
            // HAProxy verifies the certificate against the SNI name, and uses `verifyhost` only if it sends no SNI.
            let name = sni.or(verify_host).or_else(|| {
                ca.is_none().then(|| {
                    tokens.decide("verifying against the system's CAs requires the server's name: set tls.name");
                    "name.invalid"
                })
            });
            fields.extend(ca.map(|ca| format!("ca: {ca}")));
            fields.extend(name.map(|name| format!("name: {}", quoted(&name))));
        } else {
            fields.push("verify: false".into());
            fields.extend(sni.map(|name| format!("sni: {}", quoted(&name))));
        }

        fields.extend(self.alpn.then(|| format!("alpn: {}", quoted_list(&["http/1.1"]))));
        fields
    }
}

/// Returns the quoted path of a CA file. Fails if the file is missing or fails validation.
fn usable_ca(file: &str, input: &Input<'_>) -> Result<String, String> {
    let file = join(input.global("ca-base").map_or("", |line| line.word(1)), file);
    let path = (input.context.locate)(&file).map(|path| quoted(&path.display()));
    let path = path.ok_or_else(|| format!("{file} cannot be read here: provide a usable file in tls.ca"))?;
    input.context.check_route(&format!("path: /a, to: \"192.0.2.1:443\", tls: {{ ca: {path} }}"))?;
    Ok(path)
}

fn number(tokens: &mut Tokens<'_>, option: &str, min: u64, max: u64) -> Option<u64> {
    let value = tokens.word().parse().ok();
    limited(tokens, option, value, min, max)
}

fn interval(tokens: &mut Tokens<'_>, option: &str) -> Option<u64> {
    let value = parse_duration(tokens.word());
    limited(tokens, option, value, 100, HOUR)
}

fn limited(tokens: &mut Tokens<'_>, option: &str, value: Option<u64>, min: u64, max: u64) -> Option<u64> {
    if value.is_none() {
        tokens.decide(format!("{option}: invalid value"));
    }
    value.map(|value| tokens.clamp(value, min, max, option))
}
