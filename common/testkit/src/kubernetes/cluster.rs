//! One test's namespace, nodes and clients in a control plane.

use std::{
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Client, Config,
    client::ClientBuilder,
    config::{KubeConfigOptions, Kubeconfig},
    runtime::reflector::{self, Store},
};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::{
    ControlPlane, Json, eventually_in_real_time,
    kubernetes::{
        clock::Clock,
        fault_layer::{FaultLayer, FaultService, TEST_USER},
        node::{Nodes, OWNER_LABEL},
        workloads::Workloads,
    },
    servers::wait::is_clock_paused,
};

const RBAC: &str = "rbac.authorization.k8s.io";
/// Timeout for the control plane to act on a new namespace or role binding.
const SETUP_TIMEOUT: Duration = Duration::from_secs(300);

/// A test's namespace, with its API clients and optional simulated nodes.
pub struct Cluster {
    namespace: String,
    client: Client,
    faults: FaultLayer,
    nodes: Nodes,
    pods: Store<Pod>,
    credentials: Kubeconfig,
    tasks: Vec<JoinHandle<()>>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Cluster {
    /// Creates a test cluster in the control plane that all tests of this process share. If `nodes` is zero, the test
    /// has to update pod status itself.
    pub async fn start(nodes: u8) -> Self {
        Self::start_in(ControlPlane::shared(), nodes).await
    }

    /// Creates a test cluster in the given control plane.
    ///
    /// # Panics
    /// If the API server rejects the namespace or the nodes.
    pub async fn start_in(plane: &ControlPlane, nodes: u8) -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let number = NUMBER.fetch_add(1, Relaxed);
        let namespace = format!("t{}-{number}", Timestamp::now().as_millisecond() % 1_000_000_000);
        let (fault_layer, credentials) = (FaultLayer::new(Clock::start()), plane.credentials());
        let client = client(&fault_layer, TEST_USER, credentials.clone(), &namespace).await;
        let (pods, writer) = reflector::store();
        let mut cluster = Self {
            namespace: namespace.clone(),
            client: client.clone(),
            faults: fault_layer,
            nodes: Nodes::default(),
            pods: pods.clone(),
            credentials,
            tasks: Vec::new(),
        };

        if is_clock_paused() {
            let workloads = (nodes > 0).then(|| Workloads::watch(&client, pods.clone()));
            let is_lagging = move || workloads.as_ref().is_some_and(Workloads::are_lagging);
            cluster.tasks.push(tokio::spawn(cluster.faults.clock.clone().run(is_lagging)));
        }

        let api = cluster.api();
        let labels = json!({OWNER_LABEL: "true"});
        api.post("/api/v1/namespaces", &json!({"metadata": {"name": namespace, "labels": labels}})).await.ok();
        // The API server rejects pods until the default service account exists.
        let account = async || api.get("v1/serviceaccounts/default").await.code == 200;
        eventually_in_real_time("the namespace has a service account", SETUP_TIMEOUT, account).await;
        if nodes > 0 {
            Nodes::create(&client, &namespace, nodes)
                .await
                .unwrap_or_else(|error| panic!("failed to create nodes: {error}"));
        }
        let clock = cluster.faults.clock.clone();
        cluster.tasks.push(tokio::spawn(cluster.nodes.clone().run(client, namespace, clock, (pods, writer))));
        cluster
    }

    /// Returns a watch cache of the pods in the namespace.
    #[must_use]
    pub fn pods(&self) -> Store<Pod> {
        self.pods.clone()
    }

    /// Returns the test's own client, which has all permissions.
    #[must_use]
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Returns an untyped JSON client.
    #[must_use]
    pub fn api(&self) -> Json {
        Json::new(self.client(), &self.namespace)
    }

    /// Returns the test's namespace.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns the handle that controls the simulated nodes and their pods.
    #[must_use]
    pub fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    /// Returns the fault injection layer between the clients and the API server.
    #[must_use]
    pub fn faults(&self) -> &FaultLayer {
        &self.faults
    }

    /// Returns the current time on the test's clock.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.faults.clock.now()
    }

    /// Returns the test's clock as a function, for use outside this crate.
    pub fn clock(&self) -> impl Fn() -> Timestamp + Send + Sync + 'static {
        let clock = self.faults.clock.clone();
        move || clock.now()
    }

    /// Returns a client that impersonates a user with the permissions from [`Cluster::grant`].
    pub async fn client_as(&self, user: &str) -> Client {
        client(&self.faults, user, self.credentials(Some(user)), &self.namespace).await
    }

    /// Returns a kubeconfig with which another process can impersonate the given user. If the user is `None`, the
    /// kubeconfig has all permissions.
    #[must_use]
    pub fn credentials(&self, impersonated_user: Option<&str>) -> Kubeconfig {
        let mut config = self.credentials.clone();
        for user in config.auth_infos.iter_mut().filter_map(|user| user.auth_info.as_mut()) {
            user.impersonate = impersonated_user.map(str::to_owned);
            user.impersonate_groups = impersonated_user.map(|_| vec![self.namespace.clone()]);
        }
        for context in config.contexts.iter_mut().filter_map(|context| context.context.as_mut()) {
            context.namespace = Some(self.namespace.clone());
        }
        config
    }

    /// Grants the Roles and ClusterRoles in this YAML to all impersonated users.
    ///
    /// # Panics
    /// If the YAML contains no role, or the API server rejects one.
    pub async fn grant(&self, roles: &str) {
        let api = self.api();
        let documents: Vec<Value> = serde_saphyr::from_multiple(roles).unwrap_or_else(|error| panic!("{error}"));
        let mut granted = 0;
        for mut role in documents {
            let (prefix, scope) = match role["kind"].as_str() {
                Some("Role") => (format!("{RBAC}/v1/"), ""),
                Some("ClusterRole") => (format!("/apis/{RBAC}/v1/"), "cluster"),
                _ => continue,
            };
            let name = format!("{}-{granted}", self.namespace);
            role["metadata"] = json!({"name": name});
            let binding = json!({
                "metadata": {"name": name},
                "roleRef": {"apiGroup": RBAC, "kind": role["kind"], "name": name},
                "subjects": [{"apiGroup": RBAC, "kind": "Group", "name": self.namespace}],
            });
            api.post(&format!("{prefix}{scope}roles"), &role).await.ok();
            api.post(&format!("{prefix}{scope}rolebindings"), &binding).await.ok();
            granted += 1;
            // The API server's authorizer applies a new role binding only after a short delay.
            let rule = &role["rules"][0];
            let review = json!({"spec": {"user": "somebody", "groups": [self.namespace], "resourceAttributes": {
                "namespace": self.namespace, "verb": rule["verbs"][0], "group": rule["apiGroups"][0],
                "resource": rule["resources"][0]}}});
            eventually_in_real_time("the role binding takes effect", SETUP_TIMEOUT, async || {
                let response = api.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", &review).await.ok();
                response["status"]["allowed"] == true
            })
            .await;
        }
        assert!(granted > 0, "the YAML contains no role");
    }
}

/// Builds a client whose requests pass through the fault layer. Retries are disabled so that tests see every response.
async fn client(fault_layer: &FaultLayer, user: &str, credentials: Kubeconfig, namespace: &str) -> Client {
    let built = async {
        let mut config = Config::from_custom_kubeconfig(credentials, &KubeConfigOptions::default()).await?;
        (config.default_retry, config.connect_timeout, config.read_timeout) = (false, None, None);
        namespace.clone_into(&mut config.default_namespace);
        let service = ClientBuilder::try_from(config)?;
        let layer =
            tower::layer::layer_fn(|inner| FaultService { layer: fault_layer.clone(), user: user.to_owned(), inner });
        Ok::<_, Box<dyn std::error::Error>>(service.with_layer(&layer).build())
    };
    built.await.unwrap_or_else(|error| panic!("failed to build a client for {user}: {error}"))
}
