//! `/v1/reload`

responses! {
    pub struct AppliedReload {
        pub applied: bool,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<String>,
    }

    /// The result of a refused reload, which has changed nothing. A file is applied completely or not at all, because a
    /// partly applied configuration is hard to reason about during an incident.
    pub struct RefusedReload {
        /// The errors, one per line.
        pub error: String,
        /// Next step for the operator.
        pub advice: String,
        /// Changed fields that only a restart or an in-place upgrade can apply.
        pub restart_required: Vec<String>,
    }
}
