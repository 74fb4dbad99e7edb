//! A running history: its current stage and its variables.

use muster_member_machine::{PodId, PodStart};
use muster_model::{Epoch, Key};

use super::World;
use super::restore::Backup;
use super::sign::Sign;
use crate::base::{MEMBERS, Random};
use crate::invariants::NoticedJob;
use crate::members::Behaviour;
use crate::plan::Story;

/// One stage of a history: a condition with a time limit.
pub struct Stage {
    /// Printed when the stage passes or times out.
    pub(crate) name: &'static str,
    /// Time limit, counted from the end of the previous stage.
    pub(crate) within_ms: u64,
    /// Called for each sign; acts and returns true when the stage is passed.
    pub(crate) step: fn(&mut World, &mut Memory, &Sign) -> bool,
}

/// Variables that the stages share.
pub struct Memory {
    pub(crate) random: Random,
    pub(crate) job: Key,
    pub(crate) other: Key,
    pub(crate) member: usize,
    pub(crate) replica: usize,
    pub(crate) pod: Option<PodId>,
    pub(crate) epoch: Epoch,
    /// A story-specific time, in true milliseconds.
    pub(crate) at: u64,
    /// A second story-specific time.
    pub(crate) until: u64,
    /// Story-specific times, one per member.
    pub(crate) marks: [u64; MEMBERS],
    /// The pods that the story tracks.
    pub(crate) pods: Vec<(usize, PodId)>,
    /// A backup of the hub taken by the story.
    pub(crate) backup: Option<Backup>,
    /// The steps of a move after a spot notice.
    pub(crate) noticed: NoticedJob,
    /// Which of the story's variants the seed chose.
    pub(crate) variant: u64,
}

/// The script of one run.
pub struct Script {
    story: Story,
    stages: &'static [Stage],
    stage: usize,
    since: u64,
    memory: Option<Memory>,
    signs: Vec<Sign>,
    /// Pod behaviours by substring of the job name; the first match applies.
    behaviours: Vec<(&'static str, Behaviour)>,
    /// How much slower than usual agents tick and dial: for long silences.
    pub(crate) pace: u64,
    /// Whether members are clusters, whose pods are observed through an API server.
    pub(crate) on_clusters: bool,
}

impl Script {
    /// The story of this seed.
    pub(crate) fn new(story: Story, stages: &'static [Stage], seed: u64) -> Script {
        let mut random = Random::new(seed, 40);
        let memory = Memory {
            variant: random.below(4),
            random,
            job: Key::job("default", "story"),
            other: Key::job("default", "other"),
            member: 0,
            replica: 0,
            pod: None,
            epoch: Epoch(0),
            at: 0,
            noticed: NoticedJob::default(),
            until: 0,
            marks: [0; MEMBERS],
            pods: Vec::new(),
            backup: None,
        };
        Script {
            story,
            stages,
            stage: 0,
            since: 0,
            memory: Some(memory),
            signs: Vec::new(),
            behaviours: Vec::new(),
            pace: 1,
            on_clusters: false,
        }
    }

    /// Whether all stages were passed.
    pub(crate) fn is_over(&self) -> bool {
        self.stage >= self.stages.len()
    }

    /// Returns the scripted behaviour for the pod's job name; `None` leaves it random.
    pub(crate) fn behaviour(&self, start: &PodStart) -> Option<Behaviour> {
        let fits = |(part, _): &&(&str, Behaviour)| start.attempt.job.name.contains(part);
        self.behaviours.iter().find(fits).map(|(_, behaviour)| *behaviour)
    }
}

impl World {
    /// Records a sign for the story, if one is running.
    pub(crate) fn sign(&mut self, sign: impl FnOnce() -> Sign) {
        if let Some(script) = &mut self.script {
            script.signs.push(sign());
        }
    }

    /// Sets the behaviour of future pods whose job name contains `part`.
    pub(crate) fn pods_behave(&mut self, part: &'static str, behaviour: Behaviour) {
        if let Some(script) = &mut self.script {
            script.behaviours.retain(|(other, _)| *other != part);
            script.behaviours.push((part, behaviour));
        }
    }

    /// From now on agents see their pods through API servers.
    pub(crate) fn run_on_clusters(&mut self) {
        if let Some(script) = &mut self.script {
            script.on_clusters = true;
        }
    }

    /// How many times slower agents tick and dial now.
    pub(crate) fn pace(&self) -> u64 {
        self.script.as_ref().map_or(1, |script| script.pace)
    }

    /// Sets the slowdown factor for agent ticks and dials.
    pub(crate) fn set_pace(&mut self, pace: u64) {
        if let Some(script) = &mut self.script {
            script.pace = pace;
        }
    }

    /// Advances the story, if one is running.
    pub(crate) fn play_on(&mut self) {
        let Some(script) = &mut self.script else { return };
        let mut signs = std::mem::take(&mut script.signs);
        signs.push(Sign::Step);
        for sign in signs {
            self.take_sign(&sign);
        }
    }

    fn take_sign(&mut self, sign: &Sign) {
        let Some(script) = &mut self.script else { return };
        let Some(stage) = script.stages.get(script.stage) else { return };
        let (story, number, since) = (script.story, script.stage, script.since);
        // Stages may record signs and set pod behaviour, so only the memory is taken out of the script.
        let Some(mut memory) = script.memory.take() else { return };
        let is_passed = (stage.step)(self, &mut memory, sign);
        let now = self.now;
        let Some(script) = &mut self.script else { return };
        script.memory = Some(memory);
        if is_passed {
            script.stage = number + 1;
            script.since = now;
            let text = format_args!("{} stage {}: {}", story.name(), number + 1, stage.name);
            self.trace.line(now, "story", "reaches", text);
            if script.is_over() {
                *self.counts.stories.entry(story.name()).or_default() += 1;
            }
        } else if now > since + stage.within_ms {
            let seen = format!(
                "{} did not reach the stage `{}` within {} ms",
                story.name(),
                stage.name,
                stage.within_ms
            );
            self.checks.fail("scenario", seen);
        }
    }
}
