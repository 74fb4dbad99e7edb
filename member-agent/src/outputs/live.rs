//! Answers the hub's questions about the outputs of running pods. A pod costs nothing while nobody asks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use muster_api::curves::{LiveFile, LiveOutputs};
use muster_api::to_json;
use muster_files::live::{Folder, Listed};
use muster_files::{Content, Error};
use muster_member_machine::{PodId, PodView};
use muster_proto::federation::pb::outputs_request::Part;
use muster_proto::federation::{StreamError, StreamErrorCode};
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use super::live_curves::LiveCurves;
use crate::answers::error;
use crate::backend::{self, Backend, PodFolder};
use crate::pods::backend_id;

/// A pod's reader ends after this long without a question, and frees its curves and its connection to the Pod.
const IDLE: Duration = Duration::from_secs(300);
/// A long backlog of scalars is read over several questions.
const READ_TIME: Duration = Duration::from_secs(1);

/// One task for each pod that somebody watches.
#[derive(Default)]
pub(crate) struct Readers(BTreeMap<PodId, (mpsc::Sender<Question>, AbortOnDropHandle<()>)>);

struct Question {
    part: Option<Part>,
    reply: oneshot::Sender<Result<Bytes, Error>>,
}

struct Reader {
    backend: Arc<dyn Backend>,
    pod: backend::PodId,
    slot: String,
    folder: Option<Box<dyn Folder>>,
    curves: LiveCurves,
}

impl Readers {
    pub(crate) fn ask(
        &mut self,
        view: &PodView<'_>,
        part: Option<Part>,
        backend: &Arc<dyn Backend>,
    ) -> impl Future<Output = Result<Bytes, StreamError>> + use<> {
        self.0.retain(|_, (questions, _)| !questions.is_closed());
        let (questions, _) = self.0.entry(view.id).or_insert_with(|| {
            let (sender, questions) = mpsc::channel(1);
            let reader = Reader {
                backend: backend.clone(),
                pod: backend_id(view.attempt.uid, view.id, view.pod.index),
                slot: view.attempt.spec.output_slot(&view.attempt.job.name, view.pod.index, &view.name()),
                folder: None,
                curves: LiveCurves::default(),
            };
            (sender, AbortOnDropHandle::new(tokio::spawn(reader.run(questions))))
        });
        let questions = questions.clone();
        async move {
            let (reply, answer) = oneshot::channel();
            questions.send(Question { part, reply }).await.map_err(|_| Readers::not_running())?;
            answer.await.map_err(|_| Readers::not_running())?.map_err(|failed| match failed {
                Error::Unavailable(message) => error(StreamErrorCode::Internal, message),
                other => error(StreamErrorCode::BadRequest, other.to_string()),
            })
        }
    }

    pub(crate) fn forget(&mut self, pod: PodId) {
        self.0.remove(&pod);
    }

    pub(crate) fn not_running() -> StreamError {
        error(StreamErrorCode::NotFound, "the pod has no outputs, or has ended and stores them".to_owned())
    }
}

impl Reader {
    async fn run(mut self, mut questions: mpsc::Receiver<Question>) {
        while let Ok(Some(Question { part, reply })) = tokio::time::timeout(IDLE, questions.recv()).await {
            let _nobody_waits = reply.send(self.answer(part).await);
        }
    }

    /// After an error, the next question opens the folder again.
    async fn answer(&mut self, part: Option<Part>) -> Result<Bytes, Error> {
        let folder = match self.folder.take() {
            Some(folder) => folder,
            None => {
                let opened = self.backend.open_folder(self.pod.clone(), PodFolder::Outputs).await;
                opened.map_err(|error| Error::Unavailable(error.to_string()))?
            }
        };
        let answer = match part {
            Some(Part::File(file)) => folder.read(file.name.into(), file.offset).await?,
            Some(Part::Curves(wanted)) => {
                let selection =
                    self.curves.select(&*folder, &wanted.tags, Instant::now() + READ_TIME).await?;
                to_json(&selection).to_string().into()
            }
            None => {
                let files = folder.list().await?.entries.iter().filter_map(live_file).collect();
                to_json(&LiveOutputs { slot: self.slot.clone(), files }).to_string().into()
            }
        };
        self.folder = Some(folder);
        Ok(answer)
    }
}

fn live_file(listed: &Listed) -> Option<LiveFile> {
    let Content::File { bytes } = listed.entry.content else { return None };
    Some(LiveFile {
        name: listed.entry.name.to_str()?.to_owned(),
        bytes,
        version: format!("{:x}", listed.version?),
    })
}
