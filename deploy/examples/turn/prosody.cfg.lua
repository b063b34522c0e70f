-- Add this entry to the external_services list in /etc/prosody/conf.avail/meet.example.org.cfg.lua on each shard.
-- Replace SECRET with coturn's static-auth-secret.
{ type = "turns", host = "meet.example.org", port = 443, transport = "tcp",
  secret = "SECRET", ttl = 86400, algorithm = "turn" },
