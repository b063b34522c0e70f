//! Finds or registers the account at the authority (RFC 8555 §7.3).

use aws_lc_rs::{
    hmac,
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use http::{Request, header};
use instant_acme::{Account, BodyWrapper, BytesResponse, Error, HttpClient, Key};
use proxy_config::{
    ExternalAccount,
    account_key::{AccountKey, read_hmac_key},
};
use serde_json::{Value, json};

use super::{
    http::{Directory, Https, json},
    settings::Settings,
    store::file_io,
};

/// Finds or registers the account for `key`. Registering accepts the authority's terms of service.
pub(super) async fn open(
    https: &Https,
    key: &AccountKey,
    settings: &Settings,
    directory: &str,
) -> Result<Account, Error> {
    let pair = (Key::from_pkcs8_der(key.pkcs8.clone_key())?, key.pkcs8.clone_key().into());
    let builder = || Account::builder_with_http(Box::new(https.clone()));
    let Some(external) = &settings.external_account else {
        return Ok(builder().create_from_key(pair, directory.into()).await?.0);
    };

    // Look up the account first, and send the external account binding only if there is none. Some authorities accept
    // the binding's credentials only once.
    match builder().from_key(pair, directory.into()).await {
        Err(Error::Api(_)) if https.retry_after().is_none() => {
            let id = register(https, key, external, settings.email.as_deref(), directory).await?;
            builder().from_parts(id, key.pkcs8.clone_key(), directory.into()).await
        }
        found => Ok(found?.0),
    }
}

/// Registers an account with an external account binding, and returns its URL. The request is built here because
/// `instant-acme` binds only keys that it has generated, whereas replicas share a key that the operator provides.
async fn register(
    https: &Https,
    key: &AccountKey,
    external: &ExternalAccount,
    email: Option<&str>,
    directory: &str,
) -> Result<String, Error> {
    let path = external.key_file.clone();
    let secret = file_io(move || read_hmac_key(&path).map_err(|error| error.to_string())).await;
    let secret = secret.map_err(|error| Error::Other(error.into()))?;

    let Directory { new_nonce, new_account: url, .. } = https.get(directory).await?;
    let response = https.request(Request::head(new_nonce).body(BodyWrapper::default())?).await?;
    let nonce = required_header(&response, "replay-nonce")?;
    let jwk = serde_json::from_str::<Value>(&key.jwk)?;

    let binding = jws(&json!({"alg": "HS256", "kid": external.key_id, "url": url}), &jwk, |input| {
        Some(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &secret), input))
    })?;
    let contact = Vec::from_iter(email.map(|email| format!("mailto:{email}")));
    let account = json!({"termsOfServiceAgreed": true, "contact": contact, "externalAccountBinding": binding});
    let body = jws(&json!({"alg": "ES256", "jwk": jwk, "nonce": nonce, "url": url}), &account, |input| {
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key.pkcs8.secret_pkcs8_der());
        pair.ok()?.sign(&SystemRandom::new(), input).ok()
    })?;

    let request = Request::post(url).header(header::CONTENT_TYPE, "application/jose+json");
    let mut response = https.request(request.body(serde_json::to_vec(&body)?.into())?).await?;
    json::<Value>(&mut response).await?;
    required_header(&response, "location")
}

/// Returns a JSON Web Signature in the flattened serialisation (RFC 7515 §7.2.2).
fn jws<S: AsRef<[u8]>>(header: &Value, payload: &Value, sign: impl Fn(&[u8]) -> Option<S>) -> Result<Value, Error> {
    let [header, payload] = [header, payload].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let signature = sign(format!("{header}.{payload}").as_bytes()).ok_or(Error::Crypto)?;
    Ok(json!({"protected": header, "payload": payload, "signature": URL_SAFE_NO_PAD.encode(signature)}))
}

fn required_header(response: &BytesResponse, name: &str) -> Result<String, Error> {
    let value = response.parts.headers.get(name).and_then(|value| value.to_str().ok());
    value.map(str::to_owned).ok_or_else(|| Error::Other(format!("the response has no {name} header").into()))
}
