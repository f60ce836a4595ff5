//! Bounds on the connections and the requests of each address, so that one guest cannot keep the others out.
//!
//! Behind a router a whole room has one address, so each gets what 40 phones need, but never all there is.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

use axum::serve::Listener;
use ffp2p_net::is_nearby;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::{Sleep, sleep},
};

/// The connections of one device. A browser opens six.
const MAX_CONNECTIONS: usize = 256;
/// The connections of all devices outside this network together. Those devices only get a refusal.
const MAX_OUTSIDE_CONNECTIONS: usize = 12;
/// A device's requests whose bodies are read at a time. The others wait.
const MAX_UPLOADS: usize = 12;
/// The connections of all devices together.
const MAX_ALL_CONNECTIONS: usize = 512;
const MAX_DEVICES: usize = 1024;
/// A connection without a byte for this long is closed: a phone may leave without a word.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
const REQUESTS_A_SECOND: f64 = 80.0;
/// The requests that a device may make at once, as for a page of thumbnails.
const BURST: f64 = 800.0;

/// Whose share a connection counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Device {
    Nearby(IpAddr),
    Outside,
}

impl Device {
    pub(super) fn at(ip: IpAddr) -> Self {
        // Campuses and providers use 100.64.0.0/10 as they do private addresses (RFC 6598).
        let is_shared =
            matches!(ip.to_canonical(), IpAddr::V4(ip) if ip.to_bits() >> 22 == (100 << 2) + 1);
        if is_shared || is_nearby(ip) { Self::Nearby(ip) } else { Self::Outside }
    }
}

#[derive(Debug)]
struct Share {
    connections: usize,
    uploads: Arc<Semaphore>,
    /// The requests that the device could still make at `counted_at`.
    requests_left: f64,
    counted_at: Instant,
}

impl Share {
    fn allowance(&self, now: Instant) -> f64 {
        let earned = REQUESTS_A_SECOND * now.duration_since(self.counted_at).as_secs_f64();
        (self.requests_left + earned).min(BURST)
    }
}

#[derive(Debug, Default)]
pub(super) struct Devices(Mutex<BTreeMap<Device, Share>>);

impl Devices {
    fn connect(&self, device: Device, now: Instant) -> bool {
        let mut all = self.0.lock();
        all.retain(|_, share| share.connections > 0 || share.allowance(now) < BURST);
        let is_full = (all.len() >= MAX_DEVICES && !all.contains_key(&device))
            || all.values().map(|share| share.connections).sum::<usize>() >= MAX_ALL_CONNECTIONS;
        if is_full {
            return false;
        }

        let share = all.entry(device).or_insert_with(|| Share {
            connections: 0,
            uploads: Arc::new(Semaphore::new(MAX_UPLOADS)),
            requests_left: BURST,
            counted_at: now,
        });
        let most =
            if device == Device::Outside { MAX_OUTSIDE_CONNECTIONS } else { MAX_CONNECTIONS };
        let has_room = share.connections < most;
        share.connections += usize::from(has_room);
        has_room
    }

    fn disconnect(&self, device: Device) {
        self.0.lock().entry(device).and_modify(|share| share.connections -= 1);
    }

    /// Counts a request, unless the device has made too many.
    pub(super) fn allows_request(&self, device: Device, now: Instant) -> bool {
        let mut all = self.0.lock();
        let Some(share) = all.get_mut(&device).filter(|share| share.allowance(now) >= 1.0) else {
            return false;
        };
        share.requests_left = share.allowance(now) - 1.0;
        share.counted_at = now;
        true
    }

    /// The permits for the uploads of a connected device.
    pub(super) fn uploads(&self, device: Device) -> Option<Arc<Semaphore>> {
        self.0.lock().get(&device).map(|share| Arc::clone(&share.uploads))
    }
}

/// Accepts connections within the bounds.
pub(super) struct BoundedListener {
    pub(super) listener: TcpListener,
    pub(super) devices: Arc<Devices>,
}

pub(super) struct Connection {
    stream: TcpStream,
    idle: Pin<Box<Sleep>>,
    device: Device,
    devices: Arc<Devices>,
}

impl Listener for BoundedListener {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            let (stream, at) = Listener::accept(&mut self.listener).await;
            let device = Device::at(at.ip());
            if self.devices.connect(device, Instant::now()) {
                let idle = Box::pin(sleep(IDLE_TIMEOUT));
                let devices = Arc::clone(&self.devices);
                return (Connection { stream, idle, device, devices }, at);
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

impl Connection {
    fn timed<T>(
        &mut self,
        context: &mut Context<'_>,
        polled: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.idle.as_mut().reset(tokio::time::Instant::now() + IDLE_TIMEOUT);
            return polled;
        }
        ready!(self.idle.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_read(context, to);
        self.timed(context, polled)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.timed(context, polled)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.devices.disconnect(self.device);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_device_uses_up_only_its_own_share() {
        let devices = Devices::default();
        let now = Instant::now();
        let one = Device::at(IpAddr::from([100, 64, 1, 7]));
        let other = Device::at(IpAddr::from([100, 64, 2, 7]));
        assert_eq!((0..1000).filter(|_| devices.connect(one, now)).count(), MAX_CONNECTIONS);
        assert_eq!(Device::at(IpAddr::from([100, 128, 0, 1])), Device::Outside);
        let requests = |ip, at| (0..1000).filter(|_| devices.allows_request(ip, at)).count() as f64;
        assert_eq!(requests(one, now), BURST);
        (0..MAX_CONNECTIONS).for_each(|_| devices.disconnect(one));
        assert!(devices.connect(one, now) && devices.connect(other, now));
        assert_eq!(
            (requests(one, now), requests(other, now)),
            (0.0, BURST),
            "a new connection earns nothing"
        );
        assert_eq!(requests(one, now + Duration::from_secs(1)), REQUESTS_A_SECOND);
        let crowd = (0..2000_u32).filter(|number| {
            devices.connect(Device::Nearby(IpAddr::from(number.to_be_bytes())), now)
        });
        assert_eq!(crowd.count(), MAX_ALL_CONNECTIONS - 2);
    }
}
