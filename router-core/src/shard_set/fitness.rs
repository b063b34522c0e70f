//! The verdict of the meeting check.

/// Whether people can meet on a shard, according to the meeting check. The string in a variant describes the fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fitness {
    /// No fault is known.
    #[default]
    Fit,
    /// The shard is expected to require a login, but the check has not confirmed that it does. The shard gets no new
    /// rooms, and requests for its rooms wait.
    Unverified,
    /// No meeting can start on the shard. It gets no new rooms as long as a shard that is `Fit` accepts them.
    Unfit(String),
    /// Like `Unfit`, but running meetings cannot continue either, so this replica also reports the shard as down.
    Broken(String),
    /// The shard admits people whom it should not. It is marked as down, even if no other shard is available.
    Exposed(String),
}
