//! `/v1/events`

responses! {
    pub struct EventList<E = Event> {
        /// The events, oldest first.
        pub events: Vec<E>,
    }

    pub struct Event {
        /// The event's time in milliseconds, or the previous ID plus one if that is greater. IDs therefore increase
        /// across restarts, and a polling client misses no event.
        pub id: u64,
        /// Unix time in milliseconds.
        pub at_ms: u64,
        pub about: Category,
        pub weight: Severity,
        /// The shard that the event concerns, if any.
        pub shard: Option<String>,
        /// The key of the room that the event concerns, if it is about a single room.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub room: Option<String>,
        pub text: String,
    }
}

open_enum! {
    /// Severity of an event.
    pub enum Severity {
        /// A component has recovered.
        Good = "good",
        /// Informational.
        Info = "info",
        /// Participants had to rejoin, or may have to.
        Warn = "warn",
        /// A component is out of service.
        Bad = "bad",
    }
}

open_enum! {
    /// Category of an event.
    pub enum Category {
        /// A shard and its state.
        Shard = "shard",
        /// An operator action.
        Order = "order",
        /// Rooms that moved.
        Move = "move",
        /// Rooms that were split across two shards.
        Heal = "heal",
        /// Another replica.
        Member = "member",
        /// This process.
        Proxy = "proxy",
    }
}
