//! Chooses the replica for a request. It is pure: the same calls give the same choices.

use std::collections::BTreeMap;

/// A replica that can take a request now.
pub struct Candidate<'a> {
    pub deployment: &'a str,
    pub in_flight: u32,
}

/// The memory of one Service's earlier choices.
#[derive(Default)]
pub struct Balancer {
    /// The traffic that each weighted Deployment is owed.
    credits: BTreeMap<String, i64>,
    turn: u64,
}

impl Balancer {
    /// Returns the position of the least loaded candidate of the Deployment whose turn it is. O(candidates × weights)
    pub fn choose(&mut self, candidates: &[Candidate<'_>], weights: &BTreeMap<String, u32>) -> Option<usize> {
        let deployment = self.next_deployment(candidates, weights);
        let mut positions: Vec<usize> = (0..candidates.len()).collect();
        positions.retain(|at| deployment.is_none_or(|name| name == candidates[*at].deployment));
        let least = positions.iter().map(|at| candidates[*at].in_flight).min()?;
        positions.retain(|at| candidates[*at].in_flight == least);
        // Steps of the golden ratio spread ties evenly. A plain counter could fall into step with the weights.
        self.turn = self.turn.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let tie = ((self.turn >> 32) * positions.len() as u64) >> 32;
        Some(positions[tie as usize])
    }

    /// Applies smooth weighted round robin. Returns `None` if no candidate has a weight, so that all are equal.
    fn next_deployment<'a>(
        &mut self,
        candidates: &[Candidate<'_>],
        weights: &'a BTreeMap<String, u32>,
    ) -> Option<&'a str> {
        let mut total = 0;
        let mut most_owed = None;
        for (name, weight) in weights {
            if *weight == 0 || candidates.iter().all(|candidate| candidate.deployment != name) {
                continue;
            }
            let credit = self.credits.entry(name.clone()).or_default();
            *credit += i64::from(*weight);
            total += i64::from(*weight);
            most_owed = most_owed.max(Some((*credit, name.as_str())));
        }
        let (_, name) = most_owed?;
        *self.credits.get_mut(name)? -= total;
        Some(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of 100 requests each replica gets.
    fn shares(replicas: &[(&str, u32)], weights: &[(&str, u32)]) -> Vec<u32> {
        let candidates: Vec<_> =
            replicas.iter().map(|&(deployment, in_flight)| Candidate { deployment, in_flight }).collect();
        let weights = weights.iter().map(|(name, weight)| ((*name).to_owned(), *weight)).collect();
        let mut balancer = Balancer::default();
        let mut shares = vec![0; replicas.len()];
        for _ in 0..100 {
            shares[balancer.choose(&candidates, &weights).unwrap()] += 1;
        }
        shares
    }

    #[test]
    fn the_least_loaded_replicas_share_the_requests() {
        assert_eq!(shares(&[("a", 1), ("a", 2), ("b", 1)], &[]), [50, 0, 50]);
        assert_eq!(Balancer::default().choose(&[], &BTreeMap::new()), None);
    }

    #[test]
    fn weights_split_the_requests_among_the_ready_deployments() {
        assert_eq!(shares(&[("a", 9), ("b", 0), ("c", 0)], &[("a", 90), ("b", 10)]), [90, 10, 0]);
        assert_eq!(shares(&[("b", 0), ("c", 0)], &[("a", 96), ("b", 3), ("c", 1)]), [75, 25]);
        assert_eq!(shares(&[("b", 0)], &[("a", 100), ("b", 0)]), [100]);
        let even = shares(&[("a", 0), ("a", 0), ("b", 0), ("b", 0)], &[("a", 1), ("b", 1)]);
        assert!(even.iter().all(|share| (23..=27).contains(share)), "{even:?}");
    }
}
