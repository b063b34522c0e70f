//! Declarations of a component, from which generic code derives policies, monitors, passwords and the environment.

use k8s_openapi::api::core::v1::{EnvVar, Volume, VolumeMount};

use crate::model::Component;

/// Static properties of a component, which do not depend on the spec. They apply even while the component is disabled.
pub struct Descriptor {
    pub component: Component,
    /// Path of the component's settings, for error messages: `spec.jvb`.
    pub(crate) spec_path: &'static str,
    /// Variables with the passwords of the component's XMPP accounts. They are generated, passed to Prosody and
    /// required in `existingSecret`. A component with passwords is one of [`Client::XmppClients`].
    pub(crate) passwords: &'static [&'static str],
    pub(crate) variables: OwnVariables,
}

/// Selects, by name prefix, the entries of `spec.variables` that are set directly on a component's container.
pub(crate) enum OwnVariables {
    /// The component reads only the shared environment.
    None,
    /// Variables with these prefixes stay out of the shared environment, so that changing them does not replace the
    /// shard.
    Exclusive(&'static [&'static str]),
    /// Variables with these prefixes are set both on the container and in the shared environment.
    AlsoShared(&'static [&'static str]),
}

impl OwnVariables {
    pub(crate) fn contains(&self, name: &str) -> bool {
        match self {
            Self::None => false,
            Self::Exclusive(prefixes) | Self::AlsoShared(prefixes) => {
                prefixes.iter().any(|prefix| name.starts_with(prefix))
            }
        }
    }

    pub(crate) fn is_exclusive(&self, name: &str) -> bool {
        matches!(self, Self::Exclusive(_)) && self.contains(name)
    }
}

/// Returns the password variables of these components in order, without duplicates.
pub(crate) fn unique_passwords<'a>(descriptors: impl Iterator<Item = &'a Descriptor>) -> Vec<&'static str> {
    let mut unique = Vec::new();
    for password in descriptors.flat_map(|descriptor| descriptor.passwords) {
        if !unique.contains(password) {
            unique.push(*password);
        }
    }
    unique
}

/// Declares how an enabled component interacts with the rest of the deployment: its ports, its disruption budget, and
/// the variables and volumes that it provides to other components.
#[derive(Default)]
pub(crate) struct Wiring {
    /// Ports that the NetworkPolicy opens. All others are closed.
    pub(crate) listeners: Vec<Listener>,
    /// The component's own PodDisruptionBudget.
    pub(crate) budget: Option<Budget>,
    /// Default variables that the component adds to the shard's shared environment. Changing them replaces the shard.
    pub(crate) shared_variables: Vec<(&'static str, String)>,
    /// Default variables that the component adds to the container of another component of the shard.
    pub(crate) exports: Vec<(Component, EnvVar)>,
    /// Volumes that the component adds to the pod of another component of the shard. Only Prosody receives them.
    pub(crate) exported_volumes: Vec<(Component, MountedVolume)>,
    /// Whether the pods connect to every shard of the Jitsi, not only to their own.
    pub(crate) serves_all_shards: bool,
    /// Whether the component runs in another component's pods, whose policies and monitor then apply to it.
    pub(crate) is_sidecar: bool,
    /// Whether the Jitsi has one NetworkPolicy for these pods in all its shards, so that the shard has none.
    pub(crate) has_shared_policy: bool,
}

/// A volume and its mounts in the main container.
pub(crate) type MountedVolume = (Volume, Vec<VolumeMount>);

/// A port and the clients that may connect to it.
pub(crate) struct Listener {
    pub(crate) port: Port,
    pub(crate) clients: Vec<Client>,
    /// Name of the container port, if it serves `/metrics`.
    pub(crate) metrics: Option<&'static str>,
}

impl Listener {
    pub(crate) fn tcp(port: i32, clients: &[Client]) -> Self {
        Self { port: Port::Tcp(port), clients: clients.to_vec(), metrics: None }
    }

    /// Opens all UDP ports to all clients.
    pub(crate) fn public_udp() -> Self {
        Self { port: Port::AnyUdp, clients: vec![Client::Anyone], metrics: None }
    }

    /// Declares that this port, named `port_name` in the container, serves `/metrics`.
    pub(crate) fn with_metrics(self, port_name: &'static str) -> Self {
        Self { metrics: Some(port_name), ..self }
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Port {
    Tcp(i32),
    AnyUdp,
}

/// A source of connections.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Client {
    /// Any address, inside or outside the cluster.
    Anyone,
    /// The peers in `networkPolicy.controllerFrom`.
    Controller,
    /// The peers in `networkPolicy.metricsFrom`, if metrics are enabled.
    Prometheus,
    /// The peers in `networkPolicy.webFrom`.
    WebPeers,
    /// The pods of a component in the same shard, or in the same Jitsi if the listener belongs to the Jitsi.
    Pods(Component),
    /// The pods of every enabled component of the shard that has an XMPP account.
    XmppClients,
}

/// The rule of a PodDisruptionBudget.
#[derive(Clone, Copy)]
pub(crate) enum Budget {
    /// One pod may be evicted at a time.
    OneAtATime,
    /// No pod may be evicted while the shard is in use.
    NoneWhileInUse,
    /// One pod may be evicted at a time, but not the last available one while the shard is in use.
    KeepOneWhileInUse { replicas: i32 },
}
