#!/usr/bin/env python3
"""Writes the Grafana dashboards beside this file: roompin-proxy.json and roompin-controller.json.

    deploy/grafana/dashboards.py          writes them
    deploy/grafana/dashboards.py --check  fails when one of them is not what this would write

A panel is one line here: title, unit, and queries with their legends. The tests run every query against a real Prometheus
that scrapes a real proxy and a real controller.
"""

import json
import pathlib
import sys

HERE = pathlib.Path(__file__).parent
DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
# What is chosen above the panels.
PROXY = 'job=~"$job", instance=~"$instance"'
CONTROLLER = 'job=~"$job"'
GROUP = 'job=~"$job", namespace=~"$namespace", shard=~"$shard"'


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
    return panel("stat", title, unit, (query, ""), note=note)


def graph(title, unit, *queries, note=None):
    return panel("timeseries", title, unit, *queries, note=note)


def area(title, unit, *queries, note=None):
    return panel("timeseries", title, unit, *queries, note=note, stack=True)


def rate(metric, labels):
    return f"rate({metric}{{{labels}}}[$__rate_interval])"


def quantiles(metric, labels, by=""):
    """Median and 99% of a histogram, for each value of the label `by`."""
    of = f"le, {by}" if by else "le"
    legend = f" {{{{{by}}}}}" if by else ""
    buckets = f"sum by ({of}) ({rate(metric + '_bucket', labels)})"
    return [(f"histogram_quantile({q}, {buckets})", f"{name}{legend}") for q, name in [(0.5, "50%"), (0.99, "99%")]]


def lay_out(rows):
    """Places panels: six stats or two graphs in a line."""
    panels, y = [], 0
    for title, members in rows:
        panels.append({"type": "row", "title": title, "collapsed": False, "panels": [], "gridPos": {"h": 1, "w": 24, "x": 0, "y": y}})
        x, y = 0, y + 1
        for one in members:
            width, height = (4, 4) if one["type"] == "stat" else (12, 8)
            if x + width > 24:
                x, y = 0, y + height
            one["gridPos"] = {"h": height, "w": width, "x": x, "y": y}
            x += width
            panels.append(one)
        y += height
    for number, one in enumerate(panels, 1):
        one["id"] = number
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
    return dashboard(
        "roompin-proxy", "Roompin: proxies",
        [
            variable("job", "Proxy", "label_values(roompin_build_info, job)"),
            variable("instance", "Replica", 'label_values(roompin_build_info{job=~"$job"}, instance)'),
        ],
        [
            ("At a glance", [
                stat("Rooms", "short", f"max(roompin_table_entries{{{p}}})", "Pins, which all replicas share."),
                stat("Tunnels", "short", f"sum(roompin_tunnels_open{{{p}}})"),
                stat("Requests", "reqps", f"sum({rate('roompin_requests_total', p)})"),
                stat("Shards for new rooms", "short", f'max(sum by (instance) (roompin_shard_state{{state="ready", {p}}}))'),
                stat("Replicas ready", "short", f"sum(roompin_ready{{{p}}})"),
                stat("Table used", "percentunit", f"max(roompin_table_entries{{{p}}} / roompin_table_limit{{{p}}})",
                     "At 100% new rooms get 503."),
            ]),
            ("Rooms and shards", [
                area("Rooms by shard", "short", (f"max by (shard) (roompin_pins{{{p}}})", "{{shard}}")),
                area("Tunnels by shard", "short", (f"sum by (shard) (roompin_tunnels_open{{{p}}})", "{{shard}}")),
                graph("Shards by state", "short", (f"max by (state) (sum by (instance, state) (roompin_shard_state{{{p}}}))", "{{state}}")),
                graph("New rooms", "cps", (f"sum by (shard) ({rate('roompin_pins_made_total', p)})", "{{shard}}")),
                graph("Rooms that left a shard", "cps",
                      (f"sum by (from) ({rate('roompin_pins_moved_away_total', p)})", "{{from}}"),
                      note="Each one reloaded a room's people. HAProxy calls it a redispatch."),
                graph("Share of new rooms", "short", (f"max by (shard) (roompin_shard_weight{{{p}}})", "{{shard}}"),
                      note="Effective weight, including the agent's adjustment."),
            ]),
            ("Requests and tunnels", [
                area("Requests by outcome", "reqps", (f"sum by (outcome) ({rate('roompin_requests_total', p)})", "{{outcome}}")),
                area("Requests by shard", "reqps", (f"sum by (shard) ({rate('roompin_requests_total', p)})", "{{shard}}")),
                graph("Refused at the door", "reqps", (f"sum by (reason) ({rate('roompin_front_refusals_total', p)})", "{{reason}}")),
                graph("Budgets in use", "percentunit", (f"max by (budget) (roompin_budget_used_ratio{{{p}}})", "{{budget}}")),
                graph("Attempts to open a tunnel", "cps", (f"sum by (outcome) ({rate('roompin_tunnels_total', p)})", "{{outcome}}")),
                graph("Why tunnels ended", "cps", (f"sum by (reason) ({rate('roompin_tunnels_closed_total', p)})", "{{reason}}")),
                graph("Through tunnels", "Bps", (f"sum by (direction) ({rate('roompin_tunnel_bytes_total', p)})", "{{direction}}")),
            ]),
            ("Latencies", [
                graph("Decision about a room", "s", *quantiles("roompin_decision_seconds", p)),
                graph("Connect to a shard", "s", *quantiles("roompin_connect_seconds", p, "shard")),
                graph("Probes", "s", *quantiles("roompin_probe_duration_seconds", p, "probe")),
                graph("Failed probes", "cps",
                      (f"sum by (shard, probe) (rate(roompin_probe_results_total{{result=\"failed\", {p}}}[$__rate_interval]))", "{{shard}} {{probe}}")),
            ]),
            ("Replicas", [
                graph("Replicas, as each sees them", "short", (f"roompin_members{{{p}}}", "{{instance}}: {{state}}")),
                graph("Claims by who decided", "cps", (f"sum by (outcome) ({rate('roompin_claim_seconds_count', p)})", "{{outcome}}"),
                      note="fallback: nobody was heard in time, so this replica decided alone."),
                graph("Time of a claim", "s", *quantiles("roompin_claim_seconds", p)),
                graph("Mesh lag", "s", (f"max by (instance, member) (roompin_mesh_lag_seconds{{{p}}})", "{{instance}} to {{member}}"),
                      note="Time that the oldest urgent message has waited to be sent."),
                graph("Rooms on two shards, and healed", "short",
                      (f"sum(increase(roompin_conflicts_total{{{p}}}[$__rate_interval]))", "found"),
                      (f"sum(increase(roompin_conflicts_settled_total{{{p}}}[$__rate_interval]))", "settled"),
                      (f"sum(increase(roompin_heal_tunnels_closed_total{{{p}}}[$__rate_interval]))", "tunnels closed")),
                graph("Decided without a second", "cps", (f"sum by (instance) ({rate('roompin_claims_unconfirmed_total', p)})", "{{instance}}")),
                graph("Mesh traffic", "Bps", (f"sum by (lane, direction) ({rate('roompin_mesh_bytes_total', p)})", "{{lane}} {{direction}}")),
                graph("Waits to be sent", "bytes", (f"sum by (instance, lane) (roompin_mesh_waiting_bytes{{{p}}})", "{{instance}} {{lane}}")),
                graph("Dropped and repaired", "cps",
                      (f"sum by (lane) ({rate('roompin_mesh_dropped_total', p)})", "dropped, {{lane}}"),
                      (f"sum({rate('roompin_repair_differences_total', p)})", "groups that differed")),
                graph("Links", "short", (f"roompin_mesh_links{{{p}}}", "{{instance}}")),
            ]),
            ("Media", [
                graph("Flows by state", "short", (f"sum by (state) (roompin_media_flows{{{p}}})", "{{state}}")),
                area("Open flows by bridge", "short", (f'sum by (bridge) (roompin_media_flows{{state="open", {p}}})', "{{bridge}}")),
                graph("Media passed on", "Bps", (f"sum by (direction) ({rate('roompin_media_bytes_total', p)})", "{{direction}}")),
                graph("Packets dropped", "pps", (f"sum by (reason) ({rate('roompin_media_drops_total', p)})", "{{reason}}")),
            ]),
            ("The process", [
                graph("Memory", "bytes", (f"process_resident_memory_bytes{{{p}}}", "{{instance}}")),
                graph("Processor", "percentunit", (rate("process_cpu_seconds_total", p), "{{instance}}"), note="100% is one core."),
                graph("Connections", "short", (f"roompin_connections_open{{{p}}}", "{{instance}}")),
                graph("Descriptors used", "percentunit", (f"process_open_fds{{{p}}} / process_max_fds{{{p}}}", "{{instance}}")),
                graph("Tasks that wait for a thread", "short", (f"roompin_runtime_queued_tasks{{{p}}}", "{{instance}} {{runtime}}")),
                graph("Age of what discovery knows", "s",
                      (f'time() - roompin_discovery_answered_timestamp_seconds{{source!="static", {p}}}', "{{instance}} {{source}}")),
                graph("Age of the snapshot", "s", (f"time() - (roompin_snapshot_last_success_timestamp_seconds{{{p}}} > 0)", "{{instance}}")),
                graph("Configuration on disk is in force", "short", (f"roompin_config_last_reload_successful{{{p}}}", "{{instance}}")),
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
        return (f"sum by (namespace, shard, kind) (roompin_controller_group_{metric}{{{of}}})", f"{{{{shard}}}} {{{{kind}}}} {legend}")

    return dashboard(
        "roompin-controller", "Roompin: controller",
        [
            variable("job", "Controller", "label_values(roompin_controller_build_info, job)"),
            variable("namespace", "Namespace", 'label_values(roompin_controller_group_desired{job=~"$job"}, namespace)'),
            variable("shard", "Shard", 'label_values(roompin_controller_group_desired{job=~"$job", namespace=~"$namespace"}, shard)'),
        ],
        [
            ("At a glance", [
                stat("Leaders", "short", f"sum(roompin_controller_leader{{{c}}})", "It should be one."),
                stat("Shards ready", "short", f'sum(roompin_controller_shards{{phase="Ready", {c}}})'),
                stat("Shards that drain", "short", f"sum(roompin_controller_drains{{{c}}})"),
                stat("Bridges", "short", f"sum(roompin_controller_group_ready{{{jvb}}})"),
                stat("Recorders free", "short", f"sum(roompin_controller_group_idle{{{recorder}}})"),
                stat("Recordings", "short", f"sum(roompin_controller_group_busy{{{recorder}}})"),
            ]),
            ("Shards", [
                *[area(title, "short", (f"sum by (namespace, shard) (roompin_controller_shard_{what}{{{g}}})", "{{shard}}"))
                  for title, what in [("People", "people"), ("Conferences", "conferences"), ("Telephone calls", "calls")]],
                area("Prosody sessions", "short",
                     (f"sum by (namespace, apps_jit_si_shard, app_kubernetes_io_component) (prosody_mod_c2s__connections{{{pods}}})",
                      "{{apps_jit_si_shard}} {{app_kubernetes_io_component}}"), note=scraped + " BOSH sessions are not included."),
                graph("Shards wanted, and why", "short",
                      (f"sum by (namespace, jitsi, reason) (roompin_controller_jitsi_desired_shards{{{jitsi}}})", "{{jitsi}}: {{reason}}"),
                      note="spec: written or scaled by somebody. With autoscaling: load, minimum, maximum or schedule."),
                graph("Stress of shards", "percentunit", (f"max by (namespace, jitsi) (roompin_controller_jitsi_stress{{{jitsi}}})", "{{jitsi}}"),
                      note="With autoscaling only. 100% is what a shard should carry."),
                area("Shards by phase", "short", (f"sum by (phase) (roompin_controller_shards{{{c}}})", "{{phase}}")),
                graph("Drains under way", "short", (f"sum(roompin_controller_drains{{{c}}})", "shards")),
                graph("Longest drain", "s",
                      (f"time() - (roompin_controller_oldest_drain_start_timestamp_seconds{{{c}}} > 0)", "has lasted"),
                      (f"(roompin_controller_next_drain_deadline_timestamp_seconds{{{c}}} > 0) - time()", "until the first deadline")),
                graph("Warnings", "short", (f"sum by (reason) (increase(roompin_controller_warnings_total{{{c}}}[$__rate_interval]))", "{{reason}}"),
                      note="Each is an event of the resource too, with the words."),
            ]),
            ("Bridges", [
                graph("Bridges", "short", group("desired", jvb, "asked for"), group("ready", jvb, "take work")),
                graph("Bridges on their way", "short", group("starting", jvb, "start"), group("draining", jvb, "drain")),
                graph("Stress", "percentunit", group("stress", jvb, ""), note="Mean of those that take work; absent without reports."),
                graph("Room to grow", "short", group("max", jvb, "at most"), group("instances", jvb, "there are"), group("min", jvb, "at least")),
                graph("Bit rate of bridges", "bps",
                      *[(f"sum by (namespace, apps_jit_si_shard) (jitsi_jvb_{way}_bitrate{{{pods}}})", f"{{{{apps_jit_si_shard}}}} {way}")
                        for way in ["incoming", "outgoing"]], note=scraped),
                graph("Highest packet loss of a bridge", "percentunit",
                      *[(f"max by (namespace, apps_jit_si_shard) (jitsi_jvb_{way}_loss_fraction{{{pods}}})", f"{{{{apps_jit_si_shard}}}} {way}")
                        for way in ["incoming", "outgoing"]], note=scraped),
            ]),
            ("Recorders", [
                area("Recorders", "short", group("busy", recorder, "record"), group("idle", recorder, "free"), group("starting", recorder, "start")),
                graph("Asked for", "short", group("desired", recorder, ""), group("max", recorder, "at most")),
                graph("Reports of recorders", "cps", (f"sum by (result) ({rate('roompin_controller_webhooks_total', c)})", "{{result}}"),
                      note="By what was done about them, or why they were refused."),
            ]),
            ("Decisions", [
                graph("Looks", "ops", (f"sum by (kind, result) ({rate('roompin_controller_reconciles_total', c)})", "{{kind}} {{result}}")),
                graph("Time of a look", "s", *quantiles("roompin_controller_reconcile_seconds", c, "kind")),
                graph("Errors of the API", "cps", (f"sum by (kind, reason) ({rate('roompin_controller_errors_total', c)})", "{{kind}} {{reason}}"),
                      note="conflict is harmless. forbidden: the Role. invalid: a mistake of ours."),
            ]),
            ("REST API", [
                graph("Requests", "reqps", (f"sum by (route, code) ({rate('roompin_controller_rest_requests_total', c)})", "{{code}} {{route}}")),
                graph("Time of a request", "s", *quantiles("roompin_controller_rest_request_seconds", c)),
                graph("Requests under way", "short", (f"sum by (instance) (roompin_controller_rest_requests_in_flight{{{c}}})", "{{instance}}")),
                graph("Calls of sidecars", "cps", (f"sum by (route, result) ({rate('roompin_controller_sidecar_calls_total', c)})", "{{route}} {{result}}")),
                graph("Refused tokens", "cps", (f"sum by (reason) ({rate('roompin_controller_rest_tokens_refused_total', c)})", "{{reason}}")),
                graph("Keys fetched", "cps", (f"sum by (result) ({rate('roompin_controller_rest_key_fetches_total', c)})", "{{result}}")),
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
