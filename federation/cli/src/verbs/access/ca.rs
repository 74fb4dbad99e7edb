//! `muster ca`: the authority that the hub's certificates come from.

use std::time::Duration;

use clap::{Args, Subcommand};
use muster_api::keys::{Authorities, Laggard, RotateAuthority};
use muster_api::routes;
use muster_api::words::RotationPhase;

use crate::exit::Exit;
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;

/// Poll interval during a rotation.
const LOOK: Duration = Duration::from_millis(500);

/// Number of failed polls before giving up.
const PATIENCE: u32 = 20;

/// Arguments of `muster ca`.
#[derive(Args)]
pub struct CaArgs {
    #[command(subcommand)]
    verb: CaVerb,
}

#[derive(Subcommand)]
enum CaVerb {
    /// Show the trusted authorities, and the hub replicas and members that a rotation waits for
    Status(StatusArgs),
    /// Replace the authority: trust a new one, reissue all certificates, then drop the old one
    Rotate(RotateArgs),
}

#[derive(Args)]
struct StatusArgs {
    /// Print the hub's answer
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct RotateArgs {
    /// Continue a rotation without waiting for stragglers; members left behind must join again
    #[arg(long)]
    leave_behind: bool,
    /// Do not wait for the rotation to finish; the hub continues it
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs a verb about the authority.
pub async fn run(args: CaArgs) -> anyhow::Result<Exit> {
    match args.verb {
        CaVerb::Status(args) => {
            let answer = args.hub.api()?.call(&routes::AUTHORITIES).ask().await?;
            let text = match args.output {
                Some(format) => format.render(answer.json())?,
                None => text(&answer),
            };
            screen::print(&text)?;
            Ok(Exit::Done)
        }
        CaVerb::Rotate(args) => rotate(&args).await,
    }
}

async fn rotate(args: &RotateArgs) -> anyhow::Result<Exit> {
    let mut api = args.hub.api()?;
    let body = RotateAuthority { leave_behind: args.leave_behind };
    api.call(&routes::ROTATE_AUTHORITY).body(&body).ask().await?;
    if args.no_wait {
        screen::print("the rotation has begun; `muster ca status` shows its progress\n")?;
        return Ok(Exit::Done);
    }
    let line = indicatif::ProgressBar::new_spinner();
    let mut patience = PATIENCE;
    loop {
        let answer = match api.call(&routes::AUTHORITIES).ask().await {
            Ok(answer) => answer,
            // The rotation invalidates the client certificate, so reload the kubeconfig, which may have been updated.
            Err(_) if patience > 0 => {
                patience -= 1;
                tokio::time::sleep(LOOK).await;
                api = args.hub.api()?;
                continue;
            }
            Err(error) => {
                let advice =
                    "the rotation continues; if this kubeconfig uses the old authority, get a new one";
                return Err(error.about(advice).into());
            }
        };
        if answer.phase == RotationPhase::Stable {
            line.finish_and_clear();
            screen::print(&text(&answer))?;
            screen::print(
                "older certificates no longer work; give each user a new one with `muster user add`\n",
            )?;
            return Ok(Exit::Done);
        }
        line.set_message(waiting(&answer));
        tokio::time::sleep(LOOK).await;
    }
}

fn waiting(answer: &Authorities) -> String {
    let Some(Laggard { kind, name, reason }) = answer.waiting_for.first() else {
        return phase(answer).to_owned();
    };
    format!("{}; waits for {}: {kind} {name} {reason}", phase(answer), answer.waiting_for.len())
}

fn phase(answer: &Authorities) -> &'static str {
    match answer.phase {
        RotationPhase::Distributing => "distributing the new authority",
        RotationPhase::Issuing => "issuing certificates from the new authority",
        _ => "one authority",
    }
}

fn text(answer: &Authorities) -> String {
    let usage = |pin: &String| if *pin == answer.issuing { "issues" } else { "trusted" };
    let rows: Vec<_> =
        answer.authorities.iter().map(|pin| vec![pin.clone(), usage(pin).to_owned()]).collect();
    let mut out = format!("{}\n\n{}", phase(answer), grid(&["AUTHORITY", "USE"], &rows));
    let row =
        |laggard: &Laggard| vec![laggard.kind.to_string(), laggard.name.clone(), laggard.reason.clone()];
    let waiting: Vec<_> = answer.waiting_for.iter().map(row).collect();
    if !waiting.is_empty() {
        out.push('\n');
        out.push_str(&grid(&["WAITS FOR", "NAME", "BECAUSE"], &waiting));
        out.push_str("to skip members that will not return: `muster ca rotate --leave-behind`\n");
    }
    out
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;
    use crate::verbs::requests::call::sample;

    #[test]
    fn who_is_missing_is_said_by_name() {
        let answer = sample(
            json!({"phase": "distributing", "authorities": ["sha256:aa", "sha256:bb"], "issuing": "sha256:aa",
            "waitingFor": [{"kind": "member", "name": "onprem-a", "reason": "not in contact"}]}),
        );
        expect![[r#"
            distributing the new authority

            AUTHORITY   USE
            sha256:aa   issues
            sha256:bb   trusted

            WAITS FOR   NAME       BECAUSE
            member      onprem-a   not in contact
            to skip members that will not return: `muster ca rotate --leave-behind`
        "#]]
        .assert_eq(&text(&answer));
        let want = "distributing the new authority; waits for 1: member onprem-a not in contact";
        assert_eq!(waiting(&answer), want);
    }
}
