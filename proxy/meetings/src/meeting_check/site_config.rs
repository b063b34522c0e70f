//! Reads a few settings from a shard's `config.js`, without running it. A setting that depends on code is unknown.

mod parser;
mod settings;
mod tokens;

use proxy_config::Jitsi;

use self::settings::SETTINGS;
pub use self::settings::SiteConfig;

/// Returns the line of `interface_config.js` in which the first property ends that lacks its comma.
pub(super) fn missing_interface_comma(source: &str) -> Option<usize> {
    parser::read("interfaceConfig", source, &tokens::split(source)?).missing_comma
}

impl SiteConfig {
    pub(crate) fn parse(source: &str) -> Self {
        let site = tokens::split(source).map(|tokens| parser::read("config", source, &tokens)).unwrap_or_default();
        Self { has_script: source.contains("roompin-e2ee"), ..site }
    }

    pub fn is_known(&self) -> bool {
        !self.values.is_empty()
    }

    /// Returns whether a setting's value is known, or it is known to be unset.
    pub fn knows(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    pub fn unknown_settings(&self) -> Vec<&'static str> {
        SETTINGS.into_iter().filter(|name| !self.knows(name)).collect()
    }

    /// Returns a setting, such as `hosts.muc`, if it is known and set.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub fn is_unset(&self, name: &str) -> bool {
        self.values.get(name).is_some_and(String::is_empty)
    }

    /// Returns the host and the path of a setting that is an absolute URL.
    pub fn url(&self, name: &str) -> Option<(&str, &str)> {
        let (_, rest) = self.get(name)?.split_once("//")?;
        let (host, path) = rest.split_at(rest.find('/')?);
        Some((host.trim_end_matches(":443"), path))
    }

    pub(super) fn websocket_path(&self, jitsi: &Jitsi) -> String {
        self.url("websocket").map_or_else(|| jitsi.path_of("/xmpp-websocket"), |(_, path)| path.into())
    }

    pub fn xmpp_domain<'a>(&'a self, jitsi: &'a Jitsi) -> &'a str {
        jitsi.xmpp_domain.as_deref().or(self.get("hosts.domain")).unwrap_or(jitsi.host_name())
    }

    /// Returns the XMPP domain if it is only a guess.
    pub(super) fn guessed_domain<'a>(&'a self, jitsi: &'a Jitsi) -> Option<&'a str> {
        let is_stated = jitsi.xmpp_domain.is_some() || self.get("hosts.domain").is_some();
        (!is_stated).then(|| self.xmpp_domain(jitsi))
    }

    /// Returns Jicofo's XMPP address.
    pub(super) fn focus(&self, jitsi: &Jitsi) -> String {
        self.get("hosts.focus").map_or_else(|| format!("focus.{}", self.xmpp_domain(jitsi)), String::from)
    }
}

#[cfg(test)]
mod tests;
