//! Opens a bucket of S3, Google Cloud Storage or Azure for the hub, lists it, and signs URLs for it.
//!
//! The hub's own bucket takes its settings from the environment. A team's bucket takes them from a Secret alone.

mod azure;
mod listing;
mod page;
mod secret;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use http::{HeaderName, HeaderValue, Method};
use muster_api::files::SignedUrl;
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::list::PaginatedListStore;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::signer::{SignedUrlOptions, Signer};
use object_store::{ClientConfigKey, ObjectStore, RetryConfig};

use self::azure::AccountKey;
use crate::error::Error;
use crate::packs::failure;
use crate::{PackKey, PackStore};

pub use secret::BucketSecret;

const URL_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// The objects below one prefix of a bucket.
#[derive(Clone)]
pub struct Bucket {
    address: Address,
    /// Its paths are relative to the prefix. Those of the signer are not.
    objects: Arc<dyn ObjectStore>,
    signer: Arc<dyn Signer>,
    pages: Arc<dyn PaginatedListStore>,
    azure_key: Option<AccountKey>,
}

#[derive(Clone)]
struct Address {
    cloud: Cloud,
    name: String,
    prefix: Path,
    /// Whether the URL ends with a slash, and so names no object.
    is_folder: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cloud {
    Amazon,
    Google,
    Azure,
}

impl Bucket {
    /// Opens a URL with the variables or the cloud identity of this process. It sends no request.
    pub fn from_env(url: &str) -> Result<Bucket, Error> {
        let address = Address::parse(url)?;
        let name = address.name.clone();
        // The clouds' endpoints use TLS, so plain HTTP occurs only if the administrator names such an endpoint.
        let opened = match address.cloud {
            Cloud::Amazon => {
                let builder = AmazonS3Builder::from_env().with_bucket_name(name).with_allow_http(true);
                builder.with_retry(retries()).build().map(|store| Bucket::new(address, store))
            }
            Cloud::Google => {
                let allow_http = object_store::gcp::GoogleConfigKey::Client(ClientConfigKey::AllowHttp);
                let builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(name);
                let builder = builder.with_config(allow_http, "true");
                builder.with_retry(retries()).build().map(|store| Bucket::new(address, store))
            }
            Cloud::Azure => {
                let builder =
                    MicrosoftAzureBuilder::from_env().with_container_name(name).with_allow_http(true);
                Bucket::of_azure(address, builder)
            }
        };
        opened.map_err(|error| Error::invalid(format!("{url} cannot be opened: {error}")))
    }

    /// Checks the form of a URL.
    pub fn check_url(url: &str) -> Result<(), Error> {
        Address::parse(url).map(drop)
    }

    fn new(address: Address, store: impl ObjectStore + Signer + PaginatedListStore + Clone) -> Bucket {
        let objects = Arc::new(PrefixStore::new(store.clone(), address.prefix.clone()));
        Bucket { address, objects, signer: Arc::new(store.clone()), pages: Arc::new(store), azure_key: None }
    }

    fn of_azure(address: Address, builder: MicrosoftAzureBuilder) -> object_store::Result<Bucket> {
        let azure_key = AccountKey::of(&builder);
        let store = builder.with_retry(retries()).build()?;
        Ok(Bucket { azure_key, ..Bucket::new(address, store) })
    }

    /// Returns the objects below the prefix.
    pub fn objects(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.objects)
    }

    /// Returns the bucket as a place for packs.
    pub fn packs(&self) -> PackStore {
        PackStore::new(Arc::clone(&self.objects))
    }

    /// Signs a URL that reads the object that the bucket's URL itself names.
    pub async fn own_url(&self) -> Result<SignedUrl, Error> {
        self.sign(Method::GET, &Path::default(), BTreeMap::new()).await
    }

    /// Signs a URL that reads an object below the prefix.
    pub async fn object_url(&self, name: &str) -> Result<SignedUrl, Error> {
        let path = Path::parse(name).ok().filter(|path| !path.is_root());
        let path = path.ok_or_else(|| Error::invalid(format!("{name:?} is not a name below the prefix")))?;
        self.sign(Method::GET, &path, BTreeMap::new()).await
    }

    /// Signs a URL that reads a pack.
    pub async fn read_url(&self, pack: &PackKey) -> Result<SignedUrl, Error> {
        self.sign(Method::GET, &self.packs().path(pack), BTreeMap::new()).await
    }

    /// Signs a URL that creates a pack. S3 then takes only the pack's bytes, and Google only its length.
    pub async fn write_url(&self, pack: &PackKey, bytes: u32) -> Result<SignedUrl, Error> {
        let headers = match self.address.cloud {
            Cloud::Amazon => vec![
                ("if-none-match", "*".to_owned()),
                ("x-amz-checksum-sha256", BASE64_STANDARD.encode(pack.digest.0)),
            ],
            Cloud::Google => vec![
                ("x-goog-if-generation-match", "0".to_owned()),
                ("x-goog-content-length-range", format!("{bytes},{bytes}")),
            ],
            Cloud::Azure => vec![("x-ms-blob-type", "BlockBlob".to_owned())],
        };
        self.sign(Method::PUT, &self.packs().path(pack), headers.into_iter().collect()).await
    }

    async fn sign(
        &self,
        method: Method,
        path: &Path,
        headers: BTreeMap<&'static str, String>,
    ) -> Result<SignedUrl, Error> {
        let path: Path = self.address.prefix.parts().chain(path.parts()).collect();
        let mut options = SignedUrlOptions::new();
        // Azure's signatures cannot cover headers.
        if self.address.cloud != Cloud::Azure {
            for (name, value) in &headers {
                let value = HeaderValue::from_str(value).expect("the values are ASCII");
                options = options.with_signed_header(HeaderName::from_static(name), value);
            }
        }
        let mut url =
            self.signer.signed_url_opts(method, &path, URL_LIFETIME, &options).await.map_err(failure)?;
        if let Some(key) = &self.azure_key {
            key.sign_again(&mut url, &format!("{}/{path}", self.address.name));
        }
        let headers = headers.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        Ok(SignedUrl { url: url.into(), headers })
    }
}

impl Address {
    fn parse(url: &str) -> Result<Address, Error> {
        let invalid = |rule: &str| Error::invalid(format!("{url:?} {rule}"));
        let (cloud, rest) = match url.split_once("://") {
            Some(("s3", rest)) => (Cloud::Amazon, rest),
            Some(("gs", rest)) => (Cloud::Google, rest),
            Some(("az", rest)) => (Cloud::Azure, rest),
            _ => return Err(invalid("must start with s3://, gs:// or az://")),
        };
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        if !is_plain || !name.starts_with(|c: char| c.is_ascii_alphanumeric()) {
            return Err(invalid("has no valid bucket name"));
        }
        let is_folder = prefix.is_empty() || prefix.ends_with('/');
        let prefix =
            Path::parse(prefix).map_err(|_| invalid("has `//`, `.`, `..` or a control character"))?;
        Ok(Address { cloud, name: name.to_owned(), prefix, is_folder })
    }
}

/// The hub answers 503 soon, because its clients try again themselves.
fn retries() -> RetryConfig {
    RetryConfig { max_retries: 2, retry_timeout: Duration::from_secs(10), ..RetryConfig::default() }
}
