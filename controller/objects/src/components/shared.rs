//! Names and ports of one component that others also need.

/// The variable with the addresses that a bridge advertises to clients.
pub(crate) const ADVERTISED: &str = "JVB_ADVERTISE_IPS";

/// The variable for JVM system properties. The controller configures bridges with these properties, which override the
/// configuration files, so that `custom-jvb.conf` remains free for the user's settings.
pub(crate) const JAVA_OPTIONS: &str = "JDK_JAVA_OPTIONS";

pub(crate) const XMPP_PORT: i32 = 5222;
