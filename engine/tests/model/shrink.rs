//! Shrinks a failing sequence by removing moves.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::coverage::Coverage;
use super::moves::Move;
use super::runner::{Case, Runner};

/// Removes every move that the failure does not need. Proptest can leave such moves behind, because it tries
/// to remove moves before it simplifies the remaining ones.
pub(crate) fn shrink(mut case: Case) -> Case {
    let mut size = case.moves.len() / 2;
    while size > 0 {
        let mut has_shrunk = false;
        let mut start = 0;
        while start < case.moves.len() {
            let shorter = without(&case, start, size);
            if fails(&shorter) {
                (case, has_shrunk) = (shorter, true);
            } else {
                start += size;
            }
        }
        size = if has_shrunk && size == 1 { 1 } else { size / 2 };
    }
    case
}

fn without(case: &Case, start: usize, size: usize) -> Case {
    let is_kept = |index: usize| !(start..start + size).contains(&index);
    let moves = case.moves.iter().enumerate().filter(|&(index, _)| is_kept(index));
    Case { moves: moves.map(|(_, step)| step.clone()).collect::<Vec<Move>>(), ..*case }
}

fn fails(case: &Case) -> bool {
    let coverage = RefCell::<Coverage>::default();
    let result = catch_unwind(AssertUnwindSafe(|| Runner::new(&coverage).run(case)));
    !matches!(result, Ok(Ok(())))
}
