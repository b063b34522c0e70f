# Every field of the proxy's configuration, in the order of presentation. docs/reference/fields.md and the JSON Schema are
# generated from this file, and a test compares its paths with the reader in src/read.
#
# shape    What the reader accepts. It is omitted for a scalar. `list`: a scalar or a list of scalars. `map`: keys that
#          the user defines. `section`: the fields below this path. `switch`: a section, or a scalar such as `off`.
#          `sections`: a list of sections, whose fields have `[]` in their paths.
# rare     Lists the field apart, because hardly any site should set it.
# choices  Keywords that editors offer. The reader ignores their case, and accepts synonyms for some of them.
# default, values, haproxy, about
#          Markdown, with links relative to docs/reference/. Editors show `about` as a tooltip.

- path: listen
  shape: list
  default: "`[::]:8080`"
  values: addresses to listen on
  haproxy: "`bind`"
  about: Addresses to which browsers or the load balancer connect.
- path: threads
  default: "`0`"
  values: number
  haproxy: "`nbthread`"
  about: Number of worker threads. 0 means one for each CPU core.

- path: shards
  shape: section
  default: required for routing rooms
  values: section
  haproxy: "`server`, `server-template`"
  about: >-
    [Where the proxy finds its shards](configuration/shards.md). A process that only routes media or relays TLS
    connections can omit this section.
- path: shards.static
  shape: sections
  values: list
  haproxy: "`server`"
  about: Shards with fixed addresses.
- path: shards.static[].name
  default: required
  values: shard name
  haproxy: server name
  about: Name of the shard, to which pins refer.
- path: shards.static[].address
  default: required without `addresses`
  values: host and port
  haproxy: "`server`"
  about: The shard's web server. A host name is looked up in `/etc/hosts` and then in DNS, and is refreshed regularly.
- path: shards.static[].addresses
  shape: list
  values: hosts with ports
  about: Several interchangeable web servers of this shard.
- path: shards.static[].weight
  default: "`100`"
  values: 0 to 256
  haproxy: "`weight` (default 1)"
  about: The shard's relative share of new rooms.
- path: shards.static[].state
  default: "`ready`"
  values: "`ready`, `draining`, `down`"
  choices: [ready, draining, down]
  haproxy: "`set server … state`"
  about: A draining shard gets no new rooms. A shard that is down also loses its existing rooms.
- path: shards.static[].release
  values: label
  about: The shard's release, for `rooms.prefer`.
- path: shards.static[].region
  values: label
  about: The shard's region, for `rooms.prefer`.
- path: shards.static[].agent_port
  values: port
  haproxy: "`agent-port`"
  about: Port for the agent check. Jitsi's signal-sidecar uses 6060.
- path: shards.dns
  shape: sections
  values: list
  haproxy: "`server-template`"
  about: "[DNS names](configuration/shards.md#dns-discovery) to resolve. Each entry needs either `srv` or `host`."
- path: shards.dns[].srv
  values: DNS name
  about: SRV name, each of whose targets is one shard.
- path: shards.dns[].host
  values: DNS name
  haproxy: "`server … resolvers`"
  about: Name whose A and AAAA records are the addresses of one shard.
- path: shards.dns[].shard
  default: required with `host`
  values: shard name
  about: Name of the shard at `host`.
- path: shards.dns[].port
  default: required with `host`
  values: port
  about: Port of the web server at `host`.
- path: shards.dns[].servers
  shape: list
  default: from `/etc/resolv.conf`
  values: IP addresses
  haproxy: "`nameserver`"
  about: DNS servers, which are queried in order. The default port is 53.
- path: shards.dns[].hold_down
  default: "`30s`"
  values: duration
  haproxy: "`hold obsolete`"
  about: >-
    Time for which a shard stays fully usable after it [disappears from DNS](configuration/probes.md#missing-shards).
    With 0, one incomplete response removes shards.
- path: shards.dns[].min_refresh
  rare: true
  default: "`1s`"
  values: duration
  haproxy: "`hold valid`"
  about: Minimum interval between lookups, regardless of the TTL.
- path: shards.dns[].max_refresh
  rare: true
  default: "`30s`, or a longer `min_refresh`"
  values: duration
  haproxy: "`hold valid`"
  about: Maximum interval between lookups, regardless of the TTL.
- path: shards.dns[].weight
  default: "`100`"
  values: 0 to 256
  haproxy: "`weight`"
  about: Weight of the shards, unless the SRV record has one above 0.
- path: shards.dns[].agent_port
  values: port
  haproxy: "`agent-port`"
  about: Port for the agent check.
- path: shards.dns[].release
  values: label
  about: Release of these shards.
- path: shards.dns[].region
  values: label
  about: Region of these shards.
- path: shards.kubernetes
  shape: sections
  values: list
  about: "[Services to watch](configuration/shards.md#kubernetes-discovery). Each matching Service is one shard, unless `pod_label` is set."
- path: shards.kubernetes[].selector
  default: "`apps.jit.si/shard-state`"
  values: label selector
  about: Selects the Services. The default matches the controller's shards.
- path: shards.kubernetes[].namespace
  default: the proxy's or the kubeconfig's
  values: namespace
  about: Namespace of the Services.
- path: shards.kubernetes[].port
  default: "`http`, or else the first"
  values: number or name
  about: Port of the web server, as declared in the Service or its pods.
- path: shards.kubernetes[].pod_label
  values: label key
  about: Pod label with the shard's name, for a Service that has the web pods of several shards.
- path: shards.kubernetes[].shard_label
  rare: true
  default: "`apps.jit.si/shard`"
  values: label key
  about: Service label with the shard's name. Without this label, the shard has the Service's name.
- path: shards.kubernetes[].state_label
  rare: true
  default: "`apps.jit.si/shard-state`"
  values: label key
  about: Service label with the shard's [state](configuration/shards.md#kubernetes-discovery).
- path: shards.kubernetes[].kubeconfig
  default: the pod's service account
  values: file
  about: Kubeconfig for a proxy outside the cluster.
- path: shards.kubernetes[].hold_down
  default: "`30s`"
  values: duration
  haproxy: "`hold obsolete`"
  about: Time for which a shard stays listed after its Service or last pod is deleted. Health checks still apply.
- path: shards.kubernetes[].weight
  default: "`100`"
  values: 0 to 256
  haproxy: "`weight`"
  about: Weight of these shards.
- path: shards.kubernetes[].agent_port
  values: port
  haproxy: "`agent-port`"
  about: Port for the agent check.
- path: shards.kubernetes[].release_label
  rare: true
  default: "`apps.jit.si/release`"
  values: label key
  about: Service label with the shard's release.
- path: shards.kubernetes[].region_label
  rare: true
  default: "`apps.jit.si/region`"
  values: label key
  about: Service label with the shard's region.
- path: shards.kubernetes[].release
  values: label
  about: Release of Services without a release label.
- path: shards.kubernetes[].region
  values: label
  about: Region of Services without a region label.
- path: shards.tls
  shape: switch
  default: "`off`"
  values: section, `off`
  haproxy: "`server … ssl`"
  about: "[Connects to all shards with TLS](configuration/shards.md#tls-to-shards)."
- path: shards.tls.ca
  default: the system's CAs
  values: PEM file
  haproxy: "`ca-file`"
  about: CAs that verify the shards. A change to the file needs a reload.
- path: shards.tls.name
  default: any name
  values: DNS name or IP address
  haproxy: "`verifyhost`"
  about: Name for which the shards' certificates must be valid, unless they are themselves in `ca`.
- path: shards.tls.sni
  default: "`name`"
  values: DNS name
  haproxy: "`sni`"
  about: Server name to send. It does not affect verification.
- path: shards.tls.alpn
  rare: true
  shape: list
  values: protocols
  haproxy: "`alpn`"
  about: Protocols to offer with ALPN. The proxy always uses HTTP/1.1.
- path: shards.tls.verify
  default: "`true`"
  values: boolean
  haproxy: "`verify`"
  about: "`true` requires `ca` or `name`. `false` accepts any certificate."
- path: shards.send_proxy
  default: "`off`"
  values: "`v1`, `v2`, `off`"
  choices: [v1, v2, "off"]
  haproxy: "`send-proxy`"
  about: Sends the client's address in a PROXY header, which prevents connection reuse.

- path: jitsi
  shape: switch
  default: "`off`"
  values: section, `off`
  about: >-
    Describes the site, and enables the [meeting check](meeting-check.md). Omit it if the shards are not Jitsi Meet.
- path: jitsi.domain
  default: required
  values: host, optional port
  about: Public host of the site, as in meeting links.
- path: jitsi.login
  values: "`open`, `jwt`, `password`"
  choices: [open, jwt, password]
  about: >-
    The [weakest acceptable login](meeting-check.md#a-minimum-login). With `jwt` or `password`, a shard gets no rooms
    until the proxy has verified that it requires a login.
- path: jitsi.guests
  values: boolean
  about: >-
    Whether the shards let guests join without the `jwt` or `password` login. With `false`, a shard that admits guests
    gets no rooms. If unset, shards may admit or refuse them.
- path: jitsi.path
  default: "`/`"
  values: URL path
  about: >-
    Path below which the shards [serve the site](meeting-check.md#sites-with-a-password-or-a-path), such as `/meet/`.
    The proxy adds it to its own requests, but not to `probes.http.path` or to clients' requests.
- path: jitsi.credentials_file
  values: file
  about: >-
    [Credentials](meeting-check.md#sites-with-a-password-or-a-path) for the proxy's own requests to the shards. A change
    to the file needs a reload.
- path: jitsi.aliases
  shape: list
  values: hosts
  about: Other host names of the proxy, which the meeting check accepts in `config.js`.
- path: jitsi.xmpp_domain
  default: "`hosts.domain` in `config.js`, or else `domain`"
  values: domain
  about: Prosody's main domain. Set it if the proxy cannot read it from `config.js`.

- path: shard_module
  shape: switch
  default: "`off`"
  values: section, `off`
  about: >-
    Polls the [shard module](../moving-rooms.md#the-shard-module), so that a room keeps its password, lobby and
    moderators when it moves.
- path: shard_module.key_file
  default: required
  values: file
  about: "[Keys](shard-module.md#keys) that the proxy shares with the shards. A change to the file needs no reload."
- path: shard_module.memory
  rare: true
  default: "`32MiB`"
  values: size
  about: Maximum memory for the records of meetings.

- path: cluster
  shape: switch
  default: "`off`"
  values: section, `off`
  haproxy: "`peers`"
  about: "[Shares the pins between replicas](configuration/cluster.md). Required if you run more than one proxy."
- path: cluster.listen
  default: "`[::]:7946`"
  values: address to listen on
  haproxy: local `peer`
  about: Address for connections from other replicas.
- path: cluster.advertise
  default: detected
  values: IP address, optional port
  haproxy: local `peer`
  about: Address at which other replicas reach this one.
- path: cluster.peers
  shape: list
  values: up to 64 hosts with ports
  haproxy: "`peer`"
  about: The replicas, which may include this one. Each address of a DNS name is one replica.
- path: cluster.servers
  shape: list
  default: from `/etc/resolv.conf`
  values: IP addresses
  haproxy: "`nameserver`"
  about: DNS servers for the names in `peers`.
- path: cluster.key_file
  default: required
  values: file
  about: >-
    The mesh key, which authenticates replicas and encrypts their traffic. Create it with `openssl rand -base64 32`. It
    can also be 32 raw bytes or 64 hexadecimal digits.
- path: cluster.previous_key_file
  values: file
  about: Second mesh key that this replica accepts, for [key rotation](../operations.md#rotating-keys).
- path: cluster.claim_timeout
  default: "`1s`"
  values: duration
  about: >-
    [Maximum wait](configuration/cluster.md#timeouts) for other replicas to place a new room. It should be at least ten
    times their round-trip time.

- path: admin
  shape: section
  values: section
  haproxy: "`stats socket`, `stats uri`"
  about: The port for health endpoints, metrics, the status page and the [admin API](admin-api.md).
- path: admin.address
  default: "`127.0.0.1:9090`"
  values: address to listen on
  haproxy: "`stats socket`"
  about: Address of the admin port. If the proxy has shards, any address but loopback requires `token_file`.
- path: admin.token_file
  values: file
  haproxy: "`level admin`"
  about: >-
    [Token](admin-api.md#authentication) that the admin API requires for changes, and from other machines. It should
    have at least 16 characters, and not be world-readable.
- path: admin.room_names
  default: "`false`"
  values: boolean
  about: >-
    Shows the names of rooms with an open WebSocket on the status page and in the API. Every user of the proxy's
    machine can then read them, and a name is enough to join a room.

- path: tls
  shape: switch
  default: "`off`"
  values: section, `off`
  haproxy: "`bind … ssl`"
  about: "[Terminates the clients' TLS connections](configuration/tls.md)."
- path: tls.listen
  shape: list
  default: required
  values: addresses from `listen`
  haproxy: "`bind … ssl`"
  about: Listeners that accept only TLS. Plain HTTP receives 400.
- path: tls.certificates
  shape: sections
  default: required without `acme`
  values: list
  haproxy: "`crt-list`"
  about: Server certificates, which are selected by the server name (SNI).
- path: tls.certificates[].chain
  default: required without `directory`
  values: PEM file
  haproxy: "`crt`"
  about: The server certificate, followed by the intermediate certificates.
- path: tls.certificates[].key
  default: in `chain`, or else that path plus `.key`
  values: PEM file
  haproxy: "`key`"
  about: The private key, in PKCS#8, PKCS#1 or SEC 1 format.
- path: tls.certificates[].names
  shape: list
  default: the certificate's names
  values: names or wildcards
  haproxy: "`crt-list`"
  about: Server names for which this certificate is selected.
- path: tls.certificates[].directory
  values: directory
  haproxy: "`crt`"
  about: >-
    Loads up to 4096 certificates in alphabetical order. Subdirectories, hidden files and names ending in `.key`,
    `.issuer`, `.ocsp` or `.sctl` are skipped.
- path: tls.acme
  shape: switch
  default: "`off`"
  values: section, `off`
  haproxy: "`acme`"
  about: >-
    Obtains and renews certificates [automatically](acme.md). By configuring this section, you accept the authority's
    terms of service.
- path: tls.acme.domains
  shape: list
  default: required
  values: up to 100 DNS names
  haproxy: "`domains`"
  about: Names that each get a certificate. Wildcards are not supported.
- path: tls.acme.email
  values: email address
  haproxy: "`contact`"
  about: Contact address for the account.
- path: tls.acme.directory
  default: Let's Encrypt
  values: URL
  haproxy: "`directory`"
  about: ACME directory of the certificate authority.
- path: tls.acme.ca
  default: the system's CAs
  values: PEM file
  about: CAs that verify the ACME server.
- path: tls.acme.account_key
  default: required with `cluster`
  values: PEM file
  haproxy: "`account-key`"
  about: >-
    P-256 account key, which [replicas must share](acme.md#several-replicas). A single proxy creates a missing file.
- path: tls.acme.state
  default: "`acme` in systemd's `StateDirectory`; otherwise required"
  values: directory
  about: Directory for the certificates.
- path: tls.acme.challenge
  default: "`http-01`"
  values: "`http-01`, `tls-alpn-01`"
  choices: [http-01, tls-alpn-01]
  haproxy: "`challenge`"
  about: How the authority [validates a domain](acme.md#challenges).
- path: tls.acme.external_account
  shape: switch
  default: "`off`"
  values: section, `off`
  about: Credentials for an authority that requires [external account binding](acme.md#external-account-binding).
- path: tls.acme.external_account.key_id
  default: required
  values: text
  about: Key identifier from the authority.
- path: tls.acme.external_account.key_file
  default: required
  values: file
  about: HMAC key from the authority, in base64url.
- path: tls.min_version
  default: "`1.2`"
  values: "`1.2`, `1.3`"
  choices: ["1.2", "1.3"]
  haproxy: "`ssl-min-ver`"
  about: Minimum TLS version.
- path: tls.http2
  default: "`true`"
  values: boolean
  haproxy: "`alpn`"
  about: Offers HTTP/2 to clients.
- path: tls.turn
  default: "`off`"
  values: host and port, `off`
  about: >-
    [TURN server](configuration/tls.md#turn-and-passthrough) that shares the TLS listeners, such as coturn's
    `tcp-proxy-port`.
- path: tls.passthrough
  shape: sections
  values: list
  about: Servers that [terminate TLS themselves](configuration/tls.md#turn-and-passthrough).
- path: tls.passthrough[].server_name
  default: required
  values: name or wildcard
  haproxy: "`req.ssl_sni`"
  about: Server name (SNI) to relay. A wildcard matches one DNS label, and an exact name takes precedence.
- path: tls.passthrough[].address
  default: required
  values: host and port
  haproxy: "`server`"
  about: Address of the server.
- path: tls.passthrough[].send_proxy
  default: "`off`"
  values: "`v1`, `v2`, `off`"
  choices: [v1, v2, "off"]
  haproxy: "`send-proxy`"
  about: Sends the client's address in a PROXY header. `true` means `v2`.
- path: tls.relay_idle
  default: "`65m`"
  values: duration
  haproxy: "`timeout tunnel`"
  about: Idle timeout of TURN and passthrough connections. A TURN client without media can be silent for an hour.

- path: snapshot
  shape: switch
  default: "[`on`](configuration.md#snapshot)"
  values: section, `off`
  about: "[Saves the pins to disk](configuration.md#snapshot), so that rooms keep their shards across a restart."
- path: snapshot.path
  default: "`pins` in systemd's `StateDirectory`, or else beside the configuration"
  values: file, `off`
  about: The snapshot, which takes 41 bytes for each pin. Each replica needs its own file.
- path: snapshot.interval
  rare: true
  default: "`30s`"
  values: duration
  about: Interval between snapshots. The proxy also writes one when it exits.

- path: probes
  shape: section
  default: TCP and `/http-bind`
  values: section
  haproxy: "`check`"
  about: "[Health checks](configuration/probes.md) of the shards."
- path: probes.grace
  default: "`5s`"
  values: up to `1m`
  about: Time for which rooms wait for a [failing shard](configuration/probes.md#failing-shards) before they move.
- path: probes.tcp
  shape: switch
  default: "`on`, unless you configure `http` without a `port`"
  values: section, `off`
  haproxy: "`check`"
  about: Check that opens a TCP connection.
- path: probes.tcp.port
  default: the shard's
  values: port
  haproxy: "`port`"
  about: Another port to check, without TLS or a PROXY header.
- path: probes.tcp.interval
  default: "`2s`"
  values: duration
  haproxy: "`inter`"
  about: "[Interval](configuration/probes.md#check-intervals) between checks, which varies randomly by 10 %."
- path: probes.tcp.timeout
  default: "`1s`, or a shorter `interval`"
  values: duration
  haproxy: "`timeout check`"
  about: Timeout for one check.
- path: probes.tcp.rise
  default: "`2`"
  values: number
  haproxy: "`rise`"
  about: Consecutive successes that mark a shard as up.
- path: probes.tcp.fall
  default: "`3`"
  values: number
  haproxy: "`fall`"
  about: Consecutive failures that mark a shard as down.
- path: probes.http
  shape: switch
  default: "[`on`](configuration/probes.md#default-checks), unless `tcp` is `off`"
  values: section, `off`
  haproxy: "`option httpchk`"
  about: Check that sends a `GET` request.
- path: probes.http.port
  default: the shard's
  values: port
  haproxy: "`port`"
  about: Another port to check, without TLS or a PROXY header.
- path: probes.http.path
  default: "`/http-bind`, or `/` if you set `port`, or an `expect` without 200"
  values: URL path
  haproxy: "`http-check send`"
  about: Path to request. `/` checks only the web server, and `/http-bind` also checks Prosody.
- path: probes.http.host
  default: "`jitsi.domain`, or else the shard name"
  values: host, optional port
  haproxy: "`http-check send`"
  about: Value of the `Host` header.
- path: probes.http.expect
  shape: list
  default: "`200-399`"
  values: statuses or ranges
  haproxy: "`http-check expect`"
  about: Statuses that count as a success, such as `[200, 204]`.
- path: probes.http.optional
  rare: true
  default: "`true` for the default path `/http-bind`"
  values: boolean
  about: >-
    Counts a 4xx status other than 429 as a success, for shards that lack the path.
- path: probes.http.interval
  default: "`2s`"
  values: duration
  haproxy: "`inter`"
  about: Interval between checks.
- path: probes.http.timeout
  default: "`1s`, or a shorter `interval`"
  values: duration
  haproxy: "`timeout check`"
  about: Timeout for one check.
- path: probes.http.rise
  default: "`2`"
  values: number
  haproxy: "`rise`"
  about: Consecutive successes that mark a shard as up.
- path: probes.http.fall
  default: "`3`"
  values: number
  haproxy: "`fall`"
  about: Consecutive failures that mark a shard as down or [slow](configuration/probes.md#slow-shards).
- path: probes.agent
  shape: switch
  default: "`on` if a shard has `agent_port`"
  values: section, `off`
  haproxy: "`agent-check`"
  about: Check that uses HAProxy's agent protocol. A response must end with a line break.
- path: probes.agent.interval
  default: "`2s`"
  values: duration
  haproxy: "`agent-inter`"
  about: Interval between checks.
- path: probes.agent.timeout
  default: "`1s`, or a shorter `interval`"
  values: duration
  haproxy: "`agent-inter`"
  about: Timeout for one check.
- path: probes.agent.rise
  default: "`2`"
  values: number
  haproxy: always 1
  about: Consecutive `up` reports that mark a shard as up.
- path: probes.agent.fall
  default: "`3`"
  values: number
  haproxy: always 1
  about: Consecutive `down` reports that mark a shard as down.

- path: rooms
  shape: section
  values: section
  haproxy: "`stick-table`"
  about: "[How rooms are identified and placed](configuration/rooms.md)."
- path: rooms.parameter
  default: "`room`"
  values: parameter name
  haproxy: "`stick on`"
  about: Query parameter that contains the room name.
- path: rooms.other_parameters
  shape: list
  default: "`padId`"
  values: parameter names
  haproxy: "`stick on`"
  about: Query parameters to use if `parameter` is absent. Etherpad uses `padId`.
- path: rooms.ttl
  default: "`10m`"
  values: duration
  haproxy: "`expire`"
  about: Lifetime of a pin after the room's last request. An open WebSocket prevents expiry.
- path: rooms.max_pins
  default: "`1000000`"
  values: number
  haproxy: "`size`"
  about: >-
    Maximum number of pins, of up to 58 bytes each. The default is lowered to fit into a quarter of `front.memory`. At
    the limit, new rooms receive 503, and rooms in use are unaffected.
- path: rooms.banned
  shape: list
  values: up to 1000 patterns
  haproxy: "`http-request deny`"
  about: "[Rooms that cannot be opened](configuration/rooms.md#banned-rooms)."
- path: rooms.banned_file
  values: "[list file](configuration.md#list-files)"
  haproxy: "`urlp(room) -f`"
  about: Additional banned rooms.
- path: rooms.tenant_in_key
  default: "`true`"
  values: boolean
  about: >-
    If `false`, rooms with the same name [share a shard](configuration/rooms.md#rooms-without-a-tenant) regardless of
    their tenant.
- path: rooms.fail_over_to_drained
  rare: true
  default: "`true`"
  values: boolean
  about: Makes drained shards the [last resort](configuration/rooms.md#the-last-resort) for the rooms of failed shards.
- path: rooms.key_file
  default: built-in
  values: file
  about: >-
    Secret for hashing room names, which all replicas must share. Without it, anyone can recognise rooms in logs, and
    choose names that all map to one shard. Changing it discards all pins.
- path: rooms.prefer
  shape: section
  values: section
  haproxy: "`use_backend`"
  about: "[Preferred shards for new rooms](configuration/rooms.md#releases-tenants-regions)."
- path: rooms.prefer.release
  values: label
  haproxy: "`live.map`"
  about: The live release, which new rooms prefer by default.
- path: rooms.prefer.tenants
  shape: map
  values: map of tenants to releases
  haproxy: "`tenant.map`"
  about: Releases for the new rooms of particular tenants.
- path: rooms.prefer.release_parameter
  values: parameter name
  haproxy: "`url_param(release)`"
  about: Query parameter with which any client can select a release, as in `?release=r42`.
- path: rooms.prefer.region
  values: label
  haproxy: "`backup`"
  about: Region of this replica, whose shards new rooms prefer.
- path: rooms.prefer.shard_suffix
  values: 1 to 4 of `-_.~`
  about: >-
    Separator with which any client can select a shard. With `_`, the room `standup_alpha` prefers the shard `alpha`.

- path: tunnels
  shape: section
  values: section
  about: WebSocket connections.
- path: tunnels.idle
  default: "`1h`"
  values: duration
  haproxy: "`timeout tunnel`"
  about: >-
    Time without traffic after which a WebSocket is closed with code 1001. A half-closed connection gets at most 30 s.
- path: tunnels.buffer_max_bytes
  rare: true
  default: "`64KiB`"
  values: "`4KiB` to `64KiB`"
  haproxy: "`tune.bufsize`"
  about: Buffer for a slow receiver, in each direction. When it is full, the sender waits.
- path: tunnels.handshake_timeout
  default: "`10s`"
  values: duration
  haproxy: "`timeout server`"
  about: >-
    Time for a shard to respond to a WebSocket handshake. A room's handshake waits up to 60 s for a slow or busy shard,
    because a failure would reload the page.
- path: tunnels.rejoin
  shape: switch
  default: "`true` if `jitsi` is set"
  values: section, `true`, `off`
  about: >-
    The [silent rejoin](../moving-rooms.md#silent-rejoin) of a moved room, without a reload. `true` is short for
    `muc_domains: auto`.
- path: tunnels.rejoin.muc_domains
  shape: list
  default: "`auto` if `jitsi` is set"
  values: "`auto`, or DNS names"
  about: >-
    The shards' `hosts.muc` values, without a tenant. With a list, clients of any version are asked to rejoin. `auto`
    needs the `jitsi` section, reads the values from the shards, and checks that their web application can rejoin.
- path: tunnels.rejoin.mobile_apps
  rare: true
  default: "`false`"
  values: boolean
  about: >-
    Also asks [mobile apps](../moving-rooms.md#mobile-apps) to rejoin, although they then lose their microphone and
    camera.

- path: front
  shape: section
  values: section
  haproxy: "`frontend`"
  about: "[Connections from clients](configuration/front.md)."
- path: front.trusted_proxies
  shape: list
  default: "`127.0.0.0/8`, `10.0.0.0/8`, `172.16.0.0/12`, `192.168.0.0/16`, `::1/128`, `fc00::/7`"
  values: networks
  haproxy: "`option forwardfor`"
  about: >-
    Load balancers whose [forwarding headers](configuration/front.md#client-address) are trusted. With
    `shards.kubernetes` in the proxy's own cluster, the default includes `100.64.0.0/10`.
- path: front.accept_proxy
  shape: list
  values: addresses from `listen`
  haproxy: "`accept-proxy`"
  about: Listeners that require the [PROXY protocol](configuration/front.md#proxy-protocol).
- path: front.redirect_https
  default: "`off`"
  values: "`true`, a port, `off`"
  haproxy: "`redirect scheme`"
  about: >-
    [Redirects HTTP to HTTPS](configuration/tls.md#redirecting-to-https). The value is the HTTPS port, and `true` means
    443.
- path: front.freebind
  default: "`false`"
  values: boolean
  haproxy: "`transparent`"
  about: Allows listening on addresses that the machine does not hold yet, as with keepalived.
- path: front.deny
  shape: list
  values: up to 10000 networks
  haproxy: "`http-request deny`"
  about: Clients that receive 403.
- path: front.deny_file
  values: "[list file](configuration.md#list-files)"
  haproxy: "`src -f`"
  about: Additional networks to deny.
- path: front.request_headers
  shape: map
  values: map of names to values
  haproxy: "`http-request set-header`"
  about: "[Headers to set](configuration/front.md#headers) on requests to shards. An empty value removes the header."
- path: front.response_headers
  shape: map
  values: map of names to values
  haproxy: "`http-after-response set-header`"
  about: Headers to set on every response. An empty value removes the header.
- path: front.error_page
  default: built-in
  values: HTML file
  haproxy: "`errorfile`"
  about: >-
    Body of the proxy's own 502, 503 and 504 responses. By default, a browser that finds no shard gets a page that
    retries. After two minutes, that page no longer reloads by itself, so that an unattended browser does not join.
- path: front.max_connections
  default: "`50000`"
  values: number
  haproxy: "`maxconn`"
  about: >-
    Maximum number of client connections, including WebSockets. The default is lowered if `ulimit -n` does not allow two
    file descriptors for each.
- path: front.source_connections
  default: "`off`"
  values: number, `off`
  haproxy: "`src_conn_cur`"
  about: >-
    Maximum number of connections from one [source](configuration/front.md#limits). Addresses in `trusted_proxies` are
    exempt.
- path: front.source_requests
  default: "`off`"
  values: number, `off`
  haproxy: "`sc_http_req_rate`"
  about: Maximum requests per second from one source, averaged over 10 s.
- path: front.memory
  default: "`auto`"
  values: size, `auto`
  haproxy: "`-m`"
  about: >-
    Memory from which the [budgets](configuration/front.md#budgets) are derived. `auto` is the machine's memory or a
    lower cgroup limit. Set a size if other programs share that memory.
- path: front.budget_timeout
  rare: true
  default: "`30s`"
  values: duration
  haproxy: "`timeout queue`"
  about: Time that a request waits for a budget. A wait for memory or buffers is extended while transfers make progress.
- path: front.head_timeout
  default: "`10s`"
  values: duration
  haproxy: "`timeout http-request`"
  about: Time for receiving the request headers. It also limits a TLS handshake.
- path: front.head_max_bytes
  default: "`16KiB`"
  values: up to `64KiB`
  haproxy: "`tune.bufsize`"
  about: Maximum size of the request line and its at most 100 headers. A larger request receives 431.
- path: front.keepalive
  default: "`95s`"
  values: duration
  haproxy: "`timeout http-keep-alive`"
  about: >-
    Maximum idle time between requests. It should exceed your load balancer's idle timeout: 60 s for ingress-nginx and
    AWS, 90 s for Traefik, and 600 s for Google Cloud.
- path: front.http2_keepalive
  rare: true
  default: "`10s`"
  values: duration
  haproxy: "`timeout http-keep-alive`"
  about: Maximum idle time of an HTTP/2 connection. It can safely be below your load balancer's idle timeout.
- path: front.keepalive_requests
  rare: true
  default: "`off`"
  values: number, `off`
  about: Maximum number of requests on one connection.
- path: front.body_timeout
  default: "`60s`"
  values: duration
  haproxy: "`timeout client`"
  about: >-
    Maximum pause in a request body. It also limits the body's total time, which `body_rate` extends. Waits for the
    shard do not count.
- path: front.body_rate
  rare: true
  default: "`500`"
  values: number
  about: Minimum rate of a request body, in bytes per second. Each such amount adds one second to the time limit.
- path: front.write_timeout
  default: "`60s`"
  values: duration
  haproxy: "`timeout client`"
  about: Time for a client to receive each 64 KiB of a response.

- path: routes
  shape: sections
  values: up to 1000 routes
  haproxy: "`use_backend`"
  about: >-
    [Rules that forward, redirect or restrict requests](configuration/routes.md). The first matching route applies.
- path: routes[].host
  shape: list
  default: any
  values: names, wildcards, IP addresses
  haproxy: "`hdr(host)`"
  about: Hosts to match. `*.example.org` matches subdomains at any depth, but not `example.org`.
- path: routes[].path
  shape: list
  default: any
  values: URL paths
  haproxy: "`path_beg`"
  about: Path prefixes to match. `/pad` also matches `/padlock`. A leading `/*/` matches zero or more directories.
- path: routes[].exact_path
  shape: list
  default: any
  values: URL paths
  haproxy: "`path`"
  about: Complete paths to match, instead of `path`.
- path: routes[].ignore_case
  default: "`false`"
  values: boolean
  haproxy: "`-i`"
  about: Makes the paths case-insensitive.
- path: routes[].ignore_trailing_slash
  default: "`false`"
  values: boolean
  about: Makes `/stats` match `/stats/`, and vice versa.
- path: routes[].listen
  shape: list
  default: any
  values: addresses from `listen`
  haproxy: "`dst_port`"
  about: Listeners to match.
- path: routes[].allow
  shape: list
  default: all
  values: networks
  haproxy: "`deny unless`"
  about: "[Clients](configuration/front.md#client-address) that may use the route. Others receive 403."
- path: routes[].before_redirect
  default: "`false`"
  values: boolean
  about: Exempts the route from `front.redirect_https`.
- path: routes[].to
  shape: list
  values: hosts with ports
  haproxy: "`use_backend`"
  about: "Action: forwards the request to the first reachable server."
- path: routes[].tls
  shape: switch
  default: "`off`"
  values: section, `off`
  haproxy: "`server … ssl`"
  about: Connects to the servers in `to` with TLS.
- path: routes[].tls.verify
  default: "`true`"
  values: boolean
  haproxy: "`verify`"
  about: "`true` requires `ca` or `name`. `false` accepts any certificate."
- path: routes[].tls.ca
  default: the system's CAs
  values: PEM file
  haproxy: "`ca-file`"
  about: CAs that verify the servers.
- path: routes[].tls.name
  default: any name
  values: DNS name or IP address
  haproxy: "`verifyhost`"
  about: Name for which the certificates must be valid, unless they are themselves in `ca`.
- path: routes[].tls.sni
  default: "`name`"
  values: DNS name
  haproxy: "`sni`"
  about: Server name to send.
- path: routes[].tls.alpn
  rare: true
  shape: list
  values: protocols
  haproxy: "`alpn`"
  about: Protocols to offer with ALPN.
- path: routes[].send_proxy
  default: "`off`"
  values: "`v1`, `v2`, `off`"
  choices: [v1, v2, "off"]
  haproxy: "`send-proxy`"
  about: Sends the client's address in a PROXY header, which prevents connection reuse.
- path: routes[].replace_prefix
  values: URL path
  haproxy: "`replace-path`"
  about: "Replaces the matched part of the path. With `path: /pad/`, the value `/` forwards `/pad/p/a` as `/p/a`."
- path: routes[].request_headers
  shape: map
  values: map of names to values
  haproxy: "`http-request set-header`"
  about: >-
    Headers to set on forwarded requests, which may include `Host` and the forwarding headers. An empty value removes
    the header.
- path: routes[].response_headers
  shape: map
  values: map of names to values
  haproxy: "`http-response set-header`"
  about: Headers to set on this route's responses, overriding `front.response_headers`.
- path: routes[].timeout
  default: "`upstream.response_timeout`"
  values: duration
  haproxy: "`timeout server`"
  about: Time for a server in `to` to send or accept data. WebSockets use the timeouts in `tunnels`.
- path: routes[].max_body
  values: size
  haproxy: "`req.body_size`"
  about: Maximum size of a forwarded request body. A larger request receives 413.
- path: routes[].redirect
  values: URL, path, `https`
  haproxy: "`http-request redirect`"
  about: >-
    Action: redirects the request. With `https`, the route matches only plain HTTP, and redirects to HTTPS on the same
    host.
- path: routes[].keep_path
  default: "`true`"
  values: boolean
  haproxy: "`prefix`"
  about: Appends the request's path and query to the `redirect` target.
- path: routes[].status
  default: 301 for `GET` and `HEAD`, otherwise 308
  values: "`301`, `302`, `303`, `307`, `308`"
  choices: ["301", "302", "303", "307", "308"]
  haproxy: "`code`"
  about: Status of the redirect.
- path: routes[].respond
  values: 200 to 599
  haproxy: "`http-request return`"
  about: "Action: responds with this status."
- path: routes[].body
  values: text
  haproxy: "`string`"
  about: Body for `respond`.
- path: routes[].content_type
  default: "`text/plain; charset=utf-8`"
  values: media type
  haproxy: "`content-type`"
  about: "`Content-Type` for `respond`."
- path: routes[].readiness
  default: "`false`"
  values: boolean
  haproxy: "`monitor-uri`"
  about: "Action: responds with 200 while this replica is ready, and otherwise with 503."

- path: upstream
  shape: section
  values: section
  haproxy: "`backend`"
  about: "[Connections to shards](configuration/shards.md#connections-to-shards)."
- path: upstream.connect_timeout
  default: "`2s`"
  values: duration
  haproxy: "`timeout connect`"
  about: Timeout for a TCP connection to a shard.
- path: upstream.connect_attempts
  rare: true
  default: "`3`"
  values: number
  haproxy: "`retries`"
  about: Connection attempts for a request, including the first. If all fail, the client receives 503.
- path: upstream.response_timeout
  default: "`65s`"
  values: duration
  haproxy: "`timeout server`"
  about: >-
    Time for a shard to send or accept more data, after which the client receives 504. It should exceed the 60 s for
    which Prosody holds a BOSH request.
- path: upstream.pool_size
  rare: true
  default: "`256`"
  values: number
  haproxy: "`pool-max-conn`"
  about: >-
    Maximum number of idle connections, capped at a quarter of the open file limit and of the local ports. 0 disables
    reuse.
- path: upstream.pool_idle
  default: "`55s`"
  values: duration
  haproxy: "`pool-purge-delay`"
  about: >-
    Idle timeout of pooled connections. Keep it below the keep-alive timeout of the shards' nginx, which is 60 to 75 s.
- path: upstream.fast_path
  rare: true
  default: "`true`"
  values: boolean
  about: Forwards simple requests on a faster code path. Set `false` to test whether that path causes a problem.
- path: upstream.shard_connections
  default: "`off`"
  values: number, `off`
  haproxy: "`server … maxconn`"
  about: >-
    Maximum concurrent requests and WebSockets from this replica to one shard. Each participant keeps a WebSocket open.
- path: upstream.queue
  default: "`1000`"
  values: number
  haproxy: "`maxqueue`"
  about: >-
    Maximum number of requests that wait for a shard at `shard_connections`. Unlike in HAProxy, 0 disables the queue.
- path: upstream.queue_timeout
  default: "`5s`"
  values: duration
  haproxy: "`timeout queue`"
  about: Maximum wait in the queue, after which the client receives 503.

- path: media
  shape: switch
  default: "`off`"
  values: section, `off`
  about: >-
    The [media router](../media.md#the-media-router), which serves all bridges on one UDP port. Without `shards`,
    `listen` and `tls`, the process only routes media.
- path: media.listen
  default: "`[::]:10000`"
  values: address to listen on
  about: UDP address to which clients send media.
- path: media.bridges
  shape: section
  default: required
  values: section
  about: Sources of bridges. `static`, `kubernetes`, `dns` and `machines` take precedence in this order.
- path: media.bridges.static
  shape: sections
  values: list
  about: Bridges with fixed addresses.
- path: media.bridges.static[].name
  default: required
  values: label
  about: >-
    Name of the bridge. Its `ufrag-prefix` must be the letters and digits of this name followed by `+`, such as `jvb2+`
    for `jvb-2`.
- path: media.bridges.static[].address
  default: required
  values: IP address and port
  about: UDP address of the bridge.
- path: media.bridges.kubernetes
  shape: sections
  values: list
  about: >-
    Bridge pods to watch, ready or not, which needs `list` and `watch` on pods. Media goes to a pod's first UDP port, or
    else to 10000.
- path: media.bridges.kubernetes[].namespace
  default: the proxy's or the kubeconfig's
  values: namespace
  about: Namespace of the pods.
- path: media.bridges.kubernetes[].selector
  default: pods with `name_label`
  values: label selector
  about: Selects the pods.
- path: media.bridges.kubernetes[].name_label
  rare: true
  default: "`apps.jit.si/media`"
  values: label key
  about: Pod label with the bridge's name.
- path: media.bridges.kubernetes[].kubeconfig
  default: the pod's service account
  values: file
  about: Kubeconfig for a router outside the cluster.
- path: media.bridges.dns
  shape: sections
  values: list
  about: SRV names whose targets are bridges.
- path: media.bridges.dns[].srv
  default: required
  values: DNS name
  about: SRV name with up to 1,024 targets. Priority and weight are ignored.
- path: media.bridges.dns[].servers
  shape: list
  default: from `/etc/resolv.conf`
  values: IP addresses
  about: DNS servers, which are queried in order.
- path: media.bridges.dns[].hold_down
  default: "`5m`"
  values: duration
  about: Minimum time for which a bridge stays usable after it disappears from DNS.
- path: media.bridges.dns[].min_refresh
  rare: true
  default: "`1s`"
  values: duration
  about: Minimum interval between lookups, regardless of the TTL.
- path: media.bridges.dns[].max_refresh
  rare: true
  default: "`30s`, or a longer `min_refresh`"
  values: duration
  about: Maximum interval between lookups, regardless of the TTL.
- path: media.bridges.machines
  shape: sections
  values: list
  about: Processes of `roompin-controller machines`, each of which lists up to 4,096 bridges.
- path: media.bridges.machines[].address
  default: required
  values: host and port
  about: The process's `--listen` address, usually with port 9091.
- path: media.bridges.machines[].groups
  shape: list
  default: all
  values: names
  about: Groups whose bridges the router uses.
- path: media.bridges.machines[].port
  default: "`10000`"
  values: port
  about: UDP port of the bridges.
- path: media.bridges.machines[].interval
  default: "`2s`"
  values: duration
  about: Polling interval.
- path: media.bridges.machines[].hold_down
  default: "`5m`"
  values: duration
  about: >-
    Minimum time for which an unlisted bridge stays usable. It should exceed the sidecars' reporting interval, because a
    restarted process lists only bridges that have reported.
- path: media.state
  default: "`flows` in systemd's `StateDirectory`, or else beside `upgrade.socket`"
  values: file, `off`
  about: Keeps the flows across a restart or an in-place upgrade. An unreadable file is renamed to `NAME.bad`.
- path: media.max_flows
  default: "`20000`"
  values: up to 30000
  about: Maximum number of flows, each of which needs a file descriptor.
- path: media.source_asking
  rare: true
  default: "`256`"
  values: number
  about: Maximum number of flows from one source whose client has not yet responded to the bridge.
- path: media.drain
  default: "`4h`; `0` under systemd"
  values: duration
  about: >-
    Maximum time after SIGTERM for which the process stays ready, and waits for its flows and relayed connections to
    end. The shutdown starts afterwards.

- path: haproxy
  shape: switch
  default: "`off`"
  values: section, `off`
  haproxy: "`peers`"
  about: >-
    Makes this replica a peer of a running HAProxy during a [migration](../migrate-haproxy.md). This section prevents
    in-place upgrades.
- path: haproxy.listen
  default: "`[::]:1024`"
  values: address to listen on
  haproxy: "`peer`"
  about: Address for connections from HAProxy.
- path: haproxy.name
  default: required
  values: text
  haproxy: "`peer`"
  about: Name of this replica in HAProxy's `peers` section. Each replica needs a different name.
- path: haproxy.table
  default: required
  values: text
  haproxy: "`stick-table`"
  about: The backend that declares the stick table, or `section/name` for a table in a `peers` section.
- path: haproxy.key
  default: "`room`"
  values: "`room`, `tenant/room`"
  choices: [room, tenant/room]
  haproxy: "`stick on`"
  about: >-
    Format of the table's keys. `room` is the unmodified `urlp(room)`. `tenant/room` is in lower case, with each `%25`
    replaced by `%`.
- path: haproxy.server_key
  default: "`name`"
  values: "`name`, `addr`"
  choices: [name, addr]
  haproxy: "`srvkey`"
  about: How the table identifies servers. The proxy needs this setting only until HAProxy has sent an entry.
- path: haproxy.peers
  shape: sections
  default: required
  values: list
  haproxy: "`peer`"
  about: The HAProxy processes.
- path: haproxy.peers[].name
  default: required
  values: text
  haproxy: "`-L`"
  about: Local peer name of the process, which by default is its host name.
- path: haproxy.peers[].address
  values: host and port
  haproxy: "`peer`"
  about: Peer address of the process. If unset, the proxy waits for HAProxy to connect, which takes about 5 s.
- path: haproxy.servers
  shape: sections
  values: list
  about: Explicit [mapping of servers to shards](import.md#mapping-servers-to-shards).
- path: haproxy.servers[].server
  default: required
  values: text
  haproxy: "`server`"
  about: The server's name, its numeric ID or, with `srvkey addr`, its address and port.
- path: haproxy.servers[].shard
  default: required
  values: shard name
  about: The corresponding shard.
- path: haproxy.allow
  shape: list
  default: loopback, and the addresses in `peers`
  values: networks
  about: >-
    Networks from which HAProxy may connect. The peers protocol has no authentication, so any host in them can change
    where rooms are placed.
- path: haproxy.teach
  rare: true
  default: "`true`"
  values: boolean
  about: Sends HAProxy the rooms that Roompin places. If `false`, the two proxies must not serve clients at once.
- path: haproxy.max_rooms
  rare: true
  default: "`250000`"
  values: number
  haproxy: "`size`"
  about: Maximum number of tracked rooms from the stick table, at about 250 bytes each.

- path: metrics
  shape: section
  values: section
  about: Additional names for metrics.
- path: metrics.haproxy_names
  shape: switch
  default: "`off`"
  values: section, `off`
  haproxy: "`prometheus-exporter`"
  about: Also exports metrics under the [names of HAProxy's exporter](admin-api.md#haproxy-compatible-metrics).
- path: metrics.haproxy_names.frontend
  default: "`frontend`"
  values: name
  about: The `proxy` label of `haproxy_frontend_*`.
- path: metrics.haproxy_names.backend
  default: "`shards`"
  values: name
  about: >-
    The `proxy` label of `haproxy_backend_*` and `haproxy_server_*`, and the `name` label of `haproxy_sticktable_*`.

- path: shutdown
  shape: section
  values: section
  about: "[What happens after SIGTERM](configuration.md#shutdown)."
- path: shutdown.drain_delay
  default: "`5s`"
  values: duration
  haproxy: "`grace`"
  about: Time for which the replica reports that it is not ready, but still serves all requests.
- path: shutdown.drain_window
  default: "`20s`; skipped without `cluster`"
  values: duration
  haproxy: "`close-spread-time`"
  about: Time over which the replica then closes its WebSockets.

- path: upgrade
  shape: switch
  default: "`on` under systemd, otherwise `off`"
  values: section, `off`
  haproxy: "`-x`"
  about: Enables [in-place upgrades](../operations.md#upgrading-in-place).
- path: upgrade.socket
  default: "`$RUNTIME_DIRECTORY/upgrade.sock` under systemd; otherwise required"
  values: path of up to 107 bytes, `off`
  haproxy: "`expose-fd listeners`"
  about: >-
    Unix socket between the old and new processes, which must run as the same user. No other user should have access to
    its directory.
- path: upgrade.window
  default: "`1h`"
  values: duration
  haproxy: "`hard-stop-after`"
  about: Time for which the old process keeps its WebSockets. It then closes them over `shutdown.drain_window`.

- path: log
  shape: section
  values: section
  haproxy: "`log`"
  about: >-
    The [logs](../monitoring.md#logs) on stderr. If they are read too slowly, lines beyond a buffer of 16,384 are
    dropped and counted in `roompin_log_dropped_total`.
- path: log.format
  default: "`text`"
  values: "`text`, `json`"
  choices: [text, json]
  haproxy: "`log-format`"
  about: Format of all log lines.
- path: log.level
  default: "`info`"
  values: "`off`, `error`, `warn`, `info`, `debug`, `trace`, or a filter"
  choices: ["off", error, warn, info, debug, trace]
  haproxy: "`log`"
  about: Minimum severity, or a filter such as `info,proxy=debug`. The level names of syslog also work.
- path: log.access
  default: "`requests`"
  values: "`off`, `requests`, `all`"
  choices: ["off", requests, all]
  haproxy: "`option httplog`"
  about: The [access log](access-log.md). `requests` omits `/about/health`, `/_health` and readiness routes.

- path: unconverted_access_rules
  rare: true
  values: any
  about: "Written by `import`, so that the file is invalid until you have [decided on its access rules](import.md#access-rules)."
