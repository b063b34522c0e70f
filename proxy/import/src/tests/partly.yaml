# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
#+unconverted_access_rules: true # closed by import
listen:
  - "0.0.0.0:80"
front:
  response_headers: { X-Frame-Options: DENY, X-Site: meet }
  trusted_proxies: []
routes:
  - { exact_path: ["/old"], redirect: "https://example.org/", keep_path: false, status: 302 }
  - { path: ["/admin"], respond: 403 }
  - { host: [wiki.example.org, "*.wiki.example.org"], to: ["10.0.0.5:80", "10.0.0.6:80"], response_headers: { Cache-Control: no-store }, timeout: 10m }
rooms:
#+  key_file: room.key
upstream:
  connect_attempts: 4
  connect_timeout: 1m
  response_timeout: 2m
shards:
  tls: { verify: false, alpn: [http/1.1] }
  static:
    - { name: meet, address: "10.0.0.1:443" }
probes:
  tcp:
    rise: 100
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 4: PARTLY carried over: timeout connect 5m
#      upstream.connect_timeout
#      decide: the value is outside the range of upstream.connect_timeout, so the nearest valid value is used
# 5: carried over: timeout server 2m
#      upstream.response_timeout
# 6: PARTLY carried over: retries 3 extra
#      upstream.connect_attempts
#      decide: not translated: extra
# 9: not needed: mode tcp
#      this TCP section is not imported; see its bind and server lines
# 10: NOT carried over: bind *:443
#      this TCP frontend is not imported. If it passes Jitsi's TLS through, Roompin needs a certificate to see the rooms: in a copy of the input, set `mode http`, add `ssl crt FILE` to this line and `ssl` with a `verify` option to Jitsi's servers, and repeat the import. Move other servers to tls.passthrough.
# 11: not needed: tcp-request inspect-delay 5s
#      this TCP section is not imported; see its bind and server lines
# 12: not needed: use_backend turn if { req.ssl_sni turn.example.org }
#      this TCP section is not imported; see its bind and server lines
# 15: not needed: mode tcp
#      this TCP section is not imported; see its bind and server lines
# 16: NOT carried over: server turn 10.0.0.9:5349
#      this TCP section is not imported. Keep HAProxy for it, or give the service its own address. To share port 443 with TURN, set tls.turn or tls.passthrough.
# 19: PARTLY carried over: bind *:80 mss 1400
#      listen
#      decide: not translated: mss 1400
# 20: PARTLY carried over: option forwardfor header X-Client
#      X-Forwarded-For is always set; incoming values are kept only from front.trusted_proxies
#      decide: not translated: header X-Client
# 21: NOT carried over: redirect scheme https code 301 if { hdr(X-Forwarded-Proto) http }
#      behind a load balancer that terminates TLS, set front.redirect_https: true; it redirects with 301 unless one of front.trusted_proxies sends X-Forwarded-Proto: https
# 22: PARTLY carried over: http-request redirect location https://example.org/ set-cookie seen=1 if { path /old }
#      routes
#      decide: not translated: set-cookie seen=1
# 23: PARTLY carried over: http-request deny if { path_beg -i /admin }
#      routes
#      decide: the route's path is case-sensitive: add ignore_case: true
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 24: PARTLY carried over: http-request deny if { path_beg /private } { src 127.0.0.2 }
#      routes
#      decide: a route can only deny the clients outside a list of networks, so where this rule applies, all clients are treated like those outside the listed networks
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 25: NOT carried over: http-request set-header X-Forwarded-Proto https
#      Roompin derives this header from the connection, or keeps the value from one of front.trusted_proxies
# 26: PARTLY carried over: http-response add-header X-Frame-Options DENY
#      front.response_headers, which also applies to the proxy's own responses
#      decide: Roompin replaces a header of this name instead of adding another one
# 27: NOT carried over: http-response set-header X-Client %[src]
#      response_headers supports only constant values
# 28: PARTLY carried over: use_backend wiki if { hdr_dom(host) wiki.example.org }
#      routes
#      decide: the route matches only these domains and their subdomains
# 29: NOT carried over: use_backend wiki if { path_end .pdf }
#      routes match only the host, the path, the listener and the client's network, and cannot express path_end .pdf
#      Add a route for 'wiki' manually, or use rooms.prefer for its shards.
# 30: carried over: default_backend meet
#      the destination of the requests that match no rule
# 33: carried over: timeout server 10m
#      routes[].timeout
# 34: NOT carried over: option httpchk GET /health
#      routes have no health checks: a server that accepts connections receives requests
# 35: carried over: http-response set-header Cache-Control no-store
#      routes[].response_headers
# 36: carried over: server wiki1 10.0.0.5:80
#      routes[].to
# 37: PARTLY carried over: server wiki2 10.0.0.6:80
#      routes[].to
#      decide: a route does not balance: it sends all requests to its first reachable server
# 40: PARTLY carried over: http-response set-header X-Site meet
#      front.response_headers, which also applies to the proxy's own responses
#      decide: Roompin treats all responses like those of the shards, so it always sets this header to "meet"
# 41: PARTLY carried over: server meet 10.0.0.1:443 ssl verify none alpn h2,http/1.1 cookie backup rise 500
#      shards.static
#      decide: alpn: Roompin offers only http/1.1 to servers
#      decide: the value is outside the range of rise, so the nearest valid value is used
#      decide: not translated: cookie backup
