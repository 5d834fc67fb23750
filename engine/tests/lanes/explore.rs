//! Depth-first search over all reachable states of a [`World`].

use std::collections::BTreeMap;

use super::world::{Move, Scenario, World};

#[derive(Debug, Default)]
pub(crate) struct Stats {
    pub(crate) states: usize,
    /// The largest number of stock transfers between shards in any final state.
    pub(crate) max_transfers: u64,
    /// The largest number of buyers who got their units in any final state.
    pub(crate) max_granted: usize,
    /// The largest number of refused buyers in any final state.
    pub(crate) max_refused: usize,
}

impl Stats {
    fn record(&mut self, world: &World) {
        self.states += 1;
        if world.is_final() {
            let (granted, refused) = world.granted_and_refused();
            self.max_transfers = self.max_transfers.max(world.transfers());
            self.max_granted = self.max_granted.max(granted);
            self.max_refused = self.max_refused.max(refused);
        }
    }

    /// Asserts the maximum granted and refused counts, and that the search covered transfers and over 100
    /// states.
    #[track_caller]
    pub(crate) fn assert_outcomes(&self, max_granted: usize, max_refused: usize) {
        assert_eq!((self.max_granted, self.max_refused), (max_granted, max_refused), "{self:?}");
        assert!(self.max_transfers > 0 && self.states > 100, "{self:?}");
    }
}

/// Explores every reachable state of a scenario.
///
/// # Panics
/// Panics if an invariant is violated or a state cannot reach a final state. The message lists the moves that
/// lead there.
pub(crate) fn explore(scenario: &Scenario) -> Stats {
    let mut stats = Stats::default();
    let mut graph = Graph::default();
    let initial = World::new(scenario.clone());
    graph.add(initial.key(), None);
    let mut stack = vec![(0, initial)];
    while let Some((index, world)) = stack.pop() {
        stats.record(&world);
        if world.is_final() {
            graph.final_states.push(index);
        }
        for step in world.moves() {
            let mut next = world.clone();
            let violation = next.apply_move(step).err();
            let (to, is_new) = graph.add(next.key(), Some((index, step)));
            if let Some(violation) = violation {
                panic!("{violation}\nin {scenario:?}\nafter {:?}", graph.path(to));
            }
            if is_new {
                stack.push((to, next));
            }
        }
    }
    if let Some(stuck) = graph.find_stuck() {
        panic!("no final state is reachable\nin {scenario:?}\nafter {:?}", graph.path(stuck));
    }
    stats
}

/// The state graph, with states numbered in order of discovery.
#[derive(Default)]
struct Graph {
    indexes: BTreeMap<String, usize>,
    /// The state and move from which each state was first reached.
    parents: Vec<Option<(usize, Move)>>,
    predecessors: Vec<Vec<usize>>,
    final_states: Vec<usize>,
}

impl Graph {
    /// Records a state and the edge to it. Returns the state's index and whether it is new.
    fn add(&mut self, key: String, from: Option<(usize, Move)>) -> (usize, bool) {
        let next = self.parents.len();
        let index = *self.indexes.entry(key).or_insert(next);
        if index == next {
            self.parents.push(from);
            self.predecessors.push(Vec::new());
        }
        self.predecessors[index].extend(from.map(|(previous, _)| previous));
        (index, index == next)
    }

    /// Returns the moves that lead to a state.
    fn path(&self, mut index: usize) -> Vec<Move> {
        let mut path = Vec::new();
        while let Some((previous, step)) = self.parents[index] {
            path.push(step);
            index = previous;
        }
        path.reverse();
        path
    }

    /// Returns a state that cannot reach a final state, if there is one.
    fn find_stuck(&self) -> Option<usize> {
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
