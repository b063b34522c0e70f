//! The requests of one order (RFC 8555 §7.4), with one function for each stage.

use std::time::Duration;

use common::backoff::Backoff;
use instant_acme::{
    AuthorizationState, AuthorizationStatus, ChallengeStatus, ChallengeType, Error, Identifier, NewOrder, OrderStatus,
    Problem,
};
use proxy_base::clock::Clock;
use proxy_config::{AcmeChallenge, account_key::AccountKey};
use proxy_routing::replicas::{
    ClusterHandle,
    challenges::{Challenge, Challenges},
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    account,
    domain::Domain,
    http::Https,
    issued::{Issued, OTHER_KEY},
    schedule::Subject,
    settings::Settings,
};

/// Time for which the authority may work on a validation or a certificate.
const POLL_TIMEOUT: Duration = Duration::from_secs(180);
/// Maximum time to wait for the other replicas to accept a TLS-ALPN-01 challenge.
const OFFER_TIMEOUT: Duration = Duration::from_secs(60);
/// Initial and maximum interval between requests for an order's status.
const POLL_INTERVAL: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
/// Maximum length of an error, which can include text from the authority.
const MAX_ERROR_CHARS: usize = 600;
/// The error for an order that another replica has finalised. Let's Encrypt returns the same order to replicas that
/// request it at the same time.
const SHARED_ORDER: &str = "another replica has used this order";

/// The failure of a stage.
#[derive(Debug)]
pub(super) struct StageFailure {
    /// One line of text.
    pub(super) message: String,
    /// Whether the authority may count the stage against a rate limit.
    pub(super) charged: bool,
    /// The time from the authority's `Retry-After` header, in Unix seconds.
    pub(super) retry_after: Option<i64>,
}

impl StageFailure {
    pub(super) fn charged(message: &str) -> Self {
        let printable = message.chars().map(|c| if c.is_control() { ' ' } else { c });
        Self { message: printable.take(MAX_ERROR_CHARS).collect(), charged: true, retry_after: None }
    }

    pub(super) fn free(message: &str) -> Self {
        Self { charged: false, ..Self::charged(message) }
    }
}

impl From<Error> for StageFailure {
    fn from(error: Error) -> Self {
        Self::free(&match error {
            Error::Api(problem)
                if problem.r#type.as_ref().is_some_and(|it| it.ends_with(":externalAccountRequired")) =>
            {
                format!("the authority requires tls.acme.external_account: {}", describe(&problem))
            }
            Error::Api(problem) => format!("the authority refused: {}", describe(&problem)),
            Error::Json(error) => format!("the response is not from an ACME server; check tls.acme.directory: {error}"),
            other => other.to_string(),
        })
    }
}

fn describe(problem: &Problem) -> String {
    let kind = problem.r#type.as_deref().and_then(|kind| kind.rsplit(':').next()).unwrap_or("error");
    let details = problem.detail.iter().chain(problem.subproblems.iter().filter_map(|part| part.detail.as_ref()));
    format!("{} ({kind})", details.map(String::as_str).collect::<Vec<_>>().join("; "))
}

/// An order at the authority.
pub(super) struct Order {
    order: instant_acme::Order,
    https: Https,
}

impl Order {
    /// Creates an order for the domain's next certificate.
    pub(super) async fn create(
        https: &Https,
        key: &AccountKey,
        settings: &Settings,
        domain: &Domain,
    ) -> Result<Self, StageFailure> {
        let account = account::open(https, key, settings, &domain.subject.directory).await?;
        if let Some(email) = &settings.email
            && let Err(error) = account.update_contacts(&[&format!("mailto:{email}")]).await
        {
            if https.retry_after().is_some() {
                return Err(error.into());
            }
            // The email address is optional, so its rejection must not prevent a renewal.
            tracing::warn!("cannot register tls.acme.email: {}", StageFailure::from(error).message);
        }

        let identifiers = [Identifier::Dns(domain.subject.name())];
        if let Some(replaced) = domain.current().and_then(|issued| issued.identifier()) {
            match account.new_order(&NewOrder::new(&identifiers).replaces(replaced)).await {
                // Retry below without `replaces`. The authority may not support renewal information (ARI), or the
                // certificate may already have been replaced or belong to another account.
                Err(_) if https.retry_after().is_none() => {}
                order => return Ok(Self { order: order?, https: https.clone() }),
            }
        }

        Ok(Self { order: account.new_order(&NewOrder::new(&identifiers)).await?, https: https.clone() })
    }

    /// Requests validation of the domain, and waits for the result. A failure counts against the rate limit only if the
    /// authority has marked the authorisation as invalid.
    pub(super) async fn validate(
        &mut self,
        kind: AcmeChallenge,
        challenges: &Challenges,
        cluster: Option<&ClusterHandle>,
    ) -> Result<(), StageFailure> {
        let mut offer = None;
        let mut started = Ok(());
        if let Some(mut authorization) = self.order.authorizations().next().await.transpose()?
            && authorization.status == AuthorizationStatus::Pending
        {
            let challenge = authorization.challenge(match kind {
                AcmeChallenge::Http01 => ChallengeType::Http01,
                AcmeChallenge::TlsAlpn01 => ChallengeType::TlsAlpn01,
            });
            let mut challenge =
                challenge.ok_or_else(|| StageFailure::free("the authority does not offer this tls.acme.challenge"))?;

            if kind == AcmeChallenge::TlsAlpn01 {
                let digest = challenge.key_authorization().digest().as_ref().try_into().map_err(|_| Error::Crypto)?;
                let response = Challenge { domain: challenge.identifier().to_string(), digest };
                let accepted = timeout(OFFER_TIMEOUT, challenges.offer(&response, cluster)).await;
                offer =
                    Some(accepted.map_err(|_| StageFailure::free("the other replicas did not accept the challenge"))?);
            }

            if challenge.status == ChallengeStatus::Pending {
                started = challenge.set_ready().await;
            }
        }

        self.wait_for_authorization(kind, started.err()).await?;
        drop(offer);

        match self.poll_while(OrderStatus::Pending).await? {
            OrderStatus::Ready => Ok(()),
            OrderStatus::Processing | OrderStatus::Valid => Err(StageFailure::free(SHARED_ORDER)),
            _ => Err(StageFailure::free(&format!("the authority cancelled the order: {}", self.order_error()))),
        }
    }

    /// Polls while the authorisation is pending. `start_error` is the error from starting the challenge, if any. It
    /// does not prevent polling, because only the response may have been lost, or another replica may have started the
    /// same challenge.
    async fn wait_for_authorization(
        &mut self,
        kind: AcmeChallenge,
        mut start_error: Option<Error>,
    ) -> Result<(), StageFailure> {
        let mut authorizations = self.order.authorizations();
        let Some(mut authorization) = authorizations.next().await.transpose()? else { return Ok(()) };

        let mut poll = Poll::new();
        let mut last_error = None;
        while authorization.status == AuthorizationStatus::Pending {
            if !poll.wait(&self.https).await {
                let timed_out = || StageFailure::free(&validation_error(&authorization, kind));
                return Err(last_error.or(start_error).map_or_else(timed_out, StageFailure::from));
            }

            last_error = authorization.refresh().await.err();
            let is_idle = authorization.challenges.iter().all(|it| it.status == ChallengeStatus::Pending);
            if is_idle && let Some(error) = start_error.take() {
                return Err(error.into());
            }
        }

        match authorization.status {
            AuthorizationStatus::Invalid => Err(StageFailure::charged(&validation_error(&authorization, kind))),
            _ => Ok(()),
        }
    }

    /// Requests a certificate for a new key, and downloads and checks it.
    pub(super) async fn issue(&mut self, subject: &Subject) -> Result<Issued, StageFailure> {
        let request = signing_request(subject);
        let (key, request) = request.map_err(|error| StageFailure::free(&format!("cannot create a key: {error}")))?;

        let lost_response = match self.order.finalize_csr(request.der()).await {
            Ok(()) => None,
            Err(error @ Error::Api(_)) => return Err(error.into()),
            // The authority may have received the request despite this error, so poll the order's status anyway.
            Err(error) => Some(StageFailure::from(error).message),
        };

        // From here on, the authority may have issued a certificate even if it never arrives. A failed request
        // therefore counts against the rate limit.
        let charged = |failure| StageFailure { charged: true, ..failure };
        if self.poll_while(OrderStatus::Processing).await.map_err(charged)? != OrderStatus::Valid {
            let cause = lost_response.unwrap_or_else(|| self.order_error());
            return Err(StageFailure::free(&format!("the authority issued no certificate: {cause}")));
        }

        let mut poll = Poll::new();
        let chain = loop {
            match self.order.certificate().await {
                Ok(chain) => break chain.unwrap_or_default(),
                Err(error) if !poll.wait(&self.https).await => return Err(charged(error.into())),
                Err(_) => {}
            }
        };

        Issued::accept(subject, &key.serialize_pem(), &chain, Clock::unix_seconds()).map_err(|error| {
            match error.as_str() {
                OTHER_KEY => StageFailure::free(SHARED_ORDER),
                _ => StageFailure::charged(&format!("the authority sent an unusable certificate: {error}")),
            }
        })
    }

    /// Polls until the order's status differs from `status`. Failed requests are retried, because an abandoned order
    /// can still count against a rate limit.
    async fn poll_while(&mut self, status: OrderStatus) -> Result<OrderStatus, StageFailure> {
        let mut poll = Poll::new();
        let mut failure = None;
        while poll.wait(&self.https).await {
            match self.order.refresh().await {
                Ok(state) if state.status != status => return Ok(state.status),
                result => failure = result.err().map(StageFailure::from),
            }
        }
        Err(failure.unwrap_or_else(|| StageFailure::free("the authority did not complete the order in time")))
    }

    fn order_error(&mut self) -> String {
        self.order.state().error.as_ref().map_or_else(|| "no cause was given".into(), describe)
    }
}

fn validation_error(authorization: &AuthorizationState, kind: AcmeChallenge) -> String {
    let problem = authorization.challenges.iter().find_map(|challenge| challenge.error.as_ref());
    let domain = authorization.identifier();
    let cause = problem.map_or_else(|| "it gave no result".into(), describe);
    let requirement = match kind {
        AcmeChallenge::Http01 => "port 80 of all its addresses reaches a proxy with this account key",
        AcmeChallenge::TlsAlpn01 => "port 443 of all its addresses reaches tls.listen of a replica of this release",
    };
    format!("the authority cannot validate {domain}; check that {requirement}: {cause}")
}

fn signing_request(subject: &Subject) -> Result<(rcgen::KeyPair, rcgen::CertificateSigningRequest), rcgen::Error> {
    let mut params = rcgen::CertificateParams::new(subject.domains.clone())?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let request = params.serialize_request(&key)?;
    Ok((key, request))
}

/// The pauses between repeated requests.
struct Poll {
    interval: Backoff,
    deadline: Instant,
}

impl Poll {
    fn new() -> Self {
        Self { interval: POLL_INTERVAL, deadline: Instant::now() + POLL_TIMEOUT }
    }

    /// Waits for the interval, or longer if `Retry-After` requires it. Returns false if that would pass the deadline.
    async fn wait(&mut self, https: &Https) -> bool {
        let remaining = self.deadline.saturating_duration_since(Instant::now());
        let delay = |time: i64| u64::try_from(time - Clock::unix_seconds()).ok().map(Duration::from_secs);

        // Ignore a suggested delay that passes the deadline: ZeroSSL suggests a whole day for a pending authorisation.
        let suggested = https.poll_after().and_then(delay).filter(|delay| *delay < remaining);
        let pause =
            https.retry_after().and_then(delay).or(suggested).unwrap_or_default().max(self.interval.next_delay());

        let in_time = pause < remaining;
        if in_time {
            sleep(pause).await;
        }
        in_time
    }
}
