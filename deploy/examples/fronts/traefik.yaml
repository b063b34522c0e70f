# Traefik 3 in front of Roompin. This is dynamic configuration for the file provider, and expects an entry point named
# websecure on port 443. Traefik's defaults pass WebSockets and long polls. See docs/behind-a-proxy.md.

http:
  routers:
    roompin:
      entryPoints: [websecure]
      rule: Host(`meet.example.org`)
      middlewares: [roompin-headers]
      service: roompin
      tls: {}

  middlewares:
    roompin-headers:
      headers:
        customRequestHeaders:
          # For a WebSocket, Traefik would send `wss`.
          X-Forwarded-Proto: https
          # Roompin trusts Traefik, which replaces the client's X-Forwarded-For and -Host, but would keep these headers.
          Forwarded: ""
          X-Client-IP: ""
          X-Original-Forwarded-For: ""
          X-Original-URL: ""
          X-Rewrite-URL: ""

  services:
    roompin:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:8080

# If Traefik obtains the certificate itself, remove this section and set `certResolver` in the router's `tls`.
tls:
  certificates:
    - certFile: /etc/ssl/meet.example.org.crt
      keyFile: /etc/ssl/meet.example.org.key
