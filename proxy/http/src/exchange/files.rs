//! Serves a file of the web application from the [`FileCache`](crate::file_cache::FileCache), and fetches the copies.

use std::{future::pending, net::SocketAddr};

use bytes::Bytes;
use proxy_base::stream::SCRATCH_SIZE;
use router_core::shard::ShardId;
use tokio::time::sleep;

use super::{Client, Exchange, ExchangeFailure, wait::QUIET_TIMEOUT};
use crate::{
    fields::{FieldSink, decimal},
    file_cache::{self, ANONYMOUS_FIELDS, FileCopy, Identity, Key},
    http1::{body::RemainingBody, refusal::Refusal},
    limits::Cost,
    rules::{request::Outline, response::ResponseHead},
};

impl Exchange<'_> {
    /// Responds with a copy of the requested file. Returns `false` if the request must be forwarded instead.
    pub(super) async fn send_copy(&mut self, client: &mut impl Client) -> Result<bool, ExchangeFailure> {
        let Some((mut head, mut copy)) = self.find_copy(client).await? else { return Ok(false) };
        match head.value("content-length") {
            Some(length) if decimal(length) != Some(copy.len() as u64) => return Ok(false),
            Some(_) => {}
            None => head.fields.add(b"Content-Length", copy.len().to_string().as_bytes()),
        }
        head.body = RemainingBody::Length(copy.len() as u64);

        self.response_time = Some(self.admitted.started.elapsed());
        self.permit = None;
        self.reservation.set(Cost::COPY_TRANSFER);

        let mut delimiter = None;
        loop {
            let part = copy.split_to(copy.len().min(SCRATCH_SIZE));
            let result = self.send(client, &head, &mut delimiter, part, copy.is_empty()).await;
            self.abort_if_incomplete(client, result)?;
            if copy.is_empty() {
                return Ok(true);
            }
        }
    }

    /// Sends a `HEAD` request to the shard, and returns the response with the matching copy.
    async fn find_copy(&mut self, client: &mut impl Client) -> Result<Option<(ResponseHead, Bytes)>, ExchangeFailure> {
        let request = self.admitted.request;
        let outline = Outline { method: b"HEAD", target: request.target, only: None };
        let (server, head) = match self.request(client, Some(outline)).await {
            Err(ExchangeFailure::Response(_)) => return Ok(None),
            result => result?,
        };
        self.release(server, &head);

        let Some(identity) = Identity::of(request, &head) else { return Ok(None) };
        let copy = self.copy_of(client, Key::new(self.routed.shard, request, &head), identity).await?;
        Ok(copy.map(|copy| (head, copy)))
    }

    /// Returns the copy of a file. The first request fetches it, and the others wait. If that request's client leaves,
    /// the next takes over. If the shard fails, those that have waited are forwarded, and a later request tries again.
    async fn copy_of(
        &mut self,
        client: &mut impl Client,
        file: Key,
        identity: Identity,
    ) -> Result<Option<Bytes>, ExchangeFailure> {
        let files = &self.admitted.shared.files;
        let entry = files.entry(file);
        if let Some(copy) = entry.copy.get() {
            return Ok(copy.clone());
        }

        let release_buffers = async {
            sleep(QUIET_TIMEOUT).await;
            self.reservation.release_buffers();
            pending().await
        };
        let _fetching = tokio::select! {
            biased;
            guard = entry.fetching.lock() => guard,
            () = client.gone() => return Err(ExchangeFailure::ClientGone),
            guard = release_buffers => guard,
        };
        if let Some(copy) = entry.copy.get() {
            return Ok(copy.clone());
        }

        match Box::pin(self.fetch_file(client, file, identity)).await {
            Ok(copy) => Ok(entry.copy.get_or_init(|| copy.map(|copy| files.keep(copy))).clone()),
            Err(ExchangeFailure::ClientGone) => Err(ExchangeFailure::ClientGone),
            Err(failure) => {
                entry.copy.get_or_init(|| None);
                files.forget(file);
                if failure.refusal() == Some(Refusal::ShardBroken) { Ok(None) } else { Err(failure) }
            }
        }
    }

    async fn fetch_file(
        &mut self,
        client: &mut impl Client,
        file: Key,
        identity: Identity,
    ) -> Result<Option<FileCopy>, ExchangeFailure> {
        let request = self.admitted.request;

        // During a rollout, the addresses of one shard can have different releases.
        let mut page_server = None;
        if identity == Identity::Version {
            let Some((target, reference)) = file_cache::page_of(request) else { return Ok(None) };
            let page = self.fetch(client, &target, &["host", "user-agent"], |_, _, head| head.status == 200).await?;
            let Some((address, _)) = page.filter(|(_, page)| file_cache::refers_to(page.bytes(), reference)) else {
                return Ok(None);
            };
            self.admitted.shared.files.record_version(file);
            page_server = Some(address);
        }

        let is_expected = |shard, address, head: &ResponseHead| {
            Identity::of(request, head) == Some(identity)
                && Key::new(shard, request, head) == file
                && page_server.is_none_or(|page_server| page_server == address)
        };
        Ok(self.fetch(client, request.target, &ANONYMOUS_FIELDS, is_expected).await?.map(|(_, copy)| copy))
    }

    /// Reads a whole response, with only these `fields` of the client's request. Returns `None` if its head is not
    /// expected, or if its body does not fit into the cache or could be incomplete.
    async fn fetch(
        &mut self,
        client: &mut impl Client,
        target: &[u8],
        fields: &[&str],
        is_expected: impl FnOnce(ShardId, SocketAddr, &ResponseHead) -> bool,
    ) -> Result<Option<(SocketAddr, FileCopy)>, ExchangeFailure> {
        let shared = self.admitted.shared;
        let Some(mut copy) = shared.files.start_copy(&shared.budgets) else { return Ok(None) };

        let outline = Outline { method: b"GET", target, only: Some(fields) };
        let (mut server, head) = self.request(client, Some(outline)).await?;
        if head.status == 429 || head.status >= 500 {
            return Err(Refusal::ShardBroken.into());
        }

        let address = server.address;
        if head.body == RemainingBody::UntilClose || !is_expected(self.routed.shard, address, &head) {
            return Ok(None);
        }

        loop {
            let (part, is_last) = self.read_part(client, &mut server).await?;
            if !copy.append(&part) {
                return Ok(None);
            }
            if is_last {
                self.release(server, &head);
                return Ok(Some((address, copy)));
            }
        }
    }
}
