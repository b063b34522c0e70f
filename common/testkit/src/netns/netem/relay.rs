//! A user-space Ethernet switch. One thread per station (an attached namespace) receives frames, and another thread
//! delivers them when they are due.

use std::{
    cmp::Reverse,
    collections::BinaryHeap,
    io,
    os::fd::{AsRawFd, OwnedFd},
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use nix::{
    errno::Errno,
    ifaddrs::getifaddrs,
    sys::{
        socket::{
            AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, bind, recv, send, setsockopt, socket, sockopt,
        },
        time::{TimeVal, TimeValLike},
    },
};
use rand::{RngExt, SeedableRng, rngs::SmallRng};

use super::{
    Counts, Impairment,
    frame::{self, Mac},
};

/// Maximum frame size: an MTU of 1,500 bytes plus the Ethernet header.
const MAX_FRAME_BYTES: usize = 1_514;
/// Interval at which threads check for shutdown.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of queued frames. Further frames are dropped, as in a router.
const MAX_QUEUED_FRAMES: usize = 100_000;

/// Handle to the switch's threads. Dropping it stops them.
#[derive(Debug)]
pub(super) struct Relay {
    switch: Arc<Switch>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct Switch {
    ports: Vec<Port>,
    /// Delayed frames, ordered by delivery time and then by arrival.
    queue: Mutex<BinaryHeap<Reverse<Frame>>>,
    queue_changed: Condvar,
    stopped: AtomicBool,
    sent: AtomicU64,
    lost: AtomicU64,
    too_long: AtomicU64,
}

#[derive(Debug)]
struct Port {
    socket: OwnedFd,
    mac: Mac,
    impairment: Mutex<Impairment>,
}

/// A queued frame: delivery time, sequence number, destination port and contents.
type Frame = (Instant, u64, usize, Vec<u8>);

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Relay {
    /// Starts relaying between devices in the calling thread's namespace. Each device is given with its station's MAC
    /// address.
    pub(super) fn start(ends: &[(String, Mac)]) -> io::Result<Self> {
        let ports: io::Result<Vec<_>> = ends.iter().map(|(device, mac)| Port::open(device, *mac)).collect();
        let switch = Arc::new(Switch {
            ports: ports?,
            queue: Mutex::default(),
            queue_changed: Condvar::new(),
            stopped: AtomicBool::new(false),
            sent: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            too_long: AtomicU64::new(0),
        });
        let mut relay = Self { switch: Arc::clone(&switch), threads: Vec::new() };
        for n in 0..ends.len() {
            let switch = Arc::clone(&switch);
            relay.spawn(&format!("air-{n}"), move || switch.receive(n))?;
        }
        relay.spawn("air-due", move || switch.deliver())?;
        Ok(relay)
    }

    fn spawn(&mut self, name: &str, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
        self.threads.push(thread::Builder::new().name(name.to_owned()).spawn(run)?);
        Ok(())
    }

    pub(super) fn set(&self, station: usize, impairment: Impairment) {
        *locked(&self.switch.ports[station].impairment) = impairment;
    }

    pub(super) fn counts(&self) -> Counts {
        let read = |count: &AtomicU64| count.load(Relaxed);
        let Switch { sent, lost, too_long, .. } = &*self.switch;
        Counts { sent: read(sent), lost: read(lost), too_long: read(too_long) }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.switch.stopped.store(true, Relaxed);
        self.switch.queue_changed.notify_all();
        for thread in self.threads.drain(..) {
            // The panic hook has already printed any panic.
            let _ = thread.join();
        }
    }
}

impl Port {
    /// Opens a packet socket that receives all frames on a device.
    fn open(device: &str, mac: Mac) -> io::Result<Self> {
        let socket = socket(AddressFamily::Packet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::EthAll)?;
        let mut addresses = getifaddrs()?.filter(|at| at.interface_name == device).filter_map(|at| at.address);
        let address = addresses.find_map(|at| at.as_link_addr().copied());
        let address = address.ok_or_else(|| io::Error::other(format!("no device {device}")))?;
        bind(socket.as_raw_fd(), &address)?;
        let timeout_ms = i64::try_from(POLL_INTERVAL.as_millis()).unwrap_or(i64::MAX);
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::milliseconds(timeout_ms))?;
        Ok(Self { socket, mac, impairment: Mutex::default() })
    }
}

impl Switch {
    /// Receives frames from one station until shutdown.
    fn receive(&self, from: usize) {
        let (port, mut buffer) = (&self.ports[from], vec![0; 1 << 16]);
        let mut rng = SmallRng::seed_from_u64(from as u64);
        while !self.stopped.load(Relaxed) {
            match recv(port.socket.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
                Ok(length) => self.forward(from, &mut buffer[..length], &mut rng),
                Err(Errno::EAGAIN | Errno::EINTR | Errno::ENETDOWN) => {}
                Err(error) => {
                    tracing::error!(%error, "receiving a frame failed, stopping the relay port");
                    return;
                }
            }
        }
    }

    fn forward(&self, from: usize, bytes: &mut [u8], rng: &mut SmallRng) {
        // The socket also sees the frames delivered to the station. Skip them by their source address.
        let Some((to, _)) = frame::addresses(bytes).filter(|(_, by)| *by == self.ports[from].mac) else { return };
        if bytes.len() > MAX_FRAME_BYTES {
            self.too_long.fetch_add(1, Relaxed);
            return;
        }
        frame::fill_checksum(bytes);
        let impairment = *locked(&self.ports[from].impairment);
        for (n, port) in self.ports.iter().enumerate() {
            if n == from || !(to.is_group() || port.mac == to) {
                continue;
            }
            let serial = self.sent.fetch_add(1, Relaxed);
            // Limit the jitter, so that the delay cannot become negative.
            let jitter = impairment.jitter.min(impairment.delay);
            let delay = impairment.delay - jitter + (2 * jitter).mul_f64(rng.random_range(0.0..=1.0));
            let mut queue = locked(&self.queue);
            if rng.random_bool(impairment.loss.clamp(0.0, 1.0)) || queue.len() >= MAX_QUEUED_FRAMES {
                self.lost.fetch_add(1, Relaxed);
                continue;
            }
            queue.push(Reverse((Instant::now() + delay, serial, n, bytes.to_vec())));
            self.queue_changed.notify_one();
        }
    }

    /// Delivers queued frames when they are due, until shutdown.
    fn deliver(&self) {
        let mut queue = locked(&self.queue);
        while !self.stopped.load(Relaxed) {
            let wait = match queue.peek() {
                None => POLL_INTERVAL,
                Some(Reverse((due, ..))) => due.saturating_duration_since(Instant::now()),
            };
            if wait.is_zero() {
                let Some(Reverse((_, _, to, bytes))) = queue.pop() else { continue };
                drop(queue);
                // Sending fails when the device is being removed, and then the frame is no longer needed.
                let _ = send(self.ports[to].socket.as_raw_fd(), &bytes, MsgFlags::empty());
                queue = locked(&self.queue);
            } else {
                let woken = self.queue_changed.wait_timeout(queue, wait.min(POLL_INTERVAL));
                queue = woken.unwrap_or_else(PoisonError::into_inner).0;
            }
        }
    }
}
