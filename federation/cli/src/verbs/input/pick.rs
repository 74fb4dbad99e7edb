//! Parses object arguments: `KIND NAME...` or `KIND/NAME...`.

use std::fmt;
use std::io::IsTerminal;

use muster_api::jobs::JobQuery;
use muster_api::url::escape;

use crate::exit::Failure;
use crate::verbs::requests::kinds::{Kinds, ServedKind};

/// A kind, and perhaps one object of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pick {
    pub kind: ServedKind,
    /// The object; `None` for all.
    pub name: Option<String>,
}

impl Pick {
    /// Parses arguments into kinds and names.
    pub fn parse(kinds: &Kinds, words: &[String]) -> Result<Vec<Pick>, Failure> {
        if words.iter().any(|word| word.contains('/')) {
            return words.iter().map(|word| pair(kinds, word)).collect();
        }
        let Some((kind_words, names)) = words.split_first() else {
            return Err(Failure::usage(
                "name the objects: KIND, KIND NAME or KIND/NAME, such as `jobs` or `job/train`",
            ));
        };
        let of_kind = |kind: &ServedKind| -> Vec<Pick> {
            let named = names.iter().map(|name| Pick { kind: kind.clone(), name: Some(name.clone()) });
            let all = names.is_empty().then(|| Pick { kind: kind.clone(), name: None });
            named.chain(all).collect()
        };
        Ok(kinds.all_named(kind_words)?.into_iter().flat_map(of_kind).collect())
    }
}

/// A kind whose objects the hub places as jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkKind {
    /// Value of `kind` in documents.
    pub kind: &'static str,
    /// API path prefix, up to the namespace.
    pub api: &'static str,
    /// Resource name in API paths.
    pub plural: &'static str,
    /// Pod label that holds the job's name.
    pub pods_label: &'static str,
    words: [&'static str; 4],
}

/// All work kinds, with Job first.
pub const WORK: [WorkKind; 6] = [
    WorkKind {
        kind: "Job",
        api: "/apis/batch/v1",
        plural: "jobs",
        pods_label: "job-name",
        words: ["job", "jobs", "job.batch", "jobs.batch"],
    },
    WorkKind {
        kind: "JobSet",
        api: "/apis/jobset.x-k8s.io/v1alpha2",
        plural: "jobsets",
        pods_label: "jobset.sigs.k8s.io/jobset-name",
        words: ["jobset", "jobsets", "jobset.jobset.x-k8s.io", "jobsets.jobset.x-k8s.io"],
    },
    WorkKind {
        kind: "PyTorchJob",
        api: "/apis/kubeflow.org/v1",
        plural: "pytorchjobs",
        pods_label: "training.kubeflow.org/job-name",
        words: ["pytorchjob", "pytorchjobs", "pytorchjob.kubeflow.org", "pytorchjobs.kubeflow.org"],
    },
    WorkKind {
        kind: "RayJob",
        api: "/apis/ray.io/v1",
        plural: "rayjobs",
        pods_label: "ray.io/originated-from-cr-name",
        words: ["rayjob", "rayjobs", "rayjob.ray.io", "rayjobs.ray.io"],
    },
    WorkKind {
        kind: "TrainJob",
        api: "/apis/trainer.kubeflow.org/v1alpha1",
        plural: "trainjobs",
        pods_label: "jobset.sigs.k8s.io/jobset-name",
        words: ["trainjob", "trainjobs", "trainjob.trainer.kubeflow.org", "trainjobs.trainer.kubeflow.org"],
    },
    WorkKind {
        kind: "Pod",
        api: "/api/v1",
        plural: "pods",
        pods_label: "",
        words: ["pod", "po", "pod", "pods"],
    },
];

impl WorkKind {
    /// Looks up a work kind by a name such as `job`.
    pub fn named(word: &str) -> Option<WorkKind> {
        WORK.into_iter().find(|kind| kind.words.contains(&word))
    }

    /// Returns the kind in a job reference such as `pod/train`, if it names one.
    pub fn given_in(reference: &str) -> Option<WorkKind> {
        WorkKind::named(reference.split_once('/')?.0)
    }

    /// Returns the query that selects this kind among the jobs of one name.
    pub fn query(self) -> JobQuery {
        JobQuery { kind: Some(self.kind.to_owned()) }
    }

    /// Returns `KIND/NAME`, for a command that a message suggests.
    pub fn reference(self, name: &str) -> String {
        format!("{}/{name}", self.words[0])
    }

    /// Returns the group-qualified plural, for lookup in `Kinds`.
    pub fn qualified(self) -> &'static str {
        self.words[3]
    }
}

/// A job reference: `JOB`, `job/JOB`, `jobset/JOB`, or `NAMESPACE/JOB` as the hub prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobName {
    /// The kind; Job by default.
    pub kind: WorkKind,
    pub namespace: String,
    pub name: String,
}

impl JobName {
    /// Parses a job reference, using `default_namespace` if it names none.
    pub fn parse(word: &str, default_namespace: &str) -> JobName {
        let (first, name) = word.split_once('/').unwrap_or((default_namespace, word));
        let kind = WorkKind::given_in(word);
        let namespace = if kind.is_some() { default_namespace } else { first };
        JobName { kind: kind.unwrap_or(WORK[0]), namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// Reads the `NAMESPACE/NAME` and the kind of a job in an answer. An older hub may name no kind.
    pub fn answered(job: &str, kind: &str) -> JobName {
        let (namespace, name) = job.split_once('/').unwrap_or(("", job));
        let kind = WorkKind::named(&kind.to_lowercase()).unwrap_or(WORK[0]);
        JobName { kind, namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// Returns the arguments that name this job in any context.
    pub fn arguments(&self) -> String {
        format!("{self} -n {}", self.namespace)
    }

    /// The path of the job's kind in its namespace.
    pub fn collection_path(&self) -> String {
        format!("{}/namespaces/{}/{}", self.kind.api, escape(&self.namespace), self.kind.plural)
    }

    pub fn object_path(&self) -> String {
        format!("{}/{}", self.collection_path(), escape(&self.name))
    }
}

/// The job's name in sentences, such as `job/train`.
impl fmt::Display for JobName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind.reference(&self.name))
    }
}

/// Shortens kubectl's name of a job, such as `job.batch/train`, at a terminal. Programs get it unchanged.
pub fn for_reader(qualified: &str) -> String {
    if std::io::stdout().is_terminal() && WorkKind::given_in(qualified).is_some() {
        return JobName::parse(qualified, "").to_string();
    }
    qualified.to_owned()
}

fn pair(kinds: &Kinds, word: &str) -> Result<Pick, Failure> {
    match word.split_once('/') {
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => {
            Ok(Pick { kind: kinds.named(kind)?.clone(), name: Some(name.to_owned()) })
        }
        _ => Err(Failure::usage(format!("{word:?}: if one argument is KIND/NAME, all must be"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(words: &[&str], want: &[(&str, Option<&str>)]) {
        let kinds = crate::verbs::requests::kinds::tests::sample();
        let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
        let picks = Pick::parse(&kinds, &words).unwrap();
        let got: Vec<_> =
            picks.iter().map(|pick| (pick.kind.plural.as_str(), pick.name.as_deref())).collect();
        assert_eq!(got, want);
    }

    #[test]
    fn ways_to_name_a_job() {
        for (word, want) in [
            ("train", ("ns", "train")),
            ("job/train", ("ns", "train")),
            ("jobs.batch/a", ("ns", "a")),
            ("team/train", ("team", "train")),
            ("jobset/train", ("ns", "train")),
        ] {
            let job = JobName::parse(word, "ns");
            assert_eq!((job.namespace.as_str(), job.name.as_str()), want);
            assert_eq!(job.kind.kind == "JobSet", word.starts_with("jobset/"));
        }
    }

    #[test]
    fn a_suggested_command_names_the_same_kind() {
        for (word, is_given, want) in [
            ("pod", false, "job/pod -n ns"),
            ("job/a", true, "job/a -n ns"),
            ("team/a", false, "job/a -n team"),
            ("po/a", true, "pod/a -n ns"),
        ] {
            assert_eq!(WorkKind::given_in(word).is_some(), is_given, "{word}");
            assert_eq!(JobName::parse(word, "ns").arguments(), want);
        }
    }

    #[test]
    fn ways_to_say_it() {
        check(&["jobs"], &[("jobs", None)]);
        check(&["job", "a", "b"], &[("jobs", Some("a")), ("jobs", Some("b"))]);
        check(&["job/a", "po/b"], &[("jobs", Some("a")), ("pods", Some("b"))]);
        check(&["jobs,po"], &[("jobs", None), ("pods", None)]);
        let kinds = crate::verbs::requests::kinds::tests::sample();
        let mixed = Pick::parse(&kinds, &["job/a".to_owned(), "b".to_owned()]).unwrap_err();
        assert_eq!(mixed.to_string(), "\"b\": if one argument is KIND/NAME, all must be");
        assert!(Pick::parse(&kinds, &[]).is_err());
    }
}
