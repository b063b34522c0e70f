use serde_json::json;
use testkit::eventually;

use super::*;
use crate::cloud::testing::{Fault, Reply, Server};

const TOKEN: &str = "very-secret-token";

struct Bearer;

impl Credentials for Bearer {
    fn authorize(&self, request: &mut http::Request<Vec<u8>>, _now: Timestamp) -> Result<(), String> {
        request.headers_mut().insert(header::AUTHORIZATION, sensitive(&format!("Bearer {TOKEN}")).unwrap());
        Ok(())
    }
}

async fn start() -> (Server<()>, Api) {
    let server = Server::start((), |(), _| Reply::empty(200)).await;
    let api = Api::new(parse_url(&format!("{}/prefix/", server.url)).unwrap(), Arc::new(Bearer));
    (server, api)
}

fn get() -> Request {
    Request::get("/items?page=1".to_owned())
}

fn post() -> Request {
    Request::post("/items".to_owned(), &json!({}))
}

async fn send(api: &Api, request: Request) -> Result<(), Error> {
    api.send(&request, ResponseClass::of).await.map(drop)
}

async fn skip(duration: Duration) {
    tokio::time::pause();
    tokio::time::advance(duration).await;
    tokio::time::resume();
}

#[tokio::test]
async fn post_without_idempotency_key_is_sent_once() {
    let (server, api) = start().await;
    let statuses = [302, 307, 408, 500, 503, 504].map(|status| Reply::empty(status).header("location", &server.url));
    for fault in statuses.map(Fault::Replace).into_iter().chain([Fault::LoseResponse]) {
        server.inject([fault]);
        let result = send(&api, post()).await;
        assert!(matches!(result, Err(Error::Uncertain(_))), "{result:?}");
        let targets: Vec<_> = server.take_requests().into_iter().map(|request| request.target).collect();
        assert_eq!(targets, ["/prefix/items"]);
    }
}

#[tokio::test]
async fn repeatable_requests_are_retried_a_limited_number_of_times() {
    let (server, api) = start().await;
    server.inject([Fault::LoseResponse, Fault::Reject(Reply::empty(503))]);
    assert_eq!(send(&api, post().with_idempotency_key("key", "k")).await, Ok(()));
    assert_eq!(server.take_requests().iter().filter(|request| request.headers["key"] == "k").count(), 3);

    server.inject(vec![Fault::LoseResponse; 3]);
    assert!(matches!(send(&api, get()).await, Err(Error::NotDone(_))));
    assert_eq!(server.take_requests().len(), 3);
}

#[tokio::test]
async fn rejected_retry_leaves_the_outcome_uncertain() {
    for status in [401, 429] {
        let (server, api) = start().await;
        server.inject([Fault::LoseResponse, Fault::Reject(Reply::empty(status))]);
        let result = send(&api, post().with_idempotency_key("key", "k")).await;
        assert!(matches!(result, Err(Error::Uncertain(_))), "{status}: {result:?}");
    }
}

#[tokio::test]
async fn refused_connection_means_that_nothing_was_done() {
    // The socket keeps the port reserved but does not listen.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let api = Api::new(parse_url(&format!("http://{}", socket.local_addr().unwrap())).unwrap(), Arc::new(Bearer));
    let result = send(&api, post()).await;
    assert!(matches!(&result, Err(Error::NotDone(message)) if message.contains("refused")), "{result:?}");
}

#[tokio::test]
async fn request_without_response_times_out() {
    let (server, api) = start().await;
    server.inject([Fault::Hang]);
    let (result, ()) = tokio::join!(send(&api, post()), async {
        eventually("the request arrives", REQUEST_TIMEOUT, async || !server.take_requests().is_empty()).await;
        skip(REQUEST_TIMEOUT).await;
    });
    assert!(matches!(&result, Err(Error::Uncertain(message)) if message.contains("within 30 s")), "{result:?}");
}

#[tokio::test]
async fn no_request_is_sent_until_retry_after_has_passed() {
    for status in [429, 503] {
        let (server, api) = start().await;
        server.inject([Fault::Reject(Reply::empty(status).header("retry-after", "600"))]);
        for request in [get(), post()] {
            let result = send(&api, request).await;
            let Err(Error::RateLimited { retry_after }) = result else { panic!("{result:?}") };
            assert!((300..=600).contains(&retry_after.as_secs()));
        }
        assert_eq!(server.take_requests().len(), 1);
        skip(Duration::from_secs(600)).await;
        assert_eq!(send(&api, post()).await, Ok(()));
    }
}

#[tokio::test]
async fn pause_doubles_while_429_responses_specify_none() {
    let (server, api) = start().await;
    for expected in [Some(2), Some(4), Some(8), Some(16), Some(32), Some(60), None, Some(2)] {
        server.inject(expected.map(|_| Fault::Reject(Reply::empty(429))));
        let expected = expected.map(|seconds| Error::RateLimited { retry_after: Duration::from_secs(seconds) });
        assert_eq!(send(&api, get()).await.err(), expected);
        skip(THROTTLE_DELAY.max).await;
    }
}

#[test]
fn requested_delay_is_read_from_all_header_forms() {
    let date = ("date", "Thu, 01 Jan 1970 00:10:00 GMT");
    for (status, headers, expected) in [
        (429, vec![("retry-after", "29"), ("ratelimit-reset", "3000")], Some(29)),
        (429, vec![("retry-after", "Thu, 01 Jan 1970 00:12:00 GMT"), date], Some(120)),
        (429, vec![("ratelimit-reset", "700"), date], Some(100)),
        (429, vec![("ratelimit-reset", "700")], Some(700)),
        (429, vec![("ratelimit-reset", "1"), date], Some(1)),
        (429, vec![("retry-after", "99999999999")], Some(3600)),
        (429, vec![("retry-after", "soon")], None),
        (500, vec![("ratelimit-reset", "700")], None),
    ] {
        let map = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        let delay = requested_delay(StatusCode::from_u16(status).unwrap(), &map, Timestamp::UNIX_EPOCH);
        assert_eq!(delay, expected.map(Duration::from_secs), "{headers:?}");
    }
}

#[tokio::test]
async fn error_message_is_one_short_line_without_credentials() {
    let (server, api) = start().await;
    let body = json!({"id": "unauthorized", "message": format!("{TOKEN}\nis invalid{}", "!".repeat(9000))});
    server.inject([Fault::Reject(Reply::json(401, &body))]);
    let Err(Error::NotDone(message)) = send(&api, post()).await else { panic!("expected a rejection") };
    assert!(message.contains("/items: status 401: unauthorized: [redacted] is invalid!"), "{message}");
    assert!(message.len() < 500);
}

#[test]
fn credentials_are_sent_unencrypted_only_to_loopback() {
    for url in ["https://api.example.org", "http://localhost:1/a", "http://[::1]:1", "http://127.0.0.1"] {
        assert!(parse_url(url).is_ok(), "{url}");
    }
    for url in ["http://api.example.org", "api.example.org", "https://u:p@example.org", "https://example.org/?a", ""] {
        assert!(parse_url(url).is_err(), "{url}");
    }
}
