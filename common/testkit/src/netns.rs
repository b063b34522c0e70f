//! Anonymous network namespaces. Each is kept alive by a file descriptor, so it disappears when this process exits.

pub mod netem;

use std::{
    fs::File,
    io,
    net::{IpAddr, Ipv4Addr},
    os::fd::AsRawFd,
    process::{self, Command, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use nix::sched::{CloneFlags, setns, unshare};

/// The only device of an attached namespace, besides loopback.
pub const DEVICE: &str = "eth0";
/// An unused MAC address. Frames sent to it are dropped.
const UNUSED_MAC: &str = "02:00:00:00:00:01";

/// The central namespace, which connects all others.
pub mod hub {
    use std::net::Ipv4Addr;

    /// The bridge device to which the other namespaces are attached.
    pub(crate) const DEVICE: &str = "hub";
    /// The hub's address, which is the source address of clients.
    pub const ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);
}

/// A network namespace.
#[derive(Clone, Debug)]
pub struct Netns(Arc<File>);

impl Netns {
    /// Moves the calling thread into a new namespace with a bridge. On failure, the thread stays in its original
    /// namespace.
    ///
    /// # Errors
    /// Fails without root privileges or without iproute2.
    pub fn move_here() -> io::Result<Self> {
        // Check for `ip` first, because the new namespace cannot be configured without it.
        run("ip", &["-V"])?;
        let original = Self::current()?;
        unshare(CloneFlags::CLONE_NEWNET)?;
        let address = format!("{}/16", hub::ADDRESS);
        let set_up = || {
            run("ip", &["link", "set", "lo", "up"])?;
            run("ip", &["link", "add", hub::DEVICE, "type", "bridge"])?;
            run("ip", &["addr", "add", &address, "dev", hub::DEVICE])?;
            run("ip", &["link", "set", hub::DEVICE, "up"])?;
            Self::current()
        };
        set_up().inspect_err(|_| {
            if let Err(error) = original.switch_to() {
                tracing::error!(%error, "cannot leave a network namespace");
            }
        })
    }

    /// Creates a namespace with the address `ip` and attaches it to this namespace's bridge.
    pub fn attach(&self, name: &str, ip: Ipv4Addr) -> io::Result<Self> {
        let new = self.enter(|| {
            unshare(CloneFlags::CLONE_NEWNET)?;
            run("ip", &["link", "set", "lo", "up"])?;
            Self::current()
        })??;
        let path = new.path();
        self.enter(|| {
            run("ip", &["link", "add", name, "type", "veth", "peer", "name", DEVICE, "netns", &path])?;
            run("ip", &["link", "set", name, "master", hub::DEVICE, "up"])
        })??;
        new.enter(|| {
            run("ip", &["addr", "add", &format!("{ip}/16"), "dev", DEVICE])?;
            run("ip", &["link", "set", DEVICE, "up"])
        })??;
        Ok(new)
    }

    /// Calls `f` on a new thread in this namespace.
    pub fn enter<T: Send>(&self, f: impl FnOnce() -> T + Send) -> io::Result<T> {
        let inside = move || self.switch_to().map(|()| f());
        thread::scope(|scope| scope.spawn(inside).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// Starts or stops dropping packets to an address.
    ///
    /// This sets a neighbour entry with an unused MAC address. Unlike other methods, it needs no packet filter, returns
    /// no error to the sender, and also affects open connections.
    pub fn silence(&self, device: &str, to: IpAddr, silent: bool) -> io::Result<()> {
        let to = to.to_string();
        self.enter(|| {
            if silent {
                run("ip", &["neigh", "replace", &to, "lladdr", UNUSED_MAC, "nud", "permanent", "dev", device])
            } else {
                run("ip", &["neigh", "del", &to, "dev", device])
            }
        })?
    }

    /// Delays the outgoing packets of a device. Zero removes the delay.
    pub(crate) fn delay(&self, device: &str, by: Duration) -> io::Result<()> {
        let by_ms = format!("{}ms", by.as_millis());
        self.enter(|| {
            if by.is_zero() {
                run("tc", &["qdisc", "del", "dev", device, "root"])
            } else {
                run("tc", &["qdisc", "replace", "dev", device, "root", "netem", "delay", &by_ms])
            }
        })?
    }

    /// Returns whether the kernel supports netem.
    pub(crate) fn delay_works(&self, device: &str) -> bool {
        let tried = self.delay(device, Duration::from_millis(1));
        tried.and_then(|()| self.delay(device, Duration::ZERO)).is_ok()
    }

    /// Returns a path by which other processes can open this namespace.
    fn path(&self) -> String {
        format!("/proc/{}/fd/{}", process::id(), self.0.as_raw_fd())
    }

    fn current() -> io::Result<Self> {
        Ok(Self(Arc::new(File::open("/proc/thread-self/ns/net")?)))
    }

    fn switch_to(&self) -> io::Result<()> {
        Ok(setns(&self.0, CloneFlags::CLONE_NEWNET)?)
    }
}

/// Runs a short command to completion in the calling thread's namespace.
pub fn run(program: &str, arguments: &[&str]) -> io::Result<()> {
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().map_err(|error| {
        io::Error::new(error.kind(), format!("cannot run {program} (Debian's package iproute2): {error}"))
    })?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{program} {}: {}", arguments.join(" "), stderr.trim())))
}
