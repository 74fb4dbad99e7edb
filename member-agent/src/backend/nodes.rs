//! Node listings that users request through the hub.

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeQuery {
    /// Restricts the list to the Node of this name.
    pub name: Option<String>,
    /// The continue token of the previous page.
    pub after: Option<String>,
}

/// One page of a cluster's Nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeList {
    /// Each a `v1 Node` as JSON.
    pub nodes: Vec<String>,
    /// The continue token, or `None` on the last page.
    pub next: Option<String>,
}
