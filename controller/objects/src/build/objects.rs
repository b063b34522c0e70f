//! The results of a build, with the objects sorted into fields.
//!
//! A new component needs no field here: objects that have no field of their own go into `others`.

use crate::{model::Component, resources::object::Object};

/// All objects of one shard.
#[derive(Clone, Debug, PartialEq)]
pub struct ShardObjects {
    /// The Secret with the XMPP passwords, unless the spec names an existing one.
    pub secret: Option<Object>,
    /// The ConfigMap with the environment that all components share.
    pub env: Object,
    /// The ConfigMap with the web servers' nginx configuration.
    pub nginx: Object,
    /// The ConfigMaps with Roompin's Prosody modules, and the Secrets with copies of login values.
    pub modules: Vec<Object>,
    /// Prosody's StatefulSet.
    pub prosody: Object,
    /// Jicofo's Deployment.
    pub jicofo: Object,
    /// The Deployment of the web servers.
    pub web: Object,
    /// The DaemonSet of the bridges, if they run on every node. Otherwise bridges are bare pods that are built
    /// individually.
    pub bridges: Option<Object>,
    /// ConfigMaps of the recorders. Their pods are built individually.
    pub recorders: Vec<Object>,
    /// Services of the components, including the bridges' load balancer if the shard has no Jitsi.
    pub services: Vec<Object>,
    /// NetworkPolicies and PodDisruptionBudgets.
    pub policies: Vec<Object>,
    /// PodMonitors.
    pub monitors: Vec<Object>,
    /// Objects that belong in none of the other fields.
    pub others: Vec<Object>,
}

impl ShardObjects {
    /// Returns a value that contains only the shared environment. The other required fields hold placeholders until
    /// their components have been built.
    pub(super) fn new(env: Object) -> Self {
        let placeholder = || Object::ConfigMap(Default::default());
        Self {
            secret: None,
            env,
            nginx: placeholder(),
            modules: Vec::new(),
            prosody: placeholder(),
            jicofo: placeholder(),
            web: placeholder(),
            bridges: None,
            recorders: Vec::new(),
            services: Vec::new(),
            policies: Vec::new(),
            monitors: Vec::new(),
            others: Vec::new(),
        }
    }

    /// Stores an object that `component` built.
    pub(super) fn insert(&mut self, component: Component, object: Object) {
        let is_free = |field: &Object| field.name().is_empty();
        match (component, &object) {
            (_, Object::Service(_)) => self.services.push(object),
            (Component::Prosody, Object::ConfigMap(_)) => self.modules.push(object),
            (Component::Prosody, Object::StatefulSet(_)) if is_free(&self.prosody) => self.prosody = object,
            (Component::Jicofo, Object::Deployment(_)) if is_free(&self.jicofo) => self.jicofo = object,
            (Component::Web, Object::ConfigMap(_)) if is_free(&self.nginx) => self.nginx = object,
            (Component::Web, Object::Deployment(_)) if is_free(&self.web) => self.web = object,
            (Component::Jvb, Object::DaemonSet(_)) if self.bridges.is_none() => self.bridges = Some(object),
            (Component::Jibri | Component::SipJibri, _) => self.recorders.push(object),
            _ => self.others.push(object),
        }
    }

    /// Returns all objects in the order in which they should be applied.
    pub fn all(&self) -> Vec<&Object> {
        let Self {
            secret,
            env,
            nginx,
            modules,
            prosody,
            jicofo,
            web,
            bridges,
            recorders,
            services,
            policies,
            monitors,
            others,
        } = self;

        // Bare pods are created as soon as the ConfigMap `env` exists, so the recorders' ConfigMaps must be applied
        // before it.
        let before = secret.iter().chain(recorders).chain([env, nginx]).chain(modules).chain(services).chain(policies);
        before.chain([prosody, jicofo, web]).chain(bridges).chain(others).chain(monitors).collect()
    }

    /// Returns the objects that depend on the shared environment. When a change to Prosody or Jicofo is deferred until
    /// the last conference ends, changes to these objects are deferred too.
    pub fn held_together(&self) -> Vec<&Object> {
        [&self.env, &self.nginx, &self.prosody, &self.jicofo, &self.web]
            .into_iter()
            .chain(&self.bridges)
            .chain(&self.others)
            .collect()
    }
}

/// The objects that exist once per Jitsi. If the proxies are disabled, this contains only Secrets and the
/// objects that expose the bridges.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JitsiObjects {
    /// Secrets with the generated keys and the admin token.
    pub secrets: Vec<Object>,
    /// ServiceAccount, Role and RoleBinding of the proxies.
    pub access: Vec<Object>,
    /// The ConfigMap with the proxies' configuration.
    pub config: Option<Object>,
    /// The proxies' Service, the headless Service of their mesh and the bridges' load balancer.
    pub services: Vec<Object>,
    /// The StatefulSet of the proxies.
    pub proxies: Option<Object>,
    /// NetworkPolicies and PodDisruptionBudgets.
    pub policies: Vec<Object>,
    /// Ingress and HTTPRoute.
    pub routes: Vec<Object>,
    /// PodMonitors.
    pub monitors: Vec<Object>,
    /// All objects of the media routers.
    pub routers: Vec<Object>,
    /// Objects that belong in none of the other fields.
    pub others: Vec<Object>,
}

impl JitsiObjects {
    /// Stores an object of `component`.
    pub(super) fn insert(&mut self, component: Component, object: Object) {
        match (component, object.kind().as_str()) {
            (Component::Media, _) => self.routers.push(object),
            (Component::Proxy, "ConfigMap") if self.config.is_none() => self.config = Some(object),
            (Component::Proxy, "StatefulSet") if self.proxies.is_none() => self.proxies = Some(object),
            (_, "Secret") => self.secrets.push(object),
            (_, "ServiceAccount" | "Role" | "RoleBinding") => self.access.push(object),
            (_, "Service") => self.services.push(object),
            (_, "NetworkPolicy" | "PodDisruptionBudget") => self.policies.push(object),
            (_, "Ingress" | "HTTPRoute") => self.routes.push(object),
            (_, "PodMonitor") => self.monitors.push(object),
            _ => self.others.push(object),
        }
    }

    /// Returns all objects in the order in which they should be applied.
    pub fn all(&self) -> Vec<&Object> {
        let Self { secrets, access, config, services, proxies, policies, routes, monitors, routers, others } = self;
        let before = secrets.iter().chain(access).chain(config).chain(services).chain(policies);
        before.chain(proxies).chain(others).chain(routes).chain(monitors).chain(routers).collect()
    }
}
