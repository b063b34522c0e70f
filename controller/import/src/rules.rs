//! The tables that assign an action to each chart value and variable.
//!
//! A row lists patterns, separated by spaces. A pattern matches a path and everything below it. `@` matches the name of
//! a component, and an `@` in the action's field is replaced with that name. `*` matches any part of a key, and may
//! occur twice in one key. Each setting gets the action of the first row that matches it. The actions run in the order
//! of their rows, so the later row wins if two settings set the same field or variable.

use self::Action::{
    Advise, Block, Constant, Decide, Domain, Environment, EnvironmentSources, Field, Hosts, Image, IngressTls, Jigasi,
    Joined, JwtSecret, List, Matches, Mentions, Modules, Number, Recordings, Refer, Skip, SkipSection, Switch, Tag,
    Text, Variable, WebFile,
};

#[derive(Clone, Copy)]
pub(crate) enum Action {
    /// Copies the value to a field of the spec.
    Field(&'static str),
    /// Sets a field to the value as a string.
    Text(&'static str),
    Number(&'static str),
    List(&'static str),
    /// Sets a field to the second argument.
    Constant(&'static str, &'static str),
    /// Records an image tag, for the choice of the Jitsi release.
    Tag,
    /// Records the tag of a full image reference, and applies the action unless the image is an official one.
    Image(&'static Action),
    /// Sets a variable for all components.
    Variable(&'static str),
    /// Sets a variable to the items of a list, with a separator.
    Joined(&'static str, &'static str),
    /// Translates a map or list of variables with [`VARIABLES`].
    Environment,
    /// Translates an `envFrom` list, which names the ConfigMaps and Secrets that supply variables.
    EnvironmentSources,
    /// Stores the value in a ConfigMap. The arguments are the key in that ConfigMap, and the field of the spec that is
    /// set to refer to the ConfigMap.
    WebFile(&'static str, &'static str),
    /// Records a setting of the volume on which recordings are kept.
    Recordings(&'static str),
    Domain,
    Hosts,
    IngressTls,
    Jigasi,
    JwtSecret,
    /// Applies the first action if the value is true, and the second if it is false.
    Switch(&'static Action, &'static Action),
    /// Applies the first action to a value that matches one of the patterns, and the second to any other.
    Matches(&'static str, &'static Action, &'static Action),
    /// Applies the first action to a value that contains the lower-case word at any depth, and the second to any other.
    Mentions(&'static str, &'static Action, &'static Action),
    /// Applies the first action if the Prosody image contains every module that the value lists, and the second
    /// otherwise.
    Modules(&'static Action, &'static Action),
    /// Applies an action to a value that names other objects, and reports that those were not read.
    Refer(&'static Action),
    /// Applies an action, and also reports the text as a decision for the operator.
    Advise(&'static Action, &'static str),
    /// Reports a known setting as not needed. Keys below it are unknown, and need a decision.
    Skip(&'static str),
    /// Reports a whole section as not needed, because the thing that it configures no longer exists.
    SkipSection(&'static str),
    Decide(&'static str),
    /// Reports a decision about a setting that may restrict access.
    Block(&'static str),
}

impl Action {
    /// Returns whether this action is `Block`, or selects `Block` for some values of the setting.
    pub(crate) fn can_block(self) -> bool {
        match self {
            Block(_) => true,
            Switch(one, other) | Matches(_, one, other) | Mentions(_, one, other) | Modules(one, other) => {
                one.can_block() || other.can_block()
            }
            _ => false,
        }
    }
}

pub(crate) type Rule = (&'static str, Action);

pub(crate) const COMPONENTS: [&str; 6] = ["web", "prosody", "jicofo", "jvb", "jibri", "jigasi"];

/// Name suffixes of the ConfigMaps and Secrets that old versions of jitsi-helm create to connect Prosody to the other
/// components.
pub(crate) const CHART_OBJECTS: [&str; 6] = ["common", "jicofo", "jvb", "jibri", "jigasi", "transcriber"];
pub(crate) const REGISTERED_USERS: &str =
    "registered users are not imported; list them in the Secret that 'accounts.secretName' names";
/// The values that the Jitsi images treat as false, separated by spaces.
const FALSE: &str = "0 f F false FALSE False";
/// Top-level keys that belong to Helm or to other tools.
pub(crate) const TOOL_KEYS: &str = "enabled sops x-* COMPUTED*VALUES USER-SUPPLIED*VALUES";
pub(crate) const OFFICIAL_IMAGES: &str =
    "jitsi jitsi/* ghcr.io/jitsi ghcr.io/jitsi/* docker.io/jitsi docker.io/jitsi/* *.docker.io/jitsi/*";

const OFF: Action = Skip("it is off");
pub(crate) const WIRING: Action = Skip("the controller names and connects the components");
const ALWAYS: Action = Skip("the controller does this by default");
const ALWAYS_ON: Action = Skip("it is now always on");
const PASSWORD: Action = Skip("the controller generates the XMPP passwords; to choose them, set 'existingSecret'");
const POD: Action =
    SkipSection("the controller has its own probes and security settings; to change them, use 'podTemplate'");
const NODE_ADDRESS: Action = Skip("bridges now advertise their node's address, unless 'jvb.advertiseIPs' is set");
const OWN_IMAGES: Action = Skip("the controller uses the official images");
const FILES: &str = "not imported; adapt it to the current images, and add it with 'volumes' or 'podTemplate'";
const IMAGE: &str = "not imported; if you need your own image, set the component's 'image'";
const SIGNALLING_REPOSITORY: Action = Matches(OFFICIAL_IMAGES, &OWN_IMAGES, &Block(IMAGE));
const EXPOSURE: Action = Decide("bridges now use host ports; open them, or set 'jvb.exposure' (docs/media.md)");
const ENTRY: Action =
    Decide("clients now connect to the proxies; when you switch, set 'ingress.enabled' with TLS, or 'proxy.service'");
const RESTRICTED: Action = Block("if this limits who can connect, do the same in 'proxy.service' or 'ingress'");
const SUBTITLES: Action = Decide("not imported; set 'subtitles' (docs/reference/services.md)");
const ADDRESSES: Action = Advise(&List("jvb.advertiseIPs"), "remove it unless the new bridges have these addresses");
const MONITORS: &str = "PodMonitors replace the chart's exporters; set 'monitorLabels', and check your dashboards";
const METRICS: Action = Advise(&Field("metrics"), MONITORS);
const MODULES: &str = "Prosody starts even if a module is missing; check that the image or 'prosody.volumes' has each";
const GLOBAL_MODULES: Action = Joined("GLOBAL_MODULES", ",");
const OWN_MODULES: &str =
    "the image lacks a module; add this variable to 'variables', and the module to 'prosody.volumes'";
const MOUNTED: Action = Advise(&Environment, "unless the image has this path, mount it with 'volumes'");
const PADS: &str =
    "pads get random names, and the old ones are not copied; see 'etherpad.names' and 'etherpad.claimName'";
const PAD_SETTINGS: &str = "not imported; add it to 'etherpad.env' or 'etherpad.volumes'";
const SELECTORS: &str = "check its label selectors, because the pods' labels change";
const OLD_RECORDINGS: &str = "new recordings are copied to a claim in the Jitsi's namespace; copy the old ones before \
    you remove the old installation, which may delete its volume";
const RECORDINGS: &str = "without 'jibri.bucket' or a volume, each recording waits in its pod until you remove it";
const RECORDING_VOLUME: Action = Decide(
    "new recordings are no longer kept here (docs/migrate-kubernetes.md#recordings-on-a-volume); copy the old ones \
     before you remove the old installation, which may delete its volume",
);
const RECORDING_DIRECTORY: Action =
    Matches("/storage/recordings /config/recordings /data/recordings", &WIRING, &RECORDING_VOLUME);
const FINALIZE_SCRIPT: Action = Decide(
    "not imported; add the script with 'jibri.finalizeScriptCM'. Exit status 0 now deletes the recorder's copy, which \
     may be the only one, so make the script fail unless it has stored the recording",
);
const DOCKER_RECORDINGS: &str = "to record, set 'jibri.enabled' and 'jibri.bucket', because recordings no longer stay \
    in the CONFIG directory";
const SPARE_RECORDERS: &str = "this is now the number of idle recorders, and up to ten times as many can run; to keep \
    your limit, set 'jibri.maxReplicas'";
const VOLUMES: Action = Refer(&Field("@.volumes"));
const SHARED_CLAIM: &str = "the pods of all shards mount this claim at once, also during a replacement; check that its \
    access mode and its content allow that";
const OUTSIDE: Action = Decide(
    "this component is no longer reachable from outside the cluster; for your own bridges or recorders, set 'outside'",
);
const SERVICE_IMAGES: &str = "etherpad/etherpad */etherpad/etherpad ghcr.io/ether/etherpad jitsi/excalidraw-backend \
    */jitsi/excalidraw-backend";
const OWN_SERVICE: Action = SkipSection("the controller has its own");
const HAPROXY: Action = SkipSection("the proxies replace HAProxy");
const JIBRI_TIMEOUT: Action =
    Decide("Jicofo now waits 90 seconds; to change that, set JIBRI_PENDING_TIMEOUT with a unit");
const PORT_RANGE: Action = Decide("set 'jvb.ports.perNode' to it, and multiply the numbers in 'jvb.strategy' by it");
const BRIDGE_LOAD: Action = Decide("bridges now scale by their stress level; see 'jvb.scaling' (docs/scaling.md)");
const EXTERNAL: Action = Switch(&Decide("the controller now runs it; to connect your own, set 'outside'"), &OFF);

pub(crate) const HELM: &[Rule] = &[
    ("publicURL", Domain),
    ("tz", Text("timezone")),
    ("enableAuth", Switch(&Variable("ENABLE_AUTH"), &Variable("ENABLE_AUTH"))),
    ("enableGuests", Switch(&Variable("ENABLE_GUESTS"), &Variable("ENABLE_GUESTS"))),
    ("prosody.jwt.secret", Variable("JWT_APP_SECRET")),
    ("prosody.jwt.existingSecretName", Advise(&JwtSecret, "copy this Secret; only its key JWT_APP_SECRET is read")),
    ("xmpp.domain", Variable("XMPP_DOMAIN")),
    ("xmpp.authDomain", Variable("XMPP_AUTH_DOMAIN")),
    ("xmpp.mucDomain", Variable("XMPP_MUC_DOMAIN")),
    ("xmpp.internalMucDomain", Variable("XMPP_INTERNAL_MUC_DOMAIN")),
    ("xmpp.guestDomain", Variable("XMPP_GUEST_DOMAIN")),
    ("xmpp.hiddenDomain", Variable("XMPP_HIDDEN_DOMAIN")),
    ("websockets.xmpp.enabled", Switch(&ALWAYS, &Skip("clients now use WebSockets"))),
    ("websockets.colibri jvb.websockets", SkipSection("the current images use SCTP data channels")),
    ("imagePullSecrets", Refer(&Field("imagePullSecrets"))),
    ("image.pullPolicy", Text("image.pullPolicy")),
    ("global.podLabels", Text("podTemplate.metadata.labels")),
    ("global.podAnnotations", Text("podTemplate.metadata.annotations")),
    ("global.releaseSecretsOverride", Block("name these Secrets in the components' 'envFrom'")),
    ("web.replicaCount", Number("web.replicas")),
    ("jibri.replicaCount", Advise(&Number("jibri.replicas"), SPARE_RECORDERS)),
    ("web.ingress.enabled haproxy.ingress.enabled", ENTRY),
    ("web.ingress.ingressClassName haproxy.ingress.ingressClassName", Text("ingress.className")),
    ("web.ingress.annotations haproxy.ingress.annotations", Refer(&Text("ingress.annotations"))),
    ("web.ingress.tls", Refer(&IngressTls)),
    ("web.ingress.hosts haproxy.ingress.host web.gateway.host haproxy.gateway.host", Hosts),
    ("*.gateway", Decide("the controller creates no Gateway; set 'gateway.parentRefs', and copy the route's policies")),
    ("web.service.annotations haproxy.service.annotations", RESTRICTED),
    ("web.service.loadBalancer* haproxy.service.loadBalancer* web.service.externalIPs", RESTRICTED),
    ("web.service haproxy.service", ENTRY),
    ("web.httpRedirect web.httpsEnabled", Switch(&ENTRY, &OFF)),
    ("web.custom.configs._custom_config_js", WebFile("custom-config.js", "web.customConfigCM")),
    ("web.*.*._custom_interface_config_js", WebFile("custom-interface_config.js", "web.customInterfaceConfigCM")),
    ("web.custom.defaults.*_js @.custom.defaults._logging_properties", Decide(FILES)),
    ("web.custom prosody.custom jicofo.custom web.extraFiles prosody.extraFiles jicofo.extraFiles", Block(FILES)),
    ("web.extra*Containers prosody.extra*Containers jicofo.extra*Containers", Block(FILES)),
    ("jibri.persistence.enabled", Advise(&Recordings("enabled"), OLD_RECORDINGS)),
    ("jibri.persistence.existingClaim", Advise(&Refer(&Recordings("existingClaim")), SHARED_CLAIM)),
    ("jibri.persistence.size", Recordings("size")),
    ("jibri.persistence.storageClassName", Recordings("storageClassName")),
    ("jibri.recordingDir", RECORDING_DIRECTORY),
    ("jibri.custom.other._finalize_sh", FINALIZE_SCRIPT),
    ("@.custom @.extraFiles @.extra*Containers", Decide(FILES)),
    ("prosody.secretEnvs prosody.env", Block("only old charts read it; move its variables to 'extraCommonEnvs'")),
    ("prosody.enabled", Switch(&ALWAYS, &Block("the controller always runs Prosody; configure its login"))),
    ("web.enabled jicofo.enabled jvb.enabled", Skip("the chart always runs this component")),
    ("jicofo.replicaCount prosody.replicaCount", Skip("each shard has exactly one")),
    ("prosody.persistence prosody.dataDir", SkipSection("Prosody keeps no data; its users belong in 'accounts'")),
    ("jvb.replicaCount jigasi.replicaCount", Number("@.strategy.replicas")),
    ("jvb.autoscaling.enabled", Switch(&Constant("jvb.strategy.type", "autoscaled"), &OFF)),
    ("jvb.autoscaling.minReplicas", Number("jvb.strategy.replicas")),
    ("jvb.autoscaling.maxReplicas", Number("jvb.strategy.maxReplicas")),
    ("jvb.autoscaling.metrics jvb.autoscaling.behavior", BRIDGE_LOAD),
    ("jvb.portRangeSize", Matches("1", &ALWAYS, &PORT_RANGE)),
    ("jvb.UDPPort", Number("jvb.ports.udp")),
    ("jvb.TCPPort jvb.enableTCP", Skip("the current bridges have no TCP port for media")),
    ("jvb.publicIP jvb.publicIPs", ADDRESSES),
    ("jvb.stunServers", List("jvb.stunServers")),
    ("jvb.disableStun", Switch(&Variable("JVB_DISABLE_STUN"), &OFF)),
    ("jvb.useHostPort", Switch(&ALWAYS, &EXPOSURE)),
    ("jvb.useHostNetwork", Switch(&EXPOSURE, &OFF)),
    ("jvb.service.type", Matches("ClusterIP", &WIRING, &EXPOSURE)),
    ("jvb.service.enabled jvb.service.externalTrafficPolicy", WIRING),
    ("jvb.service jvb.nodePort", EXPOSURE),
    ("jvb.useNodeIP", NODE_ADDRESS),
    ("jibri.singleUseMode jibri.shm.enabled jibri.shm.useHost jibri.shm.size", ALWAYS_ON),
    ("jvb.useInternalStun", Switch(&Decide("set 'jvb.stunServers'"), &OFF)),
    ("jibri.enabled", Advise(&Field("jibri.enabled"), RECORDINGS)),
    ("jibri.timeout", Matches("90", &ALWAYS, &JIBRI_TIMEOUT)),
    ("jibri.recording", Variable("ENABLE_RECORDING")),
    ("jibri.livestreaming", Variable("ENABLE_LIVESTREAMING")),
    ("jigasi.enabled", Jigasi),
    ("prosody.useExternalProsody jibri.useExternalJibri jigasi.useExternalJigasi", EXTERNAL),
    ("excalidraw.enabled", Field("whiteboard.enabled")),
    ("etherpad.enabled", Advise(&Field("etherpad.enabled"), PADS)),
    ("etherpad.extraEnvs.*AUTH* etherpad.extraEnvFrom etherpad.extraFiles etherpad.extraVolume*", Block(PAD_SETTINGS)),
    ("etherpad.extraEnvs", Decide(PADS)),
    ("etherpad.image.repository excalidraw.image.repository", Matches(SERVICE_IMAGES, &OWN_SERVICE, &Decide(IMAGE))),
    ("etherpad.image etherpad.service excalidraw.image excalidraw.service", OWN_SERVICE),
    ("coturn turnHost", Decide("not imported; set 'turn' (docs/media.md)")),
    ("opusTranscriberProxy transcriber skynet", SUBTITLES),
    ("@.metrics.enabled", METRICS),
    ("@.metrics excalidraw.metrics", Decide(MONITORS)),
    ("@.service.type", Matches("ClusterIP", &WIRING, &OUTSIDE)),
    ("@.service.ports.* @.service.port @.service", WIRING),
    ("@.xmpp.user @.recorder.user @.breweryMuc global.clusterDomain web.resolverIP", WIRING),
    ("prosody.server prosody.domain prosody.*ameOverride prosody.serviceAccount.create", WIRING),
    ("prosody.global", SkipSection("it is Helm's copy of 'global'")),
    ("@.xmpp.password @.xmpp.existingSecretName @.xmpp.componentSecret @.xmpp", PASSWORD),
    ("@.recorder.password @.recorder.existingSecretName", PASSWORD),
    ("@.image.pullPolicy", Text("@.imagePullPolicy")),
    ("@.imagePullSecrets", Refer(&Field("@.podTemplate.spec.imagePullSecrets"))),
    ("@.nodeSelector", Text("@.nodeSelector")),
    ("@.tolerations", Field("@.tolerations")),
    ("@.hostAliases", Field("@.podTemplate.spec.hostAliases")),
    ("@.affinity", Advise(&Field("@.affinity"), SELECTORS)),
    ("@.annotations @.labels", Decide("not imported; see 'commonAnnotations' and 'commonLabels'")),
    ("*.livenessProbe *.readinessProbe *.startupProbe *.securityContext *.podSecurityContext", POD),
    ("@.strategy etherpad.strategy excalidraw.strategy haproxy.strategy", POD),
    ("@.initContainers.busybox *.automountServiceAccountToken", POD),
    ("@.extraEnvFrom", EnvironmentSources),
    ("extraCommonEnvs", Environment),
];

pub(crate) const SCALER: &[Rule] = &[
    ("shardCount", Number("shards")),
    ("haproxy.replicaCount", Number("proxy.replicas")),
    ("haproxy.ingress.tls.enabled", Field("ingress.tls")),
    ("haproxy.ingress.tls.secretName", Refer(&Text("ingress.tlsSecretName"))),
    ("haproxy.ingress.paths", Decide("the new Ingress serves all paths")),
];

pub(crate) const ELEMENT: &[Rule] = &[
    ("shardCount", Number("shards")),
    ("PUBLIC_URL", Domain),
    ("TZ", Text("timezone")),
    ("xmpp.domain", Variable("XMPP_DOMAIN")),
    ("JVB_STUN_SERVERS", List("jvb.stunServers")),
    ("createSecret secretName JICOFO_AUTH_PASSWORD JVB_AUTH_PASSWORD JICOFO_COMPONENT_SECRET", PASSWORD),
    ("ingress.enabled", ENTRY),
    ("ingress.hosts", Hosts),
    ("ingress.class", Text("ingress.className")),
    ("ingress.annotations", Refer(&Text("ingress.annotations"))),
    ("ingress.tls.enabled", Field("ingress.tls")),
    ("ingress.tls.secretName", Refer(&Text("ingress.tlsSecretName"))),
    ("octo.region", Text("region")),
    ("uvs", Block("run the verification service yourself, and set ENABLE_AUTH, AUTH_TYPE and MATRIX_UVS_*")),
    ("web.replicas", Number("web.replicas")),
    ("web.customConfig.name", Refer(&Text("web.customConfigCM.name"))),
    ("web.customUi.name", Refer(&Text("web.customInterfaceConfigCM.name"))),
    ("web.pluginHead.* web.welcomePageFooter.* web.customWatermark.*", Decide(FILES)),
    ("web.customConfig web.customUi web.customWatermark", Switch(&Decide(FILES), &OFF)),
    ("web.pluginHead web.welcomePageFooter", Switch(&Decide(FILES), &OFF)),
    ("prosody.globalModules", Modules(&GLOBAL_MODULES, &Advise(&GLOBAL_MODULES, MODULES))),
    ("prosody.globalConfig", Joined("GLOBAL_CONFIG", r";\n")),
    ("jvb.replicas", Number("jvb.strategy.replicas")),
    ("jvb.advertiseIP", ADDRESSES),
    ("jvb.advertisePrivateCandidates", Variable("JVB_ADVERTISE_PRIVATE_CANDIDATES")),
    ("jvb.nodeportPrefix jvb.hostPort", EXPOSURE),
    ("jvb.sysctlDaemonSetEnable", Switch(&Decide("set the UDP buffer sizes on the nodes (docs/media.md)"), &OFF)),
    ("jvb.provideNodeAddressAsPublicIP", NODE_ADDRESS),
    ("jvb.gracefulShutdownConfigMap jvb.shutdownScriptPath", SkipSection("bridges now always finish their calls")),
    ("jvb.entryPointMountPath jvb.entryPointWorkDir jvb.entryPointConfigMap.* web.httpPort", WIRING),
    ("jvb.monitoring sysctljvb", SkipSection("the controller does not run this container")),
    ("@.monitoringEnable", Switch(&METRICS, &OFF)),
    ("@.imagePullPolicy", Text("@.imagePullPolicy")),
    ("web.extra*Spec prosody.extra*Spec jicofo.extra*Spec", Block("not imported; add it to 'podTemplate'")),
    ("@.extra*Spec", Decide("not imported; add it to 'podTemplate'")),
];

pub(crate) const ALL_CHARTS: &[Rule] = &[
    ("nameOverride fullnameOverride serviceAccount.create", WIRING),
    ("octo.enabled", Switch(&ALWAYS, &Skip("Octo is now always on, so a conference can span several bridges"))),
    ("haproxy.enabled haproxy.image haproxy.backend.port haproxy.servicePeers.port", HAPROXY),
    ("haproxy.extraVolume* haproxy.extraPodSpec", Block("not imported; see 'proxy.config' and 'proxy.podTemplate'")),
    ("@.image.registry", Matches("docker.io *.docker.io ghcr.io", &OWN_IMAGES, &Block(IMAGE))),
    ("web.image.repository prosody.image.repository jicofo.image.repository", SIGNALLING_REPOSITORY),
    ("@.image.repository", Matches(OFFICIAL_IMAGES, &OWN_IMAGES, &Decide(IMAGE))),
    ("@.image.tag", Tag),
    ("web.image prosody.image jicofo.image", Image(&Block(IMAGE))),
    ("@.image", Image(&Decide(IMAGE))),
    ("@.priorityClassName", Text("@.priorityClassName")),
    ("@.topologySpreadConstraints", Advise(&Field("@.topologySpreadConstraints"), SELECTORS)),
    ("@.resources", Text("@.resources")),
    ("@.podLabels @.extraLabels", Text("@.podLabels")),
    ("@.podAnnotations @.extraAnnotations", Text("@.podAnnotations")),
    ("@.extraVolumes", Mentions("persistentvolumeclaim", &Advise(&VOLUMES, SHARED_CLAIM), &VOLUMES)),
    ("@.extraVolumeMounts", Advise(&Field("@.volumeMounts"), "check the paths against the current images")),
    ("@.extraEnvs", Environment),
    ("global.*", Decide("not imported; if your Jitsi chart reads it, look for an equivalent")),
    (TOOL_KEYS, SkipSection("it is not a value of the chart")),
];

pub(crate) const DOCKER: &[Rule] = &[
    ("CONFIG", Skip("the pods keep no configuration; the files in this directory are not read")),
    ("HTTP_PORT HTTPS_PORT", Matches("127.*:* localhost:* 0.0.0.0:*", &ENTRY, &Matches("*:*", &RESTRICTED, &ENTRY))),
    ("COMPOSE_FILE", Block("these files are not read; carry over their services and any login that they add")),
    ("ROOMPIN_SHARD_IP ROOMPIN_CONTAINER_PORT", Skip("it configures Roompin's Compose file")),
    ("RESTART_POLICY COMPOSE_PROJECT_NAME JICOFO_REST_PORT JVB_COLIBRI_PORT", Skip("it configures Docker Compose")),
    ("JITSI_IMAGE_VERSION", Tag),
    ("JITSI_IMAGE_REPO", SIGNALLING_REPOSITORY),
    ("JWT_ACCEPTED_ALLOWNER_ISSUERS", Decide("docker-compose.yml omits it; if yours does not, add it to 'variables'")),
    ("*_MODULES JWT_TOKEN_AUTH_MODULE", Modules(&Environment, &Block(OWN_MODULES))),
    ("ENABLE_RECORDING", Matches(FALSE, &OFF, &Decide(DOCKER_RECORDINGS))),
    ("ETHERPAD_URL_BASE", Decide("to run Etherpad, set 'etherpad.enabled'")),
    ("WHITEBOARD_COLLAB_SERVER_URL_BASE", Decide("to run the whiteboard, set 'whiteboard.enabled'")),
    ("JIGASI_SIP_URI", Advise(&Environment, "to run Jigasi, set 'jigasi.enabled'")),
    ("*", Environment),
];

/// Rules for the environment variables that need more than being copied to the Jitsi. In this table, the action
/// `Environment` copies the variable unchanged.
pub(crate) const VARIABLES: &[Rule] = &[
    ("PUBLIC_URL", Domain),
    ("TZ", Text("timezone")),
    ("JVB_PORT", Number("jvb.ports.udp")),
    ("JVB_STUN_SERVERS", List("jvb.stunServers")),
    ("JVB_ADVERTISE_IPS DOCKER_HOST_ADDRESS", ADDRESSES),
    ("JICOFO_AUTH_PASSWORD JVB_AUTH_PASSWORD *_XMPP_PASSWORD JIBRI_RECORDER_PASSWORD", PASSWORD),
    ("JICOFO_COMPONENT_SECRET JIGASI_TRANSCRIBER_PASSWORD", PASSWORD),
    ("XMPP_SERVER XMPP_PORT XMPP_BOSH_URL_BASE JVB_XMPP_* PROSODY_HTTP_PORT JIBRI_HTTP_API_* *_BREWERY_MUC", WIRING),
    ("JICOFO_AUTH_USER JVB_AUTH_USER *_XMPP_USER JIBRI_RECORDER_USER NGINX_RESOLVER", WIRING),
    ("JIBRI_RECORDING_DIR", RECORDING_DIRECTORY),
    ("DEPLOYMENTINFO_SHARD *_INSTANCE_ID JVB_MUC_NICKNAME JVB_OCTO_RELAY_ID", WIRING),
    ("JVB_OCTO_BIND_ADDRESS JVB_OCTO_PUBLIC_ADDRESS", WIRING),
    ("XMPP_RECORDER_DOMAIN", Skip("the controller sets XMPP_HIDDEN_DOMAIN, which takes precedence")),
    ("*_ENABLE_REST *_REST_ENABLED JICOFO_ENABLE_HEALTH_CHECKS JIBRI_SINGLE_USE_MODE", ALWAYS_ON),
    ("ENABLE_LETSENCRYPT LETSENCRYPT_* ENABLE_HTTP_REDIRECT DISABLE_HTTPS", ENTRY),
    ("PROSODY_TRUSTED_PROXIES", Decide("not imported; see 'trustedProxies'")),
    ("JIBRI_FINALIZE_RECORDING_SCRIPT_PATH", FINALIZE_SCRIPT),
    ("ENABLE_TRANSCRIPTIONS", Matches(FALSE, &OFF, &SUBTITLES)),
    ("ENABLE_VISITORS VISITORS_*", Matches(FALSE, &OFF, &Decide("not imported; set 'visitors'"))),
    ("AUTOSCALER_*", Decide("not imported; the controller scales the components (docs/scaling.md)")),
    ("*_MODULES JWT_TOKEN_AUTH_MODULE", Modules(&Environment, &Advise(&Environment, MODULES))),
    ("*_FILE *_DIR *_KEY_PATH", Matches("/etc/ssl/certs /etc/ssl/certs/ca-certificates.crt", &Environment, &MOUNTED)),
    ("LDAP_URL MATRIX_UVS_URL *_URL_BASE *_BASE_URL", Advise(&Environment, "check that the new pods can reach it")),
];

/// Returns whether a row of [`VARIABLES`] has this exact name. A pattern with `*` also matches unknown variables.
pub(crate) fn lists_variable(name: &str) -> bool {
    VARIABLES.iter().any(|(patterns, _)| patterns.split(' ').any(|pattern| pattern == name))
}

/// Returns the component to which a path belongs.
pub(crate) fn component(path: &[String]) -> Option<&'static str> {
    COMPONENTS.into_iter().find(|component| path.len() > 1 && path[0] == *component)
}

/// Returns whether a text matches one of the space-separated patterns.
pub(crate) fn matches_any(patterns: &str, text: &str) -> bool {
    patterns.split(' ').any(|pattern| matches(pattern, text))
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, end) = rest.split_once('*').unwrap_or(("", rest));

    let inner = text.strip_prefix(start).and_then(|text| text.strip_suffix(end));
    inner.is_some_and(|inner| inner.contains(middle))
}

/// Returns the index of the first matching row, and the number of keys that its pattern covers.
pub(crate) fn find(rules: &[Rule], path: &[String]) -> Option<(usize, usize)> {
    let matches = |(pattern, key): (&str, &String)| match pattern {
        "@" => COMPONENTS.contains(&key.as_str()),
        _ => matches(pattern, key),
    };

    rules.iter().enumerate().find_map(|(row, (patterns, _))| {
        let matching = patterns.split(' ').filter(|pattern| pattern.split('.').zip(path).all(matches));
        matching.map(|pattern| (row, pattern.split('.').count())).find(|(_, length)| *length <= path.len())
    })
}
