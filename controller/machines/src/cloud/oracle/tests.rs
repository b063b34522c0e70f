use aws_lc_rs::{
    digest::{SHA256, digest},
    signature::{RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value;

use super::*;
use crate::cloud::{
    api::Credentials,
    testing::{Fault, ORACLE_CONFIG, PRIVATE_KEY, Received, Reply, Server, launch, target, write},
};

/// Requests that Oracle's SDK built and signed. `make oracle-signatures` compares the file with the SDK.
const SDK_REQUESTS: &str = include_str!("../../../../tests/data/oracle-requests.json");
const PUBLIC_KEY: &str = include_str!("../../../../tests/data/jwt/signer.pkcs1.pem");
/// Page tokens contain characters that need percent-encoding.
const PAGE_PREFIX: &str = "a+b/c=&";

#[derive(Default)]
struct Tenancy {
    instances: Vec<Value>,
    /// The body and the response of each launch, by retry token.
    launches: BTreeMap<String, (Value, Value)>,
    full_domain: &'static str,
}

/// Verifies the signature over the headers as they were received.
fn verify(request: &Received) {
    let parameter = |name: &str| {
        let (_, rest) = request.headers["authorization"].split_once(&format!("{name}=\"")).unwrap();
        rest.split('"').next().unwrap()
    };
    let line = |name: &str| match name {
        "(request-target)" => format!("{name}: {} {}", request.method.to_lowercase(), request.target),
        _ => format!("{name}: {}", request.headers[name]),
    };
    let text = parameter("headers").split(' ').map(line).collect::<Vec<_>>().join("\n");
    let key = STANDARD.decode(PUBLIC_KEY.lines().filter(|line| !line.starts_with('-')).collect::<String>()).unwrap();
    let signature = STANDARD.decode(parameter("signature")).unwrap();
    UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key).verify(text.as_bytes(), &signature).unwrap();
    if request.method == "POST" {
        assert_eq!(request.headers["x-content-sha256"], STANDARD.encode(digest(&SHA256, &request.body)));
    }
}

fn error(status: u16, code: &str, message: &str) -> Reply {
    Reply::json(status, &json!({"code": code, "message": message}))
}

fn handle(tenancy: &mut Tenancy, request: &Received) -> Reply {
    verify(request);
    let segments: Vec<_> = request.path().split('/').skip(1).collect();
    match (request.method.as_str(), &segments[..]) {
        ("GET", ["identity", "eu-frankfurt-1", API_VERSION, "availabilityDomains"]) => {
            Reply::json(200, &json!([{"name": "x:AD-2"}, {"name": "x:AD-1"}]))
        }
        ("POST", ["eu-frankfurt-1", API_VERSION, "instanceConfigurations", _, "actions", "launch"]) => {
            let (token, mut instance) = (&request.headers["opc-retry-token"], request.json()["launchDetails"].clone());
            match tenancy.launches.get(token) {
                Some((body, instance)) if *body == request.json() => return Reply::json(200, instance),
                Some(_) => return error(409, "InvalidatedRetryToken", "The token was used for another request."),
                None if instance["availabilityDomain"] == tenancy.full_domain => {
                    return error(500, "InternalError", "Out of host capacity.");
                }
                None => {}
            }
            instance["id"] = format!("ocid1.instance.oc1..{}", tenancy.instances.len()).into();
            instance["lifecycleState"] = "PROVISIONING".into();
            tenancy.instances.push(instance.clone());
            tenancy.launches.insert(token.clone(), (request.json(), instance.clone()));
            Reply::json(200, &instance)
        }
        ("GET", ["eu-frankfurt-1", API_VERSION, "instances"]) => {
            let page = request.query("page").map_or(0, |page| page.strip_prefix(PAGE_PREFIX).unwrap().parse().unwrap());
            let reply = Reply::json(200, &json!(tenancy.instances.chunks(2).nth(page).unwrap_or_default()));
            // The last page is empty.
            let more = page * 2 < tenancy.instances.len();
            if more { reply.header("opc-next-page", &format!("{PAGE_PREFIX}{}", page + 1)) } else { reply }
        }
        ("DELETE", ["eu-frankfurt-1", API_VERSION, "instances", id]) => {
            let Some(instance) = tenancy.instances.iter_mut().find(|instance| instance["id"] == *id) else {
                return error(404, "NotAuthorizedOrNotFound", "Authorization failed or resource not found.");
            };
            instance["lifecycleState"] = "TERMINATED".into();
            Reply::empty(204)
        }
        other => panic!("unexpected request {other:?}"),
    }
}

fn client(server: &Server<Tenancy>) -> Oracle {
    let directory = tempfile::tempdir().unwrap();
    write(&directory, "test-key.pem", PRIVATE_KEY);
    let url = &server.url;
    let urls = Urls { compute: format!("{url}/{{region}}"), identity: format!("{url}/identity/{{region}}") };
    Oracle::new(urls, &write(&directory, "config", ORACLE_CONFIG), None, "prod").unwrap()
}

async fn start() -> (Server<Tenancy>, Oracle) {
    let server = Server::start(Tenancy::default(), handle).await;
    let cloud = client(&server);
    (server, cloud)
}

async fn list(cloud: &Oracle) -> Result<Vec<Machine>, Error> {
    cloud.list(&cloud.scope(&target("any")), &[], &[]).await
}

fn sdk_requests() -> Vec<Value> {
    serde_json::from_str(SDK_REQUESTS).unwrap()
}

#[tokio::test]
async fn signatures_equal_those_of_the_sdk() {
    let (_server, cloud) = start().await;
    assert_eq!(sdk_requests().len(), 5);
    for expected in sdk_requests() {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let mut builder = http::Request::builder().method(&*text(&expected["method"])).uri(text(&expected["target"]));
        for name in ["host", "content-length", "content-type"] {
            if let Some(value) = expected["headers"][name].as_str() {
                builder = builder.header(name, value);
            }
        }
        let mut request = builder.body(text(&expected["body"]).into_bytes()).unwrap();
        cloud.signer.authorize(&mut request, "2026-01-05T07:08:09Z".parse().unwrap()).unwrap();
        for (name, value) in expected["headers"].as_object().unwrap() {
            assert_eq!(request.headers()[name].to_str().unwrap(), text(value), "{name} of {}", request.uri());
        }
        assert!(!format!("{request:?}").contains("signature="));
    }
}

#[tokio::test]
async fn launch_list_and_delete_send_the_same_requests_as_the_sdk() {
    let (server, cloud) = start().await;
    let group = "Zürich \"1\"/?&";
    let id = cloud.launch(&launch(group, 0)).await.unwrap();
    let (name, power) = (format!("{group}-0"), Power::Starting);
    let machine = Machine { id: id.clone(), name, group: Some(group.to_owned()), ours: true, power };
    assert_eq!(list(&cloud).await, Ok(vec![machine]));
    assert_eq!(cloud.delete(&target(group), &id).await, Ok(()));

    let normalise = |method: &str, target: &str, body: &[u8]| {
        let mut parts: Vec<_> =
            target.split_once(API_VERSION).unwrap().1.split(['?', '&']).map(str::to_owned).collect();
        parts.sort();
        (method.to_owned(), parts, serde_json::from_slice::<Value>(body).ok())
    };
    let sent = server.take_requests();
    let sent: Vec<_> = sent.iter().map(|request| normalise(&request.method, &request.target, &request.body)).collect();
    let from_sdk = |request: &Value| {
        let [method, target, body] = ["method", "target", "body"].map(|field| request[field].as_str().unwrap());
        normalise(method, target, body.as_bytes())
    };
    assert_eq!(sent, sdk_requests().iter().map(from_sdk).collect::<Vec<_>>());
    assert_eq!(list(&cloud).await, Ok(Vec::new()));
}

#[tokio::test]
async fn repeated_launch_creates_one_instance_even_after_a_restart() {
    let (server, cloud) = start().await;
    server.inject([Fault::None, Fault::LoseResponse, Fault::Replace(Reply::empty(502)), Fault::LoseResponse]);
    assert!(matches!(cloud.launch(&launch("a", 1)).await, Err(Error::Uncertain(_))));
    assert_eq!(client(&server).launch(&launch("a", 1)).await.unwrap(), "ocid1.instance.oc1..0");
    let changed = Launch { sequence: 2, ..launch("a", 1) };
    assert!(matches!(cloud.launch(&changed).await, Err(Error::Uncertain(_))));
    assert_eq!(server.shared.lock().state.instances.len(), 1);
}

#[tokio::test]
async fn next_launch_avoids_a_full_availability_domain() {
    let (server, cloud) = start().await;
    server.shared.lock().state.full_domain = "x:AD-1";
    assert!(matches!(cloud.launch(&launch("a", 2)).await, Err(Error::NoCapacity(_))));
    cloud.launch(&launch("a", 3)).await.unwrap();
    assert_eq!(server.shared.lock().state.instances[0]["availabilityDomain"], "x:AD-2");
    assert_eq!(server.take_requests().len(), 3, "one list of domains and two launches");
}

#[tokio::test]
async fn list_reads_all_pages_and_fails_if_one_fails() {
    let (server, cloud) = start().await;
    let instances = [
        ("RUNNING", json!({"group": "a", "roompin": "prod"})),
        ("STOPPED", json!({"Group": "b"})),
        ("RUNNING", json!({"role": "database"})),
        ("RUNNING", Value::Null),
        ("TERMINATED", json!({"group": "a", "roompin": "prod"})),
        ("TERMINATING", json!({"roompin": "prod"})),
        ("MOVING", json!({"group": "a", "roompin": "test"})),
    ];
    server.shared.lock().state.instances = (instances.iter().enumerate())
        .map(|(id, (state, tags))| json!({"id": id.to_string(), "lifecycleState": state, "freeformTags": tags}))
        .collect();
    let machines = list(&cloud).await.unwrap();
    assert_eq!(
        Vec::from_iter(machines.iter().map(|machine| (machine.group.as_deref(), machine.ours, machine.power))),
        [
            (Some("a"), true, Power::Running),
            (Some("b"), false, Power::Stopped),
            (None, true, Power::Terminating),
            (Some("a"), false, Power::Running),
        ]
    );
    server.inject([Fault::None, Fault::Reject(error(429, "TooManyRequests", "Slow down."))]);
    assert!(matches!(list(&cloud).await, Err(Error::RateLimited { .. })));
}

#[tokio::test]
async fn deletion_retries_a_state_conflict_and_reports_404() {
    let (server, cloud) = start().await;
    let id = cloud.launch(&launch("a", 0)).await.unwrap();
    server.inject([Fault::Reject(error(409, "IncorrectState", "The instance is being modified."))]);
    assert_eq!(cloud.delete(&target("a"), &id).await, Ok(()));
    let missing = cloud.delete(&target("a"), "ocid1.instance.oc1..missing").await;
    assert!(matches!(missing, Err(Error::NotDone(message)) if message.contains("NotAuthorizedOrNotFound")));
}

#[tokio::test]
async fn fields_that_would_change_the_host_or_the_path_are_refused() {
    let (server, cloud) = start().await;
    for (field, target) in [
        ("region", Target { region: "a-b.example.org/".to_owned(), ..target("a") }),
        ("region", Target { region: String::new(), ..target("a") }),
        ("compartmentId", Target { compartment_id: "ocid1.a&limit=1".to_owned(), ..target("a") }),
        ("instanceConfigurationId", Target { instance_configuration_id: "..".to_owned(), ..target("a") }),
        ("name", target("a\nb")),
    ] {
        assert!(cloud.check(&target, &[]).unwrap_err().starts_with(field), "{target:?}");
        assert!(matches!(cloud.launch(&Launch { target, ..launch("a", 0) }).await, Err(Error::NotDone(_))));
    }
    assert!(matches!(cloud.delete(&target("a"), "ocid1.a/../../vcns/b").await, Err(Error::NotDone(_))));
    assert!(server.take_requests().is_empty());
}
