//! Starts etcd, kube-apiserver and kube-controller-manager, reachable only on the loopback interface.

use std::{
    error::Error,
    fs,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use http::Request;
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig},
};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

use super::processes::Processes;
use crate::{Json, Port};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// File name of the administrator's kubeconfig in the programs' working directory.
pub(super) const KUBECONFIG: &str = "kubeconfig";
/// Startup timeout. It is long because several control planes can start at once on a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Arguments of etcd. Version 3.4 accepts Unix socket addresses only in the form `host:port`, which it uses as a file
/// name.
const ETCD: &str = "--data-dir=etcd --unsafe-no-fsync --logger=zap --log-level=error --listen-peer-urls=unix://peer:0
    --listen-client-urls=unix://client:0 --advertise-client-urls=unix://client:0";
/// Arguments of kube-apiserver. The key of its TLS certificate also signs service account tokens. Priority and
/// fairness is disabled because it costs CPU time on every request.
const API_SERVER: &str = "--etcd-servers=unix://client:0 --bind-address=127.0.0.1 --advertise-address=127.0.0.1
    --endpoint-reconciler-type=none --service-cluster-ip-range=10.0.0.0/16
    --tls-cert-file=server.crt --tls-private-key-file=server.key
    --authorization-mode=RBAC --enable-priority-and-fairness=false --allow-privileged --token-auth-file=tokens.csv
    --service-account-issuer=https://kubernetes.default.svc
    --service-account-key-file=server.crt --service-account-signing-key-file=server.key";
/// Arguments of kube-controller-manager. They disable the cloud controllers, those that expect heartbeats from nodes,
/// and the endpoint controllers, which would keep retrying because the API server rejects the pods' loopback addresses.
/// The rate limit is high because many tests wait for this program at once. The volume plugin directory is overridden
/// because only root can create the default one.
const CONTROLLER_MANAGER: &str = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0
    --controllers=*,-cloud-node-lifecycle,-endpoint,-endpointslice,-nodeipam,-nodelifecycle,-route,-service,-ttl
    --use-service-account-credentials --service-account-private-key-file=server.key --root-ca-file=ca.crt
    --kube-api-qps=500 --kube-api-burst=1000 --flex-volume-plugin-dir=volume-plugins";

/// Starts the programs in the directory `programs`, and returns once the custom resources of `definitions` are served.
pub(super) fn launch(programs: &Path, definitions: &[PathBuf]) -> Result<Processes> {
    // The caller may be inside a runtime, and its clock may be paused.
    let run =
        || tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(start(programs, definitions));
    thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

async fn start(programs: &Path, definitions: &[PathBuf]) -> Result<Processes> {
    let mut processes = Processes::new(programs)?;
    // The reservation ends with this function, by which time the API server has bound the port.
    let reservation = Port::reserve();
    let port = reservation.address().port();
    let kubeconfig = write_credentials(processes.directory(), port)?;
    let client = Client::try_from(Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?)?;

    processes.spawn("etcd", ETCD)?;
    processes.spawn("kube-apiserver", &format!("{API_SERVER} --secure-port={port}"))?;
    wait_until_served(&mut processes, &client, "/readyz").await?;

    // The garbage collector discovers new kinds only every 30 seconds, so the CRDs are created before it starts.
    for file in definitions {
        let resource = define(&client, file).await.map_err(|error| format!("{}: {error}", file.display()))?;
        wait_until_served(&mut processes, &client, &resource).await?;
    }
    processes.spawn("kube-controller-manager", CONTROLLER_MANAGER)?;
    wait_until_served(&mut processes, &client, "/api/v1/namespaces/default/serviceaccounts/default").await?;
    Ok(processes)
}

/// Writes the certificates, the administrator's token and the kubeconfig.
fn write_credentials(directory: &Path, port: u16) -> Result<Kubeconfig> {
    let mut authority = CertificateParams::default();
    authority.distinguished_name.push(DnType::CommonName, "test authority");
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)?;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let names = ["127.0.0.1", "10.0.0.1", "localhost", "kubernetes.default.svc"].map(String::from);
    let certificate = CertificateParams::new(names)?.signed_by(&key, &authority)?;
    let token = format!("{:032x}", rand::random::<u128>());

    // The certificate is embedded so that tests can copy the kubeconfig.
    let cluster = json!({
        "server": format!("https://127.0.0.1:{port}"),
        "certificate-authority-data": k8s_openapi::ByteString(authority.pem().into_bytes()),
    });
    let kubeconfig = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "test",
    });
    for (name, content) in [
        ("ca.crt", authority.pem()),
        ("server.crt", certificate.pem()),
        ("server.key", key.serialize_pem()),
        ("tokens.csv", format!("{token},admin,admin,system:masters\n")),
        (KUBECONFIG, kubeconfig.to_string()),
    ] {
        fs::write(directory.join(name), content)?;
    }
    Ok(serde_json::from_value(kubeconfig)?)
}

/// Creates a custom resource definition and returns the API path of the resources that it defines.
async fn define(client: &Client, file: &Path) -> Result<String> {
    let definition: Value = serde_saphyr::from_str(&fs::read_to_string(file)?)?;
    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions?fieldValidation=Strict";
    let created = Json::new(client.clone(), "default").post(path, &definition).await.ok();
    let text = |pointer| created.pointer(pointer).and_then(Value::as_str).ok_or(pointer);
    Ok(format!("/apis/{}/{}/{}", text("/spec/group")?, text("/spec/versions/0/name")?, text("/spec/names/plural")?))
}

/// Polls `path` until a request succeeds, a program exits or the timeout expires.
async fn wait_until_served(processes: &mut Processes, client: &Client, path: &str) -> Result<()> {
    let deadline = Instant::now() + READY_TIMEOUT;
    while let Err(error) = client.request_text(Request::get(path).body(Vec::new())?).await {
        processes.check().await?;
        if Instant::now() >= deadline {
            return Err(format!("timed out waiting for {path}: {error}\n{}", processes.logs()).into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
