//! Accounts for the data that waits while one side of a tunnel falls behind.

use std::task::{Context, Poll};

use proxy_base::{socket_options, stream::OverTcp};

use super::{Relay, TunnelEnd};
use crate::limits::Reservation;

impl<C: OverTcp, S: OverTcp> Relay<C, S> {
    /// Updates the tunnel's reservation after [`Self::poll`] has returned `polled`. The tunnel ends if its data does
    /// not fit into the budget and its receiver has stopped reading. `observed` is the number of bytes that the
    /// tunnel's observer holds.
    pub(in crate::tunnel) fn account(
        &mut self,
        cx: &mut Context<'_>,
        polled: Poll<TunnelEnd>,
        observed: u32,
        reservation: &mut Reservation,
    ) -> Poll<TunnelEnd> {
        match polled {
            Poll::Pending if self.has_stalled(cx, observed, reservation) => {
                self.sockets().for_each(|socket| socket_options::reset_on_close(socket, true));
                return Poll::Ready(TunnelEnd::Slow);
            }
            Poll::Ready(TunnelEnd::Client | TunnelEnd::Failed) => reservation.charge_time_wait(),
            _ => {}
        }
        polled
    }

    fn has_stalled(&mut self, cx: &mut Context<'_>, observed: u32, reservation: &mut Reservation) -> bool {
        let in_process = self.up.held() + self.down.held() + u64::from(observed);
        let client = self.client.tcp();
        let shard = self.shard.as_ref().map(S::tcp);

        let blocked = self.down.progress().zip(Some(client)).or_else(|| self.up.progress().zip(shard));
        let Some((progress, receiver)) = blocked else {
            reservation.release_buffers();
            return false;
        };

        while progress.poll_due(cx).is_ready() || !progress.has_measured() {
            let unread: u64 = shard.into_iter().chain([client]).map(socket_options::unread).sum();
            let held = in_process + unread + u64::from(progress.measure(receiver));

            reservation.set_buffers(u32::try_from(held).unwrap_or(u32::MAX));
            if reservation.check_stall(progress).is_err() {
                return true;
            }
        }

        false
    }
}
