"""Compares a site's responses and logs before and after `roompin-shard setup` or `roompin-proxy init --compose`."""

import re
import shlex
import subprocess

import hosts
from configurations import (
    CONFIGURATIONS,
    FORMAT_WITH_THE_SITES_VARIABLE,
    LONGER_PREFIX,
    Configuration,
)
from hosts import CLIENT, WEB
from support import SITE

# The locations have the forms and the order of Jitsi's own.
JITSI = r"""
root .;
types { text/html html; application/javascript js; }
ssi on; ssi_types application/javascript;
gzip on; gzip_types application/javascript; gzip_vary on;
error_page 404 /static/404.html;
@SERVER@
location = /config.js { alias libs/app.js; }
location ~ ^/(libs|static)/ { add_header Access-Control-Allow-Origin *; if ($arg_v) { expires max; } }
location = /http-bind {
    proxy_set_header X-Forwarded-For $remote_addr;
    proxy_set_header Host $http_host;
    proxy_pass http://127.0.0.1:5280/http-bind?$args;
}
location = /xmpp-websocket {
    @WEBSOCKET@
    proxy_set_header Host $http_host;
    proxy_set_header X-Forwarded-For $remote_addr;
    proxy_pass http://127.0.0.1:5280/xmpp-websocket?$args;
}
location ~ ^/([^/?&:'"]+)/xmpp-websocket { rewrite ^ /xmpp-websocket; }
location ~ ^/[^.]+$ { try_files $uri @room; }
location @room { rewrite ^ /index.html break; }
"""
# Prosody and the site's other services. This server takes none of the settings that the configurations give all sites.
BACKEND = """
log_format backend '$request_method $request_uri for $participant at $http_host';
server {
    listen 127.0.0.1:5280;
    access_log backend.log backend if=$is_client;
    client_max_body_size 0; expires off;
    add_header X-Frame-Options ALLOWALL; add_header Set-Cookie 'id=1; Domain=meet.test; Path=/';
    return 200 Prosody;
}
map $uri $participant { ~^/(http-bind|xmpp-websocket) $http_x_forwarded_for; }
map $http_user_agent $is_client { ~^(curl|scanner|guest) 1; }
"""
LOGS = ("access.log", "own.log", "backend.log", "error.log")
COMPOSE_HSTS = "strict-transport-security: max-age=63072000"

# The proxy names the shard, and decides itself how to frame a body.
IGNORED_HEADERS = re.compile(r"date:|transfer-encoding:|content-length:|.*x-jitsi-shard", re.IGNORECASE)
# The times, the numbers of processes and connections, and the length, which includes that of the chunks' framing.
VARYING = re.compile(r"(?<=\" 200 )\d+|\[\d+/\w+/[^]]*\]|^\S+ \S+ (?=\[)|\d+#\d+: \*\d+|excess: [\d.]+")


class Comparison:
    """Each configuration has to behave alike as plain Jitsi, with the proxy, and while that is down."""

    maxDiff = None
    origin: str

    def compare(self, configuration: Configuration) -> None:
        for name in ("index.html", "static/404.html", "libs/app.js", "libs/sound.mp3"):
            self.write(name, f"Jitsi's {name}\n" * 10)
        self.write("large", "x" * 100_000)
        self.write("nginx/users", "ann:{PLAIN}secret\n")

        self.install(configuration)
        self.start_nginx()
        before = self.observe(configuration)
        self.assertEqual({it: before[it][0] for it in configuration.requests}, configuration.requests)

        self.set_up()
        for with_proxy in (True, False):
            with self.subTest(with_proxy=with_proxy), self.proxy:
                self.web_server.close()
                hosts.run(f"rm -rf {self.etc}/cache")
                self.start_nginx()
                if with_proxy:
                    self.start_proxy("front: { trusted_proxies: [127.0.0.1, 172.16.0.0/12] }")
                    self.wait_for(200, f"{self.origin}/index.html", "127.0.0.1", "--connect-to", f"::{WEB}:")

                for name, seen in self.observe(configuration).items():
                    with self.subTest(name):
                        self.assertEqual(seen, before[name])
                if with_proxy:
                    self.assert_proxy_has_served_without_a_failure()

    def configure_site(self, configuration: Configuration, servers: str) -> None:
        http = f"access_log access.log; default_type text/plain; {BACKEND} {configuration.http}\n{servers}"
        self.configure_nginx(http, "error_log error.log; events {}")

    def observe(self, configuration: Configuration) -> dict[str, object]:
        """Returns the response to each request, and the lines that the requests add to each log."""
        self.wait_for_nginx()
        for name in LOGS:
            (self.etc / name).write_text("")
        seen: dict[str, object] = {request: self.respond(request) for request in configuration.requests}

        self.wait_for_nginx()
        return seen | {name: self.logged(name) for name in LOGS}

    def wait_for_nginx(self) -> None:
        """nginx has only one process, which has logged the earlier requests when it responds to this unlogged one."""
        self.wait_for(200, "http://127.0.0.1:5280/", "127.0.0.1", "--user-agent", "")

    def respond(self, request: str) -> tuple[int, list[str], str]:
        path, *options = shlex.split(request)
        command = [*hosts.CURL, "--include", "--interface", CLIENT, "--connect-to", f"::{WEB}:", *options]
        output = subprocess.run([*command, self.origin + path], cwd=self.etc, capture_output=True, check=False).stdout

        head, _, body = output.decode().partition("\r\n\r\n")
        first, *headers = head.split("\r\n")
        headers = sorted(re.sub("^[^:]*", lambda name: name[0].lower(), it) for it in headers)
        status = int(first.split()[1]) if first else 0
        # Compose's nginx reads a whole body before it forwards it, and so need not close the connection.
        headers = [it for it in headers if status != 413 or not it.startswith("connection:")]
        return status, [it for it in headers if not IGNORED_HEADERS.match(it)], body

    def logged(self, name: str) -> list[str]:
        lines = [VARYING.sub("", line) for line in self.read(name).splitlines()]
        if name != "error.log":
            return lines
        # The proxy uses HTTP/1.1, checks the shard, and sends a HEAD before it requests a file of the application.
        return [re.sub(r"HTTP/[\d.]+", "", it) for it in lines if CLIENT in it and '"HEAD /libs/' not in it]

    def assert_proxy_has_served_without_a_failure(self) -> None:
        metrics = subprocess.check_output([*hosts.CURL, "http://127.0.0.1:9090/metrics"], text=True)
        counted = re.findall(r"^roompin_(?:front_refusals|requests|tunnels)_total(\{.*\}) [1-9]", metrics, re.MULTILINE)
        self.assertRegex(str(counted), "2xx")
        self.assertNotRegex(str(counted), "broken|failed|bad_request")


for _name, _configuration in CONFIGURATIONS.items():
    setattr(Comparison, f"test_site_with_{_name}_is_unchanged", lambda self, it=_configuration: self.compare(it))


class Debian(Comparison, hosts.Host):
    origin = "https://meet.test"
    proxy_config = hosts.DEBIAN_PROXY
    set_up = hosts.Host.set_up_debian

    def install(self, configuration: Configuration) -> None:
        tls = "ssl_certificate ../jitsi/meet/meet.test.crt; ssl_certificate_key ../jitsi/meet/meet.test.key;"
        site = JITSI.replace("@SERVER@", configuration.server).replace("@WEBSOCKET@", configuration.websocket)
        self.write(SITE, f"server {{\nlisten 443 ssl http2; server_name meet.test; {tls}\n{site}}}\n")
        self.configure_site(configuration, "include conf.d/*.conf; include sites-enabled/*;")

    def test_longer_prefix_keeps_its_log(self) -> None:
        self.compare(LONGER_PREFIX)

    def test_log_keeps_the_variables_that_the_site_sets(self) -> None:
        self.compare(FORMAT_WITH_THE_SITES_VARIABLE)


class Compose(Comparison, hosts.Host):
    origin = "https://meet.test:8443"
    proxy_config = hosts.COMPOSE_PROXY

    def install(self, configuration: Configuration) -> None:
        self.write("nginx-custom/own.conf", configuration.server)
        site = JITSI.replace("@SERVER@", "include ../nginx-custom/*.conf;").replace("@WEBSOCKET@", "")
        self.write("nginx/meet.conf", f"server_name _; add_header X-Content-Type-Options nosniff; {site}")

        tls = "ssl_certificate ../jitsi/meet/meet.test.crt; ssl_certificate_key ../jitsi/meet/meet.test.key;"
        hsts = "add_header Strict-Transport-Security max-age=63072000 always;"
        server = f"server {{ listen 8443 ssl; {tls} {hsts} include meet.conf; }}"
        self.configure_site(configuration, f"include roompin-http*.conf; {server}")

    def set_up(self) -> None:
        self.set_up_compose()
        self.write("nginx-custom/00-roompin.conf", "include roompin-site.conf;")

    def respond(self, request: str) -> tuple[int, list[str], str]:
        """The entry point also sends the image's HSTS header from those locations that do not inherit it."""
        status, headers, body = super().respond(request)
        is_plain = not (self.etc / "nginx/roompin-site.conf").exists()
        if status and is_plain and COMPOSE_HSTS not in headers:
            headers = sorted([*headers, COMPOSE_HSTS])
        return status, headers, body
