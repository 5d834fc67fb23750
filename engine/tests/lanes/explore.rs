//! Depth-first search over all reachable states of a [`World`].

use std::collections::BTreeMap;

use super::world::{Move, Setting, World};

/// Statistics of one exploration.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) moments: usize,
    pub(crate) ends: usize,
    /// The largest number of transfers in any final state.
    pub(crate) transfers: u64,
    /// The largest numbers of granted and of refused buyers, each over all final states.
    pub(crate) most_granted: usize,
    pub(crate) most_refused: usize,
}

impl Found {
    /// Asserts the maximum granted and refused counts, and that the search covered transfers and over 1,000
    /// states.
    #[track_caller]
    pub(crate) fn shows(&self, most_granted: usize, most_refused: usize) {
        assert_eq!((self.most_granted, self.most_refused), (most_granted, most_refused), "{self:?}");
        assert!(self.transfers > 0 && self.moments > 1_000, "{self:?}");
    }
}

/// Explores every reachable state of a scenario.
///
/// # Panics
/// Panics if an invariant is violated or a state cannot reach a final state. The message lists the moves that
/// lead there.
pub(crate) fn explore(setting: &Setting) -> Found {
    let mut found = Found::default();
    let mut graph = Graph::default();
    let beginning = World::new(setting.clone());
    graph.add(beginning.key(), None);
    let mut open = vec![(0, beginning)];
    while let Some((at, world)) = open.pop() {
        found.note(&world);
        if world.is_over() || world.is_cut() {
            graph.ends.push(at);
        }
        for one in world.moves() {
            let mut next = world.clone();
            let wrong = next.go(one).err();
            let (to, is_new) = graph.add(next.key(), Some((at, one)));
            if let Some(wrong) = wrong {
                panic!("{wrong}\nin {setting:?}\nafter {:?}", graph.way(to));
            }
            if is_new {
                open.push((to, next));
            }
        }
    }
    if let Some(stuck) = graph.stuck() {
        panic!("no final state is reachable\nin {setting:?}\nafter {:?}", graph.way(stuck));
    }
    found
}

impl Found {
    fn note(&mut self, world: &World) {
        self.moments += 1;
        if world.is_over() {
            self.ends += 1;
            let (granted, refused) = world.outcome();
            self.transfers = self.transfers.max(world.transfers());
            self.most_granted = self.most_granted.max(granted);
            self.most_refused = self.most_refused.max(refused);
        }
    }
}

/// The state graph, with states numbered in order of discovery.
#[derive(Default)]
struct Graph {
    numbers: BTreeMap<String, usize>,
    /// The state and move from which each state was first reached.
    first: Vec<Option<(usize, Move)>>,
    before: Vec<Vec<usize>>,
    ends: Vec<usize>,
}

impl Graph {
    /// Records a state and the edge to it. Returns the state's index and whether it is new.
    fn add(&mut self, key: String, from: Option<(usize, Move)>) -> (usize, bool) {
        let next = self.first.len();
        let at = *self.numbers.entry(key).or_insert(next);
        if at == next {
            self.first.push(from);
            self.before.push(Vec::new());
        }
        self.before[at].extend(from.map(|(before, _)| before));
        (at, at == next)
    }

    /// Returns the moves that lead to a state.
    fn way(&self, mut at: usize) -> Vec<Move> {
        let mut way = Vec::new();
        while let Some((before, one)) = self.first[at] {
            way.push(one);
            at = before;
        }
        way.reverse();
        way
    }

    /// Returns a state that cannot reach a final state, if there is one.
    fn stuck(&self) -> Option<usize> {
        let mut reaches = vec![false; self.first.len()];
        let mut open = self.ends.clone();
        while let Some(at) = open.pop() {
            if !std::mem::replace(&mut reaches[at], true) {
                open.extend(&self.before[at]);
            }
        }
        reaches.iter().position(|reaches| !reaches)
    }
}
