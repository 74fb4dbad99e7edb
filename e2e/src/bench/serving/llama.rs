//! Measures the time to the first token and the delay of a wake-up, with SmolLM2-135M-Instruct in `llama-server` on the CPU.
//!
//! Four replicas serve eight conversations, one request at a time. The peer is the same Service without affinity, which
//! it has at a path that the gateway does not read. The limit of a wake-up is the server's start outside Muster.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use http_body_util::BodyExt;
use serde_json::{Value, json};

use crate::bench::context::Context;
use crate::bench::figures::median;
use crate::bench::process::{Server, free_port};
use crate::bench::report::{Bound, Role, Sample, Summary, Target};
use crate::local::web::Caller;
use crate::local::{Federation, Options, muster_exe, until};
use crate::tools::Tool;

const CONVERSATIONS: usize = 8;
const TURNS: usize = 3;
/// About 1,500 tokens. The server needs a second for each batch of up to 512, however few it has.
const FIRST_SENTENCES: usize = 100;
const WAKE_UPS: usize = 5;
const CHAT: &str = "llama-server";
const WAKE_UP: &str = "a wake-up";
const ADDED: &str = "added to the server's start";
/// Each replica keeps four conversations, and no others in its memory.
const FLAGS: [&str; 8] = ["--ctx-size", "8192", "--parallel", "4", "--cache-ram", "0", "--threads", "2"];
const POLL: Duration = Duration::from_millis(5);

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let Some(tools) = context.peers(&[Tool::Serving, Tool::SmolLm])? else { return Ok(Vec::new()) };
    let programs = tools.path(Tool::Serving).with_file_name("serving-environment/bin");
    let weights = tools.path(Tool::SmolLm).with_file_name("smollm-gguf");
    let federation = Federation::start(&Options::steady());
    muster(&federation, &["model", "register", "smol", "--from", &weights.to_string_lossy()])?;
    let path = format!("PATH={}:/bin", programs.display());
    let serve = |scaling: &[&str]| {
        muster(
            &federation,
            &[&["serve", "model://smol@1", "--env", &path], scaling, &["--"], &FLAGS].concat(),
        )
    };

    let mut samples = Vec::new();
    serve(&["--min-replicas", "4"])?;
    let caller = Caller::admin(&federation, "default/smol");
    for run in 0..context.runs {
        for (role, path) in [(Role::Muster, "/v1/chat/completions"), (Role::Peer, "/chat/completions")] {
            let later_turns = context.wait(converse(&caller, path, &format!("{run} {role:?}")))?;
            let mean = later_turns.iter().sum::<f64>() / later_turns.len() as f64;
            samples.push(Sample::new(role, CHAT, "first token of later turns, mean", "ms", mean));
        }
    }
    serve(&["--idle", "1s"])?;
    for _ in 0..context.runs {
        let mut own_ms = Vec::new();
        let mut woken_ms = Vec::new();
        for _ in 0..WAKE_UPS {
            context.wait(wait_until_asleep(&federation));
            own_ms.push(context.wait(start_alone(&programs, &weights, &federation.dir))?);
            woken_ms.push(context.wait(first_token_ms(&caller, "/v1/chat/completions", &hello()))?);
        }
        samples.extend([
            Sample::new(Role::Limit, WAKE_UP, "first token", "s", median(&own_ms) / 1000.0),
            Sample::new(Role::Muster, WAKE_UP, "first token", "s", median(&woken_ms) / 1000.0),
            Sample::new(Role::Muster, WAKE_UP, ADDED, "s", (median(&woken_ms) - median(&own_ms)) / 1000.0),
        ]);
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    Vec::from_iter(summary.median_target(WAKE_UP, ADDED, Bound::AtMost(2.0)))
}

fn muster(federation: &Federation, arguments: &[&str]) -> anyhow::Result<()> {
    let output = Command::new(muster_exe())
        .args(arguments)
        .env("KUBECONFIG", federation.dir.join("kubeconfig"))
        .output()?;
    ensure!(output.status.success(), "muster {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Returns the times of all turns but the first, which no cache can help.
async fn converse(caller: &Caller, path: &str, topic: &str) -> anyhow::Result<Vec<f64>> {
    let mut conversations = vec![Vec::new(); CONVERSATIONS];
    let mut times = Vec::new();
    for turn in 0..TURNS {
        for step in 0..CONVERSATIONS {
            // In a fixed order, the peer's rotation would lead most conversations to their last replica by chance.
            let number = (step * (2 * turn + 1) + turn) % CONVERSATIONS;
            let messages = &mut conversations[number];
            let sentences = if turn == 0 { FIRST_SENTENCES } else { 2 };
            let question = format!("Report {number} on {topic}, part {turn}, lists one more machine. ")
                .repeat(sentences);
            messages.push(json!({"role": "user", "content": question}));
            let took_ms = first_token_ms(caller, path, messages).await?;
            times.extend((turn > 0).then_some(took_ms));
            messages.push(json!({"role": "assistant", "content": "Noted."}));
        }
    }
    Ok(times)
}

/// Asks for one token, so that the end of the answer is the time of its first.
async fn first_token_ms(caller: &Caller, path: &str, messages: &[Value]) -> anyhow::Result<f64> {
    let body = json!({"model": "smol", "messages": messages, "max_tokens": 1});
    let sent = Instant::now();
    let response = caller.open(path, Some(body.to_string().into())).await?;
    ensure!(response.status() == 200, "the answer is {}", response.status());
    response.into_body().collect().await?;
    Ok(sent.elapsed().as_secs_f64() * 1000.0)
}

fn hello() -> [Value; 1] {
    [json!({"role": "user", "content": "Hello"})]
}

async fn wait_until_asleep(federation: &Federation) {
    let has_none = || async {
        federation.get("/api/v1/namespaces/default/pods").await?["items"][0].is_null().then_some(())
    };
    until("the last replica to stop", has_none).await;
}

/// Returns the time from the start of a server to its first token.
async fn start_alone(programs: &Path, weights: &Path, folder: &Path) -> anyhow::Result<f64> {
    let port = free_port()?.to_string();
    let model = weights.join("smollm.gguf");
    let arguments =
        [&["--model", model.to_str().context("the path is no text")?, "--port", &port], &FLAGS[..]].concat();
    let began = Instant::now();
    let mut server = Server::start(&programs.join("llama-server"), &arguments, &folder.join("llama.log"))?;
    let caller = Caller::new(&format!("http://127.0.0.1:{port}"), "");
    while first_token_ms(&caller, "/v1/chat/completions", &hello()).await.is_err() {
        ensure!(server.is_running(), "llama-server has ended: {}", server.last_words());
        tokio::time::sleep(POLL).await;
    }
    Ok(began.elapsed().as_secs_f64() * 1000.0)
}
