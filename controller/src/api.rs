//! The custom resources: their specs and statuses.
//!
//! The items are defined in the internal crate `controller-api`. Only those listed here are public.

pub use controller_api::{
    ATTEMPT, AccountsSpec, AutoscalingSpec, AutoscalingStatus, BALANCER, BridgePorts, BridgeServiceSpec, BridgeSpec,
    BridgeStrategy, BucketSpec, Condition, Counts, DRAIN_FINALIZER, DRAIN_REASON, DRAIN_REQUESTED, DRAIN_SINCE,
    DesiredOverride, EtherpadSpec, ExposureType, FIRST_PORT, Failover, GROUP, GatewayParent, GatewaySpec, GroupKind,
    GroupSpec, GroupStatus, HostName, ImageSpec, IngressSpec, JITSI_LABEL, JicofoSpec, JigasiSpec, Jitsi, JitsiShard,
    JitsiShardSpec, JitsiSpec, JitsiStatus, JwtSpec, LdapSpec, MANAGER, MEDIA_LABEL, MediaServiceSpec, MediaSpec,
    MoveEndpoints, NetworkPolicySpec, ObjectName, OptionsSpec, OutsideServiceSpec, OutsideSpec, OutsideStatus,
    PROTECTED_LABEL, PROTECTED_UNTIL, PadNames, PeriodSpec, Phase, PodOverlay, PodSettings, ProsodySpec,
    ProxyServiceSpec, ProxySpec, QUIET_SINCE, RECONFIGURE_REQUESTED, RECORDING_WAITS, REGION_LABEL, REPORT,
    ReconcileSettings, RecorderSpec, RegionName, SERVES, SHARD_LABEL, SHARD_STATE_LABEL, SHARED_PORT,
    SHUTDOWN_REQUESTED, SHUTDOWN_SINCE, SIGNALLING_REVISION, STATE_LABEL, ScalingSpec, ScheduleSpec, ShardState,
    ShardStatus, ShardSummary, ShardTemplate, StrategyType, SubtitlesSpec, TEMPLATE_REVISION, TimeText, TurnServerSpec,
    TurnServiceSpec, TurnSpec, VERSION, VisitorsSpec, WebSpec, WhiteboardSpec, parse_time, write_time,
};
// Names from earlier releases.
#[doc(hidden)]
pub use controller_api::{
    Conduct, DRAIN_ASKED, DesiredWord, FocusSpec, GatewayPodsSpec, RECONFIGURE_ASKED, SHUTDOWN_ASKED,
};
