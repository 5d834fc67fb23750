//! Explores every reachable state of a model of stock transfers between shards, by depth-first search.

use std::collections::BTreeMap;

use super::system_state::{Scenario, SystemState, Transition};

#[derive(Debug, Default)]
pub(crate) struct ExplorationStats {
    pub(crate) state_count: usize,
    /// The largest number of stock transfers between shards in any final state.
    pub(crate) max_transfers: u64,
    /// The largest number of buyers who got their units in any final state.
    pub(crate) max_granted_buyers: usize,
    /// The largest number of refused buyers in any final state.
    pub(crate) max_refused_buyers: usize,
}

impl ExplorationStats {
    fn record(&mut self, state: &SystemState) {
        self.state_count += 1;
        if state.is_final() {
            let (granted, refused) = state.granted_and_refused_counts();
            self.max_transfers = self.max_transfers.max(state.transfer_count());
            self.max_granted_buyers = self.max_granted_buyers.max(granted);
            self.max_refused_buyers = self.max_refused_buyers.max(refused);
        }
    }

    /// Asserts the maximum numbers of granted and refused buyers. Also asserts that the search was not
    /// trivial: it must have seen a stock transfer and more than 100 states.
    #[track_caller]
    pub(crate) fn assert_max_granted_and_refused(&self, max_granted: usize, max_refused: usize) {
        assert_eq!(
            (self.max_granted_buyers, self.max_refused_buyers),
            (max_granted, max_refused),
            "{self:?}"
        );
        assert!(self.max_transfers > 0 && self.state_count > 100, "{self:?}");
    }
}

/// Explores every reachable state of a scenario.
///
/// # Panics
/// Panics if a state violates an invariant or cannot reach a final state. The message lists the transitions
/// that lead to that state.
pub(crate) fn explore(scenario: &Scenario) -> ExplorationStats {
    let mut stats = ExplorationStats::default();
    let mut graph = StateGraph::default();
    let initial = SystemState::new(scenario.clone());
    graph.add(initial.state_key(), None);
    let mut stack = vec![(0, initial)];
    while let Some((index, state)) = stack.pop() {
        stats.record(&state);
        if state.is_final() {
            graph.final_states.push(index);
        }
        for transition in state.enabled_transitions() {
            let mut next_state = state.clone();
            let violation = next_state.apply_transition(transition).err();
            let (next_index, is_new) = graph.add(next_state.state_key(), Some((index, transition)));
            if let Some(violation) = violation {
                panic!("{violation}\nin {scenario:?}\nafter {:?}", graph.path(next_index));
            }
            if is_new {
                stack.push((next_index, next_state));
            }
        }
    }
    if let Some(stuck) = graph.find_stuck_state() {
        panic!("no final state is reachable\nin {scenario:?}\nafter {:?}", graph.path(stuck));
    }
    stats
}

/// The state graph, with states numbered in order of discovery.
#[derive(Default)]
struct StateGraph {
    index_by_state_key: BTreeMap<String, usize>,
    /// For each state, the previous state and the transition by which it was first reached.
    parents: Vec<Option<(usize, Transition)>>,
    predecessors: Vec<Vec<usize>>,
    final_states: Vec<usize>,
}

impl StateGraph {
    /// Records a state and the edge to it. Returns the state's index and whether it is new.
    fn add(&mut self, key: String, from: Option<(usize, Transition)>) -> (usize, bool) {
        let next_index = self.parents.len();
        let index = *self.index_by_state_key.entry(key).or_insert(next_index);
        if index == next_index {
            self.parents.push(from);
            self.predecessors.push(Vec::new());
        }
        self.predecessors[index].extend(from.map(|(previous, _)| previous));
        (index, index == next_index)
    }

    /// Returns the transitions that lead from the initial state to the state `index`.
    fn path(&self, mut index: usize) -> Vec<Transition> {
        let mut path = Vec::new();
        while let Some((previous, transition)) = self.parents[index] {
            path.push(transition);
            index = previous;
        }
        path.reverse();
        path
    }

    /// Returns a state that cannot reach a final state, if there is one.
    fn find_stuck_state(&self) -> Option<usize> {
        let mut reaches_final = vec![false; self.parents.len()];
        let mut stack = self.final_states.clone();
        while let Some(index) = stack.pop() {
            if !std::mem::replace(&mut reaches_final[index], true) {
                stack.extend(&self.predecessors[index]);
            }
        }
        reaches_final.iter().position(|reaches_final| !reaches_final)
    }
}
