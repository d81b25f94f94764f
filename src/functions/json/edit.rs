//! Changes to JSON documents: edits at a path, and merge patches (RFC 7396).

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use super::path::Step;
use super::value::{Json, Members};

/// Where a value may be put.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Edit {
    /// Anywhere.
    Set,
    /// Only where there is none.
    Insert,
    /// Only where there is one.
    Replace,
}

/// What `null` means in a patch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Nulls {
    Remove,
    Ignore,
}

fn child_mut<'j, 'a>(parent: &'j mut Json<'a>, step: &Step<'_>) -> Option<&'j mut Json<'a>> {
    match parent {
        Json::Array(items) => step.index(items.len()).and_then(|index| items.get_mut(index)),
        Json::Object(members) => {
            let key = step.key()?;
            members.iter_mut().find(|(name, _)| name == key).map(|(_, value)| value)
        }
        _ => None,
    }
}

/// Puts a value at a path and creates the missing parents. Nothing changes if the path leads
/// through a scalar or would leave a gap in an array.
pub(super) fn put<'a>(json: &mut Json<'a>, steps: &[Step<'_>], value: Json<'a>, how: Edit) {
    let Some((step, rest)) = steps.split_first() else {
        if how != Edit::Insert {
            *json = value;
        }
        return;
    };
    if let Some(child) = child_mut(json, step) {
        put(child, rest, value, how);
        // Readers differ on which value of a repeated key counts, so only the edited one stays.
        if let (Json::Object(members), Some(key), true) = (json, step.key(), how != Edit::Insert) {
            let mut is_first = true;
            members.retain(|(name, _)| name != key || std::mem::take(&mut is_first));
        }
        return;
    }
    let wrap = |value: Json<'a>, step: &Step<'_>| match step.key() {
        Some(key) => Some(Json::Object(vec![(Cow::Owned(key.to_string()), value)])),
        None => (step.index(0) == Some(0)).then(|| Json::Array(vec![value])),
    };
    let Some(value) = rest.iter().try_rfold(value, wrap).filter(|_| how != Edit::Replace) else {
        return;
    };
    match (json, step.key()) {
        (Json::Array(items), _) if step.index(items.len()) == Some(items.len()) => {
            items.push(value);
        }
        (Json::Object(members), Some(key)) => members.push((Cow::Owned(key.to_string()), value)),
        _ => {}
    }
}

/// Removes the value at a path, if there is one.
pub(super) fn remove(json: &mut Json<'_>, steps: &[Step<'_>]) {
    let Some((last, parents)) = steps.split_last() else { return };
    match parents.iter().try_fold(json, |parent, step| child_mut(parent, step)) {
        Some(Json::Array(items)) => {
            if let Some(index) = last.index(items.len()).filter(|index| *index < items.len()) {
                items.remove(index);
            }
        }
        Some(Json::Object(members)) => members.retain(|(name, _)| Some(&**name) != last.key()),
        _ => {}
    }
}

/// Applies a patch. As in DuckDB, the keys that it names follow those that it does not.
pub(super) fn merge<'a>(json: Json<'a>, patch: Json<'a>, nulls: Nulls) -> Json<'a> {
    let (members, changes) = match (json, patch) {
        (Json::Object(members), Json::Object(changes)) => (members, changes),
        (_, Json::Object(changes)) if nulls == Nulls::Remove => (Vec::new(), changes),
        (json, Json::Null) if nulls == Nulls::Ignore => return json,
        (_, patch) => return patch,
    };
    let applies = |value: &Json<'_>| nulls == Nulls::Remove || !value.is_null();
    let changed: HashSet<&str> =
        changes.iter().filter(|(_, value)| applies(value)).map(|(key, _)| &**key).collect();
    let (old, mut merged): (Members<'a>, Members<'a>) =
        members.into_iter().partition(|(key, _)| changed.contains(&**key));
    let mut old: HashMap<_, _> = old.into_iter().rev().collect();
    for (key, change) in changes {
        if !change.is_null() {
            let value = merge(old.remove(&key).unwrap_or_default(), change, nulls);
            merged.push((key, value));
        }
    }
    Json::Object(merged)
}

/// The merge patch that turns `old` into `new`.
pub(super) fn diff<'a>(old: &Json<'a>, new: Json<'a>) -> Json<'a> {
    let (before, after) = match (old, new) {
        (Json::Object(before), Json::Object(after)) => (before, after),
        (_, new) => return new,
    };
    let kept: HashSet<&str> = after.iter().map(|(key, _)| &**key).collect();
    let removed = before.iter().filter(|(key, _)| !kept.contains(&**key));
    let mut patch: Members<'a> = removed.map(|(key, _)| (key.clone(), Json::Null)).collect();
    let before = by_key(before);
    for (key, value) in after {
        let change = match (before.get(&*key).copied(), value) {
            (Some(old @ Json::Object(_)), value @ Json::Object(_)) => {
                Some(diff(old, value)).filter(|change| change.children().next().is_some())
            }
            (Some(old), value) if are_equal(old, &value) => None,
            (_, value) => Some(value),
        };
        patch.extend(change.map(|change| (key, change)));
    }
    Json::Object(patch)
}

/// The first value of each key.
fn by_key<'j, 'a>(members: &'j Members<'a>) -> HashMap<&'j str, &'j Json<'a>> {
    members.iter().rev().map(|(key, value)| (&**key, value)).collect()
}

/// Whether two values differ at most in the order of keys. Numbers are compared as written.
fn are_equal(left: &Json<'_>, right: &Json<'_>) -> bool {
    match (left, right) {
        (Json::Null, Json::Null) => true,
        (Json::Bool(left), Json::Bool(right)) => left == right,
        (Json::Number(left), Json::Number(right)) => left == right,
        (Json::String(left), Json::String(right)) => left == right,
        (Json::Array(left), Json::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(a, b)| are_equal(a, b))
        }
        (Json::Object(left), Json::Object(right)) => {
            let (left, right) = (by_key(left), by_key(right));
            left.len() == right.len()
                && left.iter().all(|(key, a)| right.get(*key).is_some_and(|b| are_equal(a, b)))
        }
        _ => false,
    }
}
