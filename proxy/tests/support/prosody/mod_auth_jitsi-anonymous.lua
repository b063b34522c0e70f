-- Stands in for Jitsi's anonymous login.
module:provides("auth", { get_sasl_handler = module:require "resumable_login" });
