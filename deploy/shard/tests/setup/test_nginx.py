"""The steps that edit nginx's configuration."""

from types import SimpleNamespace

from roompin_shard import marks
from roompin_shard.options import LocalProxy
from roompin_shard.steps import access_logs, bridge, client_address, connections
from support import OWN, SITE, ShardTest

FORWARD = "proxy_set_header X-Forwarded-For $remote_addr;"
ROOT = "    root /usr/share/jitsi-meet;\n"
WEBSOCKET = "    location = /xmpp-websocket {\n"
MAIN = "nginx/nginx.conf"
JVB = "jitsi/videobridge/jvb.conf"
LEGACY = "jitsi/videobridge/sip-communicator.properties"


class ClientAddress(ShardTest):
    def test_only_the_websocket_needs_an_edit(self):
        texts = self.plan(client_address, load_balancers=["10.1.0.0/24"])
        self.assertEqual(texts[SITE].count("added by"), 1)
        self.assertRegex(texts[SITE], r"xmpp-websocket {[^}]*\n        proxy_set_header X-Forwarded-For")
        self.assertEqual(
            texts[OWN].splitlines()[1:],
            [
                "set_real_ip_from 10.0.0.1;",
                "set_real_ip_from 10.1.0.0/24;",
                "real_ip_header X-Forwarded-For;",
                "real_ip_recursive on;",
            ],
        )

    def test_second_run_changes_nothing(self):
        first = self.plan(client_address)
        for name, text in first.items():
            self.write(name, text)
        self.assertEqual(self.plan(client_address), {OWN: first[OWN]})

    def test_manual_preparation_is_not_repeated(self):
        manual = "set_real_ip_from 10.0.0.0/29;\nreal_ip_header X-Forwarded-For;\nreal_ip_recursive on;\n"
        self.write("nginx/conf.d/roompin.conf", manual)
        self.replace(SITE, WEBSOCKET, f"{WEBSOCKET}{FORWARD}\n")

        texts = self.plan(client_address, load_balancers=["10.1.0.1"])
        self.assertEqual(list(texts), [OWN])
        self.assertEqual(texts[OWN].splitlines()[1:], ["set_real_ip_from 10.0.0.1;", "set_real_ip_from 10.1.0.1;"])

    def test_header_in_an_included_file_counts_but_a_comment_does_not(self):
        self.write("nginx/params", "proxy_set_header x-forwarded-for '$proxy_add_x_forwarded_for';")
        self.replace(SITE, WEBSOCKET, f"{WEBSOCKET}# include params; {FORWARD}\n")
        self.assertIn(SITE, self.plan(client_address))
        self.replace(SITE, "# include params;", "include params; #")
        self.assertNotIn(SITE, self.plan(client_address))

    def test_server_with_its_own_list_gets_the_proxy_there(self):
        self.replace(SITE, ROOT, f"{ROOT}    set_real_ip_from 10.9.9.9;\n    real_ip_header X-Forwarded-For;\n")
        self.assertEqual(self.plan(client_address)[SITE].count("    set_real_ip_from 10.0.0.1;"), 1)

    def test_unusual_syntax_is_understood(self):
        unusual = """location ~ ^/([^/?&:'"#]+)$ { return 200 "} ${host};"; }
            location /lua { content_by_lua_block { ngx.say("}") -- it's {
            } }\n"""
        self.replace(SITE, ROOT, ROOT + unusual)
        self.replace(SITE, "\n", "\r\n")
        self.assertIn(SITE, self.plan(client_address))

    def test_conflicting_settings_are_named_with_their_line(self):
        original = self.read(SITE)
        for line, message in [
            ("real_ip_header proxy_protocol;", "from proxy_protocol"),
            ("set_real_ip_from 10.9.9.9;", "X-Real-IP"),
            ("real_ip_recursive off;", "load balancer"),
            (";", "unexpected"),
        ]:
            self.write(SITE, original.replace(ROOT, f"{ROOT}{line}\n"))
            self.assert_stops(client_address, f"{SITE}:16: .*{message}", load_balancers=["10.1.0.1"])

    def test_header_that_a_client_controls_is_refused(self):
        self.replace(SITE, "$remote_addr", "$http_x_forwarded_for")
        self.assert_stops(client_address, f"{SITE}:26: ")

    def test_inherited_headers_are_not_cancelled(self):
        self.replace(SITE, ROOT, f"{ROOT}proxy_set_header A b;\nlocation /a/http-bind {{ proxy_pass http://a; }}\n")
        self.assert_stops(client_address, "inherits its headers")

    def test_block_on_one_line_is_refused(self):
        self.replace(SITE, ROOT, f"{ROOT}location /a/http-bind {{ proxy_pass http://a; }}\n")
        self.assert_stops(client_address, f"{SITE}:16: cannot add a line")

    def test_file_that_nginx_would_not_read_is_refused(self):
        self.replace("nginx/nginx.conf", "include conf.d/*.conf;", "")
        self.assert_stops(client_address, "nginx.conf:1: add `include")

    def test_other_web_server_gets_instructions(self):
        (self.etc / "nginx/sites-enabled/meet.test.conf").unlink()
        self.assert_stops(client_address, "RemoteIPInternalProxy 10.0.0.1")

    def test_stream_server_on_port_443_is_reported(self):
        self.replace("nginx/nginx.conf", "http {", "stream { server { listen [::]:443; } }\nhttp {")
        self.plan(client_address)
        self.assertIn("`stream` server", self.notes)


class AccessLogs(ShardTest):
    step = SimpleNamespace(plan=lambda shard: access_logs.plan(shard, shard.servers[0]))

    def test_log_of_a_location_on_one_line_is_edited_and_restored(self):
        self.replace(SITE, ROOT, f"{ROOT}location /a {{ access_log a.log main if=$b; return 200; }} # Comment\n")
        self.assertRegex(self.plan(self.step)[SITE], r"main if=\$roompin_\w+; return 200; }  # roompin-shard .* # Comment")

    def test_file_that_two_locations_include_is_edited_once(self):
        self.write("nginx/log", "access_log a.log;\n")
        self.replace(SITE, ROOT, f"{ROOT}location /a {{ include log; }}\nlocation /b {{ include log; }}\n")
        texts = self.plan(self.step)
        self.assertEqual((texts["nginx/log"].count("replaced"), texts[SITE].count("access_log a.log")), (1, 2))

    def test_two_logs_on_one_line_are_refused(self):
        self.replace(SITE, ROOT, f"{ROOT}location /a {{ access_log a.log; access_log b.log; }}\n")
        self.assert_stops(self.step, f"{SITE}:16: cannot change this line")


class Connections(ShardTest):
    def setUp(self):
        super().setUp()
        self.replace(MAIN, "http {", "events {\n\tworker_connections 768; # Comment\n}\nhttp {")

    def test_limits_of_debian_are_raised_once(self):
        text = self.plan(connections)[MAIN]
        self.assertRegex(text, "\tworker_connections 8192;  # .*\n}\nworker_rlimit_nofile 16384;  # ")
        self.write(MAIN, text)
        self.assertEqual((self.plan(connections), self.notes), ({}, ""))

    def test_local_proxy_doubles_the_connections_also_after_an_earlier_setup(self) -> None:
        self.write(MAIN, self.plan(connections)[MAIN])
        text = self.plan(connections, local=LocalProxy())[MAIN]
        self.assertRegex(text, "\tworker_connections 16384;  # .*was 768.*\n}\nworker_rlimit_nofile 16384;  # .*\nhttp")

    def test_own_limit_that_is_too_low_for_a_local_proxy_is_reported_but_gets_enough_files(self) -> None:
        original = self.read(MAIN)
        for limit, note in [(4000, "limit of 4000 is kept.*16384;.*16384;"), (7999, "7999 is kept"), (8000, "^$")]:
            self.write(MAIN, original.replace("768", str(limit)))
            self.assertIn(f"worker_rlimit_nofile {2 * limit};", self.plan(connections, local=LocalProxy())[MAIN])
            self.assertRegex(self.notes, note)

    def test_own_file_limit_that_is_too_low_for_a_local_proxy_is_reported(self) -> None:
        self.replace(MAIN, "http {", "worker_rlimit_nofile 7999;\nhttp {")
        self.plan(connections, local=LocalProxy())
        self.assertIn("your limit of 7999 is kept", self.notes)

    def test_limit_that_was_changed_later_survives_undo(self):
        text = self.plan(connections)[MAIN].replace("8192;", "18192;")
        self.assertEqual(marks.revert(text), self.read(MAIN).replace("768", "18192"))

    def test_own_connection_limit_gets_enough_files(self):
        self.replace(MAIN, "768", "5000")
        self.assertRegex(self.plan(connections)[MAIN], "5000; # Comment\n}\nworker_rlimit_nofile 10000;")

    def test_own_file_limit_is_kept_and_reported_if_it_is_low(self):
        self.replace(MAIN, "http {", "include own.conf;\nhttp {")
        for files, is_reported in [(1024, True), (65535, False)]:
            self.write("nginx/own.conf", f"worker_rlimit_nofile {files};")
            self.assertNotIn("nofile", self.plan(connections)[MAIN])
            self.assertEqual("own.conf:1: your limit" in self.notes, is_reported)

    def test_low_limit_that_cannot_be_raised_is_reported(self):
        original = self.read(MAIN)
        for old, new in [("768", "1024"), ("768", '"768"'), ("# Comment\n", ""), ("worker_", "# worker_")]:
            self.write(MAIN, original.replace(old, new))
            self.assertEqual(self.plan(connections), {}, new)
            self.assertRegex(self.notes, "nginx.conf:[12]: .*may refuse")

    def test_nginx_that_does_not_serve_jitsi_is_left_alone(self):
        (self.etc / "nginx/sites-enabled/meet.test.conf").unlink()
        self.assertEqual((self.plan(connections), self.notes), ({}, ""))


class Bridge(ShardTest):
    def test_bridge_without_websockets_is_left_alone(self):
        self.assertEqual(self.plan(bridge), {})
        for text in [
            "videobridge {\n # websockets { enabled = true }\n apis.rest { enabled = true } }",
            "videobridge.websockets.enabled = true\nvideobridge { websockets: { enabled: false } }",
            'videobridge.websockets.server-id = "other"',
        ]:
            self.write(JVB, text)
            self.assertEqual((self.plan(bridge), self.notes), ({}, ""), text)

    def test_bridge_is_named_and_nginx_serves_both_names(self):
        for text in [
            "videobridge { websockets { enabled = true, tls = true } }",
            'videobridge\n{\n a = [\n{ b = "]}" }\n]\n "websockets" = { enabled: on // }\n server-id=default-id } }',
        ]:
            self.write(JVB, text)
            texts = self.plan(bridge)
            self.assertRegex(texts[JVB], '\nvideobridge.websockets.server-id = "shard-1"  # .*\n$')
            self.assertIn("location ~ ^/colibri-ws/default-id/(.*) {", texts[SITE])
            self.assertRegex(texts[SITE], r"\^/colibri-ws/shard-1/.* proxy_pass \S*/shard-1/\$1\S*; }  # ")

    def test_legacy_property_takes_precedence(self):
        self.write(JVB, "videobridge.websockets.enabled = true")
        self.write(LEGACY, "org.jitsi.videobridge.rest.COLIBRI_WS_DISABLE=true")
        self.assertEqual(self.plan(bridge), {})

    def test_own_id_is_kept_if_the_proxy_understands_it(self):
        for name in ["Shard-1-jvb-2", '"10.0.0.11"']:
            self.write(JVB, f"videobridge.websockets {{ enabled = true, server-id = {name} }}")
            self.assertEqual((self.plan(bridge), self.notes), ({}, ""))
        for name in ["jvb1", "shard-10"]:
            self.write(JVB, f"videobridge.websockets {{ enabled = true, server-id = {name} }}")
            self.assert_stops(bridge, "jvb.conf:1: the proxy cannot tell")

    def test_location_for_all_ids_needs_no_copy(self):
        self.write(JVB, "videobridge.websockets.enabled = true")
        self.replace(SITE, "/default-id/", "/")
        self.assertEqual(list(self.plan(bridge)), [JVB])

    def test_bridge_on_another_machine_is_reported(self):
        self.replace(SITE, "default-id", "jvb2")
        self.assertEqual(self.plan(bridge), {})
        self.assertIn("shard-1-jvb2", self.notes)

    def test_unknown_setting_is_not_guessed(self):
        for text, message in [
            ('\ninclude "custom.conf"', "jvb.conf:2: cannot tell"),
            ("videobridge.websockets.enabled = ${?WS}", "jvb.conf:1: cannot tell"),
            ("{ videobridge.websockets.enabled = true }", "enclosed in braces"),
            ("videobridge {\n", "jvb.conf:1: a closing bracket"),
        ]:
            self.write(JVB, text)
            self.assert_stops(bridge, message)

    def test_bridge_is_not_renamed_without_its_location(self):
        self.write(JVB, "videobridge.websockets.enabled = true")
        self.replace(SITE, "default-id", "other")
        self.assert_stops(bridge, "no `location`")
