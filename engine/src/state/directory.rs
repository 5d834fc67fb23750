//! A two-level list of pages. It grows incrementally, and a snapshot costs one pointer per group of pages.
//! Groups are copy-on-write, like the pages themselves.

use std::collections::VecDeque;
use std::sync::Arc;

use super::page::Page;

/// Pages per group. Larger groups make snapshots cheaper. Smaller groups make copy-on-write cheaper, because
/// each page's reference count is in a separate cache line.
const GROUP: usize = 64;

/// A sequence of pages that grows at the back and can shrink at the front.
pub(crate) struct Directory<T> {
    groups: VecDeque<Arc<Group<T>>>,
    /// The number of pages removed from the first group.
    gone: usize,
    len: usize,
}

struct Group<T> {
    pages: [Option<Arc<Page<T>>>; GROUP],
}

// Not derived, because that would require `T: Default` and `T: Clone`.
impl<T> Default for Directory<T> {
    fn default() -> Directory<T> {
        Directory { groups: VecDeque::new(), gone: 0, len: 0 }
    }
}

impl<T> Clone for Directory<T> {
    fn clone(&self) -> Directory<T> {
        Directory { groups: self.groups.clone(), gone: self.gone, len: self.len }
    }
}

impl<T> Clone for Group<T> {
    fn clone(&self) -> Group<T> {
        Group { pages: self.pages.clone() }
    }
}

impl<T> Directory<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, number: usize) -> Option<&Page<T>> {
        let place = number + self.gone;
        self.groups.get(place / GROUP)?.pages[place % GROUP].as_deref()
    }

    pub(crate) fn push(&mut self, page: Page<T>) {
        let place = self.len + self.gone;
        if place / GROUP == self.groups.len() {
            self.groups.push_back(Arc::new(Group { pages: [const { None }; GROUP] }));
        }
        Arc::make_mut(&mut self.groups[place / GROUP]).pages[place % GROUP] = Some(Arc::new(page));
        self.len += 1;
    }

    pub(crate) fn pop_front(&mut self) {
        let Some(first) = self.groups.front_mut().filter(|_| self.len > 0) else { return };
        Arc::make_mut(first).pages[self.gone] = None;
        self.len -= 1;
        self.gone += 1;
        if self.gone == GROUP {
            self.groups.pop_front();
            self.gone = 0;
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Page<T>> {
        self.groups.iter().flat_map(|group| group.pages.iter().flatten()).map(|page| &**page)
    }

    /// Iterates over the pages that are not shared with `old`, as (number, old page, new page). Neither
    /// directory may have had pages removed. Cost: one comparison per group, and one per page in the groups
    /// that differ.
    pub(crate) fn changes<'a>(
        &'a self,
        old: &'a Directory<T>,
    ) -> impl Iterator<Item = (usize, Option<&'a Page<T>>, Option<&'a Page<T>>)> {
        debug_assert!(self.gone == 0 && old.gone == 0, "cannot diff directories after pages were removed");
        let groups = (0..self.groups.len().max(old.groups.len()))
            .map(move |number| (number, [old, self].map(|directory| directory.groups.get(number))));
        let differ = groups.filter(|(_, groups)| !is_shared(*groups));
        differ.flat_map(|(number, groups)| {
            let pages = (0..GROUP).map(move |place| groups.map(|group| group?.pages[place].as_ref()));
            let numbered = (number * GROUP..).zip(pages).filter(|(_, pages)| !is_shared(*pages));
            numbered.map(|(number, [old, new])| (number, old.map(|page| &**page), new.map(|page| &**page)))
        })
    }

    /// Iterates over the pages, releasing each group as it is consumed.
    pub(crate) fn into_pages(self) -> impl Iterator<Item = Arc<Page<T>>> {
        self.groups.into_iter().flat_map(|group| Arc::unwrap_or_clone(group).pages).flatten()
    }
}

fn is_shared<T>([old, new]: [Option<&Arc<T>>; 2]) -> bool {
    match (old, new) {
        (Some(old), Some(new)) => Arc::ptr_eq(old, new),
        (old, new) => old.is_none() && new.is_none(),
    }
}

impl<T: Clone> Directory<T> {
    /// Returns a page for writing. Copies the page and its group's pointers if a snapshot shares them.
    pub(crate) fn get_mut(&mut self, number: usize) -> Option<&mut Page<T>> {
        let place = number + self.gone;
        let group = Arc::make_mut(self.groups.get_mut(place / GROUP)?);
        group.pages[place % GROUP].as_mut().map(Arc::make_mut)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(number: usize) -> Page<usize> {
        let mut page = Page::new();
        page.put(0, number);
        page
    }

    fn all(directory: &Directory<usize>) -> Vec<usize> {
        directory.iter().flat_map(Page::iter).copied().collect()
    }

    #[test]
    fn pages_come_at_one_end_and_go_at_the_other() {
        let mut directory = Directory::default();
        directory.pop_front();
        for number in 0..1_000 {
            directory.push(page(number));
            if number % 3 == 0 {
                directory.pop_front();
            }
            let first = number / 3 + 1;
            assert_eq!(directory.len(), number + 1 - first);
            assert_eq!(directory.get(0).and_then(|page| page.get(0)), Some(&first).filter(|_| number > 0));
            assert!(directory.get(directory.len()).is_none());
        }
        assert_eq!(all(&directory), (334..1_000).collect::<Vec<_>>());
        assert_eq!(directory.groups.len(), 1_000_usize.div_ceil(GROUP) - 334 / GROUP);
        (0..700).for_each(|_| directory.pop_front());
        assert!(directory.len() == 0 && all(&directory).is_empty() && directory.groups.len() <= 1);
    }

    #[test]
    fn only_what_changes_is_copied_and_a_frozen_view_stays_as_it_was() {
        let mut directory = Directory::default();
        (0..200).for_each(|number| directory.push(page(number)));
        let frozen = directory.clone();
        directory.get_mut(70).expect("the page exists").put(0, 7_000);
        directory.push(page(200));
        let shared = directory.groups.iter().zip(&frozen.groups).map(|(a, b)| Arc::ptr_eq(a, b));
        assert_eq!(shared.collect::<Vec<_>>(), [true, false, true, false]);
        let (new, old) = (&directory.groups[1].pages, &frozen.groups[1].pages);
        let copied = new.iter().flatten().zip(old.iter().flatten()).filter(|(a, b)| !Arc::ptr_eq(a, b));
        assert_eq!(copied.count(), 1);
        directory.pop_front();
        assert_eq!(all(&frozen), (0..200).collect::<Vec<_>>());
        assert_eq!(frozen.into_pages().count(), 200);
    }
}
