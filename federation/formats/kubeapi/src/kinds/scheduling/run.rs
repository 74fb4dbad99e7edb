//! `muster.sh/v1alpha1 Run`: one attempt of a job. Created by the hub for users to read.

use muster_model::{Amount, CostLine, MicroUsd, Object, Run, Spec, Status, Submission, UseTotals};
use serde_json::{Value, json};

use crate::access::split_audit_name;
use crate::kinds::fields::json::{Fields, push_text};
use crate::kinds::stored::column::{AGE, NAME, text, wide};
use crate::kinds::stored::kind::{Live, Reading, StoredKind};
use crate::kinds::stored::opaque::MUSTER;
use crate::kinds::stored::render::show_field;
use crate::kinds::stored::rows::Rows;
use crate::resource::{Column, FieldLabel, READ_VERBS, Resource};

const COLUMNS: &[Column] = &[
    NAME,
    text("Job", "The job it is an attempt of."),
    text("Cluster", "The member it ran on."),
    text("Phase", "The phase of the attempt."),
    text("Epoch", "Its fencing number."),
    text("Cost", "Cost so far, in USD."),
    text("Duration", "Time from its grant to its end."),
    AGE,
    wide("Exit Code", "Exit code of the pod that decided it."),
    wide("Lost GPU Time", "GPU-seconds of work lost."),
    wide("User", "The user who submitted the job."),
    wide("Queue", "The LocalQueue that admitted it."),
    wide("GPUs", "The number of GPUs of all its pods."),
];

pub(crate) static KIND: StoredKind = StoredKind {
    resource: Resource {
        kind: "Run",
        plural: "runs",
        singular: "run",
        categories: &["muster"],
        verbs: READ_VERBS,
        columns: COLUMNS,
        schema: "sh.muster.v1alpha1.Run",
        field_labels: &[
            FieldLabel::new("spec.job", "/spec/job"),
            FieldLabel::new("spec.cluster", "/spec/cluster"),
            FieldLabel::new("status.phase", "/status/phase"),
        ],
        ..MUSTER
    },
    read: |_| Ok(Reading::of(Spec::Opaque)),
    show,
    cells,
};

fn show(object: &Object, live: &Live<'_>, out: &mut String) {
    let Status::Run(run) = &object.status else { return };
    let mut spec = Fields::open(show_field(out, "spec"));
    spec.text("job", &run.job.name);
    spec.plain("epoch", &run.epoch.0);
    spec.text("cluster", run.cluster.as_str());
    if let Some(submission) = &run.submission {
        show_submission(&mut spec, submission);
    }
    spec.close();
    let mut status = Fields::open(show_field(out, "status"));
    status.text("phase", run.phase.word());
    status.time("start", run.start);
    if let Some(end) = run.end {
        status.time("end", end);
    }
    if let Some(code) = run.exit_code {
        status.literal("exitCode", &code);
    }
    status.list("cost", &run.cost_at(live.now.unwrap_or_default()), cost);
    if let Some(rate) = run.rate {
        status.plain("hourly", &rate.hourly);
    }
    status.literal("lostGpuSeconds", &(run.lost_gpu_ms / 1000));
    if let Some(totals) = run.gpu_use.as_ref().filter(|totals| totals.measured_gpu_ms > 0) {
        show_use(status.name("gpuUse"), totals);
    }
    status.close();
}

fn show_use(out: &mut String, totals: &UseTotals) {
    let mut fields = Fields::open(out);
    if let Some(percent) = totals.percent() {
        fields.literal("percent", &percent);
    }
    fields.literal("measuredGpuSeconds", &(totals.measured_gpu_ms / 1000));
    fields.literal("idleGpuSeconds", &(totals.idle_gpu_ms / 1000));
    fields.literal("peakMemoryBytes", &totals.peak_memory_bytes);
    fields.literal("simulated", &totals.is_simulated);
    fields.close();
}

fn show_submission(spec: &mut Fields<'_>, submission: &Submission) {
    spec.filled("user", user(submission));
    spec.filled("queue", &submission.queue);
    spec.filled("clusterQueue", &submission.cluster_queue);
    spec.time("submitTime", submission.at);
    let mut requests = Fields::open(spec.name("requests"));
    requests.plain("cpu", &Amount::text("cpu", submission.requests.cpu_milli));
    requests.plain("memory", &Amount::text("memory", submission.requests.memory_bytes));
    requests.plain("gpu", &gpus(submission));
    requests.close();
    if let Some(model) = &submission.gpu_model {
        spec.text("gpuModel", model.as_str());
    }
}

/// Returns the user without the impersonator.
fn user(submission: &Submission) -> &str {
    split_audit_name(&submission.user).0
}

fn gpus(submission: &Submission) -> String {
    Amount::text("gpu", submission.requests.gpu_milli)
}

fn cost(out: &mut String, one: &CostLine) {
    let mut fields = Fields::open(out);
    push_text(fields.name("line"), one.kind.word());
    fields.plain("amount", &one.amount);
    fields.close();
}

fn cells(object: &Object, rows: &mut Rows) -> Vec<Value> {
    let Status::Run(run) = &object.status else { return vec![Value::Null; COLUMNS.len()] };
    let total: MicroUsd = run.cost_at(rows.now()).iter().map(|one| one.amount).sum();
    // The columns of kinds have no currency sign.
    let cost = total.dollars().replace('$', "");
    let submission = run.submission.as_deref();
    let or_none = |text: Option<&str>| json!(text.filter(|text| !text.is_empty()).unwrap_or("<none>"));
    vec![
        json!(&*object.key.name),
        json!(&*run.job.name),
        json!(run.cluster.as_str()),
        json!(run.phase.word()),
        json!(run.epoch.0.to_string()),
        json!(cost),
        duration(run, rows),
        rows.age(object),
        run.exit_code.map_or(json!("<none>"), |code| json!(code.to_string())),
        json!(format!("{}s", run.lost_gpu_ms / 1000)),
        or_none(submission.map(user)),
        or_none(submission.map(|submission| &*submission.queue)),
        or_none(submission.map(gpus).as_deref()),
    ]
}

fn duration(run: &Run, rows: &Rows) -> Value {
    run.end.map_or_else(|| rows.since(run.start), |end| rows.between(run.start, end))
}
