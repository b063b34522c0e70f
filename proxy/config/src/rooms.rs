//! The `rooms` and `snapshot` sections: pins and their storage.

use std::{collections::HashMap, path::PathBuf, sync::Arc, time::Duration};

use router_core::{
    bans::{Bans, Pattern},
    preference::Rules,
    shard::Label,
};

use crate::{
    files::secret_file,
    list_file::{self, ListFile},
    manual::InExample,
    read::{
        banned_pattern,
        prefer::{parameter, separator, tenants},
    },
    secret,
    setting::{
        kinds::{boolean, duration, label, list, list_or, map, number, optional, scalar, section, text},
        settings,
    },
    units::{DAY, HOUR, MINUTE, SECOND},
};

settings! {
    /// The `rooms` section: room identification, placement and pin lifetime.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Rooms {
        /// Query parameter that contains the room name.
        // Every Jitsi client sends the room's name in the default parameter.
        pub parameter: String = text("room", parameter).values("parameter name").haproxy("`stick on`"),
        /// Query parameters to use if `parameter` is absent. Etherpad uses `padId`.
        pub other_parameters: Vec<String> =
            list_or(vec!["padId".into()], 16, parameter).values("parameter names").haproxy("`stick on`"),
        /// Lifetime of a pin after the room's last request. An open WebSocket prevents expiry.
        // The default is long enough to survive page reloads, reconnects and a network outage.
        pub ttl: Duration = duration(10 * MINUTE, SECOND..=7 * DAY).haproxy("`expire`"),
        /// Maximum number of pins, of up to 58 bytes each. The default is lowered to fit into a quarter of
        /// `front.memory`. At the limit, new rooms receive 503, and rooms in use are unaffected.
        pub max_pins: usize = number(1_000_000, 1..=100_000_000).haproxy("`size`"),
        /// [Rooms that cannot be opened](configuration/rooms.md#banned-rooms).
        pub banned: Bans = list(1000, banned_pattern).values("up to {max} patterns").haproxy("`http-request deny`"),
        /// Additional banned rooms.
        pub banned_file: Option<ListFile<Pattern>> = optional(list_file::from_field::<Pattern>)
            .values("[list file](configuration.md#list-files)")
            .haproxy("`urlp(room) -f`")
            .example("banned.txt"),
        /// If `false`, rooms with the same name [share a shard](configuration/rooms.md#rooms-without-a-tenant)
        /// regardless of their tenant.
        pub tenant_in_key: bool = boolean(true),
        /// Makes drained shards the [last resort](configuration/rooms.md#the-last-resort) for the rooms of failed
        /// shards.
        pub fail_over_to_drained: bool = boolean(true).rare(),
        /// Secret for hashing room names, which all replicas must share. Without it, anyone can recognise rooms in
        /// logs, and choose names that all map to one shard. Changing it discards all pins.
        pub key_file: Option<PathBuf> =
            secret_file(|path| secret::read(path).map(|key| key.len())).default_text("built-in").example("room.key"),
        /// [Preferred shards for new rooms](configuration/rooms.md#releases-tenants-regions).
        pub prefer: Arc<Rules> = section(Prefer::manual).haproxy("`use_backend`").in_example(InExample::CommentedOut),
    }
}

settings! {
    /// The `rooms.prefer` section, which becomes the [`Rules`].
    pub(crate) struct Prefer {
        /// The live release, which new rooms prefer by default.
        pub(crate) release: Option<Label> = label().haproxy("`live.map`").example("r42"),
        /// Releases for the new rooms of particular tenants.
        pub(crate) tenants: HashMap<String, Label> = map()
            .read_with(tenants)
            .values("map of tenants to releases")
            .haproxy("`tenant.map`")
            .example("\nacme: r41"),
        /// Query parameter with which any client can select a release, as in `?release=r42`.
        pub(crate) release_parameter: Option<String> =
            optional(parameter).values("parameter name").haproxy("`url_param(release)`").example("release"),
        /// Region of this replica, whose shards new rooms prefer.
        pub(crate) region: Option<Label> = label().haproxy("`backup`").example("europe"),
        /// Separator with which any client can select a shard. With `_`, the room `standup_alpha` prefers the shard
        /// `alpha`.
        pub(crate) shard_suffix: Option<String> = optional(separator).values("1 to 4 of `-_.~`").example("_"),
    }
}

settings! {
    /// The `snapshot` section: persistence of pins on disk.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Snapshot {
        /// The snapshot, which takes 41 bytes for each pin. Each replica needs its own file.
        // It is written to a temporary file in the same directory, and then renamed.
        pub path: PathBuf = scalar()
            .values("file, `off`")
            .default_text("`pins` in systemd's `StateDirectory`, or else beside the configuration")
            .example("pins.snapshot"),
        /// Interval between snapshots. The proxy also writes one when it exits.
        // A crash loses at most the pins of one interval. Writing a million pins takes a fraction of the default.
        pub interval: Duration = duration(30 * SECOND, SECOND..=HOUR).rare(),
    }
}
