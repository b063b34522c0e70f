# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
  - "0.0.0.0:443"
  - "0.0.0.0:81"
tls:
  listen: ["0.0.0.0:443"]
  certificates:
    - { directory: "/certificates" }
front:
  response_headers: { X-Frame-Options: DENY }
routes:
  - { host: [wiki.example.org], exact_path: ["/client"], listen: ["0.0.0.0:80", "0.0.0.0:443"], respond: 200, body: "{}", content_type: application/json, response_headers: { X-Test-Origin: "*" } }
  - { host: [wiki.example.org], path: ["/"], listen: ["0.0.0.0:80"], to: ["10.0.0.3:80"], replace_prefix: "/wiki/", request_headers: { X-Test-Site: "wiki: {1}" } }
  - { host: [wiki.example.org], path: ["/"], listen: ["0.0.0.0:443"], to: ["10.0.0.3:80"], replace_prefix: "/wiki/", request_headers: { X-Test-Site: "wiki: {1}" }, response_headers: { X-Test-Secure: "yes" } }
  - { path: ["/etherpad/p/"], listen: ["0.0.0.0:80", "0.0.0.0:443"], to: ["127.0.0.1:8080"], replace_prefix: "/p/", request_headers: { X-Test-Prefix: "/etherpad" }, response_headers: { X-Frame-Options: SAMEORIGIN } }
  - { exact_path: ["/slow/never"], listen: ["0.0.0.0:80", "0.0.0.0:443"], to: ["10.0.0.4:80"], timeout: 200ms }
  - { exact_path: ["/client"], listen: ["0.0.0.0:80", "0.0.0.0:443"], respond: 200, body: "{}", content_type: application/json, response_headers: { X-Test-Origin: "*" } }
  - { path: ["/etherpad/"], listen: ["0.0.0.0:80", "0.0.0.0:443"], to: ["127.0.0.1:8080"], replace_prefix: "/", response_headers: { X-Frame-Options: SAMEORIGIN } }
  - { path: ["/static/"], listen: ["0.0.0.0:80", "0.0.0.0:443"], to: ["127.0.0.1:8080"], response_headers: { X-Frame-Options: SAMEORIGIN } }
  - { path: ["/auth"], listen: ["0.0.0.0:80", "0.0.0.0:443"], to: ["127.0.0.1:9090"], replace_prefix: "/realms/", request_headers: { Host: login.internal, X-Test-Client: "" }, response_headers: { Server: "" } }
  - { path: ["/upload"], listen: ["0.0.0.0:80", "0.0.0.0:443"], to: ["10.0.0.4:80"], timeout: 3610s, max_body: 100 }
  - { path: ["/slow"], listen: ["0.0.0.0:80", "0.0.0.0:443"], to: ["10.0.0.4:80"], timeout: 3610s }
  - { exact_path: ["/dav"], listen: ["0.0.0.0:80", "0.0.0.0:443"], to: ["10.0.0.4:80"], replace_prefix: "/remote.php/dav", timeout: 3610s }
  - { listen: ["0.0.0.0:81"], redirect: "https://meet.example.org", status: 301, response_headers: { X-Test-Moved: "yes" } }
rooms:
#+  key_file: room.key
upstream:
  response_timeout: 2m
shards:
  static:
    - { name: meet, address: "10.0.0.1:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }
admin:
  address: "127.0.0.1:9091"

# 3: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 4: carried over: timeout server 2m
#      upstream.response_timeout
# 7: carried over: bind *:80
#      listen
# 8: carried over: bind *:443 ssl crt "${CERTIFICATES}"
#      listen, tls
# 9: carried over: http-request return content-type application/json string "{}" hdr X-Test-Origin * if { path /client }
#      routes
# 10: carried over: http-request set-header X-Test-Site "wiki: {1}" if { hdr(host) -i wiki.example.org }
#      front.request_headers for the shards, and routes[].request_headers for other servers
# 11: carried over: http-response set-header X-Frame-Options DENY
#      front.response_headers, which also applies to the proxy's own responses
# 12: carried over: use_backend wiki if { hdr(host) -i wiki.example.org }
#      routes
# 13: carried over: use_backend pad if { path_beg /etherpad/ /static/ }
#      routes
# 14: carried over: use_backend login if { path_beg /auth }
#      routes
# 15: carried over: use_backend files if { path_beg /upload /slow } || { path /dav }
#      routes
# 16: carried over: default_backend meet
#      the destination of the requests that match no rule
# 19: carried over: bind *:81
#      listen
# 20: carried over: http-after-response set-header X-Test-Moved yes
#      routes[].response_headers
# 21: carried over: redirect prefix https://meet.example.org code 301
#      routes
# 24: carried over: server meet 10.0.0.1:80
#      shards.static
# 27: carried over: http-request set-header X-Test-Prefix /etherpad if { path_beg /etherpad/p/ }
#      routes[].request_headers
# 28: carried over: http-request set-path %[path,regsub(^/etherpad/,/)]
#      routes[].replace_prefix
# 29: carried over: http-after-response set-header X-Frame-Options SAMEORIGIN
#      routes[].response_headers
# 30: carried over: server pad 127.0.0.1:8080
#      routes[].to
# 33: carried over: http-request replace-path /auth(/)?(.*) /realms/\2
#      routes[].replace_prefix
# 34: carried over: http-request set-header Host login.internal
#      routes[].request_headers
# 35: carried over: http-request del-header X-Test-Client
#      routes[].request_headers
# 36: carried over: http-response del-header Server
#      routes[].response_headers
# 37: carried over: server login 127.0.0.1:9090
#      routes[].to
# 40: carried over: http-request set-path /wiki%[path]
#      routes[].replace_prefix
# 41: carried over: http-response set-header X-Test-Secure yes if { ssl_fc }
#      routes[].response_headers
# 42: carried over: server wiki 10.0.0.3:80
#      routes[].to
# 45: carried over: timeout server 3610s
#      routes[].timeout
# 46: carried over: http-request set-timeout server 200ms if { path /slow/never }
#      routes[].timeout
# 47: PARTLY carried over: http-request deny deny_status 413 if { path_beg /upload } { req.hdr_val(content-length) gt 100 }
#      routes[].max_body
#      decide: max_body applies only to forwarded requests, and also to bodies without Content-Length
# 48: carried over: http-request set-path /remote.php/dav if { path /dav }
#      routes[].replace_prefix
# 49: carried over: server files 10.0.0.4:80
#      routes[].to
