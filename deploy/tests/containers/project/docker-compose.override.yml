# The operator's own settings, which are not in .env.
services:
  web:
    environment: { WEB_CONFIG_PREFIX: // Our own prefix }
  prosody:
    environment: { XMPP_MUC_MODULES: ping }
