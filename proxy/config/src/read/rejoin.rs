//! Reader for `tunnels.rejoin`.

use crate::{
    Rejoin,
    section::{Field, Section, Switch},
};

/// The value of `muc_domains` that makes the proxy read the domains from the shards.
const AUTOMATIC: &str = "auto";

/// Reads the field from the `tunnels` section.
pub(super) fn read(tunnels: &mut Section<'_>, has_jitsi: bool) -> Rejoin {
    let is_switch = tunnels.field("rejoin").is_some_and(|field| field.text().is_ok());
    let mut s = match tunnels.switch("rejoin") {
        Switch::On(section) => section,
        Switch::Absent => return Rejoin { is_automatic: has_jitsi, ..Rejoin::default() },
        Switch::Off => return Rejoin::default(),
    };

    let mut rejoin = Rejoin::read_fields(&mut s);
    rejoin.is_automatic = is_switch || rejoin.muc_domains == [AUTOMATIC] || has_jitsi && !s.has("muc_domains");
    if rejoin.is_automatic {
        rejoin.muc_domains.clear();
    }

    if rejoin.muc_domains.iter().any(|domain| domain == AUTOMATIC) {
        s.error("muc_domains", "must be either auto or a list of domains");
    }
    if rejoin.is_automatic && !has_jitsi {
        tunnels.error("rejoin", "needs the jitsi section to read the shards' config.js; add jitsi: { domain: DOMAIN }");
    }
    if rejoin.mobile_apps && rejoin.muc_domains.is_empty() && !rejoin.is_automatic {
        s.warn("mobile_apps", "has no effect without muc_domains");
    }
    rejoin
}

pub(crate) fn muc_domain(field: &Field<'_>) -> Result<String, String> {
    let name = field.dns_name().map_err(|_| "must be hosts.muc of config.js, such as conference.meet.example.org")?;
    Ok(name.trim_end_matches('.').to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Config;

    /// Returns the listed domains and whether the rejoin is automatic, or the field of the first error.
    fn read(rejoin: &str, jitsi: &str) -> Result<(String, bool), String> {
        let shards = "shards: {static: [{name: a, address: '192.0.2.1:80'}]}";
        let source = format!("{shards}\njitsi: {jitsi}\ntunnels:\n  rejoin: {rejoin}");
        let checked = Config::parse(&source, Path::new("")).map_err(|errors| errors.findings[0].field.clone())?;

        Ok((checked.config.tunnels.rejoin.muc_domains.join(" "), checked.config.tunnels.rejoin.is_automatic))
    }

    #[test]
    fn rejoin_is_automatic_unless_it_is_off_or_has_a_list() {
        for (rejoin, expected) in [
            ("true", Ok(("", true))),
            ("on", Ok(("", true))),
            ("{muc_domains: auto, mobile_apps: true}", Ok(("", true))),
            ("off", Ok(("", false))),
            ("", Ok(("", true))),
            ("{}", Ok(("", true))),
            ("{muc_domains: []}", Ok(("", false))),
            ("{mobile_apps: true}", Ok(("", true))),
            ("{muc_domains: MUC.test}", Ok(("muc.test", false))),
            ("{muc_domains: [auto, muc.test]}", Err("tunnels.rejoin.muc_domains")),
            ("muc.test", Err("tunnels.rejoin")),
        ] {
            let expected = expected.map(|(domains, is_automatic)| (domains.into(), is_automatic)).map_err(String::from);
            assert_eq!(read(rejoin, "{domain: meet.test}"), expected, "{rejoin}");
        }
    }

    #[test]
    fn automatic_rejoin_needs_the_meeting_check() {
        assert_eq!(read("true", "off"), Err("tunnels.rejoin".into()));
        assert_eq!(read("", "off"), Ok((String::new(), false)));
        assert!(read("{muc_domains: muc.test}", "off").is_ok());
    }
}
