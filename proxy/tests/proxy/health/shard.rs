//! A shard with real nginx and Prosody, into which a test can introduce mistakes.

use std::{fs, net::SocketAddr, path::PathBuf};

use crate::support::{
    Port, Process, Prosody,
    nginx::nginx_with,
    proxy::{TestProxy, config_for_shards},
};

/// The settings of the main domain.
pub(super) const OPEN: &str = "authentication = 'jitsi-anonymous'";
pub(super) const TOKEN: &str = "authentication = 'token'; app_secret = 'right'";
pub(super) const OPTIONAL_TOKEN: &str = "authentication = 'token'; app_secret = 'right'; allow_empty_token = true";
pub(super) const PASSWORD: &str = "authentication = 'internal_hashed'";
pub(super) const WITH_GUESTS: &str = "authentication = 'internal_hashed' -- guests";

/// The XMPP domain differs from the site's, as with Docker.
const CONFIG_JS: &str = "var config = {
    hosts: { domain: 'meet.test', muc: 'conference.' + subdomain + 'meet.test' },
    websocket: 'wss://meet.example/' + subdir + 'xmpp-websocket',
};";

/// Like Jitsi's site, this one responds to an unknown path with the page. Files introduce faults.
pub(super) const SITE: &str = "root .; ssi on;
    if (-f $document_root/no-location) { rewrite ^/xmpp-websocket /index.html; }
    if (-f $document_root/bad-gateway) { rewrite ^/xmpp-websocket /bad-gateway; }
    if (-f $document_root/forbidden) { rewrite ^/xmpp-websocket /forbidden; }
    if (-f $document_root/limited) { rewrite ^/xmpp-websocket /limited; }
    if (-f $document_root/rate-limit) { rewrite ^/http-bind /rate-limit; }
    set $client $http_x_forwarded_for;
    if (-f $document_root/untrusted) { set $client $remote_addr; }
    if (-f $document_root/intranet) { set $refused $http_x_forwarded_for; }
    uninitialized_variable_warn off;
    if ($refused) { return 403; }
    location = /http-bind { proxy_pass http://PROSODY; proxy_set_header X-Forwarded-For $client; }
    location = /bad-gateway { return 502; }
    location = /limited { return 503; }
    location = /forbidden { deny all; }
    location = /rate-limit { limit_req zone=strict; proxy_pass http://PROSODY/http-bind; }
    location = /index.html { return 200 page; }
    location /libs/ {}
    location = /interface_config.js {}
    location = /config.js {}";

/// The texts by which the proxy recognises the scripts of Jitsi Meet before and after it learned to rejoin.
pub(super) const OLD_APPLICATION: &str = "'features/base/conference'";
pub(super) const RECENT_APPLICATION: &str = "'features/base/conference', 'Dispatching silent re-connect.'";

pub(super) struct Shard {
    pub(super) prosody: Prosody,
    pub(super) nginx: Process,
    pub(super) port: Port,
    pub(super) root: PathBuf,
}

impl Shard {
    pub(super) async fn start(name: &str, login: &str) -> Self {
        Self::with_site(name, login, SITE).await
    }

    /// `site` holds nginx's directives, in which `PROSODY` stands for Prosody's address.
    pub(super) async fn with_site(name: &str, login: &str, site: &str) -> Self {
        Self::edited(name, login, site, |configuration| configuration).await
    }

    /// Like [`Self::with_site`]. `last_edit` changes Prosody's configuration.
    pub(super) async fn edited(name: &str, login: &str, site: &str, last_edit: impl FnOnce(String) -> String) -> Self {
        let has_guests = login == WITH_GUESTS;
        // Without a guest domain, muc_wait_for_host takes everybody for a host.
        let plugins =
            if login == OPTIONAL_TOKEN { "'token_verification', 'muc_wait_for_host'" } else { "'token_verification'" };
        let edit = |configuration: String| {
            let guests = if has_guests { format!("VirtualHost 'guest.meet.test'\n{OPEN}") } else { String::new() };
            configuration
                .replace("authentication = \"anybody\"", login)
                .replace("\"client_proxy\"", "'client_proxy'\nmodules_enabled = { 'services' }")
                .replace("\"muc_wait_for_host\"", plugins)
                .replace("\"roompin_brewery\"", "")
                .replace("shard_name =", "--")
                + &guests
        };
        let prosody =
            Prosody::as_jitsi(name, Prosody::MODULE, Some(&"k".repeat(32)), |text| last_edit(edit(text))).await;

        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().to_owned();
        let port = Port::reserve();
        let site = format!("; add_header {} {name}; {site}", testkit::stub::SHARD_HEADER)
            .replace("PROSODY", &prosody.address().to_string());
        let nginx = nginx_with(directory, port.address(), prosody.address(), &site).await;

        let shard = Self { prosody, nginx, port, root };
        shard.append_to_config_js(if has_guests { "config.hosts.anonymousdomain = 'guest.meet.test';" } else { "" });
        shard
    }

    /// Replaces the current fault of nginx, Prosody, Jicofo or the bridge.
    pub(super) fn set_fault(&self, fault: &str) {
        fs::write(self.prosody.key_file().with_file_name("faults"), fault).unwrap();

        for name in ["no-location", "bad-gateway", "forbidden", "limited", "rate-limit", "untrusted", "intranet"] {
            let path = self.root.join(name);
            let _ = if name == fault { fs::write(path, "") } else { fs::remove_file(path) };
        }
    }

    /// Serves `script` as the web application, and adds Roompin's script to `config.js`.
    pub(super) fn install_application(&self, script: &str) {
        fs::create_dir_all(self.root.join("libs")).unwrap();
        fs::write(self.root.join("libs/app.bundle.min.js"), script).unwrap();

        let config = fs::read_to_string(self.root.join("config.js")).unwrap();
        fs::write(self.root.join("config.js"), config + include_str!("../../../../deploy/shard/rejoin.js")).unwrap();
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.port.address()
    }

    pub(super) fn append_to_config_js(&self, code: &str) {
        fs::write(self.root.join("config.js"), format!("{CONFIG_JS}\n{code}")).unwrap();
    }
}

/// The shards `a` and `b`.
pub(super) struct Shards(pub(super) Shard, pub(super) Shard);

impl Shards {
    pub(super) async fn start(a: &str, b: &str) -> Self {
        let (a, b) = tokio::join!(Shard::start("a", a), Shard::start("b", b));
        Self(a, b)
    }

    /// `fields` are added to the `jitsi` section.
    pub(super) fn configuration(&self, fields: &str, uses_module: bool) -> String {
        let module = format!("{{key_file: {}}}", self.0.prosody.key_file().display());
        let module = if uses_module { &module } else { "off" };

        let sections = format!("jitsi: {{domain: meet.example, {fields}}}\nshard_module: {module}\nprobes: {{}}\n");
        config_for_shards(&[("a", self.0.port.address()), ("b", self.1.port.address())], &sections)
    }

    pub(super) async fn proxy(&self, fields: &str, uses_module: bool) -> TestProxy {
        TestProxy::start(&self.configuration(fields, uses_module)).await
    }
}
