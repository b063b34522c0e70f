//! Detects configuration changes that need a restart and cannot be applied on SIGHUP.

use crate::{Config, Media, units::format_duration};

impl Config {
    /// Returns one message for each change in `new` that a running process cannot apply. Such changes concern sockets,
    /// threads, the snapshot, HAProxy peering and the room hash key. The result is empty if `new` can be reloaded.
    ///
    /// All other settings can change at runtime. A key file is compared by path and not by content, because the key is
    /// read only at startup.
    #[must_use]
    pub fn reload_refusals(&self, new: &Self) -> Vec<String> {
        let listen = |config: &Self| config.listen.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let key = |config: &Self| match &config.rooms.key_file {
            Some(path) => path.display().to_string(),
            None => "the built-in key".into(),
        };
        let snapshot = |config: &Self| match &config.snapshot {
            Some(snapshot) => format!("{} every {}", snapshot.path.display(), format_duration(snapshot.interval)),
            None => "off".into(),
        };
        let cluster = |config: &Self| match &config.cluster {
            Some(cluster) => match cluster.advertise {
                Some(advertise) => format!("{} advertised as {advertise}", cluster.listen),
                None => cluster.listen.to_string(),
            },
            None => "off".into(),
        };
        let tls = |config: &Self| match &config.tls {
            Some(tls) => tls.listen.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
            None => "off".into(),
        };
        let upgrade = |config: &Self| match &config.upgrade {
            Some(upgrade) => upgrade.socket.display().to_string(),
            None => "off".into(),
        };
        let media = |config: &Self| match &config.media {
            Some(Media { listen, state: Some(state), .. }) => format!("{listen} with flows in {}", state.display()),
            Some(media) => media.listen.to_string(),
            None => "off".into(),
        };

        let mut refusals = Vec::new();
        // HAProxy peering is only used for a day or two during a migration, so none of its settings can be reloaded.
        if self.haproxy != new.haproxy {
            refusals.push("haproxy: changing this section needs a restart".to_owned());
        }

        if let (Some(old), Some(new)) = (&self.media, &new.media)
            && old.peers != new.peers
        {
            refusals.push("media.peers: changing this section needs a restart".to_owned());
        }

        let fixed = [
            ("listen", listen(self), listen(new)),
            ("tls.listen", tls(self), tls(new)),
            ("front.freebind", self.front.freebind.to_string(), new.front.freebind.to_string()),
            ("threads", self.threads.to_string(), new.threads.to_string()),
            ("rooms.key_file", key(self), key(new)),
            ("rooms.tenant_in_key", self.rooms.tenant_in_key.to_string(), new.rooms.tenant_in_key.to_string()),
            ("admin.address", self.admin.address.to_string(), new.admin.address.to_string()),
            ("snapshot", snapshot(self), snapshot(new)),
            ("cluster", cluster(self), cluster(new)),
            ("media", media(self), media(new)),
            ("upgrade.socket", upgrade(self), upgrade(new)),
        ];

        let changed = fixed.into_iter().filter(|(_, old, new)| old != new);
        refusals.extend(changed.map(|(field, old, new)| format!("{field}: changing {old} to {new} needs a restart")));
        refusals
    }
}
