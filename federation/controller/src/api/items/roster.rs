//! A compact list of the jobs in memory, which all viewers share for a moment (decision 0105).
//!
//! A walk over the jobs themselves mostly waits for memory. It is therefore made once, and each query reads this list.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use muster_api::overview::Overview;
use muster_core::{GpuStates, State};
use muster_kubeapi::access::Visibility;
use muster_model::{Key, Kind, Object, TimeMs, kinds};

use super::shared::{LIFETIME, Shared};

/// How long each job makes a roster last. A walk thus takes a small part of the time, and a small hub is always current.
const LIFETIME_PER_JOB: Duration = Duration::from_micros(100);

/// The jobs of one state, and the results that were made from them.
pub struct Roster {
    pub state: State,
    pub pages: Shared<Arc<JobPage>>,
    pub overviews: Shared<Arc<Overview>>,
    /// The sums that all viewers of the whole fleet share.
    pub all_members: OnceLock<MemberSums>,
    groups: Vec<Group>,
}

/// The sums over some members.
#[derive(Clone, Copy, Default)]
pub struct MemberSums {
    pub count: u64,
    pub gpus: GpuStates,
    pub is_simulated: bool,
}

/// A job with the values that most queries need.
pub struct Brief {
    pub object: Arc<Object>,
    pub created: TimeMs,
    pub queued_at: TimeMs,
    pub gpu_milli: u64,
    /// The position of its state among all states.
    pub rank: usize,
    pub is_live: bool,
    /// Whether it may have cost anything.
    pub has_run: bool,
    /// Whether it may need a person.
    pub has_trouble: bool,
}

/// The order and the counts of one page of jobs. Its rows are read for each request.
pub struct JobPage {
    pub keys: Vec<Key>,
    pub total: u64,
    pub states: BTreeMap<String, u64>,
}

/// The jobs of one kind in one namespace.
struct Group {
    /// The kind and the namespace, without a name.
    key: Key,
    jobs: Vec<Brief>,
}

impl Roster {
    /// Walks all jobs in memory.
    pub fn new(state: State, brief: impl Fn(&Arc<Object>) -> Option<Brief>) -> Roster {
        let mut groups: Vec<Group> = Vec::new();
        for (kind, ..) in kinds::WORK {
            let first = groups.len();
            for job in state.list(&Kind::new(kind), None, None).filter_map(&brief) {
                let namespace = &job.object.key.namespace;
                match groups[first..].last_mut() {
                    Some(group) if group.key.namespace == *namespace => group.jobs.push(job),
                    _ => groups.push(Group { key: Key::new(kind, namespace, ""), jobs: vec![job] }),
                }
            }
        }
        // The results end with the roster, so that their ages do not add up.
        Roster {
            state,
            pages: Shared::new(Duration::MAX),
            overviews: Shared::new(Duration::MAX),
            all_members: OnceLock::new(),
            groups,
        }
    }

    /// Returns how long the roster may be shared.
    pub fn lifetime(&self) -> Duration {
        let jobs: usize = self.groups.iter().map(|group| group.jobs.len()).sum();
        LIFETIME_PER_JOB.saturating_mul(u32::try_from(jobs).unwrap_or(u32::MAX)).min(LIFETIME)
    }

    /// Returns the visible jobs by kind, namespace and name.
    pub fn jobs<'a>(&'a self, visible: &'a Visibility) -> impl Iterator<Item = &'a Brief> {
        let may_show = move |group: &&Group| {
            let namespaces = visible.namespaces(group.key.kind.as_str());
            namespaces.into_iter().any(|namespace| namespace.is_empty() || *namespace == *group.key.namespace)
        };
        self.groups.iter().filter(may_show).flat_map(move |group| {
            // A role can also name single jobs.
            let shows_all = visible.shows(&group.key);
            group.jobs.iter().filter(move |job| shows_all || visible.shows(&job.object.key))
        })
    }
}
