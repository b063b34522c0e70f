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
