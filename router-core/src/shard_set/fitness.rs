//! The verdict of the meeting check.

/// Whether people can meet on a shard. Each text is the reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fitness {
    /// No fault is known.
    #[default]
    Fit,
    /// The shard must require a login, and is not known to do so. It gets no new rooms, and requests for its rooms wait.
    Unverified,
    /// No meeting can start. The shard gets no new rooms while a fit shard accepts them.
    Unfit(String),
    /// Like `Unfit`, and its rooms cannot continue either, so this replica also reports the shard as down.
    Broken(String),
    /// The shard admits people whom it should not. It is down, even if it is the last one.
    Exposed(String),
}
