//! The general path, on which pingora forwards requests. It serves all requests to the servers of routes, and those
//! requests to shards that do not take the fast path.

mod connector;
mod context;
mod hooks;
mod http2;
mod responses;
mod socket;

use std::sync::Arc;

use bytes::Bytes;
use pingora::{
    apps::HttpServerApp,
    protocols::{Stream, http::ServerSession},
    proxy::HttpProxy,
};
use proxy_config::Front;
use tokio::sync::{oneshot, watch};

use self::context::{Completion, HookContext};
pub use self::hooks::PingoraHooks;
use super::context::RequestContext;
use crate::{http1::client::ClientStream, info::RequestInfo, shared::ProxyState};

/// A request that pingora forwards.
pub(crate) struct General<'a> {
    pub(crate) shared: &'a ProxyState,
    pub(crate) proxy: &'a Arc<HttpProxy<PingoraHooks>>,
    pub(crate) shutting_down: &'a watch::Receiver<bool>,
    pub(crate) front: &'a Front,
    pub(crate) request: &'a RequestInfo<'a>,
    /// The validated request head in its HTTP/1 form.
    pub(crate) bytes: &'a [u8],
}

impl General<'_> {
    /// Serves an HTTP/1 request. Returns the client connection if it can be reused.
    pub(crate) async fn serve(self, client: ClientStream, ctx: RequestContext) -> Option<ClientStream> {
        let mut session = ServerSession::new_http1(Box::new(client));
        session.set_read_timeout(Some(self.front.body_timeout));
        session.set_write_timeout(Some(self.front.write_timeout));

        let (stream, completion) = self.run(session, ctx).await;
        completion.finish()?.record_outcome(self.shared, self.request);

        let client: Box<ClientStream> = stream?.into_any().downcast().ok()?;
        client.at_request_boundary().then_some(*client)
    }

    /// Runs pingora for one request. Returns the client's stream if it is reusable, and the final context.
    async fn run(&self, mut session: ServerSession, mut ctx: RequestContext) -> (Option<Stream>, Completion<'_>) {
        let (on_finish, context) = oneshot::channel();
        let completion = Completion { shared: self.shared, request: self.request, context };

        let request_id = self.request.id(&ctx.generated_id).to_vec();
        let (line, headers) = self.bytes.split_at(memchr::memchr(b'\r', self.bytes).unwrap_or(0));
        let (method, target) = line.split_at(self.request.method.len());
        session.set_pipelined_prefix(Bytes::from([method, &escape(target), headers].concat()).into());
        ctx.routed.target = ctx.routed.target.map(|target| escape(&target).into());

        // Any value enables keep-alive. The connection handler enforces the idle timeout.
        session.set_keepalive(Some(60));
        session.set_ignore_info_resp(true);
        session.set_connection_user_context(Some(Box::new(HookContext::new(ctx, request_id, on_finish))));

        let reusable = self.proxy.process_new_http(session, self.shutting_down).await;
        (reusable.map(|reusable| reusable.consume().0), completion)
    }
}

/// Percent-encodes the characters that pingora rejects in a request target. Browsers encode them too.
fn escape(target: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(target.len());
    let mut is_query = false;
    for &byte in target {
        is_query |= byte == b'?';
        match (byte, is_query) {
            (b'<' | b'>', _) | (b'`', false) | (b'"', true) => {
                escaped.extend(percent_encoding::percent_encode_byte(byte).bytes());
            }
            _ => escaped.push(byte),
        }
    }

    escaped
}
