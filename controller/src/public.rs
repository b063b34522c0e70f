//! The public items of the internal crates, under their released paths. Items that are not listed here are internal.

/// Builds Kubernetes objects from the desired state.
pub mod build {
    pub use controller_objects::build::{
        ADMIN_TOKEN_KEY, BalancerAddress, Component, InstanceSettings, JAVA_OPTIONS, JitsiInput, JitsiObjects,
        JitsiSecrets, Kinds, MESH_KEY_KEY, Object, Place, RecorderPlace, RecorderSettings, Secrets, ShardInput,
        ShardObjects, Webhook, advertised_port, balanced_port, balancer_name, balancer_port, brewery_address, bridge,
        bridge_revision, bridge_service, checksum, controller_selector, env_name, eviction, gateway, gateway_revision,
        jigasi_pod, jigasi_revision, jitsi, jitsi_selector, name, proxy_mounts, recorder, recorder_revision,
        recorders_of, routed_bridges, routers, shard, shard_mounts, shared_env, signalling_revision,
    };
}

/// Verification of JSON Web Tokens.
pub mod jwt {
    pub use controller_objects::jwt::{Audience, Claims, Error, LIMIT, PublicKey, Rules, Token, file_of};
}

/// The desired state: a validated spec with all defaults applied.
pub mod model {
    pub use controller_objects::model::{
        BridgesModel, BucketModel, Component, EdgeModel, EtherpadModel, GatewayModel, GatewayPodsModel, IngressModel,
        JigasiModel, JitsiModel, MediaModel, NetworkModel, OutsideModel, Overlays, Owner, PodModel, Problem,
        ProxyModel, RecordersModel, ServicesModel, ShardModel, Strategy, SubtitlesModel, SubtitlesServerModel,
        TurnServerModel, VisitorsModel, WebFile, WebModel,
    };
}

/// Turns a spec into the desired state: applies defaults, derives names and reports all errors at once.
pub mod validate {
    pub use controller_objects::validate::{
        Adoption, BridgesModel, BucketModel, Defaults, Dependency, DependencyKind, EdgeModel, Existing, GatewayModel,
        GatewayPodsModel, IngressModel, Invalid, JigasiModel, JitsiModel, Need, NeedKind, NetworkModel, Owner,
        PodModel, Problem, ProxyModel, RecordersModel, ShardModel, Strategy, TokenRules, WebFile, WebModel,
        dependencies, jitsi, needs, parse_time, shard,
    };
}

/// Webhook URLs of recorders, and the per-pod secrets that authenticate them.
pub mod webhook {
    pub use controller_objects::webhook::Webhook;
}

/// Manages recorders that belong to external Deployments, as jibri-pod-controller does.
pub mod adopt {
    pub use controller_kubernetes::adopt::{MANAGER, round, sweep};
}

/// Writes to the API server: applies objects that differ from the desired state, and deletes those that are no
/// longer desired.
pub mod apply {
    pub use controller_kubernetes::apply::{
        CHECKSUM, Error, Live, LiveObjects, MANAGER, Refusals, STATUS_MANAGER, TIMEOUT, apply, contains, creating,
        differs, owned_kinds, patching, prune, read, scoped, stamped, write,
    };
}

/// Audit log of groups and their instances.
pub mod audit {
    pub use controller_kubernetes::audit::{BYTES, append, items, record};
    pub use controller_rest::audit::{Entry, Item, LIMIT};
}

/// HTTP clients for the pods of an installation.
pub mod clients {
    pub use controller_kubernetes::clients::{
        BridgeClient, BridgeMedia, FocusMedia, GatewayMedia, HttpMedia, HttpPodClient, JicofoClient, JigasiClient,
        Media, PodClient, Ports,
    };

    /// Client for Jibri's health endpoint.
    pub mod recorder {
        pub use controller_kubernetes::clients::recorder::{Health, PORT};
    }
}

/// The custom resource definitions as YAML, as printed by `roompin-controller crds` and stored in `deploy/crds`.
pub mod crds {
    pub use controller_kubernetes::crds::{definitions, document, yaml};
}

/// Publishes the reconcilers' notifications (`Note`) as Kubernetes events.
pub mod events {
    pub use controller_kubernetes::events::Events;
}

/// Leader election with a `Lease`: one replica of the controller writes, and the others stand by.
pub mod lease {
    pub use controller_kubernetes::lease::{Elector, KubeLease, Leadership, NotLeading, Refused, State, Timing};

    /// Executes the steps of the `Machine` and publishes the leadership state to the rest of the process.
    pub mod elector {
        pub use controller_kubernetes::lease::elector::{Elector, LeaseApi};
    }

    /// Stores the lease in a Kubernetes `Lease` object.
    pub mod kube_api {
        pub use controller_kubernetes::lease::kube_api::{KubeLease, client_config};
    }

    /// State machine of the leader election: takes the result of the last step and returns the next step.
    pub mod machine {
        pub use controller_kubernetes::lease::machine::{Event, Found, Machine, Record, Step, WriteFailure};
    }
}

/// The metrics that `/metrics` exports, in a dedicated registry.
pub mod metrics {
    pub use controller_rest::metrics::{GroupSample, RestMetrics, ScalingCounts, SidecarOutcome};

    #[doc(hidden)]
    pub use self::{
        GroupSample as GroupSeen, LoadSample as LoadSeen, ScalingCounts as Moved, ShardSample as Seen,
        SidecarOutcome as Heard,
    };
    pub use controller_kubernetes::metrics::{LoadSample, Metrics, ShardSample};
}

/// Reads the current state of the cluster.
pub mod observe {
    pub use controller_kubernetes::observe::{
        Owner, OwnerState, ShardPods, answers, component_health, counts, existing, focus, jicofo_stats, kinds, owner,
        pods, proxies, published_state, signalling_revision, told,
    };

    /// Reads the state of a recorder from its pod.
    pub mod recorder {
        pub use controller_kubernetes::observe::recorder::{addresses, label, recorder, report};
    }
}

/// The reconcilers.
pub mod reconcile {
    pub use controller_kubernetes::reconcile::{
        Context, Error, FleetMemory, Kind, LeaderCache, let_go, news, reconcile_fleet, reconcile_jitsi,
        reconcile_shard, reconcile_triggers, release_shards_if_terminating, retry_after,
    };
}

/// The jitsi-autoscaler-compatible REST API for operators and sidecars, and the recorder webhooks.
pub mod rest {
    pub use controller_kubernetes::rest::{MANAGER, Parts, Rest, Settings, router};

    /// The audit log of groups and instances, as written and returned by the REST API.
    pub mod audit {
        pub use controller_kubernetes::audit::{BYTES, append, items};
        pub use controller_kubernetes::rest::compat::instance_audit;
        pub use controller_rest::audit::{Entry, Item, LIMIT, group_audit};
    }

    /// Authentication of API clients with RS256 Bearer tokens, compatible with jitsi-autoscaler.
    pub mod auth {
        pub use controller_rest::auth::{
            Caller, Fetch, Guard, KeyError, KeyServer, Keys, address, announce, key_server, server,
        };
    }

    /// Extractor for a size-limited JSON body.
    pub mod body {
        pub use controller_rest::body::{Body, LIMIT};
    }

    #[doc(hidden)]
    pub mod change {
        pub use controller_kubernetes::rest::compat::change::{
            activities, configuration, desired, launch_protected, options, partial, schedule, whole,
        };
    }

    /// Reads a request body field by field and collects all validation errors, like jitsi-autoscaler's validator.
    pub mod fields {
        pub use controller_rest::fields::Fields;
    }

    /// Lookup of a shard's groups by name.
    pub mod find {
        pub use controller_kubernetes::rest::find::{Found, all, group, name, of_shard};
    }

    /// Reads the state of an instance from its pod: the latest report and pending requests.
    pub mod instance {
        pub use controller_kubernetes::rest::instance::{Instance, SIDECAR, Said, SidecarState, sanitize_text, word};
    }

    /// Middleware for all requests: concurrency limit, timeout and metrics.
    pub mod layers {
        pub use controller_rest::layers::{AT_ONCE, MAX_CONCURRENT_REQUESTS, REQUEST_TIMEOUT, TIMEOUT};
    }

    /// The OpenAPI document served at `/openapi.json`, generated from a route table and the response types.
    pub mod openapi {
        pub use controller_rest::openapi::{ROUTES, Route, document};
    }

    /// Error responses, in jitsi-autoscaler's formats.
    pub mod refusal {
        pub use controller_kubernetes::rest::errors::owners;
        pub use controller_rest::refusal::{Problem, Refusal};
    }

    /// Builds the response of `GET /groups/:name/report`.
    pub mod report {
        pub use controller_kubernetes::rest::compat::report;
        pub use controller_rest::report::iso;
    }

    /// HTTP server of the REST API, with a connection limit, an idle timeout and graceful shutdown.
    pub mod serve {
        pub use controller_kubernetes::rest::serve_all;
        pub use controller_rest::serve::{CONNECTIONS, FINISH, MAX_CONNECTIONS, SHUTDOWN_TIMEOUT, serve};
    }

    /// What the sidecars of instances report.
    pub mod sidecar {

        #[doc(hidden)]
        pub mod heard {
            pub use controller_rest::sidecar::report::{AGAIN, Details, Heard, REFRESH_INTERVAL, StatsReport};
        }

        /// Parses sidecar reports and decides which ones need to be stored.
        pub mod report {
            pub use controller_rest::sidecar::report::{AGAIN, Details, Heard, REFRESH_INTERVAL, StatsReport};
        }
    }

    #[doc(hidden)]
    pub mod view {
        pub use controller_kubernetes::rest::compat::view::{
            KEPT_PERIODS, desired, group, schedule, schedule_view, written,
        };
    }

    /// Recorder webhooks.
    pub mod webhook {
        pub use controller_kubernetes::rest::webhook::{Door, Precheck, router};
    }

    /// JSON documents of the REST API, with the same fields as in jitsi-autoscaler.
    pub mod wire {
        pub use controller_rest::wire::{
            AutoScalerItem, Command, Group, GroupAudit, GroupReport, InstanceAudit, InstanceReport, LauncherItem,
            ScalingOptions, Schedule, ScheduleAnswer,
        };
    }

    /// Writes a shard's `spec.groups` with server-side apply.
    pub mod write {
        pub use controller_kubernetes::rest::write::{KEPT_LIMIT, change, change_shard};
    }
}

/// Builds the status conditions of resources.
pub mod status {
    pub use controller_kubernetes::status::{Fact, conditions, false_since, holds, new_warnings, warnings};

    #[doc(hidden)]
    pub mod kinds {
        pub use controller_kubernetes::status::kinds::{
            AVAILABLE, BRIDGES, BRIDGES_LACK_CAPACITY, CORDONED, EVACUATING, LACKS_CAPACITY, LIMITED, OUTDATED_LOGIN,
            PAUSED, PROGRESSING, PROXY_CHECKS, READY, RECONCILING, RECORDERS, RECORDINGS_AT_RISK, ROUTE, SIGNALLING,
            STALLED, VISITORS, WARNINGS,
        };
    }
}

#[doc(hidden)]
pub use self::clients as media;
