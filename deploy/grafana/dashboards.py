#!/usr/bin/env python3
"""Writes the Grafana dashboards beside this file: roompin-proxy.json and roompin-controller.json.

    deploy/grafana/dashboards.py          writes them
    deploy/grafana/dashboards.py --check  fails when one of them is not what this would write

A panel is one line here: title, unit, and queries with their legends. The tests run every query against a real Prometheus
that scrapes a real proxy and a real controller.
"""

import itertools
import json
import pathlib
import sys

HERE = pathlib.Path(__file__).parent
DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
# What is chosen above the panels.
PROXY = 'job=~"$job", instance=~"$instance"'
CONTROLLER = 'job=~"$job"'
GROUP = 'job=~"$job", namespace=~"$namespace", shard=~"$shard"'
DOCS = "https://github.com/roompin/roompin/blob/HEAD/docs"
JOIN_STEPS = ["TLS", "Page", "WebSocket", "Login", "Conference", "Media"]


def panel(kind, title, unit, *queries, note=None, stack=False):
    """A panel; a query is (PromQL, legend)."""
    targets = [
        {"datasource": DATASOURCE, "refId": chr(ord("A") + number), "expr": expr, "legendFormat": legend}
        for number, (expr, legend) in enumerate(queries)
    ]
    defaults = {"unit": unit, "min": 0}
    one = {"type": kind, "title": title, "datasource": DATASOURCE, "targets": targets}
    if kind == "stat":
        for target in targets:
            target["instant"] = True
        one["options"] = {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none", "graphMode": "none"}
    else:
        defaults["custom"] = {"fillOpacity": 15 if stack else 0, "showPoints": "never"}
        if stack:
            defaults["custom"]["stacking"] = {"mode": "normal"}
        one["options"] = {"legend": {"displayMode": "list", "placement": "bottom"}, "tooltip": {"mode": "multi", "sort": "desc"}}
    one["fieldConfig"] = {"defaults": defaults, "overrides": []}
    if note:
        one["description"] = note
    return one


def stat(title, unit, query, note=None):
    return panel("stat", title, unit, (query, "__auto"), note=note)


def if_absent(one, text):
    """Makes a stat without a value show `text`, with no colour."""
    defaults = one["fieldConfig"]["defaults"]
    defaults["noValue"] = text
    defaults["mappings"] = [{"type": "special", "options": {"match": "null+nan", "result": {"text": text, "color": "text"}}}]
    return one


def last_week(one):
    """Makes a panel cover seven days in steps of at least an hour, whatever the dashboard's time range."""
    one["timeFrom"] = "7d"
    if one["type"] != "stat":
        one["interval"] = "1h"
    return one


def graph(title, unit, *queries, note=None):
    return panel("timeseries", title, unit, *queries, note=note)


def area(title, unit, *queries, note=None):
    return panel("timeseries", title, unit, *queries, note=note, stack=True)


def thresholds(base, *steps):
    """Grafana thresholds: the base colour, then (lower bound, colour) in ascending order."""
    return {"mode": "absolute", "steps": [{"color": color, "value": value} for value, color in [(None, base), *steps]]}


def rising(warning=None, critical=None):
    """Thresholds for a value that should stay low."""
    return thresholds("green", *[step for step in [(warning, "orange"), (critical, "red")] if step[0] is not None])


def monitored(one, limits, alert, absent="No data"):
    """Adds thresholds and a link to the runbook of `alert`. A stat without a value shows `absent`, with no colour."""
    defaults = one["fieldConfig"]["defaults"]
    defaults["thresholds"] = limits
    one["links"] = [{"title": "Runbook", "url": f"{DOCS}/alerts.md#{alert.lower()}", "targetBlank": True}]
    if one["type"] == "stat":
        one["options"]["colorMode"] = "value"
        defaults["decimals"] = 1 if defaults["unit"] == "percentunit" else 0
        if_absent(one, absent)
    else:
        defaults["custom"]["thresholdsStyle"] = {"mode": "dashed"}
    return one


def join_failures(labels, window, by):
    """The failure ratio, which stays correct although every replica counts the same media attempts."""
    return " / ".join(f"sum by ({by}) (rate(roompin_join_{what}_total{{{labels}}}[{window}]))" for what in ["failures", "attempts"])


def join_steps():
    """One failure ratio per step, in the order in which a client joins."""
    queries = [(join_failures(f'step="{step.lower()}", {PROXY}', "10m", "step"), step) for step in JOIN_STEPS]
    one = panel("stat", "Join failures by step (10 min)", "percentunit", *queries,
                note="Fraction of attempts that failed. Login failures include wrong passwords, so 20% is normal there.")
    one["options"].update(textMode="value_and_name", orientation="vertical", text={"titleSize": 14, "valueSize": 30})
    one["fieldConfig"]["overrides"] = [
        {"matcher": {"id": "byName", "options": step}, "properties": [{"id": "thresholds", "value": rising(0.5, 0.8)}]}
        for step in ["TLS", "Login"]
    ]
    return monitored(one, rising(0.2, 0.5), "RoompinFindings", absent="No attempts")


def rate(metric, labels):
    return f"rate({metric}{{{labels}}}[$__rate_interval])"


def quantiles(metric, labels, by=""):
    """Median and 99% of a histogram, for each value of the label `by`."""
    of = f"le, {by}" if by else "le"
    legend = f" {{{{{by}}}}}" if by else ""
    buckets = f"sum by ({of}) ({rate(metric + '_bucket', labels)})"
    return [(f"histogram_quantile({q}, {buckets})", f"{name}{legend}") for q, name in [(0.5, "p50"), (0.99, "p99")]]


def lay_out(rows):
    """Places panels: four stats or two graphs in a line. Every row but the first is collapsed and contains its panels."""
    panels, ids, top = [], itertools.count(1), 0
    for title, members in rows:
        row = {"type": "row", "title": title, "collapsed": bool(panels), "panels": [], "gridPos": {"h": 1, "w": 24, "x": 0, "y": top}}
        row["id"] = next(ids)
        panels.append(row)
        x, y, bottom = 0, top + 1, top + 1
        for one in members:
            width, height = (min(6 * len(one["targets"]), 24), 3) if one["type"] == "stat" else (12, 8)
            if x + width > 24:
                x, y = 0, bottom
            one["gridPos"] = {"h": height, "w": width, "x": x, "y": y}
            one["id"] = next(ids)
            x, bottom = x + width, max(bottom, y + height)
            (row["panels"] if row["collapsed"] else panels).append(one)
        top = top + 1 if row["collapsed"] else bottom
    return panels


def variable(name, label, query, multi=True):
    return {
        "name": name, "label": label, "type": "query", "datasource": DATASOURCE,
        "query": {"query": query, "refId": name}, "definition": query, "refresh": 2, "sort": 1,
        "multi": multi, "includeAll": multi, "allValue": ".*" if multi else None,
        "current": {"text": "All", "value": "$__all"} if multi else {},
    }


def dashboard(uid, title, variables, rows):
    source = {"name": "datasource", "label": "Prometheus", "type": "datasource", "query": "prometheus", "current": {}}
    return {
        "uid": uid, "title": title, "tags": ["roompin", "jitsi"], "editable": True, "schemaVersion": 39, "version": 1,
        "timezone": "", "refresh": "30s", "time": {"from": "now-3h", "to": "now"}, "graphTooltip": 1,
        "templating": {"list": [source, *variables]}, "annotations": {"list": []}, "links": [], "panels": lay_out(rows),
    }


def proxy():
    p = PROXY
    failed = f'outcome=~"5xx|connect_failed|shard_failed|shard_timeout", {p}'

    def findings(severity):
        # A series exists only after its first finding. The count is 0 only if a replica is scraped.
        query = f'sum(max by (job, kind, shard) (roompin_findings{{severity="{severity}", {p}}})) or 0 * count(roompin_build_info{{{p}}})'
        return stat(f"{severity.capitalize()} findings", "short", query, "Run `roompin-proxy ctl status` for the cause and the fix.")

    def total(metric, window, by=""):
        return f"sum{by and f' by ({by})'} (increase({metric}{{{p}}}[{window}]))"

    def meetings(title, window):
        return stat(title, "locale", f"round({total('roompin_meetings_total', window)})", "Rooms in which a participant has stayed for 10 seconds.")

    def minutes(title, window):
        return stat(title, "locale", f"round({total('roompin_participant_seconds_total', window)} / 60)")

    def join_time(window, by=""):
        return " / ".join(total(f"roompin_join_seconds_{part}", window, by) for part in ["sum", "count"])

    def response_time(title, kind, note):
        return graph(title, "s", *quantiles("roompin_response_seconds", f'kind="{kind}", {p}', "shard"), note=note)

    joining = "From a client's request for a WebSocket until it has entered the conference."

    return dashboard(
        "roompin-proxy", "Roompin: proxies",
        [
            variable("job", "Proxy", "label_values(roompin_build_info, job)"),
            variable("instance", "Replica", 'label_values(roompin_build_info{job=~"$job"}, instance)'),
        ],
        [
            ("Overview", [
                monitored(findings("critical"), rising(critical=1), "RoompinFindings"),
                monitored(findings("warning"), rising(warning=1), "RoompinFindings"),
                monitored(stat("Ready replicas", "short", f"sum(roompin_ready{{{p}}}) or vector(0)",
                               "Replicas that pass their readiness check and that Prometheus can scrape."),
                          thresholds("red", (1, "green")), "RoompinNotReady"),
                monitored(stat("Ready shards", "short", f'min(sum by (job, instance) (roompin_shard_state{{state="ready", {p}}}))',
                               "Shards that accept new rooms, on the replica that has the fewest."),
                          thresholds("red", (1, "green")), "RoompinNoShardReady"),
                stat("Participants", "locale", f"sum(roompin_participants{{{p}}})"),
                if_absent(stat("Mean join time (1 h)", "s", join_time("1h"), joining), "No joins"),
                meetings("Meetings (24 h)", "1d"),
                minutes("Participant-minutes (24 h)", "1d"),
                join_steps(),
                monitored(stat("Shards down", "short",
                               f'sum(max by (job, shard) (roompin_shard_state{{state="down", {p}}} * ignoring (state) roompin_shard_present{{{p}}}))',
                               "Shards that at least one replica reports as down."),
                          rising(critical=1), "RoompinShardDown"),
                monitored(stat("Shard error rate (10 min)", "percentunit",
                               f"sum(rate(roompin_requests_total{{{failed}}}[10m])) / sum(rate(roompin_requests_total{{{p}}}[10m]))",
                               "Requests to shards that received a 5xx status or no valid response."),
                          rising(0.01, 0.05), "RoompinShardDown", absent="No requests"),
                monitored(stat("Highest budget usage", "percentunit", f"max(roompin_budget_used_ratio{{{p}}})",
                               "Usage of the scarcest resource, such as memory or ports. From 60%, the heaviest sources are limited."),
                          rising(0.5, 0.6), "RoompinBudgetFilling"),
                monitored(stat("Certificate expires in", "suffix: days",
                               f"(min(roompin_tls_certificate_expiry_timestamp_seconds{{{p}}}) - time()) / 86400",
                               "The certificate that expires first. There is no data if the proxies do not terminate TLS."),
                          thresholds("red", (1, "orange"), (14, "green")), "RoompinCertificateExpiring"),
                area("Participants by shard", "short", (f"sum by (shard) (roompin_participants{{{p}}})", "{{shard}}")),
                graph("Join time by shard", "s", (join_time("10m", "shard"), "{{shard}}"), note=f"{joining} The mean of ten minutes."),
                area("Room moves by cause", "short", (total("roompin_pins_moved_total", "5m", "cause"), "{{cause}}"),
                     note="Moves in the last five minutes. `roompin-proxy ctl explain ROOM` shows a room's shard and its moves."),
                area("Traffic by shard", "Bps", (f"sum by (shard) ({rate('roompin_shard_bytes_total', p)})", "{{shard}}"),
                     note="Pages, files and signalling in both directions. Media is not included."),
                graph("Slowest responses (p99)", "s",
                      (f'histogram_quantile(0.99, sum by (le, kind) (rate(roompin_response_seconds_bucket{{kind!="bosh", {p}}}[10m])))', "{{kind}}"),
                      note="Pages and WebSocket handshakes in the last ten minutes. The row for latency shows each shard, and BOSH."),
                graph("Findings by kind", "short",
                      (f"max by (severity, kind, shard) (roompin_findings{{{p}}})", "{{kind}} {{shard}} ({{severity}})"),
                      note="The kind `incident` means that a shard failed in the last hour."),
            ]),
            ("Last week", [last_week(one) for one in [
                meetings("Meetings", "7d"),
                minutes("Participant-minutes", "7d"),
                stat("Traffic", "decbytes", total("roompin_shard_bytes_total", "7d"), "Media is not included."),
                stat("Room moves", "locale", f"round({total('roompin_pins_moved_total', '7d')})"),
                area("Meetings started per hour", "short", (f"3600 * sum(rate(roompin_meetings_total{{{p}}}[$__interval]))", "meetings")),
                area("Mean participants by shard", "short",
                     (f"sum by (shard) (rate(roompin_participant_seconds_total{{{p}}}[$__interval]))", "{{shard}}")),
            ]]),
            ("Joins and telephone calls", [
                graph("Join attempts", "cps",
                      (f'sum by (step) (rate(roompin_join_attempts_total{{step!="media", {p}}}[$__rate_interval]))', "{{step}}"),
                      (f'sum(max by (job, shard) (rate(roompin_join_attempts_total{{step="media", {p}}}[$__rate_interval])))', "media")),
                graph("Join failures by shard and step", "percentunit", (join_failures(p, "$__rate_interval", "shard, step"), "{{step}} {{shard}}")),
                graph("Join time percentiles", "s", *quantiles("roompin_join_seconds", p), note=joining),
                graph("Rejoin requests to clients (5 min)", "short", (total("roompin_rejoin_requests_total", "5m"), "requests")),
                graph("Refused telephone calls (5 min)", "short", (f"sum(increase(roompin_calls_refused_total{{{p}}}[5m]))", "calls")),
                graph("Shard module connected", "bool_yes_no", (f"min by (shard) (roompin_module_connected{{{p}}})", "{{shard}}"),
                      note="Whether every replica is connected to the shard's module. Needs `shard_module`."),
            ]),
            ("Rooms and shards", [
                area("Rooms by shard", "short", (f"max by (shard) (roompin_pins{{{p}}})", "{{shard}}"),
                     note="Pinned rooms, including empty rooms whose pin has not expired."),
                monitored(graph("Pin table usage", "percentunit", (f"roompin_table_entries{{{p}}} / roompin_table_limit{{{p}}}", "{{instance}}"),
                                note="At 100%, requests for new rooms receive status 503."),
                          rising(0.8, 1), "RoompinTableNearBound"),
                graph("Shards by state", "short", (f"max by (state) (sum by (instance, state) (roompin_shard_state{{{p}}}))", "{{state}}")),
                graph("New rooms", "cps", (f"sum by (shard) ({rate('roompin_pins_made_total', p)})", "{{shard}}")),
                graph("Room moves by source shard", "cps",
                      (f"sum by (from) ({rate('roompin_pins_moved_away_total', p)})", "{{from}}"),
                      note="The participants of a moved room have to rejoin. HAProxy calls this a redispatch."),
                graph("Shard weights", "short", (f"max by (shard) (roompin_shard_weight{{{p}}})", "{{shard}}"),
                      note="Effective weight, including the agent's adjustment."),
            ]),
            ("Requests and WebSockets", [
                area("Requests by outcome", "reqps", (f"sum by (outcome) ({rate('roompin_requests_total', p)})", "{{outcome}}")),
                area("Requests by shard", "reqps", (f"sum by (shard) ({rate('roompin_requests_total', p)})", "{{shard}}")),
                graph("Rejected requests by reason", "reqps", (f"sum by (reason) ({rate('roompin_front_refusals_total', p)})", "{{reason}}")),
                graph("Budget usage", "percentunit", (f"max by (budget) (roompin_budget_used_ratio{{{p}}})", "{{budget}}")),
                area("Tunnels (open WebSockets) by shard", "short", (f"sum by (shard) (roompin_tunnels_open{{{p}}})", "{{shard}}"),
                     note="A participant has two tunnels if the bridge uses a WebSocket, and none with BOSH."),
                graph("WebSocket upgrades by outcome", "cps", (f"sum by (outcome) ({rate('roompin_tunnels_total', p)})", "{{outcome}}")),
                graph("Closed WebSockets by reason", "cps", (f"sum by (reason) ({rate('roompin_tunnels_closed_total', p)})", "{{reason}}")),
                graph("WebSocket throughput", "Bps", (f"sum by (direction) ({rate('roompin_tunnel_bytes_total', p)})", "{{direction}}")),
            ]),
            ("Latency and health checks", [
                response_time("Page response time", "page", "Pages, files and all other requests except BOSH."),
                response_time("WebSocket handshake time", "websocket", "Until the shard has responded to the upgrade."),
                response_time("BOSH response time", "bosh", "Prosody holds an idle client's request for up to 60 seconds."),
                graph("Routing latency", "s", *quantiles("roompin_decision_seconds", p)),
                graph("Shard connect time", "s", *quantiles("roompin_connect_seconds", p, "shard")),
                graph("Health check duration", "s", *quantiles("roompin_probe_duration_seconds", p, "probe")),
                graph("Failed health checks", "cps",
                      (f"sum by (shard, probe) (rate(roompin_probe_results_total{{result=\"failed\", {p}}}[$__rate_interval]))", "{{shard}} {{probe}}")),
            ]),
            ("Replicas", [
                graph("Cluster members by replica", "short", (f"roompin_members{{{p}}}", "{{instance}}: {{state}}")),
                graph("Claims by outcome", "cps", (f"sum by (outcome) ({rate('roompin_claim_seconds_count', p)})", "{{outcome}}"),
                      note="`fallback` means that no other replica responded in time, so this replica placed the room."),
                graph("Claim latency", "s", *quantiles("roompin_claim_seconds", p)),
                graph("Mesh lag", "s", (f"max by (instance, member) (roompin_mesh_lag_seconds{{{p}}})", "{{instance}} to {{member}}"),
                      note="Time that the oldest urgent message has waited to be sent."),
                graph("Pin conflicts", "short",
                      (f"sum(increase(roompin_conflicts_total{{{p}}}[$__rate_interval]))", "detected"),
                      (f"sum(increase(roompin_conflicts_settled_total{{{p}}}[$__rate_interval]))", "resolved"),
                      (f"sum(increase(roompin_heal_tunnels_closed_total{{{p}}}[$__rate_interval]))", "WebSockets closed")),
                graph("Unconfirmed claims", "cps", (f"sum by (instance) ({rate('roompin_claims_unconfirmed_total', p)})", "{{instance}}")),
                graph("Mesh traffic", "Bps", (f"sum by (lane, direction) ({rate('roompin_mesh_bytes_total', p)})", "{{lane}} {{direction}}")),
                graph("Mesh send queue", "bytes", (f"sum by (instance, lane) (roompin_mesh_waiting_bytes{{{p}}})", "{{instance}} {{lane}}")),
                graph("Mesh drops and repairs", "cps",
                      (f"sum by (lane) ({rate('roompin_mesh_dropped_total', p)})", "dropped, {{lane}}"),
                      (f"sum({rate('roompin_repair_differences_total', p)})", "repaired buckets")),
                graph("Mesh links", "short", (f"roompin_mesh_links{{{p}}}", "{{instance}}")),
            ]),
            ("Media router", [
                graph("Flows by state", "short", (f"sum by (state) (roompin_media_flows{{{p}}})", "{{state}}")),
                area("Open flows by bridge", "short", (f'sum by (bridge) (roompin_media_flows{{state="open", {p}}})', "{{bridge}}")),
                graph("Media throughput", "Bps", (f"sum by (direction) ({rate('roompin_media_bytes_total', p)})", "{{direction}}")),
                graph("Packets dropped", "pps", (f"sum by (reason) ({rate('roompin_media_drops_total', p)})", "{{reason}}")),
            ]),
            ("Process", [
                graph("Memory", "bytes", (f"process_resident_memory_bytes{{{p}}}", "{{instance}}")),
                graph("CPU usage", "percentunit", (rate("process_cpu_seconds_total", p), "{{instance}}"), note="100% is one core."),
                graph("Connections", "short", (f"roompin_connections_open{{{p}}}", "{{instance}}")),
                graph("File descriptor usage", "percentunit", (f"process_open_fds{{{p}}} / process_max_fds{{{p}}}", "{{instance}}")),
                graph("Queued tasks", "short", (f"roompin_runtime_queued_tasks{{{p}}}", "{{instance}} {{runtime}}")),
                graph("Time since the last discovery response", "s",
                      (f'time() - roompin_discovery_answered_timestamp_seconds{{source!="static", {p}}}', "{{instance}} {{source}}")),
                graph("Snapshot age", "s", (f"time() - (roompin_snapshot_last_success_timestamp_seconds{{{p}}} > 0)", "{{instance}}")),
                graph("Last reload succeeded", "short", (f"roompin_config_last_reload_successful{{{p}}}", "{{instance}}")),
            ]),
        ],
    )


def controller():
    c, g = CONTROLLER, GROUP
    jitsi = f'{c}, namespace=~"$namespace"'
    jvb, recorder = f'kind="jvb", {g}', f'kind=~"jibri|sip-jibri", {g}'
    pods = 'namespace=~"$namespace", apps_jit_si_shard=~"$shard"'
    scraped = "Reported by Jitsi's own pods. Needs `metrics: true` in the Jitsi resource."

    def group(metric, of, legend):
        return (f"sum by (namespace, shard, kind) (roompin_controller_group_{metric}{{{of}}})", f"{{{{namespace}}}}/{{{{shard}}}} {{{{kind}}}} {legend}")

    return dashboard(
        "roompin-controller", "Roompin: controller",
        [
            variable("job", "Controller", "label_values(roompin_controller_build_info, job)"),
            variable("namespace", "Namespace", 'label_values(roompin_controller_group_desired{job=~"$job"}, namespace)'),
            variable("shard", "Shard", 'label_values(roompin_controller_group_desired{job=~"$job", namespace=~"$namespace"}, shard)'),
        ],
        [
            ("Overview", [
                monitored(stat("Leaders", "short", f"sum by (job) (roompin_controller_leader{{{c}}}) or on () vector(0)",
                               "Each installation needs exactly one leader."),
                          thresholds("red", (1, "green"), (2, "red")), "RoompinControllerWithoutLeader"),
                monitored(stat("Ready shards", "short", f'sum(roompin_controller_shards{{phase="Ready", {c}}})',
                               "Shards in the phase Ready, in all namespaces."),
                          thresholds("red", (1, "green")), "RoompinShardDegraded"),
                monitored(stat("Degraded or invalid shards", "short", f'sum(roompin_controller_shards{{phase=~"Degraded|Invalid", {c}}})'),
                          rising(warning=1), "RoompinShardDegraded"),
                monitored(stat("Stalled resources", "short",
                               f"sum(roompin_controller_stalled{{{jitsi}}}) or 0 * count(roompin_controller_leader{{{c}}} == 1)",
                               "Resources whose spec is invalid or whose rollout is stuck."),
                          rising(warning=1), "RoompinSpecNotInEffect"),
                monitored(stat("Ready bridges", "short", f"sum(roompin_controller_group_ready{{{jvb}}})"),
                          thresholds("red", (1, "green")), "RoompinShardDegraded"),
                monitored(stat("Bridge stress on the busiest shard", "percentunit", f"max(roompin_controller_group_stress{{{jvb}}})"),
                          rising(0.6, 0.8), "RoompinBridgesAtMost"),
                monitored(stat("Idle recorders", "short", f"sum(roompin_controller_group_idle{{{recorder}}})"),
                          thresholds("orange", (1, "green")), "RoompinRecorderSparesShort"),
                monitored(stat("Reconciliation error rate (10 min)", "percentunit",
                               f'sum(rate(roompin_controller_reconciles_total{{result="error", {c}}}[10m]))'
                               f" / sum(rate(roompin_controller_reconciles_total{{{c}}}[10m]))"),
                          rising(0.2, 0.5), "RoompinControllerErrors"),
                *[area(title, "short", (f"sum by (namespace, shard) (roompin_controller_shard_{what}{{{g}}})", "{{namespace}}/{{shard}}"))
                  for title, what in [("Participants", "people"), ("Conferences", "conferences")]],
                monitored(graph("Highest bridge packet loss", "percentunit",
                                *[(f"max by (namespace, apps_jit_si_shard) (jitsi_jvb_{way}_loss_fraction{{{pods}}})", f"{{{{namespace}}}}/{{{{apps_jit_si_shard}}}} {way}")
                                  for way in ["incoming", "outgoing"]], note=scraped),
                          rising(0.02, 0.05), "RoompinBridgesAtMost"),
                graph("Warning events", "short", (f"sum by (reason) (increase(roompin_controller_warnings_total{{{c}}}[$__rate_interval]))", "{{reason}}"),
                      note="`kubectl get events` shows the message of each warning."),
            ]),
            ("Shards", [
                area("Telephone calls", "short", (f"sum by (namespace, shard) (roompin_controller_shard_calls{{{g}}})", "{{namespace}}/{{shard}}")),
                area("Prosody sessions", "short",
                     (f"sum by (namespace, apps_jit_si_shard, app_kubernetes_io_component) (prosody_mod_c2s__connections{{{pods}}})",
                      "{{namespace}}/{{apps_jit_si_shard}} {{app_kubernetes_io_component}}"), note=scraped + " BOSH sessions are not included."),
                graph("Desired shards by reason", "short",
                      (f"sum by (namespace, jitsi, reason) (roompin_controller_jitsi_desired_shards{{{jitsi}}})", "{{namespace}}/{{jitsi}}: {{reason}}"),
                      note="The reason is `spec` without autoscaling, and otherwise `load`, `minimum`, `maximum` or `schedule`."),
                graph("Shard load", "percentunit", (f"max by (namespace, jitsi) (roompin_controller_jitsi_stress{{{jitsi}}})", "{{namespace}}/{{jitsi}}"),
                      note="Needs autoscaling. 100% is the target load."),
                area("Shards by phase", "short", (f"sum by (phase) (roompin_controller_shards{{{c}}})", "{{phase}}")),
                graph("Conditions of each Jitsi", "bool_yes_no",
                      (f"max by (namespace, jitsi, condition) (roompin_controller_jitsi_condition{{{jitsi}}})", "{{namespace}}/{{jitsi}}: {{condition}}"),
                      note="`kubectl describe jitsi` explains each condition. `ShardsShareNode` means that one node's failure would end several shards."),
                graph("Draining shards", "short", (f"sum(roompin_controller_drains{{{c}}})", "shards")),
                graph("Longest drain", "s",
                      (f"time() - (roompin_controller_oldest_drain_start_timestamp_seconds{{{c}}} > 0)", "duration"),
                      (f"(roompin_controller_next_drain_deadline_timestamp_seconds{{{c}}} > 0) - time()", "until the first deadline")),
            ]),
            ("Bridges", [
                graph("Bridges", "short", group("desired", jvb, "desired"), group("ready", jvb, "ready")),
                graph("Starting and draining bridges", "short", group("starting", jvb, "starting"), group("draining", jvb, "draining")),
                graph("Bridge stress", "percentunit", group("stress", jvb, ""), note="Mean stress level of the ready bridges. Absent if none reports one."),
                graph("Bridge scaling limits", "short", group("max", jvb, "maximum"), group("instances", jvb, "current"), group("min", jvb, "minimum")),
                graph("Bridge bit rate", "bps",
                      *[(f"sum by (namespace, apps_jit_si_shard) (jitsi_jvb_{way}_bitrate{{{pods}}})", f"{{{{namespace}}}}/{{{{apps_jit_si_shard}}}} {way}")
                        for way in ["incoming", "outgoing"]], note=scraped),
            ]),
            ("Recorders", [
                area("Recorders", "short", group("busy", recorder, "busy"), group("idle", recorder, "idle"), group("starting", recorder, "starting")),
                graph("Desired recorders", "short", group("desired", recorder, ""), group("max", recorder, "maximum")),
                graph("Recorder webhooks", "cps", (f"sum by (result) ({rate('roompin_controller_webhooks_total', c)})", "{{result}}"),
                      note="By action taken or reason for rejection."),
            ]),
            ("Reconciliation", [
                graph("Reconciliations", "ops", (f"sum by (kind, result) ({rate('roompin_controller_reconciles_total', c)})", "{{kind}} {{result}}")),
                graph("Reconciliation duration", "s", *quantiles("roompin_controller_reconcile_seconds", c, "kind")),
                graph("Reconciliation errors", "cps", (f"sum by (kind, reason) ({rate('roompin_controller_errors_total', c)})", "{{kind}} {{reason}}"),
                      note="An occasional `conflict` is harmless. `forbidden` indicates a quota or an outdated Role, and `invalid` an admission policy or a bug."),
            ]),
            ("REST API", [
                graph("Requests", "reqps", (f"sum by (route, code) ({rate('roompin_controller_rest_requests_total', c)})", "{{code}} {{route}}")),
                graph("Request duration", "s", *quantiles("roompin_controller_rest_request_seconds", c)),
                graph("Requests in flight", "short", (f"sum by (instance) (roompin_controller_rest_requests_in_flight{{{c}}})", "{{instance}}")),
                graph("Sidecar requests", "cps", (f"sum by (route, result) ({rate('roompin_controller_sidecar_calls_total', c)})", "{{route}} {{result}}")),
                graph("Rejected tokens", "cps", (f"sum by (reason) ({rate('roompin_controller_rest_tokens_refused_total', c)})", "{{reason}}")),
                graph("Public key fetches", "cps", (f"sum by (result) ({rate('roompin_controller_rest_key_fetches_total', c)})", "{{result}}")),
            ]),
        ],
    )


def main():
    wrong = []
    for one in [proxy(), controller()]:
        path = HERE / f"{one['uid']}.json"
        text = json.dumps(one, indent=1, ensure_ascii=False) + "\n"
        if "--check" in sys.argv:
            if not path.exists() or path.read_text() != text:
                wrong.append(path.name)
        else:
            path.write_text(text)
    if wrong:
        sys.exit(f"{', '.join(wrong)}: run deploy/grafana/dashboards.py and commit what it writes")


if __name__ == "__main__":
    main()
