use serde_json::json;

use super::*;
use crate::cloud::testing::{Fault, Received, Reply, Server, launch, target, write};

const CONFIG: &str = r#"{"jvb": {"size": "s-2vcpu-4gb", "image": 7, "user_data": "text", "tags": ["web"]}}"#;

#[derive(Default)]
struct Account {
    droplets: Vec<Value>,
    /// Number of further pages after which the first droplet is deleted.
    deletions: usize,
}

fn handle(account: &mut Account, request: &Received) -> Reply {
    assert_eq!(request.headers["authorization"], "Bearer token");
    let droplets = &mut account.droplets;
    match (request.method.as_str(), request.path()) {
        ("POST", "/v2/droplets") => {
            let body = request.json();
            droplets.push(json!({"id": droplets.len(), "name": body["name"], "status": "new", "tags": body["tags"]}));
            Reply::json(202, &json!({"droplet": droplets.last()}))
        }
        ("GET", "/v2/droplets") => {
            let [size, page] = ["per_page", "page"].map(|name| request.query(name).unwrap().parse::<usize>().unwrap());
            assert!(size <= 200);
            let mut body = json!({"droplets": droplets.chunks(size).nth(page - 1).unwrap_or_default()});
            body["meta"] = json!({"total": droplets.len()});
            if page * size < droplets.len() {
                // A client that followed this link would fail the test.
                body["links"] = json!({"pages": {"next": format!("http://{}/link", request.headers["host"])}});
            }
            if account.deletions > 0 {
                account.deletions -= 1;
                droplets.remove(0);
            }
            Reply::json(200, &body)
        }
        ("DELETE", path) => {
            let id: u64 = path.strip_prefix("/v2/droplets/").unwrap().parse().unwrap();
            let deleted = droplets.extract_if(.., |droplet| droplet["id"] == id).count();
            Reply::empty(if deleted == 1 { 204 } else { 404 })
        }
        other => panic!("unexpected request {other:?}"),
    }
}

async fn start(droplets: Vec<Value>) -> (Server<Account>, DigitalOcean) {
    let server = Server::start(Account { droplets, deletions: 0 }, handle).await;
    let directory = tempfile::tempdir().unwrap();
    let cloud = DigitalOcean::new(&server.url, "token", &write(&directory, "config.json", CONFIG), "prod").unwrap();
    (server, cloud)
}

fn droplets(count: usize) -> Vec<Value> {
    (0..count).map(|id| json!({"id": id, "name": "n", "status": "active", "tags": [format!("group:g{id}")]})).collect()
}

async fn list(cloud: &DigitalOcean) -> Result<Vec<Machine>, Error> {
    cloud.list(&Scope::default(), &["Main".to_owned(), "web".to_owned()], &[]).await
}

#[tokio::test]
async fn droplet_is_launched_listed_and_deleted() {
    let (server, cloud) = start(Vec::new()).await;
    let mut request = launch("Main", 0);
    request.target.region = "FRA1".to_owned();
    assert_eq!(cloud.launch(&request).await, Ok("0".to_owned()));
    assert_eq!(
        server.take_requests()[0].json(),
        json!({"name": "Main-0", "region": "fra1", "size": "s-2vcpu-4gb", "image": 7, "user_data": "text",
            "tags": ["web", "group:Main", "roompin:prod"]})
    );
    let (id, name, group) = ("0".to_owned(), request.name, Some("Main".to_owned()));
    assert_eq!(list(&cloud).await, Ok(vec![Machine { id, name, group, ours: true, power: Power::Starting }]));
    for _ in 0..2 {
        assert_eq!(cloud.delete(&request.target, "0").await, Ok(()));
        assert_eq!(list(&cloud).await, Ok(Vec::new()));
    }
}

#[tokio::test]
async fn launch_with_a_lost_response_is_not_repeated_and_appears_in_the_list() {
    let (server, cloud) = start(Vec::new()).await;
    server.inject([Fault::LoseResponse, Fault::Replace(Reply::empty(202)), Fault::Reject(Reply::empty(422))]);
    assert!(matches!(cloud.launch(&launch("Main", 0)).await, Err(Error::Uncertain(_))));
    assert!(matches!(cloud.launch(&launch("Main", 1)).await, Err(Error::Uncertain(_))));
    assert!(matches!(cloud.launch(&launch("Main", 2)).await, Err(Error::NotDone(_))));
    let names: Vec<_> = list(&cloud).await.unwrap().into_iter().map(|machine| machine.name).collect();
    assert_eq!(names, ["Main-0", "Main-1"]);
}

#[tokio::test]
async fn list_classifies_droplets_by_their_tags() {
    let cases = [
        (json!(["GROUP:main", "roompin:PROD"]), Some((Some("Main"), true))),
        (json!(["group:Main"]), Some((Some("Main"), false))),
        (json!(["group:Main", "roompin:production"]), Some((Some("Main"), false))),
        (json!(["group:web", "group:Main", "group:department"]), Some((Some("Main"), false))),
        (json!(["group:removed", "roompin:prod"]), Some((Some("removed"), true))),
        (json!(["roompin:prod"]), Some((None, true))),
        (json!(["database"]), None),
        (Value::Null, None),
    ];
    let (server, cloud) = start(Vec::new()).await;
    for (tags, expected) in cases {
        server.shared.lock().state.droplets = vec![json!({"id": 1, "name": "Main-x", "status": "off", "tags": tags})];
        let machines = list(&cloud).await.unwrap();
        assert_eq!(machines.first().map(|machine| (machine.group.as_deref(), machine.ours)), expected, "{tags}");
        assert!(machines.iter().all(|machine| machine.power == Power::Stopped));
    }
}

#[tokio::test]
async fn launched_droplet_without_visible_tags_is_counted_but_not_ours() {
    let (server, cloud) = start(Vec::new()).await;
    cloud.launch(&launch("Main", 0)).await.unwrap();
    server.shared.lock().state.droplets[0]["tags"] = json!([]);
    let machines = list(&cloud).await.unwrap();
    assert_eq!((machines[0].group.as_deref(), machines[0].ours), (Some("Main"), false));
}

#[tokio::test]
async fn one_list_covers_all_groups_and_fails_if_a_page_fails() {
    let (server, cloud) = start(droplets(450)).await;
    assert_eq!(list(&cloud).await.unwrap().len(), 450);
    assert_eq!(server.take_requests().len(), 3);
    for reply in [Reply::empty(403), Reply::json(200, &json!({"meta": {}})), Reply::empty(429)] {
        server.inject([Fault::None, Fault::Reject(reply)]);
        assert!(list(&cloud).await.is_err());
        assert_eq!(server.take_requests().len(), 2);
    }
}

#[tokio::test]
async fn deletion_between_pages_hides_no_other_droplet() {
    let (server, cloud) = start(droplets(250)).await;
    server.shared.lock().state.deletions = 1;
    let ids: Vec<usize> = list(&cloud).await.unwrap().iter().map(|machine| machine.id.parse().unwrap()).collect();
    assert_eq!(ids, Vec::from_iter(1..250));
    server.shared.lock().state.deletions = 40;
    assert!(list(&cloud).await.unwrap_err().to_string().contains("kept changing"));
}

#[tokio::test]
async fn endless_list_fails() {
    let (server, cloud) = start(Vec::new()).await;
    let page = Reply::json(200, &json!({"droplets": [], "links": {"pages": {"next": "more"}}}));
    server.inject(vec![Fault::Reject(page); MAX_PAGES]);
    assert!(list(&cloud).await.unwrap_err().to_string().contains("more than 100 pages"));
}

#[tokio::test]
async fn only_numeric_ids_are_deleted() {
    let (server, cloud) = start(Vec::new()).await;
    for id in ["", "?tag_name=web", "1/../2", "1?tag_name=web"] {
        assert!(matches!(cloud.delete(&target("Main"), id).await, Err(Error::NotDone(_))));
    }
    assert!(server.take_requests().is_empty());
}

#[tokio::test]
async fn groups_that_tags_cannot_represent_are_refused() {
    let (_server, cloud) = start(Vec::new()).await;
    let check = |target: Target| cloud.check(&target, &["Main".to_owned()]);
    for name in ["Main", "_eu:jvb_1"] {
        assert_eq!(check(target(name)), Ok(()));
    }
    for name in ["main", "a.b", "a b", "é", "", &"a".repeat(201)] {
        assert!(check(target(name)).unwrap_err().starts_with("name: "), "{name}");
    }
    assert!(check(Target { instance_type: "jibri".to_owned(), ..target("a") }).unwrap_err().starts_with("type: "));
    assert!(check(Target { region: String::new(), ..target("a") }).unwrap_err().starts_with("region: "));
    assert_eq!(cloud.machine_name("_eu:jvb_1", "x7"), "eu-jvb-1-x7");
}

#[test]
fn configuration_errors_name_the_field_but_no_value() {
    for (text, expected) in [
        ("{\n\"jvb\": secret}", "line 2"),
        (r#""secret""#, "expected an object"),
        (r#"{"jvb": "secret"}"#, "jvb: expected an object"),
        (r#"{"jvb": {"image": "secret"}}"#, "jvb.size"),
        (r#"{"jvb": {"size": "gpu-h100", "image": 1}}"#, "jvb.size: GPU"),
        (r#"{"jvb": {"size": "s"}}"#, "jvb.image"),
        (r#"{"jvb": {"size": "s", "image": 1, "tags": "secret"}}"#, "jvb.tags"),
        (r#"{"jvb": {"size": "s", "image": 1, "name": "secret"}}"#, "jvb.name:"),
        (r#"{"jvb": {"size": "s", "image": 1, "names": ["a", "b"]}}"#, "jvb.names"),
    ] {
        let error = parse_templates(text).unwrap_err();
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
    }
}
