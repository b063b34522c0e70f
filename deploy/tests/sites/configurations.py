"""Ordinary settings that operators add to Jitsi's nginx, each with requests that they affect."""

from dataclasses import dataclass

from hosts import CLIENT

WEBSOCKET = (
    "--http1.1 -H Connection:Upgrade -H Upgrade:websocket "
    "-H Sec-WebSocket-Version:13 -H Sec-WebSocket-Key:AAAAAAAAAAAAAAAAAAAAAA=="
)
BOSH = "/http-bind?room=standup --data <body/>"
SECURITY_HEADERS = """
    proxy_hide_header Strict-Transport-Security; add_header Strict-Transport-Security max-age=600 always;
    proxy_hide_header X-Frame-Options; add_header X-Frame-Options SAMEORIGIN always;"""


@dataclass(frozen=True)
class Configuration:
    # A path with curl's options, and the status that plain Jitsi gives. 0 means that nginx closes the connection.
    requests: dict[str, int]
    http: str = ""
    server: str = ""
    # The directives of the location for Jitsi's WebSocket, which only Debian's operators can edit.
    websocket: str = ""


# These two are compared only on Debian.
LONGER_PREFIX = Configuration(
    {"/audit/a.txt": 200, "/audit/open/a.txt": 200},
    server="location ^~ /audit/ { access_log off; return 200; } location /audit/open/ { return 200; }",
)
FORMAT_WITH_THE_SITES_VARIABLE = Configuration(
    {"/team/ --http1.1": 200, "/ --http1.1": 200},
    http="map $team $label { default team-$team; } log_format teams '$remote_addr $request $status $label';",
    server="""
        set $team none;
        location = /team/ { set $team blue; return 200; }
        access_log own.log teams;""",
)

CONFIGURATIONS = {
    "defaults": Configuration(
        {
            "/": 200,
            "/ --http1.0 --no-alpn": 200,
            "/ --http1.0 --no-alpn -H Host:": 200,
            "/ --head": 200,
            "/standup": 200,
            "/team/standup?jwt=secret": 200,
            "/K%C3%BCche%20a%3Fb": 200,
            "/config.js --compressed": 200,
            "/libs/app.js?v=1": 200,
            "/libs/sound.mp3 --range 2-5": 206,
            "/libs/missing.js": 404,
            "/index.html --data a": 405,
            BOSH: 200,
            f"/xmpp-websocket?room=standup {WEBSOCKET}": 200,
        }
    ),
    "security_headers_in_the_server": Configuration(
        {"/": 200, "/libs/missing.js": 404, BOSH: 200}, server=SECURITY_HEADERS
    ),
    "security_headers_for_all_sites": Configuration(
        {"/": 200, "/own": 200},
        http=SECURITY_HEADERS,
        server="location = /own { add_header X-Frame-Options DENY; return 200; }",
    ),
    "closed_connections_for_scanners": Configuration(
        {
            "/": 200,
            "/wp-login.php": 0,
            "/wp-login.php --data a": 0,
            "/ -A scanner": 0,
            "/libs/app.js -A scanner": 0,
            f"/xmpp-websocket?room=standup -A scanner {WEBSOCKET}": 0,
            "/.git/config": 0,
            BOSH: 200,
        },
        server=r"""
            if ($http_user_agent = scanner) { return 444; }
            location ~ \.php$ { return 444; }
            location ^~ /.git/ { try_files $uri =444; }""",
    ),
    "rate_limits": Configuration(
        {"/?key=a": 200, "/?key=a&again": 429, "/free?key=a": 200},
        http="""
            limit_req_zone $arg_key zone=requests:1m rate=1r/m; limit_req zone=requests; limit_req_status 429;
            limit_conn_zone $arg_key zone=connections:1m; limit_conn connections 1;""",
        server="location = /free { return 200; }",
    ),
    "password_and_addresses": Configuration(
        {
            "/private/ -u ann:secret": 200,
            "/private/ -u ann:wrong": 401,
            "/private/": 401,
            "/office": 200,
            "/admin": 403,
        },
        server=f"""
            location ^~ /private/ {{ auth_basic Us; auth_basic_user_file users; proxy_pass http://127.0.0.1:5280; }}
            location = /office {{ allow {CLIENT}; deny all; try_files /index.html =404; }}
            location = /admin {{ allow 192.0.2.1; deny all; }}""",
    ),
    "login_service": Configuration(
        {"/ -A guest": 401, "/": 200, "/open -A guest": 200},
        server="""
            auth_request /login;
            location = /login { internal; if ($http_user_agent = guest) { return 401; } return 204; }
            location = /open { auth_request off; try_files /index.html =404; }""",
    ),
    "error_pages": Configuration(
        {"/stopped": 502, "/forbidden": 403, "/gone": 302},
        server="""
            proxy_intercept_errors on; error_page 403 500 502 503 504 /index.html; error_page 410 https://example.org/;
            location = /stopped { proxy_pass http://127.0.0.1:1; }
            location = /forbidden { deny all; }
            location = /gone { return 410; }""",
    ),
    "redirects": Configuration(
        {"/ -H X-Forwarded-Proto:http": 301, "/old": 301, "/older": 302, "/oldest": 302, "/away": 302},
        server="""
            if ($http_x_forwarded_proto = http) { return 301 https://$host$request_uri; }
            location = /old { return 301 $scheme://$host/new; }
            location = /older { return 302 $scheme://$http_host/new; }
            location = /oldest { absolute_redirect off; return 302 /new; }
            location = /away { return 302 https://example.org:8443/; }""",
    ),
    "edited_pages": Configuration(
        {"/": 200, "/ --compressed": 200, "/text": 200},
        server="""
            sub_filter Jitsi 'Our Jitsi'; add_after_body /footer; charset utf-8;
            location = /footer { return 200 Imprint; }
            location = /text { charset off; default_type text/plain; return 200 Jitsi; }""",
    ),
    "caching_and_compression": Configuration(
        {"/": 200, "/plain --compressed": 200, "/libs/app.js --compressed": 200, "/cached": 200, "/cached?again": 200},
        http="expires max; gzip_min_length 1; proxy_cache_path cache keys_zone=own:1m; proxy_cache_key $uri;",
        server="""
            proxy_cache own; proxy_cache_valid 1h;
            location = /plain { gzip off; expires off; try_files /index.html =404; }
            location = /cached { proxy_pass http://127.0.0.1:5280; }""",
    ),
    "cookies_and_server_name": Configuration(
        {"/": 200, BOSH: 200},
        server="""
            proxy_cookie_path / '/; Secure; HttpOnly'; proxy_cookie_domain ~(.+) www.$1;
            location = / { server_tokens off; }""",
    ),
    "uploads_with_a_mirror": Configuration(
        {"/upload --data-binary @large": 200, "/http-bind?room=standup --data-binary @large": 413},
        server="""
            client_max_body_size 1k; mirror /copy;
            location = /copy { internal; access_log off; proxy_pass http://127.0.0.1:5280; }
            location = /upload { client_max_body_size 1m; proxy_pass http://127.0.0.1:5280; }""",
    ),
    "log_with_a_format_and_a_condition": Configuration(
        {"/index.html?jwt=secret": 200, "/libs/app.js": 200, BOSH: 200},
        http=r"""
            log_format private '$remote_addr $host $uri $server_protocol $ssl_protocol $status';
            map $uri $is_logged { ~\.js$ 0; default 1; }""",
        server="access_log own.log private if=$is_logged;",
    ),
    "log_whose_condition_the_site_sets": Configuration(
        {"/ --http1.1": 200, "/ --http1.1 -A scanner": 200, "/quiet --http1.1": 200, f"{BOSH} --http1.1": 200},
        server="""
            set $is_logged 1;
            if ($http_user_agent = scanner) { set $is_logged 0; }
            location = /quiet { set $is_logged 0; return 200; }
            access_log own.log combined if=$is_logged;""",
    ),
    "logs_of_locations": Configuration(
        {
            "/": 200,
            "/health": 200,
            "/config.js": 200,
            "/libs/app.js": 200,
            "/audit/a --http1.1": 200,
            f"/xmpp-websocket?room=standup&token=secret {WEBSOCKET}": 200,
            f"/team/xmpp-websocket?room=standup&token=secret {WEBSOCKET}": 200,
        },
        server=r"""
            location = /health { access_log off; return 200; }
            location ~* \.(js|css)$ { access_log off; }
            location ^~ /audit/ { access_log own.log; return 200; }  # For the auditors""",
        websocket="access_log off;",
    ),
}
