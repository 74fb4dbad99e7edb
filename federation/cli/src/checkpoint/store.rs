//! Opens the bucket prefix or the folder that holds one job's checkpoints.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientOptions, ObjectStore, ObjectStoreExt, PutMode};

use super::error::{Error, summary};

/// The time limit of one request, which carries at most one part of a file.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

const AWS_VARIABLES: &str = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
const GOOGLE_VARIABLES: &str = "GOOGLE_APPLICATION_CREDENTIALS or GOOGLE_SERVICE_ACCOUNT_KEY";
const AZURE_VARIABLES: &str = "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY";

/// The objects below one checkpoint path.
pub struct Store {
    pub(super) objects: Arc<dyn ObjectStore>,
    /// The folder, if the store is one.
    pub(super) folder: Option<PathBuf>,
}

impl Store {
    /// Opens a URL or an absolute folder. Credentials come from the environment, or else from the machine's cloud identity.
    pub async fn open(address: &str) -> Result<Store, Error> {
        let (scheme, rest) = address.split_once("://").unwrap_or(("file", address));
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let prefix = Path::parse(prefix)
            .map_err(|_| Error::Address("the path has `//`, `.`, `..` or a control character"))?;
        let is_bucket =
            !bucket.is_empty() && bucket.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        let objects = match scheme {
            "file" if rest.starts_with('/') => Arc::new(LocalFileSystem::new().with_fsync(true)),
            "file" => return Err(Error::Address("the folder is not absolute")),
            "s3" | "gs" | "az" if !is_bucket => return Err(Error::Address("the bucket name is not valid")),
            "s3" => open_s3(bucket).await?,
            "gs" => open_google(bucket).await?,
            "az" => open_azure(bucket).await?,
            _ => return Err(Error::Address("the scheme is unknown")),
        };
        let folder = (scheme == "file").then(|| PathBuf::from(rest));
        Ok(Store { objects: Arc::new(PrefixStore::new(objects, prefix)), folder })
    }

    pub(super) async fn read(&self, path: &Path) -> Result<Option<Bytes>, Error> {
        let Some(object) = found(self.objects.get(path).await)? else { return Ok(None) };
        Ok(Some(object.bytes().await?))
    }

    /// Writes an object unless it exists. Returns whether it was written.
    pub(super) async fn create(&self, path: &Path, bytes: Vec<u8>) -> Result<bool, Error> {
        match self.objects.put_opts(path, bytes.into(), PutMode::Create.into()).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. } | object_store::Error::Precondition { .. }) => {
                Ok(false)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the names of the objects and folders directly in a folder.
    pub(super) async fn names(&self, folder: &str) -> Result<Vec<String>, Error> {
        let listed = self.objects.list_with_delimiter(Some(&folder.into())).await?;
        let paths = listed.objects.iter().map(|object| &object.location).chain(&listed.common_prefixes);
        Ok(paths.filter_map(Path::filename).map(str::to_owned).collect())
    }

    pub(super) async fn remove(&self, path: &Path) -> Result<(), Error> {
        found(self.objects.delete(path).await).map(drop)
    }

    pub(super) async fn remove_folder(&self, path: &Path) -> Result<(), Error> {
        // The library neither lists nor deletes the temporary files of a killed writer.
        if let Some(folder) = self.folder.as_ref().map(|root| root.join(path.as_ref())) {
            return match tokio::fs::remove_dir_all(&folder).await {
                Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::at(&folder)(error)),
                _ => Ok(()),
            };
        }
        let paths = self.objects.list(Some(path)).map_ok(|object| object.location).boxed();
        self.objects.delete_stream(paths).map(|result| found(result).map(drop)).try_collect().await
    }
}

/// Turns the error for a missing object into `None`.
pub(super) fn found<T>(result: object_store::Result<T>) -> Result<Option<T>, Error> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn open_s3(bucket: &str) -> Result<Arc<dyn ObjectStore>, Error> {
    let builder = AmazonS3Builder::from_env().with_bucket_name(bucket).with_client_options(client());
    let store = builder.build().map_err(missing(AWS_VARIABLES))?;
    store.credentials().get_credential().await.map_err(missing(AWS_VARIABLES))?;
    Ok(Arc::new(store))
}

async fn open_google(bucket: &str) -> Result<Arc<dyn ObjectStore>, Error> {
    let builder =
        GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket).with_client_options(client());
    let store = builder.build().map_err(missing(GOOGLE_VARIABLES))?;
    store.credentials().get_credential().await.map_err(missing(GOOGLE_VARIABLES))?;
    Ok(Arc::new(store))
}

async fn open_azure(container: &str) -> Result<Arc<dyn ObjectStore>, Error> {
    let builder =
        MicrosoftAzureBuilder::from_env().with_container_name(container).with_client_options(client());
    let store = builder.build().map_err(missing(AZURE_VARIABLES))?;
    store.credentials().get_credential().await.map_err(missing(AZURE_VARIABLES))?;
    Ok(Arc::new(store))
}

/// The clouds' endpoints use TLS, so plain HTTP occurs only if the user names such an endpoint.
fn client() -> ClientOptions {
    ClientOptions::new().with_allow_http(true).with_timeout(REQUEST_TIMEOUT)
}

fn missing(variables: &'static str) -> impl Fn(object_store::Error) -> Error {
    move |error| Error::NoCredentials { variables, cause: summary(&error) }
}
