//! `/v1/consequences`, and the prediction that `/v1/status` also contains.

responses! {
    /// The predicted effect of an operator action.
    pub struct Consequences {
        /// Number of affected rooms.
        pub rooms: u32,
        /// Number of affected participants on all replicas. It is an estimate while a replica does not report its own.
        pub people: usize,
        /// Whether the rooms that move keep their password, lobby, moderation and roles. Absent if none would move.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub keeps_protection: Option<bool>,
        /// What would happen to the participants of those rooms, on all replicas.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub prediction: Option<Forecast>,
        /// The reason why the action would be refused.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub refusal: Option<String>,
        /// Human-readable description of the effect.
        pub text: String,
    }

    /// The predicted effect of a move on the running meetings.
    pub struct Forecast {
        pub participants: u64,
        pub continuing: u64,
        pub others: Vec<ForecastGroup>,
        pub rooms_losing_rules: u64,
        pub complete: bool,
        /// The same as sentences.
        pub lines: Vec<String>,
    }

    /// The participants who would not continue for the same reason.
    pub struct ForecastGroup {
        pub participants: u64,
        pub outcome: String,
        pub reason: String,
    }
}
