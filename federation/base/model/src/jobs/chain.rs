//! The jobs that a job waits for, the files that it reads, and the jobs that will read its outputs (decision 0132).
//!
//! ```text
//!  Dependency --the job ends--> Gathering --one tree--> Met --> JobInput --names--> a Dataset that apply makes
//! ```

use std::fmt;
use std::sync::Arc;

use crate::{Added, ContentDigest, DataUse, JobSpec, Key, Uid, annotation, mutant, variable};

/// A job's links to other jobs. They are fixed at its creation, and only apply changes them afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Chain {
    /// The jobs that must end first.
    pub after: Vec<Dependency>,
    /// The files that its pods read. A dependency adds its own when it is met.
    pub inputs: Vec<JobInput>,
    /// The expected size of its outputs; 0 if it is unknown.
    pub output_bytes: u64,
    /// The requests of some jobs that will read its outputs.
    pub readers: Vec<Arc<JobSpec>>,
    /// In a retry: the Jobs that it follows, and then itself.
    pub series: Added<Vec<SeriesJob>>,
    /// In a failed Job: the name of its newest retry.
    pub last_retry: Added<Arc<str>>,
}

/// The wait for one job of the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Dependency {
    /// The awaited job.
    pub job: Key,
    /// Its uid, which apply sets. A later job of the same name does not count.
    pub uid: Uid,
    /// The end that is awaited.
    pub until: Until,
    /// The name under which the pods get that job's outputs.
    pub input: Option<Arc<str>>,
    /// The progress of the wait.
    pub stage: DependencyStage,
    /// The part of that job's working folder that is read instead of its outputs; `.` for all of it.
    pub path: Added<Arc<str>>,
    /// The series of that job, if its files are read and it retries indexes. The copy outlasts that job.
    pub series: Added<Vec<SeriesJob>>,
}

/// One Job of a series. A series starts with the first Job, and ends with a retry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SeriesJob {
    /// The Job, which may be deleted by now.
    pub job: Key,
    /// Its uid. Apply sets that of the new retry.
    pub uid: Uid,
    /// The indexes of the first Job that it runs; empty if it runs as a whole.
    pub indexes: Arc<str>,
}

/// The end of a job that another one waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Until {
    /// The job completes.
    Success,
    /// The job completes, fails or is deleted.
    End,
    /// The job fails.
    Failure,
}

/// The progress of a dependency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DependencyStage {
    /// The job has not ended, or a member still has its outputs.
    Open,
    /// The leader joins the outputs of the job's pods into one tree.
    Gathering,
    /// The condition holds for good.
    Met,
}

/// Files that a job's pods read under a name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JobInput {
    /// The end of the variable's name.
    pub name: Arc<str>,
    /// The dataset that carries the files.
    pub data: DataUse,
    /// The tree from which apply makes that dataset; `None` for a dataset that exists.
    pub files: Option<InputFiles>,
}

/// A stored tree that a job reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InputFiles {
    /// The tree's name.
    pub tree: Arc<str>,
    /// The size of the files.
    pub bytes: u64,
}

impl Chain {
    /// The most readers that placement considers.
    pub const READERS_MAX: usize = 4;

    /// Returns the dependencies that are not met.
    pub fn unmet(&self) -> impl Iterator<Item = &Dependency> {
        self.after.iter().filter(|dependency| dependency.stage != DependencyStage::Met)
    }

    /// Whether pods read files under a name, now or after the wait.
    pub fn has_inputs(&self) -> bool {
        !self.inputs.is_empty() || self.after.iter().any(|dependency| dependency.input.is_some())
    }

    /// Whether the job is a retry, has one, or reads one.
    pub fn has_retries(&self) -> bool {
        self.series.is_set() || self.last_retry.is_set() || self.after.iter().any(|it| it.series.is_set())
    }

    /// Notes a job that will read the outputs. Of its own chain, only the inputs matter for its place.
    pub fn add_reader(&mut self, reader: &JobSpec) {
        let mut request = reader.clone();
        let inputs = reader.inputs().to_vec();
        request.rules.chain = Some(Arc::new(Chain { inputs, ..Chain::default() }));
        if self.readers.len() < Chain::READERS_MAX {
            self.readers.push(Arc::new(request));
        }
    }
}

impl Until {
    /// Returns the annotation that lists such dependencies: `[KIND/]NAME`, separated by commas.
    pub const fn annotation(self) -> &'static str {
        match self {
            Until::Success => annotation::AFTER,
            Until::End => annotation::AFTER_ANY,
            Until::Failure => annotation::AFTER_FAILED,
        }
    }
}

impl Dependency {
    /// Creates an open dependency without a uid.
    pub fn new(job: Key, until: Until) -> Dependency {
        let stage = DependencyStage::Open;
        Dependency {
            job,
            uid: Uid::default(),
            until,
            input: None,
            stage,
            path: Added::default(),
            series: Added::default(),
        }
    }

    /// Returns the awaited job as users name it, such as `job/prepare`.
    pub fn job_name(&self) -> String {
        let kind = self.job.work().map_or("job", |(_, kind)| kind);
        format!("{}/{}", kind.to_lowercase(), self.job.name)
    }
}

/// Continues the words "waits for".
impl fmt::Display for Dependency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let job = self.job_name();
        match self.until {
            _ if self.input.is_some() => write!(f, "the outputs of {job}"),
            Until::Success => write!(f, "{job} to complete"),
            Until::End => write!(f, "{job} to end"),
            Until::Failure => write!(f, "{job} to fail"),
        }
    }
}

impl JobInput {
    /// The version of a dataset whose files are not those of one slot among several.
    const WHOLE: &str = "all";
    const NAME_MARK: &str = ".files-";
    const LABEL_BYTES_MAX: usize = 40;

    /// Names the dataset of a tree. A member gives the outputs that it keeps the same name.
    ///
    /// `slot` is set if the tree has the outputs of one pod of a job with several.
    pub fn dataset_of(label: &str, slot: Option<&str>, digest: ContentDigest) -> DataUse {
        let label = label.get(..JobInput::LABEL_BYTES_MAX).unwrap_or(label).trim_end_matches(['-', '.']);
        let hash: String = digest.0[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        let dataset = format!("{label}{}{hash}", JobInput::NAME_MARK).into();
        DataUse { dataset, version: slot.unwrap_or(JobInput::WHOLE).into(), digest }
    }

    /// Whether a dataset has a name from [`JobInput::dataset_of`].
    pub fn is_dataset_name(name: &str) -> bool {
        name.contains(JobInput::NAME_MARK)
    }

    /// Returns the folder in which the files appear to a pod, if it is not the input's own.
    pub fn slot(&self) -> Option<&str> {
        let is_slot = self.files.is_some() && &*self.data.version != JobInput::WHOLE;
        is_slot.then_some(&*self.data.version)
    }

    /// Returns the variable with the path of an input of this name.
    pub fn variable(name: &str) -> String {
        let upper = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
        format!("{}{}", variable::INPUT_PREFIX, String::from_iter(name.chars().map(upper)))
    }
}

impl JobSpec {
    /// Returns the dependencies that hold the job back.
    pub fn unmet_dependencies(&self) -> impl Iterator<Item = &Dependency> {
        self.rules.chain.iter().flat_map(|chain| chain.unmet())
    }

    /// Whether the job waits for other jobs.
    pub fn is_waiting(&self) -> bool {
        self.unmet_dependencies().next().is_some() && !mutant!(dependencies_are_ignored)
    }

    /// Whether the job waits for other jobs, and is not suspended as well.
    pub fn only_waits(&self) -> bool {
        self.is_waiting() && !self.suspend
    }

    /// Says what the job waits for, in a phrase that starts with "waits for". `None` if it waits for no job.
    pub fn wait_phrase(&self) -> Option<String> {
        let mut unmet = self.unmet_dependencies();
        let first = unmet.next()?;
        Some(match unmet.count() {
            0 => format!("waits for {first}"),
            1 => format!("waits for {first}, and for 1 more job"),
            more => format!("waits for {first}, and for {more} more jobs"),
        })
    }

    /// Returns the files that the pods read under a name.
    pub fn inputs(&self) -> &[JobInput] {
        self.rules.chain.as_ref().map_or(&[], |chain| &chain.inputs)
    }

    /// Whether another job is known to need the outputs.
    pub fn has_readers(&self) -> bool {
        self.rules.chain.as_ref().is_some_and(|chain| !chain.readers.is_empty())
    }

    /// Returns the chain for a change, and creates it if necessary.
    pub fn chain_mut(&mut self) -> &mut Chain {
        Arc::make_mut(self.rules.chain.get_or_insert_default())
    }
}
