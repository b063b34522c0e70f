# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
#+unconverted_access_rules: true # closed by import
listen:
  - "0.0.0.0:80"
routes:
  - { exact_path: ["/admin"], respond: 403 }
  - { exact_path: ["/one"], redirect: "/", keep_path: false, status: 302 }
rooms:
#+  key_file: room.key
  banned: ["spam*", "junk*", "*casino*", "acme/*", one, "two words", "*-test"]
shards:
  static:
    - { name: s, address: "10.0.0.1:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: carried over: bind *:80
#      listen
# 4: not needed: acl has_room urlp(room) -m found
#      an ACL has no effect by itself; see the rules that use it
# 5: not needed: acl spam urlp_beg(room) -i spam junk
#      an ACL has no effect by itself; see the rules that use it
# 6: not needed: acl spam hdr_sub(X-Room) casino
#      an ACL has no effect by itself; see the rules that use it
# 7: not needed: acl acme hdr(X-Tenant) -m str acme/
#      an ACL has no effect by itself; see the rules that use it
# 8: not needed: acl late date(0) gt 5
#      an ACL has no effect by itself; see the rules that use it
# 9: PARTLY carried over: http-request deny deny_status 410 if spam has_room or acme
#      rooms.banned or rooms.banned_file
#      decide: a banned room always gets 403, on every listener, in every spelling, and also for its page
# 10: PARTLY carried over: http-request deny if { urlp(room) one 'two words' } || { urlp(room) -m end -- -test }
#      rooms.banned or rooms.banned_file
#      decide: a banned room always gets 403, on every listener, in every spelling, and also for its page
# 11: NOT carried over: http-request deny if { urlp(room),lower -f /etc/haproxy/rooms.lst }
#      add the names in /etc/haproxy/rooms.lst to rooms.banned_file manually, as they are
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 12: NOT carried over: http-request deny if { urlp(room),map_beg(/etc/haproxy/beg.map) -m found }
#      add the names in /etc/haproxy/beg.map to rooms.banned_file manually, as NAME*
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 13: NOT carried over: http-request deny if !spam
#      this rule has additional conditions; to ban these rooms unconditionally, add them to rooms.banned manually
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 14: NOT carried over: http-request deny if { urlp(room) office } late
#      this rule has additional conditions; to ban these rooms unconditionally, add them to rooms.banned manually
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 15: carried over: http-request deny if { path /admin }
#      routes
# 16: NOT carried over: http-request deny if late
#      routes match only the host, the path, the listener and the client's network, and cannot express date(0) gt 5
#      The result handles requests as if this rule did not exist.
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 17: NOT carried over: http-request deny if { urlp_reg(room) ^x }
#      routes match only the host, the path, the listener and the client's network, and cannot express urlp_reg(room) ^x
#      The result handles requests as if this rule did not exist.
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 18: carried over: http-request redirect location / if { path /one }
#      routes
# 19: carried over: default_backend b
#      the destination of the requests that match no rule
# 22: carried over: server s 10.0.0.1:80
#      shards.static
