//! The traffic event. It lists only the busiest links, to keep logs small in large runs.

use std::cmp::Reverse;

use ffp2p_net::{Link, Traffic};
use ffp2p_proto::NodeId;

use crate::events::{Event, LinkTraffic};

const MAX_LINKS: usize = 16;

pub(super) fn event(
    me: NodeId,
    name: String,
    traffic: Traffic,
    mut links: Vec<(NodeId, Link)>,
) -> Event {
    links
        .sort_by_key(|(peer, link)| (Reverse(link.bytes_in.saturating_add(link.bytes_out)), *peer));
    links.truncate(MAX_LINKS);
    let link = |(peer, link): (NodeId, Link)| LinkTraffic {
        peer: peer.to_string(),
        bytes_in: link.bytes_in,
        bytes_out: link.bytes_out,
        round_trip_ms: link.round_trip.as_micros() as f64 / 1e3,
    };
    let Traffic { bytes_in, bytes_out, .. } = traffic;
    let links = links.into_iter().map(link).collect();
    Event::Traffic { peer: me.to_string(), name, bytes_in, bytes_out, links }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_the_busiest_links_are_reported() {
        let link = |at: u8| {
            let round_trip = Duration::from_micros(1500);
            (NodeId([at; 32]), Link { bytes_in: at.into(), bytes_out: 1, round_trip })
        };
        let links = (0..40).map(link).collect();
        let event = event(NodeId([99; 32]), "attic".to_owned(), Traffic::default(), links);
        let Event::Traffic { links, .. } = event else { panic!("{event:?}") };
        assert_eq!(links.len(), MAX_LINKS);
        assert_eq!((links[0].bytes_in, links[0].round_trip_ms), (39, 1.5));
    }
}
