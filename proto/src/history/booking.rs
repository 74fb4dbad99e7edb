//! Lines of the ledger.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    Accrual, Booking, CostKind, CostLine, Epoch, GpuModel, JobRequest, Key, MemberName, MicroUsd, Resources,
    Revision, Run, RunPhase, Submission, TimeMs, Uid,
};
use prost::Message;

use super::{RecordError, bytes_of, number, pb};
use crate::log::{LogForm, enum_form, read_enum};

/// A booking with the labels that its job had: apply does not read documents, the edge does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Booked {
    pub booking: Booking,
    /// Labels of the job when the attempt ended.
    pub labels: BTreeMap<Arc<str>, Arc<str>>,
    pub request: EncodedRequest,
}

/// The request of a booking's job, if it was recorded. It stays encoded, because only replays read it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EncodedRequest(Vec<u8>);

impl EncodedRequest {
    /// Encodes a request.
    pub fn new(request: &JobRequest) -> EncodedRequest {
        let form =
            pb::JobRequest { spec: Some(request.spec.form()), named_options: request.named_options.form() };
        EncodedRequest(form.encode_to_vec())
    }

    /// Returns the request, or `None` if there is none that this version can read.
    pub fn decode(&self) -> Option<JobRequest> {
        let form = pb::JobRequest::decode(&self.0[..]).ok()?;
        let spec = LogForm::read(form.spec?).ok()?;
        let named_options = LogForm::read(form.named_options).ok()?;
        Some(JobRequest { spec, named_options })
    }
}

/// Encodes a booking.
pub fn encode_booking(booked: &Booked) -> Vec<u8> {
    let Booked { booking, labels, request } = booked;
    let run = &booking.run;
    let line = |line: &CostLine| pb::Line { kind: enum_form(&line.kind), amount_micro_usd: line.amount.0 };
    let label =
        |(key, value): (&Arc<str>, &Arc<str>)| pb::Label { key: key.to_string(), value: value.to_string() };
    let form = pb::Booking {
        sequence: booking.sequence,
        time_ms: booking.time.0,
        revision: booking.revision.0,
        namespace: run.job.namespace.to_string(),
        job: run.job.name.to_string(),
        job_uid: run.job_uid.0.to_be_bytes().to_vec(),
        epoch: run.epoch.0,
        cluster: run.cluster.as_str().to_owned(),
        phase: enum_form(&run.phase),
        start_ms: run.start.0,
        end_ms: run.end.map(|end| end.0),
        exit_code: run.exit_code,
        cost: run.cost.iter().map(line).collect(),
        lost_gpu_ms: run.lost_gpu_ms,
        gpu_ms: booking.gpu_ms,
        chain: booking.chain.to_vec(),
        labels: labels.iter().map(label).collect(),
        submission: run.submission.as_deref().map(submission_form),
        gpu_use: run.gpu_use.form(),
        accrual: booking.accrual.as_ref().map(accrual_form),
        request: request.0.clone(),
    };
    form.encode_to_vec()
}

/// Decodes a booking.
///
/// # Errors
/// Fails if the bytes are not a valid booking.
pub fn decode_booking(bytes: &[u8]) -> Result<Booked, RecordError> {
    let form = pb::Booking::decode(bytes).map_err(RecordError::Malformed)?;
    let line = |line: &pb::Line| -> Result<CostLine, RecordError> {
        let kind = read_enum::<CostKind>(number("cost.kind", line.kind)?)?;
        Ok(CostLine { kind, amount: MicroUsd(line.amount_micro_usd) })
    };
    let run = Run {
        job: Key::job(&form.namespace, &form.job),
        job_uid: Uid(u128::from_be_bytes(bytes_of("job_uid", &form.job_uid)?)),
        epoch: Epoch(form.epoch),
        cluster: MemberName::new(form.cluster),
        phase: read_enum::<RunPhase>(number("phase", form.phase)?)?,
        start: TimeMs(form.start_ms),
        end: form.end_ms.map(TimeMs),
        exit_code: form.exit_code,
        cost: form.cost.iter().map(line).collect::<Result<_, _>>()?,
        lost_gpu_ms: form.lost_gpu_ms,
        rate: None,
        submission: form.submission.map(read_submission).map(Box::new),
        gpu_use: LogForm::read(form.gpu_use)?,
    };
    let booking = Booking {
        sequence: form.sequence,
        time: TimeMs(form.time_ms),
        revision: Revision(form.revision),
        run,
        gpu_ms: form.gpu_ms,
        accrual: form.accrual.map(read_accrual).transpose()?,
        chain: bytes_of("chain", &form.chain)?,
    };
    let labels = form.labels.into_iter().map(|label| (label.key.into(), label.value.into())).collect();
    Ok(Booked { booking, labels, request: EncodedRequest(form.request) })
}

fn accrual_form(accrual: &Accrual) -> pb::Accrual {
    pb::Accrual { from_ms: accrual.from.0, meter: Some(accrual.meter.form()) }
}

fn read_accrual(form: pb::Accrual) -> Result<Accrual, RecordError> {
    Ok(Accrual { from: TimeMs(form.from_ms), meter: LogForm::read(form.meter.unwrap_or_default())? })
}

fn submission_form(submission: &Submission) -> pb::Submission {
    let Resources { gpu_milli, cpu_milli, memory_bytes } = submission.requests;
    pb::Submission {
        user: submission.user.to_string(),
        queue: submission.queue.to_string(),
        cluster_queue: submission.cluster_queue.to_string(),
        at_ms: submission.at.0,
        gpu_milli,
        cpu_milli,
        memory_bytes,
        gpu_model: submission.gpu_model.as_ref().map(ToString::to_string),
    }
}

fn read_submission(form: pb::Submission) -> Submission {
    let pb::Submission { gpu_milli, cpu_milli, memory_bytes, .. } = form;
    Submission {
        user: form.user.into(),
        queue: form.queue.into(),
        cluster_queue: form.cluster_queue.into(),
        at: TimeMs(form.at_ms),
        requests: Resources { gpu_milli, cpu_milli, memory_bytes },
        gpu_model: form.gpu_model.map(GpuModel::new),
    }
}
