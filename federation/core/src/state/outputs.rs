//! Finds stored outputs by their tree and by their slot.

use muster_model::{Key, Object, Output, TreePurpose, kinds};

use super::State;

impl State {
    /// Returns the origin of the outputs in a tree.
    pub fn output(&self, tree: &Key) -> Option<&Output> {
        output_in(self.get(tree)?)
    }

    /// Returns the stored outputs of all pods in the slot of `like`, without a look at the job's other slots.
    pub fn outputs_in_slot<'a>(&'a self, like: &'a Output) -> impl Iterator<Item = (&'a Object, &'a Output)> {
        let namespace = &like.job.namespace;
        let name = format!("{}{}", Output::name_prefix(&like.job), like.slot_name());
        // Outputs from below `level::KEPT_OUTPUTS` have the slot's own name.
        let of_slot = self.get(&Key::new(kinds::TREE, namespace, &name));
        let start = Key::new(kinds::TREE, namespace, &format!("{name}:"));
        let later = self.list(&start.kind, Some(namespace), Some(&start));
        let of_pods = later.take_while(move |object| object.key.name.starts_with(&*start.name));
        of_slot.into_iter().chain(of_pods).filter_map(|object| Some((&**object, output_in(object)?)))
    }
}

fn output_in(object: &Object) -> Option<&Output> {
    match &object.tree()?.purpose {
        TreePurpose::Output(output) => Some(output),
        _ => None,
    }
}
