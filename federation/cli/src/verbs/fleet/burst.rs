//! `muster burst`: lists, explains and destroys members created by Terraform, writes and resumes pools, and tests modules.

mod discover;
mod init;
#[cfg(server)]
mod join;
mod machine_types;
#[cfg(server)]
mod test;

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use muster_api::burst::{DestroyRequest, Destruction, PoolExplanation, PoolMember};
use muster_api::common::Empty;
use muster_api::{Verbatim, routes};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::exit::{Exit, Failure};
use crate::verbs::input::ask;
use crate::verbs::print::grid::{grid, pairs};
use crate::verbs::print::money::dollars;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, Paint, Tone, harmless};
use crate::verbs::requests::call::Response;
use crate::verbs::requests::hub::HubArgs;

/// API path of the burst pools.
const POOLS: &str = "/apis/muster.sh/v1alpha1/burstpools";

/// Arguments of `muster burst`.
#[derive(Args)]
pub struct BurstArgs {
    #[command(subcommand)]
    verb: BurstVerb,
}

#[derive(Subcommand)]
enum BurstVerb {
    /// Print a first pool of spot machines, with its price
    Init(init::InitArgs),
    /// Show all pools and their members
    List(ListArgs),
    /// Explain a pool's next action
    Why(WhyArgs),
    /// Drain and remove members of a pool
    Destroy(DestroyArgs),
    /// Let a pool buy members again after failed joins, or for jobs that its members did not run
    Resume(ResumeArgs),
    /// Print the pools that match the NodePools of a member's Karpenter
    Discover(discover::DiscoverArgs),
    /// Check a Terraform module against the contract of burst pools
    #[cfg(server)]
    Test(test::TestArgs),
}

#[derive(Args)]
struct ListArgs {
    /// Print the hub's answer
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct WhyArgs {
    /// Name of the pool
    #[arg(value_name = "POOL")]
    pool: String,
    /// Print the hub's answer
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct DestroyArgs {
    /// Name of the pool
    #[arg(value_name = "POOL")]
    pool: String,
    /// Member to remove; all members of the pool if not given
    #[arg(value_name = "MEMBER")]
    member: Option<String>,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
    /// Print the hub's answer
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct ResumeArgs {
    /// Name of the pool
    #[arg(value_name = "POOL")]
    pool: String,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs a verb about burst pools.
pub async fn run(args: BurstArgs) -> anyhow::Result<Exit> {
    match args.verb {
        BurstVerb::Init(args) => init::run(&args).await,
        BurstVerb::List(args) => list(&args).await,
        BurstVerb::Why(args) => why(&args).await,
        BurstVerb::Destroy(args) => destroy(&args).await,
        BurstVerb::Resume(args) => resume(&args).await,
        BurstVerb::Discover(args) => discover::run(&args).await,
        #[cfg(server)]
        BurstVerb::Test(args) => test::run(&args).await,
    }
}

async fn list(args: &ListArgs) -> anyhow::Result<Exit> {
    let answer = args.hub.api()?.request(Method::GET, POOLS, None).await?.json()?;
    let text = match args.output {
        Some(format) => format.render(&answer)?,
        None => tables(&answer, Paint::stdout()),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

async fn why(args: &WhyArgs) -> anyhow::Result<Exit> {
    let response = args.hub.api()?.call(&routes::EXPLAIN_POOL).name(&args.pool).send().await?;
    let answer = known(&response, &args.pool)?;
    let text = match args.output {
        Some(format) => format.render(answer.json())?,
        None => reasons(&answer, Paint::stdout()),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

async fn destroy(args: &DestroyArgs) -> anyhow::Result<Exit> {
    let what = match &args.member {
        Some(member) => format!("{member} gets no new jobs, and is removed when its jobs have ended."),
        None => format!(
            "All members of {} get no new jobs, and are removed when their jobs have ended.",
            args.pool
        ),
    };
    let question =
        format!("{what} The pool may create new members; lower spec.max or delete the pool to prevent that.");
    ask::sure(&question, args.yes)?;
    let body = DestroyRequest { member: args.member.clone() };
    let response =
        args.hub.api()?.call(&routes::DESTROY_POOL_MEMBERS).name(&args.pool).body(&body).send().await?;
    let answer = known(&response, &args.pool)?;
    let text = match args.output {
        Some(format) => format.render(answer.json())?,
        None => going(&answer),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

async fn resume(args: &ResumeArgs) -> anyhow::Result<Exit> {
    let response = args.hub.api()?.call(&routes::RESUME_POOL).name(&args.pool).body(&Empty {}).send().await?;
    known(&response, &args.pool)?;
    screen::print(&format!("{} may buy members\n", harmless(&args.pool)))?;
    Ok(Exit::Done)
}

fn known<Answer: DeserializeOwned>(
    response: &Response<Answer>,
    pool: &str,
) -> Result<Verbatim<Answer>, Failure> {
    match response.reply.status {
        StatusCode::NOT_FOUND => {
            Err(Failure::negative(format!("there is no burst pool {pool:?}; `muster burst list` shows them")))
        }
        _ => response.answer(),
    }
}

fn text(value: &Value) -> String {
    harmless(value.as_str().unwrap_or_default())
}

fn amount(value: &Value) -> String {
    dollars(value.as_str().unwrap_or("-"))
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn tables(answer: &Value, paint: Paint) -> String {
    let pools = items(&answer["items"]);
    if pools.is_empty() {
        return "no burst pools; create one with `muster apply -f`: see docs/operate/burst.md\n".to_owned();
    }
    let rows: Vec<_> = pools.iter().map(|pool| pool_row(pool, paint)).collect();
    let mut out = grid(&["POOL", "MODULE", "MEMBERS", "READY", "CAP/H", "COST"], &rows);
    let mut members = Vec::new();
    for pool in pools {
        let name = text(&pool["metadata"]["name"]);
        members.extend(
            items(&pool["status"]["members"])
                .iter()
                .map(|member| member_row(&name, &member_of(member), paint)),
        );
    }
    if !members.is_empty() {
        out.push('\n');
        out.push_str(&grid(&["MEMBER", "POOL", "PHASE", "SINCE", "COST", "WHY"], &members));
    }
    out
}

fn pool_row(pool: &Value, paint: Paint) -> Vec<String> {
    let (spec, status) = (&pool["spec"], &pool["status"]);
    let ready = items(&status["conditions"]).iter().find(|condition| condition["type"] == "Ready");
    let ready = ready.map_or_else(String::new, |ready| match ready["status"] == "True" {
        true => "True".to_owned(),
        false => text(&ready["reason"]),
    });
    vec![
        text(&pool["metadata"]["name"]),
        text(&spec["module"]),
        format!("{}/{}", status["active"].as_u64().unwrap_or_default(), spec["max"].as_u64().unwrap_or(1)),
        paint.word(&ready),
        amount(&spec["priceCap"]),
        amount(&status["costSoFar"]),
    ]
}

/// Reads a member in the status of a BurstPool.
fn member_of(status: &Value) -> PoolMember {
    PoolMember {
        name: text(&status["name"]),
        phase: text(&status["phase"]),
        since: text(&status["since"]),
        cost: status["cost"].as_str().unwrap_or("-").to_owned(),
        because: text(&status["because"]),
        failure: status["failure"].as_str().map(str::to_owned),
        terminated_machines: status["terminatedMachines"].as_u64().unwrap_or_default(),
        ..PoolMember::default()
    }
}

fn member_row(pool: &str, member: &PoolMember, paint: Paint) -> Vec<String> {
    let why = match (&member.failure, member.terminated_machines) {
        (Some(failure), _) => harmless(failure),
        (None, 0) => harmless(&member.because),
        (None, count) => format!("the cloud has terminated {count} of its machines"),
    };
    vec![
        harmless(&member.name),
        harmless(pool),
        paint.word(&harmless(&member.phase)),
        harmless(&member.since),
        dollars(&member.cost),
        why,
    ]
}

fn reasons(answer: &PoolExplanation, paint: Paint) -> String {
    let verdict = if answer.wanted { "one more member is wanted" } else { "no member is wanted" };
    let name = paint.tone(Tone::Strong, &harmless(&answer.pool));
    let mut out = format!("{name}: {verdict}: {}\n\n", harmless(&answer.reason));
    let hourly = dollars(answer.hourly.as_deref().unwrap_or("-"));
    let waiting = format!(
        "{} jobs would fit, {} fit nowhere else; waiting costs {}/h",
        answer.waiting.jobs,
        answer.waiting.fit_nowhere_else,
        dollars(&answer.waiting.wait_cost_per_hour)
    );
    let mut facts = vec![
        ("Price", format!("{hourly}/h, cap {}/h", dollars(&answer.price_cap))),
        ("Waiting", waiting),
        ("Members", format!("{} of {}", answer.active, answer.max)),
        ("Cost so far", dollars(&answer.cost_so_far)),
    ];
    if let Some(fix) = &answer.fix {
        facts.push(("Next step", paint.tone(Tone::Warn, &harmless(fix))));
    }
    out.push_str(&pairs(&facts));
    let members: Vec<_> =
        answer.members.iter().map(|member| member_row(&answer.pool, member, paint)).collect();
    if !members.is_empty() {
        out.push('\n');
        out.push_str(&grid(&["MEMBER", "POOL", "PHASE", "SINCE", "COST", "WHY"], &members));
    }
    if let Some(console) = &answer.console {
        let lines: Vec<String> = console.lines.iter().map(|line| format!("  {}\n", harmless(line))).collect();
        out = format!(
            "{out}\n{} did not join. Its consoles end with:\n{}",
            harmless(&console.member),
            lines.concat()
        );
    }
    out
}

fn going(answer: &Destruction) -> String {
    if answer.going.is_empty() {
        return "no members to remove\n".to_owned();
    }
    answer
        .going
        .iter()
        .map(|member| format!("{} will be removed when its jobs have ended\n", harmless(member)))
        .collect()
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;
    use crate::verbs::requests::call::sample;

    #[test]
    fn pools_and_members_in_tables() {
        let member = json!({"name": "spot-01234567", "phase": "Ready", "since": "2026-11-20T10:44:05Z",
            "cost": "1.234", "because": "1 of 1 jobs that wait fit nowhere else, first default/train"});
        let damaged = json!({"name": "spot-89abcdef", "phase": "Gone", "since": "2026-11-20T10:40:00Z",
            "cost": "2.27", "because": "0 members, and spec.min is 1", "terminatedMachines": 2});
        let pool = json!({"metadata": {"name": "spot"}, "spec": {"module": "process-cluster", "max": 3, "priceCap": "40.00"},
            "status": {"active": 1, "costSoFar": "3.5", "conditions": [{"type": "Ready", "status": "True", "reason": "Ready"}], "members": [damaged, member]}});
        let missing = json!({"metadata": {"name": "big"}, "spec": {"module": "process-cluster", "max": 1, "priceCap": "1"},
            "status": {"active": 0, "costSoFar": "0.00", "conditions": [{"type": "Ready", "status": "False", "reason": "TerraformMissing"}]}});
        expect![[r#"
            POOL   MODULE            MEMBERS   READY              CAP/H    COST
            spot   process-cluster   1/3       True               $40.00   $3.50
            big    process-cluster   0/1       TerraformMissing   $1.00    $0.00

            MEMBER          POOL   PHASE   SINCE                  COST    WHY
            spot-89abcdef   spot   Gone    2026-11-20T10:40:00Z   $2.27   the cloud has terminated 2 of its machines
            spot-01234567   spot   Ready   2026-11-20T10:44:05Z   $1.23   1 of 1 jobs that wait fit nowhere else, first default/train
        "#]]
        .assert_eq(&tables(&json!({"items": [pool, missing]}), Paint::default()));
        assert!(tables(&json!({"items": []}), Paint::default()).starts_with("no burst pools"));
    }

    #[test]
    fn a_pool_says_why_and_what_would_help() {
        let answer = sample(
            json!({"pool": "spot", "wanted": false, "reason": "3 jobs wait, worth less than a member",
            "fix": "annotate the namespace", "hourly": "15.28", "priceCap": "40.00", "active": 0, "max": 3, "costSoFar": "0.00",
            "waiting": {"jobs": 3, "fitNowhereElse": 0, "waitCostPerHour": "0.00", "first": "default/a"}, "members": []}),
        );
        expect![[r#"
            spot: no member is wanted: 3 jobs wait, worth less than a member

            Price:         $15.28/h, cap $40.00/h
            Waiting:       3 jobs would fit, 0 fit nowhere else; waiting costs $0.00/h
            Members:       0 of 3
            Cost so far:   $0.00
            Next step:     annotate the namespace
        "#]]
        .assert_eq(&reasons(&answer, Paint::default()));
    }

    #[test]
    fn what_goes_is_said_by_name() {
        assert_eq!(
            going(&sample(json!({"going": ["spot-1"]}))),
            "spot-1 will be removed when its jobs have ended\n"
        );
        assert_eq!(going(&sample(json!({"going": []}))), "no members to remove\n");
    }
}
