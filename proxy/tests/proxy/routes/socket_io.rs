//! A real socket.io server below a path, as Etherpad has one.

use tokio::process::Command;

use crate::{support::Port, tls::secure::TlsProxy};

#[tokio::test]
#[ignore = "needs python-socketio: make test-all"]
async fn socket_io_works_below_a_path_by_polling_and_by_websocket() {
    let port = Port::reserve();
    let routes = format!("routes: [{{path: /pad/, to: '{}', replace_prefix: /}}]\n", port.address());
    let (secure, _stub) = TlsProxy::with_stub("", &routes).await;
    // Debian's packages are visible only to Debian's interpreter.
    let mut python = Command::new("/usr/bin/python3");
    python.args(["-c", include_str!("socket_io.py"), &port.address().port().to_string()]);
    let output = python.arg(format!("https://{}", secure.proxy.front())).output().await.unwrap();
    assert_eq!(output.stdout, b"polling HELLO\nwebsocket HELLO\nwebsocket HELLO\n", "{output:?}");
}
