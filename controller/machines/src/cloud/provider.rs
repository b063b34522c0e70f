//! The interface that every provider implements.

use std::time::Duration;

use async_trait::async_trait;
pub(crate) use controller_plan::machines::Power;
use serde::{Deserialize, Serialize};

/// The fields of a group's definition that determine where and how its machines are launched.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Target {
    pub(crate) group: String,
    /// The group's `type` as its definition spells it, such as `JVB` or `jibri`.
    pub(crate) instance_type: String,
    pub(crate) region: String,
    pub(crate) compartment_id: String,
    pub(crate) instance_configuration_id: String,
}

/// The part of a cloud whose machines one `Cloud::list` call returns. Groups that have the same provider and scope
/// share that call.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Scope {
    pub(crate) region: String,
    pub(crate) compartment_id: String,
}

/// A request to launch one machine. The caller must store it before passing it to the provider, and must not change it
/// when retrying.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Launch {
    pub(crate) target: Target,
    /// Name of the machine, as returned by [`Cloud::machine_name`].
    pub(crate) name: String,
    /// Random idempotency key of at most 64 ASCII letters, digits and hyphens.
    pub(crate) token: String,
    /// Number of earlier launches in the group, including failed ones. It selects Oracle's availability domain.
    pub(crate) sequence: u64,
}

/// A machine in a provider's list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Machine {
    pub(crate) id: String,
    pub(crate) name: String,
    /// Value of the `group` tag.
    pub(crate) group: Option<String>,
    /// Whether the machine's `roompin` tag has this installation's name.
    pub(crate) ours: bool,
    pub(crate) power: Power,
}

/// The operations that a provider supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Capabilities {
    pub(crate) list: bool,
    pub(crate) delete: bool,
    /// Repeating a [`Launch`] within 24 hours returns the same machine instead of creating another one.
    pub(crate) repeat_launch: bool,
}

/// Failure of one call to a provider. It describes only that call: if the retry of a launch fails, an earlier attempt
/// may still have created the machine.
///
/// Messages are single lines of bounded length and contain no credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    /// The call certainly changed nothing.
    #[error("{0}")]
    NotDone(String),
    /// Nothing was launched because the availability domain is full. A new launch with the next sequence number uses
    /// another domain.
    #[error("{0}")]
    NoCapacity(String),
    /// The call may have taken effect.
    #[error("{0}")]
    Uncertain(String),
    /// The call changed nothing. Until the delay has passed, further calls fail without sending a request.
    #[error("rate limited for {} s", retry_after.as_secs().max(1))]
    RateLimited { retry_after: Duration },
}

/// A provider of machines. Every call has a timeout, and retries only what is safe to repeat.
#[async_trait]
pub(crate) trait Cloud: Send + Sync {
    fn capabilities(&self) -> Capabilities;

    /// Checks that the provider can launch and recognise the machines of a group. `groups` names the provider's
    /// existing groups, and may include this one.
    ///
    /// # Errors
    /// Returns a message that names the field of the group's definition.
    fn check(&self, _target: &Target, _groups: &[String]) -> Result<(), String> {
        Ok(())
    }

    /// Returns the scope whose list contains the group's machines.
    fn scope(&self, _target: &Target) -> Scope {
        Scope::default()
    }

    /// Returns the name for a new machine. `suffix` consists of at most 16 random ASCII letters and digits.
    fn machine_name(&self, group: &str, suffix: &str) -> String {
        format!("{group}-{suffix}")
    }

    /// Launches a machine with the tags `group` and `roompin`, and returns its ID.
    async fn launch(&self, launch: &Launch) -> Result<String, Error>;

    /// Returns all existing machines in the scope that have a `group` tag or are [ours](Machine::ours). The call fails
    /// if any page of the result cannot be read.
    ///
    /// `groups` holds the names of this provider's groups, so that a provider whose tags ignore case can restore their
    /// spelling. Machines of other groups are returned too. The cloud's data can be out of date, so a single result
    /// does not prove that a machine is gone. `regions` holds the regions of the groups, for a provider that lists all
    /// regions in one call.
    async fn list(&self, scope: &Scope, groups: &[String], regions: &[String]) -> Result<Vec<Machine>, Error>;

    /// Deletes a machine. The caller must have checked from the machine's tags that it may be deleted. The call is safe
    /// to repeat.
    async fn delete(&self, target: &Target, id: &str) -> Result<(), Error>;
}
