//! `muster status`: hub, members, queue and supplies on one screen.

use std::collections::BTreeMap;

use clap::Args;
use http::{Method, StatusCode};
use muster_api::common::NamespaceQuery;
use muster_api::members::{MemberUsage, Top};
use muster_api::replicas::ReplicaList;
use muster_api::routes;
use muster_api::supplies::Supply;
use serde_json::{Value, json};

use super::{shared_root, supplies, top};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::operate::replicas;
use crate::verbs::print::grid::{grid, pairs};
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, Paint, harmless};
use crate::verbs::print::server_table::{ACCEPT, ServerTable, Show};
use crate::verbs::requests::hub::HubArgs;

/// Job statuses in lifecycle order; other statuses sort last.
const WORDS: [&str; 9] =
    ["Suspended", "Waiting", "Queued", "Reserved", "Starting", "Running", "Stopping", "Complete", "Failed"];

/// Arguments of `muster status`.
#[derive(Args)]
pub struct StatusArgs {
    /// Print as JSON or YAML
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

/// Fetches and prints the status. Without a leader it still prints the replicas, which matter most then.
pub async fn run(args: StatusArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let paint = Paint::stdout();
    let (replicas, rest) = tokio::join!(api.call(&routes::REPLICAS).ask(), async {
        tokio::try_join!(
            api.call(&routes::TOP).ask(),
            jobs(&api, args.hub.namespace.is_some()),
            supplies::fetch(&api, args.hub.namespace.as_deref())
        )
    });
    let replicas = replicas?;
    let (top, jobs, supplies) = match rest {
        Ok(rest) => rest,
        Err(failure) => {
            if args.output.is_none() {
                screen::print(&hub(&replicas, paint))?;
            }
            return Err(failure.about("members and jobs").into());
        }
    };
    let text = match args.output {
        Some(format) => {
            let clusters = clusters(&api).await?;
            format
                .render(&json!({"hub": replicas, "members": clusters, "jobs": jobs, "supplies": supplies}))?
        }
        None => {
            [hub(&replicas, paint), members(&top, paint), queue(&jobs)].join("\n")
                + &running_out(&supplies)
                + &game_day(&top)
                + &top::silent_members(&top, paint)
                + &shared_root::warning(&clusters(&api).await.unwrap_or_default())
        }
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

async fn clusters(api: &Api) -> Result<Vec<Value>, Failure> {
    let mut list = api.request(Method::GET, "/apis/muster.sh/v1alpha1/clusters", None).await?.json()?;
    Ok(list["items"].as_array_mut().map(std::mem::take).unwrap_or_default())
}

/// Counts jobs by `STATUS`: those of all namespaces if the user may list them, and else those of the own.
async fn jobs(api: &Api, is_of_one_namespace: bool) -> Result<BTreeMap<String, u64>, Failure> {
    let own = Some(api.namespace.clone());
    let scopes = if is_of_one_namespace { vec![own] } else { vec![None, own] };
    for namespace in scopes {
        let response = api.call(&routes::JOB_COUNTS).query(NamespaceQuery { namespace }).send().await?;
        if !matches!(response.reply.status, StatusCode::FORBIDDEN | StatusCode::NOT_FOUND) {
            return Ok(response.answer()?.by_status.clone());
        }
    }
    listed_jobs(api, is_of_one_namespace).await
}

/// Counts the rows of a Table, for a hub that is too old to count.
async fn listed_jobs(api: &Api, is_of_one_namespace: bool) -> Result<BTreeMap<String, u64>, Failure> {
    let own = format!(
        "/apis/batch/v1/namespaces/{}/jobs?includeObject=None",
        muster_api::url::escape(&api.namespace)
    );
    let first = if is_of_one_namespace { own.as_str() } else { "/apis/batch/v1/jobs?includeObject=None" };
    let mut reply = api.request_as(Method::GET, first, ACCEPT, None).await?;
    if reply.status == StatusCode::FORBIDDEN && !is_of_one_namespace {
        // A team's member sees the jobs of the own namespace.
        reply = api.request_as(Method::GET, &own, ACCEPT, None).await?;
    }
    let table = reply.json()?;
    let server = ServerTable::new(&table, Show::default());
    let mut counts = BTreeMap::new();
    if let Some(status) = server.position("STATUS") {
        for row in server.rows(&table) {
            *counts.entry(row[status].clone()).or_insert(0) += 1;
        }
    }
    Ok(counts)
}

fn indent(text: &str) -> String {
    text.lines().map(|line| format!("  {line}\n")).collect()
}

fn hub(replicas: &ReplicaList, paint: Paint) -> String {
    let mut text = replicas::table(replicas, paint);
    for replica in &replicas.replicas {
        if let Some(time) = &replica.last_backup {
            text += &format!("Last backup: {}\n", harmless(time));
        }
        for warning in &replica.warnings {
            text += &format!("Warning: {}: {}\n", harmless(&replica.name), harmless(warning));
        }
    }
    format!("Hub: {}\n{}", replicas::headline(replicas), indent(&text))
}

fn members(top: &Top, paint: Paint) -> String {
    if top.members.is_empty() && top.all_members {
        return "Members: none; `muster cluster join NAME` prints the command that adds one\n".to_owned();
    }
    if top.members.is_empty() {
        return "Members: you may not list them\n".to_owned();
    }
    let ready: Vec<_> = top.members.iter().filter(|member| top::is_ready(member)).collect();
    let free: u64 = ready.iter().flat_map(|member| &member.usage.gpus).map(|gpus| gpus.free).sum();
    let rows: Vec<_> = top.members.iter().map(|one| member(one, paint)).collect();
    let table = grid(&["NAME", "STATUS", "LOCATION", "PRICE", "GPUS USED"], &rows);
    let all = top.members.len();
    format!("Members: {} of {all} ready; GPUs free for jobs: {free}\n{}", ready.len(), indent(&table))
}

fn running_out(all: &[Supply]) -> String {
    if all.is_empty() {
        return String::new();
    }
    let low = all.iter().filter(|supply| supply.warning.is_some()).count();
    format!("\nRunning out: {low}\n{}", indent(&supplies::table(all, crate::system::now())))
}

fn game_day(top: &Top) -> String {
    let Some(name) = top.game_day.as_deref().map(harmless) else { return String::new() };
    format!(
        "\nGame day: {name} is injecting faults on purpose; see `muster gameday report {name} --current`\n"
    )
}

fn queue(jobs: &BTreeMap<String, u64>) -> String {
    let total: u64 = jobs.values().sum();
    if total == 0 {
        return "Jobs: none\n".to_owned();
    }
    let others = jobs.keys().map(String::as_str).filter(|word| !WORDS.contains(word));
    let words = WORDS.into_iter().chain(others).filter(|word| jobs.contains_key(*word));
    let counts: Vec<_> = words.map(|word| (word, jobs[word].to_string())).collect();
    format!("Jobs: {total}\n{}", indent(&pairs(&counts)))
}

fn member(member: &MemberUsage, paint: Paint) -> Vec<String> {
    vec![
        harmless(&member.name),
        top::status_cell(member, paint),
        harmless(&member.location),
        harmless(member.price_class.as_str()),
        top::gpus(&member.usage.gpus),
    ]
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::verbs::requests::call::sample;

    #[test]
    fn one_screen() {
        let replicas = sample(json!({"leader": "controller-1", "term": 2, "replicas": [
            {"name": "controller-1", "role": "leader", "applied": 9, "committed": 9, "digest": "00ff"}]}));
        let member = |name: &str, status: &str| {
            json!({"name": name, "ready": true, "status": status, "location": "aws/us-east-1", "priceClass": "spot",
                "gpus": [{"model": "NVIDIA-L4", "used": 1, "free": 3, "total": 4}]})
        };
        let top = sample(
            json!({"members": [member("a", "Ready"), member("b", "Drained"), member("c", "Unreachable")]}),
        );
        let jobs =
            BTreeMap::from([("Running".to_owned(), 2), ("Queued".to_owned(), 11), ("New".to_owned(), 1)]);
        expect![[r#"
            Hub: controller-1 leads in term 2
              NAME           ROLE     APPLIED   COMMITTED   DIGEST
              controller-1   leader   9         9           00ff

            Members: 1 of 3 ready; GPUs free for jobs: 3
              NAME   STATUS        LOCATION        PRICE   GPUS USED
              a      Ready         aws/us-east-1   spot    1/4 NVIDIA-L4
              b      Drained       aws/us-east-1   spot    1/4 NVIDIA-L4
              c      Unreachable   aws/us-east-1   spot    1/4 NVIDIA-L4

            Jobs: 14
              Queued:    11
              Running:   2
              New:       1
        "#]]
        .assert_eq(
            &[hub(&replicas, Paint::default()), members(&top, Paint::default()), queue(&jobs)].join("\n"),
        );
    }

    #[test]
    fn an_empty_federation_says_what_to_do() {
        let want = "Members: none; `muster cluster join NAME` prints the command that adds one\n";
        assert_eq!(members(&sample(json!({})), Paint::default()), want);
        assert_eq!(queue(&BTreeMap::new()), "Jobs: none\n");
    }
}
