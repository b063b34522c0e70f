//! The `jitsi` section, which describes the Jitsi site. It enables the meeting check, in which the proxy verifies that
//! a meeting can start on each shard.

use std::{cell::Cell, io, path::Path};

use base64::{Engine, prelude::BASE64_STANDARD};
use http::{HeaderValue, uri::Authority};

use serde::{Deserialize, Serialize};

use crate::{
    report::clip,
    secret::{self, SecretError},
    section::{Field, Section, Switch},
    setting::{
        kinds::{list, non_empty, optional, required, scalar, value},
        settings,
    },
};

const MAX_PATH_BYTES: usize = 256;

settings! {
    /// The `jitsi` section.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Jitsi {
        /// Public host of the site, as in meeting links.
        // It includes the port, unless that is 443.
        pub domain: String =
            required(host).unwrap_or_default().values("host, optional port").example("meet.example.org"),
        /// The [weakest acceptable login](meeting-check.md#a-minimum-login). With `jwt` or `password`, a shard gets no
        /// rooms until the proxy has verified that it requires a login.
        pub login: Option<Login> = non_empty(login).keywords(&Login::ALL.map(Login::as_str)).example("jwt"),
        /// Whether the shards let guests join without the `jwt` or `password` login. With `false`, a shard that admits
        /// guests gets no rooms. If unset, shards may admit or refuse them.
        pub guests: Option<bool> = non_empty(|field| field.boolean()).values("boolean").example("false"),
        /// Path below which the shards [serve the site](meeting-check.md#sites-with-a-password-or-a-path), such as
        /// `/meet/`. The proxy adds it to its own requests, but not to `probes.http.path` or to clients' requests.
        // It has no trailing slash, so it is empty for the root.
        pub path: String = value(String::new(), base_path).written_as("/").values("URL path"),
        /// [Credentials](meeting-check.md#sites-with-a-password-or-a-path) for the proxy's own requests to the shards.
        /// A change to the file needs a reload.
        // The value of the `Authorization` header. It is marked as sensitive, so `Debug` does not print it.
        pub authorization: Option<HeaderValue> =
            scalar().read_with(credentials).named("credentials_file").values("file").example("site.credentials"),
        /// Other host names of the proxy, which the meeting check accepts in `config.js`.
        pub aliases: Vec<String> = list(256, host).values("hosts"),
        /// Prosody's main domain. Set it if the proxy cannot read it from `config.js`.
        pub xmpp_domain: Option<String> = optional(host)
            .values("domain")
            .default_text("`hosts.domain` in `config.js`, or else `domain`")
            .example("meet.example.org"),
    }
}

/// The credentials that are required to start a meeting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Login {
    /// No credentials.
    Open,
    /// A JSON Web Token.
    Jwt,
    /// An account, as with Jitsi's "secure domain" or LDAP.
    Password,
}

impl Login {
    const ALL: [Self; 3] = [Self::Open, Self::Jwt, Self::Password];

    /// Returns the value of `jitsi.login`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Jwt => "jwt",
            Self::Password => "password",
        }
    }
}

impl Jitsi {
    pub(crate) fn read(root: &mut Section<'_>) -> Option<Self> {
        let Switch::On(mut section) = root.switch("jitsi") else { return None };
        if root.field("shards").is_none() {
            root.error("jitsi", "has no effect without shards: add the shards section or remove this one");
        }

        let jitsi = Self::read_fields(&mut section);
        if jitsi.guests.is_some() && !jitsi.requires_login() && section.all_valid(&["login"]) {
            section.error("guests", "has no effect unless login is jwt or password");
        }
        Some(jitsi)
    }

    /// Returns whether `jitsi.login` is set to a value other than `open`.
    #[must_use]
    pub fn requires_login(&self) -> bool {
        self.login.is_some_and(|login| login != Login::Open)
    }

    /// Returns the path of one of the site's resources, such as `/config.js`.
    #[must_use]
    pub fn path_of(&self, resource: &str) -> String {
        format!("{}{resource}", self.path)
    }

    /// Returns the domain without its port.
    #[must_use]
    pub fn host_name(&self) -> &str {
        self.domain.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(&self.domain, |(name, _)| name)
    }
}

fn login(field: &Field<'_>) -> Result<Login, String> {
    field.choice(&Login::ALL.map(|login| (login.as_str(), login)))
}

/// Reads a host with an optional port. A URL that was copied from a browser is accepted too.
fn host(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(300)?.to_ascii_lowercase();
    let host = text.trim_start_matches("https://").trim_start_matches("http://").trim_end_matches('/');
    let host = host.trim_end_matches(":443").trim_end_matches('.');

    let is_plain = host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]".contains(c));
    let has_valid_port =
        |parsed: Authority| !parsed.host().is_empty() && (parsed.host() == host || parsed.port().is_some());
    if is_plain && host.parse().is_ok_and(has_valid_port) {
        return Ok(host.to_owned());
    }
    Err(format!("must be a host such as meet.example.org, in ASCII and without a path, not \"{}\"", clip(&text)))
}

fn base_path(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(MAX_PATH_BYTES)?;
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "/-._~%".contains(c));

    if text.starts_with('/') && is_plain && !text.contains("//") {
        return Ok(text.trim_end_matches('/').to_owned());
    }
    Err(format!("must be a path such as /meet/, in ASCII and without a host or a query, not \"{}\"", clip(text)))
}

fn credentials(section: &mut Section<'_>, name: &'static str) -> Option<HeaderValue> {
    let authorization = Cell::new(None);

    section.secret(name, |path| {
        authorization.set(Some(read_authorization(path)?));
        // The site has chosen the password, so its length causes no warning.
        Ok(usize::MAX)
    });
    authorization.into_inner()
}

/// Reads a file with `user:password` (RFC 7617), or with the value of an `Authorization` header.
fn read_authorization(path: &Path) -> Result<HeaderValue, SecretError> {
    let content = secret::read_text(path)?;
    let line = content.as_bytes().trim_ascii();
    let invalid = || io::Error::other("must contain one line: user:password, or Basic or Bearer and a token");

    let has_scheme = [b"basic ".as_slice(), b"bearer "].iter().any(|it| line.to_ascii_lowercase().starts_with(it));
    let value = if has_scheme && line.is_ascii() {
        HeaderValue::from_bytes(line)
    } else if line.contains(&b':') && !line.iter().any(u8::is_ascii_control) {
        HeaderValue::try_from(format!("Basic {}", BASE64_STANDARD.encode(line)))
    } else {
        return Err(invalid().into());
    };

    let mut value = value.map_err(|_| invalid())?;
    value.set_sensitive(true);
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check_without_files;

    #[test]
    fn credentials_become_a_header_and_are_never_printed() {
        let file = tempfile::NamedTempFile::new().unwrap();

        for (content, expected) in [
            // The example in RFC 7617 §2.
            ("Aladdin:open sesame\n", Some("Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==")),
            ("\u{feff}Bearer a:sesame\r\n", Some("Bearer a:sesame")),
            ("sesame", None),
            ("a:sesame\nb:sesame", None),
            ("Bearer sesame\r\nHost: a", None),
            ("", None),
        ] {
            std::fs::write(&file, content).unwrap();
            let result = read_authorization(file.path());

            assert_eq!(result.as_ref().ok().map(|value| value.to_str().unwrap()), expected, "{content}");
            assert!(!["sesame", "QWxh"].iter().any(|secret| format!("{result:?}").contains(secret)), "{result:?}");
        }
    }

    #[test]
    fn domain_is_required_and_guests_need_a_login() {
        for (section, error) in [
            ("{domain: 'https://Meet.Example.org:443/', login: JWT, guests: no}", None),
            ("{domain: '[2001:db8::1]:8443'}", None),
            ("off", None),
            ("on", Some("jitsi.domain")),
            ("{domain: meet.example.org/room}", Some("jitsi.domain")),
            ("{domain: 'meet.example.org:port'}", Some("jitsi.domain")),
            ("{domain: a, xmpp_domain: \"a'b\"}", Some("jitsi.xmpp_domain")),
            ("{domain: a, path: /meet/}", None),
            ("{domain: a, path: meet}", Some("jitsi.path")),
            ("{domain: a, path: '/meet?a'}", Some("jitsi.path")),
            ("{domain: a, login: yes}", Some("jitsi.login")),
            ("{domain: a, login: }", Some("jitsi.login")),
            ("{domain: a, login: jwt, guests: null}", Some("jitsi.guests")),
            ("{domain: a, guests: false}", Some("jitsi.guests")),
        ] {
            let source = format!("shards: {{static: [{{name: a, address: '192.0.2.1:80'}}]}}\njitsi: {section}");
            let (errors, _) = check_without_files(&source);
            let fields: Vec<_> = errors.iter().map(|error| error.field.as_str()).collect();
            assert_eq!(fields, error.as_slice(), "{section}");
        }
    }
}
