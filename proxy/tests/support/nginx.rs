//! Debian's nginx as the web server of a shard.

use std::{fs, net::SocketAddr, process::Command};

use tempfile::TempDir;
use tokio::net::TcpStream;

use super::{Process, require};

/// Starts nginx in `directory` as a reverse proxy for `upstream`, and waits until it accepts connections.
///
/// With `tls`, it uses the files `tls.crt` and `tls.key` of that directory.
pub(crate) async fn nginx(directory: TempDir, listen: SocketAddr, upstream: SocketAddr, tls: bool) -> Process {
    let tls = if tls { " ssl; ssl_certificate tls.crt; ssl_certificate_key tls.key;" } else { ";" };
    nginx_with(directory, listen, upstream, tls).await
}

/// Like [`nginx`]. `more` completes the `listen` directive, and can add others.
pub(crate) async fn nginx_with(directory: TempDir, listen: SocketAddr, upstream: SocketAddr, more: &str) -> Process {
    let sites = format!(
        "limit_req_zone $server_port zone=strict:32k rate=1r/m;
        map $http_upgrade $connection_upgrade {{ default upgrade; '' ''; }}
        server {{
            listen {listen}{more}
            location / {{
                proxy_pass http://{upstream};
                proxy_http_version 1.1;
                proxy_set_header Upgrade $http_upgrade;
                proxy_set_header Connection $connection_upgrade;
                proxy_set_header Host $http_host;
            }}
        }}"
    );
    nginx_with_sites(directory, listen, &sites).await
}

/// Starts nginx with `sites` in its `http` block, and waits until it accepts connections at `listen`.
pub(crate) async fn nginx_with_sites(directory: TempDir, listen: SocketAddr, sites: &str) -> Process {
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
    let temporary = temporary.join(" ");
    let configuration = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}}
        http {{
            access_log off; {temporary}
            {sites}
        }}"
    );
    fs::write(directory.path().join("nginx.conf"), configuration).expect("write nginx.conf");
    let mut command = Command::new(require("nginx", "nginx"));
    command.arg("-p").arg(directory.path()).args(["-e", "stderr", "-c", "nginx.conf"]);
    let mut process = Process::start("nginx", directory, command);
    process.ready(async || TcpStream::connect(listen).await.is_ok()).await;
    process
}
