//! Reads a response from the shard, and reserves the buffers for it in the budgets.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    time::Duration,
};

use bytes::BytesMut;
use proxy_base::{
    socket_options,
    stream::{OverTcp, poll_read_large},
};
use proxy_routing::shards::connect::ShardStream;
use tokio::{
    io::AsyncWriteExt,
    time::{error::Elapsed, timeout},
};

use super::{Direct, failure::Failure};
use crate::{
    forward::{
        context::{MAX_SMALL_MESSAGE, QUIET_TIMEOUT},
        response::{self, ResponseError, ResponseHead, ResponseOptions},
    },
    http1::{response_body::ResponseBody, upstream_head::is_jitsi_keep_alive},
    limits::{Reservation, TRANSFER_BYTES},
};

impl Direct<'_> {
    /// Writes the request and reads the response head. Any bytes after the head remain in `received`.
    pub(super) async fn exchange(
        &mut self,
        shard: &mut ShardStream,
        request: &[u8],
        received: &mut BytesMut,
    ) -> Result<ResponseHead, Failure> {
        if !self.ctx.reservation.may_autotune {
            socket_options::fix_receive_buffer(shard.tcp());
        }

        let names_shard = !is_jitsi_keep_alive(self.request.url.path);
        let find_response = |read: usize, received: &mut BytesMut| {
            let options = ResponseOptions {
                head_only: self.simple.head_only,
                // Read the shutdown flag when the response arrives, because a BOSH long poll may have started before
                // the shutdown.
                close_connection: self.ctx.close_connection || *self.shutting_down.borrow(),
                shard: self.ctx.routed.shard().filter(|_| names_shard).map(|shard| shard.name.as_str()),
            };
            if read == 0 { Err(ResponseError::Closed) } else { response::find(received, options) }
        };

        let response_timeout = self.shared.settings.load().upstream.response_timeout;
        let exchange = pin!(async {
            shard.write_all(request).await?;
            shard.flush().await?;

            loop {
                let read = poll_fn(|cx| poll_read_large(shard, cx, received, self.read_limit.get())).await?;
                if let Some(response) = find_response(read, received)? {
                    return Ok::<_, Failure>(response);
                }
            }
        });

        wait_for_server(&mut self.ctx.reservation, response_timeout, exchange).await?
    }

    /// Appends the next part of the response body to `data`. Returns the number of bytes read, which is 0 at EOF.
    pub(super) async fn read_body(
        &mut self,
        shard: &mut ShardStream,
        data: &mut BytesMut,
        limit: Duration,
    ) -> Result<usize, Failure> {
        let read = pin!(poll_fn(|cx| poll_read_large(shard, cx, data, self.read_limit.get())));
        Ok(wait_for_server(&mut self.ctx.reservation, limit, read).await??)
    }

    /// Reserves buffers for the `size` bytes that were just read and the `rest` of the body, up to `TRANSFER_BYTES`.
    /// Does nothing if the response is small or the request already has buffers.
    pub(super) fn hold_buffers(&mut self, shard: &ShardStream, size: usize, rest: ResponseBody) -> Result<(), Failure> {
        let rest = match rest {
            ResponseBody::Length(length) => length,
            _ if rest.is_complete() => 0,
            _ => u64::MAX,
        };
        let bytes = u32::try_from(rest.saturating_add(size as u64)).unwrap_or(u32::MAX).min(TRANSFER_BYTES);

        if bytes > MAX_SMALL_MESSAGE && !self.ctx.reservation.has_buffers() {
            socket_options::fix_receive_buffer(shard.tcp());
            self.ctx.reservation.hold_buffers(bytes)?;
        }
        Ok(())
    }
}

/// Waits up to `limit` for data from the server.
async fn wait_for_server<T>(
    reservation: &mut Reservation,
    limit: Duration,
    mut data: Pin<&mut impl Future<Output = T>>,
) -> Result<T, Elapsed> {
    if let Ok(result) = timeout(limit.min(QUIET_TIMEOUT), &mut data).await {
        return Ok(result);
    }

    reservation.release_buffers();
    timeout(limit.saturating_sub(QUIET_TIMEOUT), data).await
}
