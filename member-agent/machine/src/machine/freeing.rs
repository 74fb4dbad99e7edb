//! Lets pods that have succeeded give up their GPUs while their files are stored (decision 0168).
//!
//! Such a pod stays live, so its attempt cannot end without its files. But the attempt's next pod may take its place at once.
//! When no next pod is needed, the hub is told, and gives the GPUs to another job. From then on the attempt must start nothing,
//! even if a restarted agent finds the pod lost. That promise is therefore in the journal before it is reported.

use muster_model::{Epoch, mutant};

use super::Machine;
use crate::action::Out;
use crate::attempt::Attempt;
use crate::pod::Pod;
use crate::record::Record;

impl Machine {
    /// Frees the GPUs of an active attempt's pods that only store files, and then those of the attempt.
    pub(crate) fn free_gpus_of(&mut self, epoch: Epoch, out: &mut Out) {
        while let Some(serial) = self.next_to_free(epoch) {
            let pod = self.attempts.get_mut(&epoch).and_then(|attempt| attempt.pods.get_mut(&serial));
            pod.expect("the pod was just found").is_freed = true;
        }
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        if attempt.freed_at.is_some() || attempt.working_pods().next().is_some() {
            return;
        }
        let Some(at) = attempt.live_pods().filter_map(|pod| pod.succeeded_at).max() else { return };
        if attempt.wanted_pods() == 0 || mutant!(unfinished_attempts_free_their_gpus) {
            attempt.freed_at = Some(at);
            out.persist(Record::Freed { epoch, at });
        }
    }

    fn next_to_free(&self, epoch: Epoch) -> Option<u32> {
        let is_storing =
            |pod: &&Pod| pod.succeeded_at.is_some() && pod.stop.is_none() && !pod.gpus.is_empty();
        let mut storing = self.attempts.get(&epoch)?.working_pods().filter(is_storing);
        storing.find(|pod| !self.has_upload_behind(pod)).map(|pod| pod.serial)
    }

    /// Whether an earlier pod of the same GPUs is still storing its files. The later one then keeps the GPUs until that is
    /// done. Otherwise jobs that write faster than the store takes their files would fill the member's disk.
    fn has_upload_behind(&self, pod: &Pod) -> bool {
        let open = self.open.iter().filter_map(|epoch| self.attempts.get(epoch));
        let mut freed = open.flat_map(Attempt::live_pods).filter(|other| other.is_freed);
        let shares_a_gpu =
            |other: &Pod| other.node == pod.node && other.gpus.iter().any(|gpu| pod.gpus.contains(gpu));
        freed.any(shares_a_gpu) && !mutant!(uploads_pile_up)
    }
}

impl Attempt {
    /// Returns the live pods that hold a place.
    pub(crate) fn working_pods(&self) -> impl Iterator<Item = &Pod> {
        self.live_pods().filter(|pod| !pod.is_freed)
    }
}
