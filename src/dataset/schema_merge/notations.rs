//! Columns whose files write numbers or dates in different ways.
//!
//! A file that proves its notation is read in it. One that leaves it open follows the siblings with
//! its delimiter, if they agree. The dataset merges only the resulting types.

use datafusion::arrow::datatypes::DataType;
use swath_common::values::parse::Notation;
use swath_formats::file_notation::{NotationKey, ShownNotation};
use swath_formats::text::type_inference::{Decision, Evidence};

use super::widen;

/// The evidence of a column, kept apart by the notation that its files show.
#[derive(Default)]
pub(super) struct Notations(Vec<Group>);

#[derive(Clone)]
pub(super) struct Group {
    pub(super) key: NotationKey,
    pub(super) evidence: Evidence,
    pub(super) first_file: String,
}

impl Notations {
    pub(super) fn add(&mut self, file: &str, key: NotationKey, evidence: &Evidence) {
        match self.0.iter_mut().find(|group| group.key == key) {
            Some(group) => group.evidence.merge(evidence),
            None => self.0.push(Group { key, evidence: evidence.clone(), first_file: file.into() }),
        }
    }

    /// Each group with the evidence of the siblings that it follows. `None` if one notation, which
    /// `all` has decided on, suits all files.
    pub(super) fn separate(&self, all: &Evidence) -> Option<Vec<Group>> {
        if self.0.len() < 2 {
            return None;
        }
        let common = all.decide();
        let groups = Vec::from_iter(self.0.iter().map(|group| self.follow_siblings(group)));
        let differs = |group: &Group| {
            let own = group.evidence.decide();
            is_typed(&own) && !reads_alike(&own, &common)
        };
        let mut shown = groups.iter().filter(|group| group.key.shown != ShownNotation::Nothing);
        let proven = shown.clone().map(|group| group.evidence.decide()).filter(is_typed);
        let proven = Vec::from_iter(proven);
        // Strings in one file make the column VARCHAR, but are no other notation.
        let has_conflict = is_typed(&common)
            || groups
                .iter()
                .all(|it| it.key.shown != ShownNotation::Nothing || it.evidence.is_empty())
            || proven.windows(2).any(|pair| !reads_alike(&pair[0], &pair[1]))
            || merge_types(&groups).is_some();
        let is_separate = has_conflict && shown.any(differs);
        is_separate.then_some(groups)
    }

    /// Files whose dates fit either order, and the sibling that they follow although it has another
    /// delimiter, and so probably another writer.
    pub(super) fn find_borrowed_order(&self) -> Option<(&Group, &str)> {
        let mut open = self.0.iter().filter(|it| it.evidence.has_ambiguous_dates());
        open.find_map(|open| {
            let settles = |sibling: &&Group| {
                let mut both = open.evidence.clone();
                both.merge(&sibling.evidence);
                sibling.key.shown.is_proven() && is_typed(&both.decide())
            };
            let siblings = Vec::from_iter(self.0.iter().filter(settles));
            if siblings.iter().any(|sibling| sibling.key.delimiter == open.key.delimiter) {
                return None;
            }
            Some((open, siblings.first()?.first_file.as_str()))
        })
    }

    fn follow_siblings(&self, group: &Group) -> Group {
        if group.key.shown.is_proven() {
            return group.clone();
        }
        let own = group.evidence.decide();
        let has_dates = group.evidence.has_ambiguous_dates();
        let merged = |is_eligible: &dyn Fn(&Group) -> bool| {
            let siblings = self.0.iter().filter(|it| it.key.shown.is_proven() && is_eligible(it));
            let candidates = siblings.map(|sibling| {
                let mut evidence = group.evidence.clone();
                evidence.merge(&sibling.evidence);
                evidence
            });
            // ISO dates say nothing about the order of others.
            Vec::from_iter(candidates.filter(|it| !has_dates || is_typed(&it.decide())))
        };
        let has_same_delimiter = |sibling: &Group| sibling.key.delimiter == group.key.delimiter;
        let mut candidates = merged(&has_same_delimiter);
        if candidates.is_empty() && !is_typed(&own) {
            candidates = merged(&|_| true);
        }
        let decisions = Vec::from_iter(candidates.iter().map(Evidence::decide));
        let agree = decisions.windows(2).all(|pair| reads_alike(&pair[0], &pair[1]));
        let mut followed = group.clone();
        match candidates.into_iter().next() {
            Some(evidence) if agree => followed.evidence = evidence,
            Some(_) if group.key.shown == ShownNotation::Open => followed.evidence.force_text(),
            // The other columns of a sibling may show a notation where this one does not.
            None if group.key.shown == ShownNotation::Open => {
                let is_silent = |it: &&Group| it.key.shown == ShownNotation::Nothing;
                for sibling in self.0.iter().filter(is_silent).filter(|it| has_same_delimiter(it)) {
                    followed.evidence.merge(&sibling.evidence);
                }
            }
            _ => {}
        }
        followed
    }
}

/// Adds a value that a scan could not read to the groups in whose notation it is written. Returns
/// whether there are any.
pub(super) fn observe_mismatch(groups: &mut [Group], text: &str, notation: &Notation) -> bool {
    let mut is_read = false;
    for group in groups {
        let mut evidence = group.evidence.clone();
        evidence.observe_mismatch(text, notation);
        let (before, after) = (group.evidence.decide(), evidence.decide());
        if is_typed(&after) && reads_alike(&before, &after) {
            group.evidence = evidence;
            is_read = true;
        }
    }
    is_read
}

/// The type that holds the values of all groups, if they are all numbers of one currency or all
/// points in time.
pub(super) fn merge_types(groups: &[Group]) -> Option<DataType> {
    let mut currencies = Vec::from_iter(groups.iter().filter_map(|it| it.evidence.currency()));
    currencies.dedup();
    let filled = groups.iter().filter(|group| !group.evidence.is_empty());
    let types = Vec::from_iter(filled.map(|group| group.evidence.decide().data_type));
    let is_alike =
        types.iter().all(DataType::is_numeric) || types.iter().all(DataType::is_temporal);
    if currencies.len() > 1 || !is_alike {
        return None;
    }
    let common = types.iter().try_fold(DataType::Null, |common, next| widen(&common, next))?;
    (!common.is_string()).then_some(common)
}

fn is_typed(decision: &Decision) -> bool {
    decision.data_type.is_numeric() || decision.data_type.is_temporal()
}

/// Whether both give a value the same meaning.
fn reads_alike(one: &Decision, other: &Decision) -> bool {
    let decimal = |it: &Decision| it.conversion.number.as_ref().map_or(b'.', |it| it.decimal);
    is_typed(one) == is_typed(other)
        && decimal(one) == decimal(other)
        && (one.order == other.order || one.order.first().or(other.order.first()).is_none())
}
