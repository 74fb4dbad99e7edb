//! `muster user recover`: issues a credential from a hub replica's data folder.

use clap::Args;
use muster_controller::recovery::{self, RECOVERY_USER};

use crate::client::with_replicas;
use crate::controller::ReplicaArgs;
use crate::exit::{Exit, Failure};
use crate::verbs::access::kubeconfig::{NewKey, OutArgs, Person, kubeconfig_of};

#[derive(Args)]
pub struct RecoverArgs {
    #[command(flatten)]
    replica: ReplicaArgs,
    #[command(flatten)]
    out: OutArgs,
}

pub fn run(args: &RecoverArgs) -> anyhow::Result<Exit> {
    let config = args.replica.read()?;
    let NewKey { key, request } = NewKey::generate()?;
    let made = recovery::recover(&config, &request).map_err(|error| Failure::state(format!("{error:#}")))?;
    let server = format!("https://{}", config.own().expect("a checked configuration names its replica").api);
    let person = Person { user: RECOVERY_USER, certificate: &made.certificate, key: &key };
    let replicas: Vec<_> = config.replicas.iter().map(|replica| format!("https://{}", replica.api)).collect();
    args.out.write(&with_replicas(kubeconfig_of(&server, "default", &made.authorities, &person), &replicas))
}
