//! `muster console`: opens the web console with the kubeconfig's identity.
//!
//! ```text
//!  browser --HTTP on loopback, cookie--> proxy --TLS, the kubeconfig's credential--> hub
//! ```

mod logins;
mod proxy;

use std::net::Ipv4Addr;
use std::process::Stdio;

use clap::Args;
use http::{Method, StatusCode};
use muster_api::common::Empty;
use muster_api::routes;
use tokio::net::TcpListener;
use tokio::process::Command;

use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::print::screen::{harmless, say, warn};
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster console`.
#[derive(Args)]
pub struct ConsoleArgs {
    /// Port on 127.0.0.1; 0 takes a free one
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    port: u16,
    /// Only print the link
    #[arg(long)]
    no_browser: bool,
    /// Print a link with a one-time code for the console at the hub's own address, and exit
    #[arg(long, conflicts_with = "port")]
    code: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs `muster console`.
pub async fn run(args: ConsoleArgs) -> anyhow::Result<Exit> {
    let target = args.hub.target()?;
    let api = Api::polling(&target)?;
    let user = user(&api).await?;
    if args.code {
        let made = api.call(&routes::CREATE_LOGIN_CODE).body(&Empty::default()).ask().await?;
        say(&link(&api.server(), &harmless(&made.code)));
        warn(&format!("The link logs one browser in as {user}, within 5 minutes."));
        return Ok(Exit::Done);
    }
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await.map_err(|error| {
        Failure::usage(format!("--port {}: {error}; choose another, or leave the flag out", args.port))
    })?;
    let proxy = proxy::Proxy::new(api, listener.local_addr()?);
    let link = proxy.link();
    say(&link);
    warn(&format!("The link logs one browser in as {user}, within 5 minutes. Ctrl-C ends the console."));
    if !args.no_browser {
        tokio::spawn(open_browser(link));
    }
    tokio::select! {
        served = axum::serve(listener, proxy.router()).into_future() => served?,
        stopped = tokio::signal::ctrl_c() => stopped?,
    }
    Ok(Exit::Done)
}

/// Checks the credential before a browser opens, and returns its user.
async fn user(api: &Api) -> Result<String, Failure> {
    let reply = api.request(Method::GET, routes::SESSION.path, None).await?;
    // An older hub answers 403 for an unknown path, except to administrators.
    if matches!(reply.status, StatusCode::NOT_FOUND | StatusCode::FORBIDDEN) {
        return Err(Failure::negative("this hub has no console; upgrade its replicas"));
    }
    Ok(harmless(reply.json()?["user"].as_str().unwrap_or_default()))
}

/// Browsers keep a fragment to themselves, so the code reaches no access log.
fn link(origin: &str, code: &str) -> String {
    format!("{origin}/#/login?code={code}")
}

async fn open_browser(link: String) {
    let usual = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let program = std::env::var_os("BROWSER").unwrap_or_else(|| usual.into());
    let mut command = Command::new(program);
    // With its own process group, the browser survives Ctrl-C.
    command.arg(link).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
    if !command.status().await.is_ok_and(|status| status.success()) {
        warn("No browser could be started; open the link yourself, or name a program in BROWSER.");
    }
}
