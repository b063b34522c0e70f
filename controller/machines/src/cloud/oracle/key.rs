//! Reads the private key that Oracle's configuration file refers to.

use aes::{
    Aes128, Aes192, Aes256,
    cipher::{BlockModeDecrypt, KeyIvInit, block_padding::Pkcs7},
};
use aws_lc_rs::signature::RsaKeyPair;
use base64::{Engine, engine::general_purpose::STANDARD};
use cbc::Decryptor;
use md5::{Digest, Md5};
use pkcs8::EncryptedPrivateKeyInfoRef;

/// Parses the first private key in a PEM file. Text after the key, such as the label that Oracle's console appends, is
/// ignored.
pub(super) fn parse(text: &str, passphrase: Option<&str>) -> Result<RsaKeyPair, String> {
    let mut blocks = text.split("-----BEGIN ").skip(1).filter_map(|block| block.split_once("-----"));
    let (label, rest) =
        blocks.find(|(label, _)| label.ends_with("PRIVATE KEY")).ok_or("the file has no private key in PEM format")?;
    let (body, _) = rest.split_once("-----END ").ok_or("the END line is missing; the file may be truncated")?;

    let parse = match label {
        "PRIVATE KEY" | "ENCRYPTED PRIVATE KEY" => RsaKeyPair::from_pkcs8,
        "RSA PRIVATE KEY" => RsaKeyPair::from_der,
        _ => return Err("expected an RSA key in PKCS#1 or PKCS#8 format".to_owned()),
    };

    let data: String = body.lines().filter(|line| !line.contains(':')).flat_map(str::split_whitespace).collect();
    let mut der = STANDARD.decode(data).map_err(|_| "the text between BEGIN and END is not valid base64")?;

    let legacy_cipher = body.lines().find_map(|line| line.trim().strip_prefix("DEK-Info:"));
    if label == "ENCRYPTED PRIVATE KEY" || legacy_cipher.is_some() {
        let passphrase = passphrase.ok_or("the key is encrypted, but the profile has no pass_phrase")?;
        let decrypted = match legacy_cipher {
            Some(cipher) => decrypt_pkcs1(&der, cipher.trim(), passphrase),
            None => decrypt_pkcs8(&der, passphrase),
        };
        der = decrypted.ok_or("pass_phrase is wrong, or the key is not encrypted with AES")?;
    }

    parse(&der).map_err(|error| format!("expected an RSA key of 2048 to 8192 bits ({error})"))
}

fn decrypt_pkcs8(der: &[u8], passphrase: &str) -> Option<Vec<u8>> {
    Some(EncryptedPrivateKeyInfoRef::try_from(der).ok()?.decrypt(passphrase).ok()?.as_bytes().to_vec())
}

/// Decrypts the format of OpenSSL 1 (RFC 1423), which derives its key with `EVP_BytesToKey`.
fn decrypt_pkcs1(data: &[u8], cipher: &str, passphrase: &str) -> Option<Vec<u8>> {
    fn decrypt<D: KeyIvInit + BlockModeDecrypt>(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
        let decryptor = D::new_from_slices(key.get(..D::key_size())?, iv).ok()?;
        decryptor.decrypt_padded::<Pkcs7>(&mut data.to_vec()).ok().map(<[u8]>::to_vec)
    }

    let (name, iv) = cipher.split_once(',')?;
    let iv = u128::from_str_radix(iv, 16).ok()?.to_be_bytes();
    let block = |previous: &[u8]| Md5::digest([previous, passphrase.as_bytes(), &iv[..8]].concat());
    let key = [block(&[]), block(&block(&[]))].concat();

    match name {
        "AES-128-CBC" => decrypt::<Decryptor<Aes128>>(&key, &iv, data),
        "AES-192-CBC" => decrypt::<Decryptor<Aes192>>(&key, &iv, data),
        "AES-256-CBC" => decrypt::<Decryptor<Aes256>>(&key, &iv, data),
        _ => None,
    }
}
