//! The certificates of one cluster: CA, API server, and the API server's client certificate for kubelets.

use std::fs;
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose,
};

/// Where Pods reach the API server: the first address of the range for Services.
pub(super) const SERVICE: &str = "10.96.0.1";

/// A folder of certificates and keys.
pub struct Certificates(PathBuf);

impl Certificates {
    /// Generates the certificates for an API server at `address`.
    pub fn make(folder: &Path, address: &str) -> anyhow::Result<Certificates> {
        fs::create_dir_all(folder)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "kube-ca");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
        fs::write(folder.join("ca.crt"), authority.pem())?;
        let names = [address, SERVICE, "127.0.0.1", "localhost", "kubernetes.default.svc"];
        signed(folder, &authority, "server", "kube-apiserver", None, &names)?;
        signed(folder, &authority, "kubelet-client", "kube-apiserver", Some("system:masters"), &[])?;
        let accounts = KeyPair::generate()?;
        fs::write(folder.join("sa.key"), accounts.serialize_pem())?;
        fs::write(folder.join("sa.pub"), accounts.public_key_pem())?;
        Ok(Certificates(folder.to_owned()))
    }

    /// Returns the path of a certificate or key file.
    pub fn file(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

fn signed(
    folder: &Path,
    authority: &CertifiedIssuer<'_, KeyPair>,
    name: &str,
    common_name: &str,
    organization: Option<&str>,
    names: &[&str],
) -> anyhow::Result<()> {
    let mut params = CertificateParams::new(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>())?;
    params.distinguished_name.push(DnType::CommonName, common_name);
    if let Some(organization) = organization {
        params.distinguished_name.push(DnType::OrganizationName, organization);
    }
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate()?;
    let certificate = params.signed_by(&key, authority)?;
    fs::write(folder.join(format!("{name}.crt")), certificate.pem())?;
    fs::write(folder.join(format!("{name}.key")), key.serialize_pem())?;
    Ok(())
}
