//! Reasons that come from named volumes.

use std::fmt;
use std::sync::Arc;

use muster_model::MemberName;

/// The reason why a job cannot have a named volume. Each variant begins with the volume's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeProblem {
    /// No member offers it to this namespace.
    Unknown(Arc<str>, Arc<str>),
    /// These members offer it as writable, and the first does not say that the storage is the same.
    TwoStorages(Arc<str>, [MemberName; 2]),
    /// It is read-only everywhere, and the job's checkpoint folder lies on it.
    ReadOnlyCheckpoints(Arc<str>),
    /// It is a claim that each cluster may have for itself, and the job's checkpoint folder lies on it.
    LooseCheckpoints(Arc<str>),
    /// This member does not offer it to the job's namespace.
    Lacking(Arc<str>),
    /// This member has it read-only, while another has it writable.
    OnlyCopy(Arc<str>),
    /// This member can show it only at its own path, which follows.
    CannotMove(Arc<str>, Arc<str>),
}

impl VolumeProblem {
    /// Returns the smallest change that removes the problem.
    pub fn fix(&self) -> String {
        match self {
            VolumeProblem::Unknown(..) => {
                "choose one from `muster volume list`, or add it to a member's entry".to_owned()
            }
            VolumeProblem::TwoStorages(..) => {
                "set shared: true in both entries if it is one storage, and otherwise rename one".to_owned()
            }
            VolumeProblem::ReadOnlyCheckpoints(_) => "move the checkpoint folder off that volume".to_owned(),
            VolumeProblem::LooseCheckpoints(_) => {
                "offer the claim in the volumes of its member's entry, or create it in the hub".to_owned()
            }
            VolumeProblem::Lacking(name) => {
                format!("add {name} to the volumes of its entry, if it has that storage")
            }
            VolumeProblem::OnlyCopy(_) => "give the read-only copies a name of their own".to_owned(),
            VolumeProblem::CannotMove(name, path) => {
                format!("use --volume {name}, or --volume {name}:{path}")
            }
        }
    }
}

impl fmt::Display for VolumeProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            VolumeProblem::Unknown(name, namespace) => {
                write!(f, "no member offers the volume {name} to the namespace {namespace}")
            }
            VolumeProblem::TwoStorages(name, [one, other]) => {
                write!(
                    f,
                    "{one} and {other} both offer a writable volume {name}, so a retry might not find its files"
                )
            }
            VolumeProblem::ReadOnlyCheckpoints(name) => {
                write!(f, "the checkpoint folder lies on the volume {name}, which is read-only")
            }
            VolumeProblem::LooseCheckpoints(name) => write!(
                f,
                "the checkpoint folder lies on the unknown claim {name}, so a retry on another cluster would not find it"
            ),
            VolumeProblem::Lacking(name) => write!(f, "lacks the volume {name}"),
            VolumeProblem::OnlyCopy(name) => {
                write!(f, "has only a read-only copy of the writable volume {name}")
            }
            VolumeProblem::CannotMove(name, _) => {
                write!(f, "permits no mount namespaces, which another path for the volume {name} needs")
            }
        }
    }
}
