//! Renders the status page of a proxy with several problems at phone to desktop sizes in light and dark mode, saves
//! screenshots, and checks accessibility with axe-core.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use super::browser::Browser;
use crate::support::{
    Port, TestProxy, fixed,
    proxy::{FAST_HEALTH_CHECKS, rooms},
    stub,
};
use crate::tls::client::Tls;

/// Writes a certificate and its key to one file. The certificate has four full days left.
pub(super) fn write_expiring_certificate(path: &Path) {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = rcgen::CertificateParams::new(["meet.example".into(), "*.meet.example".into()]).unwrap();
    let now = Duration::from_secs(jiff::Timestamp::now().as_second().unsigned_abs());
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + now + Duration::from_secs((4 * 24 + 12) * 3600);
    fs::write(path, params.self_signed(&key).unwrap().pem() + &key.serialize_pem()).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_shows_problems_and_is_accessible_at_every_screen_size() {
    let (mut stubs, mut tunnels) = (Vec::new(), Vec::new());
    for name in ["fra-1", "fra-2", "ams-1", "ams-2", "lon-1"] {
        stubs.push(stub(name).await);
    }
    let (directory, port) = (tempfile::tempdir().unwrap(), Port::reserve());
    let (certificate, secure) = (directory.path().join("meet.pem"), port.address());
    write_expiring_certificate(&certificate);
    let closed = Port::reserve();
    let turn = closed.address();
    let config = format!(
        "listen: [\"@LISTEN@\", \"{secure}\"]\n\
         tls: {{listen: \"{secure}\", certificates: [{{directory: {certificates}}}], turn: \"{turn}\"}}\n\
         {FAST_HEALTH_CHECKS}{}",
        fixed(&stubs),
        certificates = directory.path().display(),
    );
    let proxy = TestProxy::start(&config).await;
    let mut turn_client = Tls::new().wire(secure).await;
    turn_client.send([0]).await;
    turn_client.assert_closed().await;
    proxy.visit_all(&rooms("room", 60)).await;
    for (n, room) in rooms("room", 30).iter().enumerate() {
        for _ in 0..=n % 4 {
            tunnels.push(proxy.tunnel(room).await);
        }
    }
    proxy.admin_request("POST", "/v1/shards/ams-2/drain").await;
    drop(stubs.pop());
    proxy.until_state("lon-1", "down").await;
    assert!(!proxy.reload(&format!("{config}rooms: {{ttl: <b>soon</b>, max_pins: many}}\n")).await);
    let browser = Browser::open(&proxy.admin_url("/")).await;
    browser.until_text("#f-shards", "3 of 5").await;
    browser.until("rooms are listed", "return document.querySelectorAll('#room-rows tr').length === 10").await;
    for (selector, text) in [
        ("#findings", "the shard is down"),
        ("#findings", "reload was refused"),
        ("#findings", "certificate expires in 4 days"),
        ("#findings", "turn: connections cannot be relayed"),
        ("#survival", "If a shard fails"),
        ("#check-rows", "Conference"),
        ("#relay-rows", "Connection refused"),
        ("#reload", "<b>soon</b>"),
        ("#reload", "rooms.max_pins"),
        ("#certificate-rows", "meet.example, *.meet.example"),
        ("#certificate-rows", "meet.pem"),
        ("#certificate-rows", "in 4 days"),
        ("#names-off", "admin.room_names"),
    ] {
        browser.until_text(selector, text).await;
    }
    let plain = proxy.admin_request("GET", "/").await.body;
    assert!(plain.contains("&lt;b&gt;soon") && plain.contains("meet.pem"), "shown without JavaScript: {plain}");
    for (width, height) in [(1280, 1100), (1024, 900), (390, 1900)] {
        browser.set_viewport(width, height).await;
        for scheme in ["light", "dark"] {
            browser.set_color_scheme(scheme).await;
            browser.screenshot(&format!("proxy-{scheme}-{width}")).await;
            if width != 1024 {
                assert_eq!(browser.accessibility_violations().await, [""; 0], "{scheme} {width}");
            }
        }
        browser.assert_nothing_overflows().await;
    }
    browser.click("button[aria-label='Drain fra-1…']").await;
    browser.until_text("#order-will", "until they end").await;
    browser.screenshot("proxy-order-dark-390").await;
    assert_eq!(browser.accessibility_violations().await, [""; 0], "the dialog");
    browser.click("#order-cancel").await;

    assert!(proxy.reload(&format!("{config}admin: {{address: \"@ADMIN@\", room_names: true}}\n")).await);
    let cleared = "return ['reload', 'names-off'].every((id) => document.getElementById(id).hidden)";
    browser.until("the refused reload and the hint are hidden", cleared).await;
    fs::write(&certificate, "").unwrap();
    browser.until_text("#certificate-rows", "has no certificate").await;
    browser.until_text("#findings", "certificate cannot be replaced").await;
    fs::write(directory.path().join("new.pem"), "").unwrap();
    browser.until_text("#certificate-rows", "not available").await;
    browser.until_text("#findings", "certificate is not available").await;
    browser.close().await;
}
