//! Flags shared by all client verbs that select the hub and the credentials.

use std::path::PathBuf;

use clap::Args;
use muster_api::common::NamespaceQuery;

use crate::client::{Api, Kubeconfig, Target};
use crate::exit::Failure;

/// Flags that name a hub.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Hub")]
pub struct HubArgs {
    /// Kubeconfig of the hub [default: $KUBECONFIG, then ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
    /// Namespace [default: the context's; all in overviews such as status, top and queue]
    #[arg(short = 'n', long, value_name = "NAME")]
    pub namespace: Option<String>,
}

impl HubArgs {
    /// Names a hub for a command that declares these flags itself.
    pub fn at(kubeconfig: Option<PathBuf>, namespace: Option<String>) -> HubArgs {
        HubArgs { kubeconfig, context: None, namespace }
    }

    /// The hub's API, with the namespace that the flags name.
    pub fn api(&self) -> Result<Api, Failure> {
        Api::new(&self.target()?)
    }

    /// Returns a value of KUBECONFIG that selects the same files from any folder, unless the default applies.
    pub fn kubeconfig_variable(&self) -> Option<String> {
        let files = self
            .kubeconfig
            .clone()
            .map(PathBuf::into_os_string)
            .or_else(|| std::env::var_os("KUBECONFIG"))?;
        let absolute = std::env::split_paths(&files).filter_map(|file| std::path::absolute(file).ok());
        std::env::join_paths(absolute).ok()?.into_string().ok()
    }

    /// The query of an overview, which covers all namespaces unless the flag names one.
    pub fn namespace_query(&self) -> NamespaceQuery {
        NamespaceQuery { namespace: self.namespace.clone() }
    }

    /// Resolves the hub's address and the credentials.
    pub fn target(&self) -> Result<Target, Failure> {
        // A pod may inherit KUBECONFIG from its site, and that login would outlast the attempt. Only flags choose it.
        let has_flags = self.kubeconfig.is_some() || self.context.is_some();
        let of_pod = if has_flags { None } else { Target::of_pod()? };
        let mut target = match of_pod {
            Some(target) => target,
            None => Kubeconfig::find(self.kubeconfig.clone())?.target(self.context.as_deref())?,
        };
        if let Some(namespace) = &self.namespace {
            target.namespace.clone_from(namespace);
        }
        Ok(target)
    }
}
