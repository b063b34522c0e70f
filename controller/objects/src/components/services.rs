//! The builder for services that run as one pod for all shards of a Jitsi: the whiteboard, Etherpad and subtitles.
//!
//! With a single pod, participants reach the same server through every shard, and its state outlives the shards. The
//! controller writes each service's address into the spec of the Jitsi's shards, so a shard treats the service as an
//! external one.

use controller_api::{PodSettings, ShardTemplate};

use crate::{
    checks::{
        defaults::Defaults,
        pod::{Source, requests, resolve},
        problems::Problems,
    },
    model::{Component, JitsiModel, PodModel, ShardModel},
    resources::{
        env,
        labels::{Target, name, of_jitsi},
        object::Object,
        pod::{self, Parts},
        service::{cluster_ip, service_port},
        wiring::{Client, Descriptor, Listener, OwnVariables, Wiring},
        workload::{self, Rollout},
    },
};

/// The static properties of a shared service.
pub struct SharedService {
    pub descriptor: Descriptor,
    /// Name of the service in status messages.
    pub title: &'static str,
    /// Default image. These images are released separately from Jitsi's, so `spec.image` does not apply to them.
    image: &'static str,
    /// Default requests for CPU and memory.
    requests: (&'static str, &'static str),
    user: i64,
    port: i32,
    health_path: &'static str,
    address: Address,
}

/// The place in a shard's spec that holds the address of a service.
#[derive(Clone, Copy)]
enum Address {
    /// An entry of `variables`, which makes the web servers forward requests to the service.
    WebVariable(&'static str),
    /// `subtitles.url`, to which the bridges connect.
    SubtitlesUrl,
}

const fn descriptor(component: Component, spec_path: &'static str) -> Descriptor {
    Descriptor { component, spec_path, passwords: &[], variables: OwnVariables::None }
}

/// The unprivileged user of the Node.js base images.
const NODE_USER: i64 = 1000;

pub(crate) static WHITEBOARD: SharedService = SharedService {
    descriptor: descriptor(Component::Whiteboard, "spec.whiteboard"),
    title: "the whiteboard",
    image: "docker.io/jitsi/excalidraw-backend:2026.3.0",
    requests: ("50m", "128Mi"),
    user: NODE_USER,
    port: 9002,
    health_path: "/",
    address: Address::WebVariable("WHITEBOARD_COLLAB_SERVER_URL_BASE"),
};

pub(crate) static ETHERPAD: SharedService = SharedService {
    descriptor: descriptor(Component::Etherpad, "spec.etherpad"),
    title: "Etherpad",
    image: "docker.io/etherpad/etherpad:3.3.3",
    requests: ("100m", "512Mi"),
    user: 5001,
    port: 9001,
    health_path: "/health",
    address: Address::WebVariable("ETHERPAD_URL_BASE"),
};

pub(crate) static SUBTITLES: SharedService = SharedService {
    descriptor: descriptor(Component::Subtitles, "spec.subtitles"),
    title: "the subtitles server",
    // The tag is a commit hash, because this image has no versioned releases.
    image: "docker.io/jitsi/opus-transcriber-proxy:e74cae2",
    requests: ("100m", "256Mi"),
    user: NODE_USER,
    port: 8080,
    health_path: "/health",
    address: Address::SubtitlesUrl,
};

pub static ALL: [&SharedService; 3] = [&WHITEBOARD, &ETHERPAD, &SUBTITLES];

impl SharedService {
    /// Returns the name of the service's objects.
    pub fn name(&self, jitsi: &str) -> String {
        name(jitsi, self.descriptor.component)
    }

    /// Returns whether the spec requires the service's pod.
    pub fn is_desired(&self, model: &JitsiModel) -> bool {
        match self.descriptor.component {
            Component::Whiteboard => model.services.whiteboard.is_some(),
            Component::Etherpad => model.services.etherpad.is_some(),
            _ => model.services.subtitles.is_some(),
        }
    }

    /// Returns the variable with the service's address, if the web servers connect to the service.
    pub fn web_variable(&self) -> Option<&'static str> {
        match self.address {
            Address::WebVariable(variable) => Some(variable),
            Address::SubtitlesUrl => None,
        }
    }

    /// Returns the address of the service in the form that its clients need. `shard` is any shard of the Jitsi.
    pub fn url(&self, jitsi: &str, shard: &ShardModel) -> String {
        // The name is fully qualified, because the resolver of nginx ignores search domains.
        let host = format!("{}:{}", shard.service_host(&self.name(jitsi)), self.port);
        match self.address {
            Address::WebVariable(_) => format!("http://{host}"),
            Address::SubtitlesUrl => format!("ws://{host}/transcribe?sessionId={{{{MEETING_ID}}}}&sendBack=true"),
        }
    }

    /// Returns whether the spec of a shard holds the address of this Jitsi's service.
    pub fn is_used_by(&self, model: &JitsiModel, shard: &ShardTemplate) -> bool {
        let address = match self.address {
            Address::WebVariable(variable) => shard.variables.get(variable),
            Address::SubtitlesUrl => shard.subtitles.as_ref().and_then(|subtitles| subtitles.url.as_ref()),
        };
        address == Some(&self.url(&model.name, &model.sample))
    }

    /// Adds the service's address to the shards' `variables`, unless the user has set that variable.
    pub(super) fn add_web_variable(&self, model: &mut JitsiModel, problems: &mut Problems) {
        let Some(variable) = self.web_variable() else { return };
        let url = self.url(&model.name, &model.sample);

        let address = model.template.variables.entry(variable.to_owned()).or_insert_with(|| url.clone());
        if *address != url {
            let path = self.descriptor.spec_path;
            problems.warn(
                format!("spec.variables.{variable}"),
                format!("this variable overrides the address of the pod that {path} runs; remove one of the two"),
            );
        }
    }

    /// Validates the pod settings and applies the defaults.
    pub(super) fn pod_model(
        &self,
        settings: &PodSettings,
        spec: &ShardTemplate,
        defaults: &Defaults,
        problems: &mut Problems,
    ) -> PodModel {
        let source = Source { image: self.image.to_owned(), ..Source::proxy(spec, defaults) };
        resolve(self.descriptor.spec_path, settings, source, requests(self.requests.0, self.requests.1), problems)
    }

    /// Returns a wiring that opens the service's port to its clients in all shards of the Jitsi.
    pub(super) fn wiring(&self) -> Wiring {
        let client = if self.web_variable().is_some() { Component::Web } else { Component::Jvb };
        Wiring { listeners: vec![Listener::tcp(self.port, &[Client::Pods(client)])], ..Wiring::default() }
    }

    /// Returns the Service and the Deployment. `parts` holds the settings that are specific to the service's image.
    pub(super) fn objects(&self, model: &JitsiModel, settings: &PodModel, mut parts: Parts) -> Vec<Object> {
        let component = self.descriptor.component;
        parts.env.extend([env::value("PORT", &self.port.to_string()), env::value("TZ", &model.sample.timezone)]);
        parts.ports.insert(0, pod::port("http", self.port));

        let parts = Parts {
            container: component.as_str(),
            labels: of_jitsi(model, component.as_str()),
            readiness: Some(pod::http_get("http", self.health_path, pod::READINESS)),
            liveness: Some(pod::http_get("http", self.health_path, pod::LIVENESS)),
            startup: Some(pod::http_get("http", self.health_path, pod::STARTUP)),
            user: self.user,
            ..parts
        };

        let target = || Target::in_jitsi(model, component);
        let mut service = cluster_ip(target(), vec![service_port("http", self.port)]);
        // The Service is single-stack, because Etherpad and the subtitles server listen only on the pod's primary
        // address.
        service.spec.get_or_insert_default().ip_family_policy = Some("SingleStack".to_owned());

        // The old pod stops before the new one starts. Two pods at once would separate the participants of a
        // conference, or write to the same database file.
        vec![service.into(), workload::deployment(target(), 1, Rollout::Recreate, pod::template(settings, parts))]
    }
}

#[cfg(test)]
mod tests;
