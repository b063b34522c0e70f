//! Authentication of the REST API. Unit tests cover the validation of tokens and the key cache.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::{
    body::Body,
    http::{Request, header},
};
use clap::{Args, Command, FromArgMatches};
use controller::cli::Run;
use controller_kubernetes::rest::Settings;
use controller_rest::{
    auth::{self, Fetch, Guard, KeyServer, Keys},
    jwt::{self, Rules},
};
use serde_json::{Value, json};

use super::kit::{NODE_PEER, RestFixture, RestResponse};
use crate::media::StubServer;

const PEM: &str = include_str!("../../data/jwt/signer.pub.pem");

/// Signs a token as sidecars and recorders do, with a key from `tests/data/jwt`.
pub(crate) fn sign(key: &str, kid: &str, claims: &Value) -> String {
    let file = format!("{}/tests/data/jwt/{key}.pem", env!("CARGO_MANIFEST_DIR"));
    let pem = std::fs::read_to_string(file).unwrap();
    testkit::jwt::sign(&pem, &json!({"alg": "RS256", "kid": kid}), claims)
}

fn rules() -> Rules {
    Rules { audiences: vec!["jitsi-autoscaler".to_owned()], issuers: vec!["homer".to_owned(), "sidecar".to_owned()] }
}

fn claims(kit: &RestFixture, seconds: i64) -> Value {
    json!({"iss": "sidecar", "aud": "jitsi-autoscaler", "exp": kit.rest.now().as_second() + seconds})
}

/// Starts the REST API with a fake key server that has the key `the-key`. The returned flag sets whether that server is
/// up.
async fn start_with_key_server() -> (RestFixture, Arc<AtomicBool>) {
    let up = Arc::new(AtomicBool::new(true));
    let server_up = up.clone();
    let fetch: Fetch = Arc::new(move |file| {
        let known = (file == jwt::file_of("the-key")).then(|| PEM.to_owned());
        let response = if server_up.load(Relaxed) { Ok(known) } else { Err("no connection".to_owned()) };
        Box::pin(async move { response })
    });
    let keys = Keys::Server(KeyServer::new(fetch, Duration::from_secs(3600)));
    let kit = RestFixture::with(Guard::Tokens(keys, rules(), Box::default()), Settings::default(), false).await;
    kit.apply_shard().await;
    (kit, up)
}

async fn get(kit: &RestFixture, authorization: &str) -> RestResponse {
    let request = Request::get("/groups").header(header::AUTHORIZATION, authorization);
    kit.send(NODE_PEER, request.body(Body::empty()).unwrap()).await
}

#[tokio::test(start_paused = true)]
async fn only_valid_token_is_accepted() {
    let (kit, _) = start_with_key_server().await;
    let good = sign("signer", "the-key", &claims(&kit, 3600));
    for (authorization, status) in [
        (format!("Bearer {good}"), 200),
        (format!("bearer {good}"), 200),
        (format!("Bearer {}", sign("signer", "the-key", &claims(&kit, -60))), 401),
        (format!("Bearer {}", sign("other", "the-key", &claims(&kit, 3600))), 401),
        (format!("Bearer {}", sign("other", "mine", &claims(&kit, 3600))), 401),
        ("Basic YTpi".to_owned(), 401),
        ("Bearer".to_owned(), 401),
        (String::new(), 401),
    ] {
        let response = get(&kit, &authorization).await;
        assert_eq!(response.status, status, "{authorization}: {response:?}");
        assert!(status == 200 || response.text == "invalid token...", "{response:?}");
    }
    kit.assert_metric(r#"roompin_controller_rest_tokens_refused_total{reason="expired"} 1"#);

    // Only the health check and the OpenAPI document are public. All other routes need a token, including those for
    // sidecars.
    for (method, path, status) in [
        ("GET", "/health", 200),
        ("GET", "/openapi.json", 200),
        ("GET", "/groups", 401),
        ("POST", "/sidecar/poll", 401),
        ("PUT", "/groups/meet-0-jvb/desired", 401),
        ("POST", "/groups/actions/reset", 401),
    ] {
        assert_eq!(kit.call(method, path, &json!({})).await.status, status, "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn key_server_outage_fails_closed() {
    let (kit, up) = start_with_key_server().await;
    let good = format!("Bearer {}", sign("signer", "the-key", &claims(&kit, 3600)));
    up.store(false, Relaxed);
    assert_eq!(get(&kit, &good).await.status, 503, "the token cannot be verified");
    up.store(true, Relaxed);
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(get(&kit, &good).await.status, 200);
    kit.assert_metric(r#"roompin_controller_rest_key_fetches_total{result="unreachable"} 1"#);
}

#[tokio::test(start_paused = true)]
async fn token_subject_can_identify_the_pod() {
    let (kit, _) = start_with_key_server().await;
    kit.create_pod("meet-0-jvb-0", "jvb", "10.0.0.10").await;
    for (subject, status) in [("meet-0-jvb-0", 200), ("meet-0-jvb-1", 403)] {
        let mut claims = claims(&kit, 3600);
        claims["sub"] = json!(subject);
        let token = format!("Bearer {}", sign("signer", "the-key", &claims));
        let request = Request::post("/sidecar/poll").header(header::AUTHORIZATION, token);
        let body = Body::from(json!({"instanceId": "meet-0-jvb-0"}).to_string());
        assert_eq!(kit.send(NODE_PEER, request.body(body).unwrap()).await.status, status, "{subject}");
    }
}

#[tokio::test(start_paused = true)]
async fn key_file_is_used_and_no_keys_rejects_all_tokens() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/jwt/signer.pub.pem");
    for (keys, status) in [(Keys::file(file.into()), 200), (Keys::None, 401)] {
        let kit = RestFixture::with(Guard::Tokens(keys, rules(), Box::default()), Settings::default(), false).await;
        let token = sign("signer", "any", &claims(&kit, 60));
        assert_eq!(get(&kit, &format!("Bearer {token}")).await.status, status);
    }
}

#[tokio::test(start_paused = true)]
async fn key_of_the_sidecars_in_pods_can_only_report() {
    let key = |name| format!("{}/tests/data/jwt/{name}.pub.pem", env!("CARGO_MANIFEST_DIR"));
    let (operators, sidecars) = (key("signer"), key("other"));
    let keys = ["run", "--asap-pub-key-file", &operators, "--sidecar-key-file", &sidecars];
    let args = keys.into_iter().chain(["--asap-jwt-aud=jitsi-autoscaler", "--asap-jwt-iss=sidecar"]);
    let matches = Run::augment_args(Command::new("run")).try_get_matches_from(args).unwrap();
    let guard = Run::from_arg_matches(&matches).unwrap().rest.guard().unwrap();

    let kit = RestFixture::with(guard, Settings { ownership: false, ..Settings::default() }, false).await;
    kit.apply_shard().await;
    kit.create_pod("meet-0-jvb-0", "jvb", "10.0.0.10").await;
    let token = |key| format!("Bearer {}", sign(key, "any", &claims(&kit, 3600)));
    assert_eq!(get(&kit, &token("signer")).await.status, 200);
    assert_eq!(get(&kit, &token("other")).await.status, 403);

    let request = Request::post("/sidecar/poll").header(header::AUTHORIZATION, token("other"));
    let body = Body::from(json!({"instanceId": "meet-0-jvb-0"}).to_string());
    assert_eq!(kit.send(NODE_PEER, request.body(body).unwrap()).await.status, 200);
}

/// Uses the real key server client over a socket.
#[tokio::test]
async fn keys_are_fetched_over_http() {
    let path = |kid: &str| format!("GET /server/{}", jwt::file_of(kid));
    let long = "x".repeat(100_000);
    let server = StubServer::start(&[
        (&path("the-key"), 200, PEM),
        (&path("long"), 200, &long),
        (&path("forbidden"), 403, ""),
        (&path("broken"), 502, ""),
    ])
    .await;
    let fetch = auth::key_server(&format!("http://127.0.0.1:{}/server/", server.port)).unwrap();
    assert_eq!(fetch(jwt::file_of("the-key")).await, Ok(Some(PEM.to_owned())));
    assert_eq!(fetch(jwt::file_of("other")).await, Ok(None));
    assert_eq!(fetch(jwt::file_of("forbidden")).await, Ok(None));
    assert!(fetch(jwt::file_of("long")).await.is_err());
    assert_eq!(fetch(jwt::file_of("broken")).await, Err("the key server returned 502".to_owned()));
    server.end().await;
    assert!(fetch(jwt::file_of("the-key")).await.is_err());
    for wrong in ["keys.example.org", "file:///etc"] {
        assert!(auth::key_server(wrong).is_err(), "{wrong}");
    }
}
