//! Bounds on the connections and the requests of each device, so that one guest cannot keep the others out.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

use axum::serve::Listener;
use ffp2p_net::is_nearby;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    time::{Sleep, sleep},
};

use crate::dashboard::home::training::locked;

/// Browsers open six.
const MAX_CONNECTIONS: usize = 12;
/// Of all devices together.
const MAX_ALL_CONNECTIONS: usize = 512;
const MAX_DEVICES: usize = 1024;
/// A connection without a byte for this long is closed: a phone may leave without a word.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
const REQUESTS_A_SECOND: f64 = 40.0;
/// A page of thumbnails comes at once.
const BURST: f64 = 400.0;

#[derive(Debug)]
struct Device {
    connections: usize,
    /// The requests that it may still make, and when that was counted.
    allowance: (f64, Instant),
}

impl Device {
    fn allowance(&self, now: Instant) -> f64 {
        let (left, at) = self.allowance;
        (left + REQUESTS_A_SECOND * now.duration_since(at).as_secs_f64()).min(BURST)
    }
}

#[derive(Debug, Default)]
pub(super) struct Devices(Mutex<BTreeMap<IpAddr, Device>>);

impl Devices {
    fn connect(&self, ip: IpAddr, now: Instant) -> bool {
        let mut all = locked(&self.0);
        all.retain(|_, it| it.connections > 0 || it.allowance(now) < BURST);
        let is_full = all.len() >= MAX_DEVICES && !all.contains_key(&ip)
            || all.values().map(|it| it.connections).sum::<usize>() >= MAX_ALL_CONNECTIONS;
        if is_full {
            return false;
        }
        let device = all.entry(ip).or_insert(Device { connections: 0, allowance: (BURST, now) });
        let has_room = device.connections < MAX_CONNECTIONS;
        device.connections += usize::from(has_room);
        has_room
    }

    fn disconnect(&self, ip: IpAddr) {
        locked(&self.0).entry(ip).and_modify(|it| it.connections -= 1);
    }

    /// Counts a request, unless the device has made too many.
    pub(super) fn allows_request(&self, ip: IpAddr, now: Instant) -> bool {
        let mut all = locked(&self.0);
        let Some(device) = all.get_mut(&ip).filter(|it| it.allowance(now) >= 1.0) else {
            return false;
        };
        device.allowance = (device.allowance(now) - 1.0, now);
        true
    }
}

/// Accepts only devices of this network, within the bounds.
pub(super) struct BoundedListener(pub(super) TcpListener, pub(super) Arc<Devices>);

pub(super) struct Connection {
    stream: TcpStream,
    idle: Pin<Box<Sleep>>,
    ip: IpAddr,
    devices: Arc<Devices>,
}

impl Listener for BoundedListener {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            let (stream, at) = Listener::accept(&mut self.0).await;
            if is_nearby(at.ip()) && self.1.connect(at.ip(), Instant::now()) {
                let (idle, devices) = (Box::pin(sleep(IDLE_TIMEOUT)), Arc::clone(&self.1));
                return (Connection { stream, idle, ip: at.ip(), devices }, at);
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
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
        self.devices.disconnect(self.ip);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_device_uses_up_only_its_own_share() {
        let (devices, now) = (Devices::default(), Instant::now());
        let [one, other] = [1, 2].map(|it| IpAddr::from([10, 0, 0, it]));
        assert_eq!((0..100).filter(|_| devices.connect(one, now)).count(), MAX_CONNECTIONS);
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
        let crowd = (0..2000_u32).filter(|it| devices.connect(IpAddr::from(it.to_be_bytes()), now));
        assert_eq!(crowd.count(), MAX_ALL_CONNECTIONS - 2);
    }
}
