//! Certificate files in the layout that cert-manager and the kubelet use.

use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tempfile::TempDir;
use testkit::tls::pem_for_host;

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

    /// Creates or atomically replaces a certificate for a host name, valid until 2100.
    pub(crate) fn issue(&self, name: &str, host: &str) -> CertificateDer<'static> {
        self.issue_until(name, host, 2100)
    }

    pub(crate) fn issue_until(&self, name: &str, host: &str, year: i32) -> CertificateDer<'static> {
        let [chain, key] = pem_for_host(host, year);
        self.swap(name, &chain, &key);
        CertificateDer::from_pem_slice(chain.as_bytes()).unwrap()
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

/// Returns a directory with a self-signed certificate in `tls.crt`, and its key in `tls.key`.
pub(crate) fn directory_with_certificate(host: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (file, text) in ["tls.crt", "tls.key"].into_iter().zip(pem_for_host(host, 2100)) {
        fs::write(directory.path().join(file), text).unwrap();
    }
    directory
}

/// Creates a certificate authority.
pub(crate) fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "Test authority");
    CertifiedIssuer::self_signed(params, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()).unwrap()
}
