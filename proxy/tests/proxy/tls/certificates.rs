//! Certificate files in the layout that cert-manager and the kubelet use.

use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::pki_types::CertificateDer;
use tempfile::TempDir;

/// A directory with one subdirectory per certificate, in which `tls.crt` and `tls.key` are symlinks through `..data`.
pub(crate) struct Certificates {
    directory: TempDir,
}

impl Certificates {
    pub(crate) fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap() }
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Creates or atomically replaces a certificate for these host names, valid until 2100.
    pub(crate) fn issue(&self, name: &str, hosts: &[&str]) -> CertificateDer<'static> {
        self.issue_until(name, hosts, 2100)
    }

    pub(crate) fn issue_until(&self, name: &str, hosts: &[&str], year: i32) -> CertificateDer<'static> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut params =
            rcgen::CertificateParams::new(hosts.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let certificate = params.self_signed(&key).unwrap().der().clone();
        self.swap(name, &pem("CERTIFICATE", &certificate), &pem("PRIVATE KEY", &key.serialize_der()));
        certificate
    }

    /// Replaces the files as the kubelet updates a Secret: writes a new directory, then atomically swaps a symlink to
    /// it.
    pub(crate) fn swap(&self, name: &str, chain: &str, key: &str) {
        let mount = self.path().join(name);
        fs::create_dir_all(&mount).unwrap();
        let version = format!("..{}", fs::read_dir(&mount).unwrap().count());
        fs::create_dir(mount.join(&version)).unwrap();
        for (file, text) in [("tls.crt", chain), ("tls.key", key)] {
            let path = mount.join(&version).join(file);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
            if !mount.join(file).is_symlink() {
                symlink(Path::new("..data").join(file), mount.join(file)).unwrap();
            }
        }
        symlink(&version, mount.join("..data_tmp")).unwrap();
        fs::rename(mount.join("..data_tmp"), mount.join("..data")).unwrap();
    }
}

pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}
