//! TLS client for the load generators. It offers a single version and cipher suite, so that results are comparable
//! between servers, and the key exchanges that browsers offer.

use std::{
    io::{self, Read as _},
    net::SocketAddr,
    path::Path,
    sync::Arc,
};

use anyhow::Context;
use rustls::{
    ClientConfig, ClientConnection, RootCertStore,
    crypto::{
        CryptoProvider,
        aws_lc_rs::{cipher_suite, default_provider, kx_group},
    },
    pki_types::{CertificateDer, pem::PemObject as _},
    version::TLS13,
};

use super::tasks;

/// Maximum size of a TLS record including its header (RFC 8446 §5.2).
const MAX_RECORD_BYTES: usize = 5 + (16 << 10) + 256;

/// Returns a client configuration that trusts only the certificate in `file`.
pub(crate) fn client_config(file: &Path) -> anyhow::Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(file).with_context(|| file.display().to_string())?)?;
    let cipher_suites = vec![cipher_suite::TLS13_AES_128_GCM_SHA256];
    let kx_groups = vec![kx_group::X25519MLKEM768, kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    let provider = Arc::new(CryptoProvider { cipher_suites, kx_groups, ..default_provider() });
    let config = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13])?;
    Ok(config.with_root_certificates(roots).with_no_client_auth())
}

/// Returns the name of the key exchange that a server chooses.
pub(crate) async fn key_exchange(server: SocketAddr, certificate: &Path) -> anyhow::Result<String> {
    let config = Arc::new(client_config(certificate)?);
    let stream = tasks::with_timeout(tasks::IDLE_STEP_TIMEOUT, tasks::connect(server, &config)).await?;

    let group = stream.get_ref().1.negotiated_key_exchange_group().context("the handshake had no key exchange")?;
    Ok(format!("{:?}", group.name()))
}

/// Decrypts data from `read` into the start of `buffer` and returns the plaintext length. `None` (would block) and 0
/// (EOF) from `read` are passed through.
pub(super) fn decrypt(
    tls: &mut ClientConnection,
    buffer: &mut [u8],
    mut read: impl FnMut(&mut [u8]) -> io::Result<Option<usize>>,
) -> io::Result<Option<usize>> {
    loop {
        // Read ciphertext at an offset of one record, so that the plaintext of a record from an earlier read cannot
        // overwrite ciphertext that has not been processed yet.
        let (mut at, mut got) = (MAX_RECORD_BYTES, 0);
        let end = match read(&mut buffer[at..])? {
            Some(n @ 1..) => at + n,
            nothing => return Ok(nothing),
        };
        while at < end {
            match tls.read_tls(&mut &buffer[at..end])? {
                0 => break,
                n => at += n,
            }
            tls.process_new_packets().map_err(io::Error::other)?;
            while let Ok(n @ 1..) = tls.reader().read(&mut buffer[got..at]) {
                got += n;
            }
        }
        if got > 0 {
            return Ok(Some(got));
        }
    }
}
