//! Extraction by constant paths (`->`, `->>`) through a lazy index of a batch of documents.
//!
//! A document is indexed only as far as a path requires: the positions of the values on the way
//! are recorded. Each thread keeps the indexes of its last arrays, so further paths into the same
//! array continue from there, whichever expression or operator evaluates them. The rest of a
//! document is validated once, from where its first path ends.
//!
//! As in [`super::scan`], `None` leaves the batch to the general parser.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::{Arc, Weak};

use datafusion::arrow::array::{Array, StringArray, StringBuilder};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::ColumnarValue;

use super::arguments::plain_strings;
use super::scan::{self, LEVELS_MAX, Next};

/// One for a column, and one for the intermediate result of `j -> 'a' ->> 'b'`.
const INDEXES_MAX: usize = 2;
/// An index keeps at most 6 MB of children. Further rows are scanned for each path.
pub(super) const CHILDREN_MAX: usize = 250_000;
/// A position or link that has not been scanned yet. No child is the first node.
const UNKNOWN: u32 = 0;
/// The link after the last child.
const ABSENT: u32 = u32::MAX;
/// The length of a key that must be decoded to be compared.
const ESCAPED: u32 = u32::MAX;

/// The weak reference prevents reuse of the address of the array, without holding its buffers.
type Index = (Weak<dyn Array>, Vec<Node>);

thread_local! {
    static INDEXES: RefCell<Vec<Index>> = const { RefCell::new(Vec::new()) };
}

/// A value, with positions in its document. Node `n` is the root of row `n`.
#[derive(Clone, Copy, Default)]
struct Node {
    key_start: u32,
    key_len: u32,
    start: u32,
    /// Known only if all of the value is valid.
    end: u32,
    first_child: u32,
    sibling: u32,
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Key(&'a str),
    Index(u64),
}

/// The result of `json_as_text` if `unquotes`, else of `json_get_json`, if all documents are valid.
pub(super) fn extract(args: &[ColumnarValue], unquotes: bool) -> Option<StringArray> {
    let [ColumnarValue::Array(array), path @ ..] = args else { return None };
    let path: Vec<_> = path.iter().map(to_step).collect::<Option<_>>()?;
    let key = Arc::downgrade(array);
    INDEXES.with_borrow_mut(|indexes| {
        indexes.retain(|(array, _)| array.strong_count() > 0);
        let mut nodes = match indexes.iter().position(|(array, _)| array.ptr_eq(&key)) {
            Some(at) => indexes.remove(at).1,
            None => vec![Node::default(); array.len()],
        };
        let strings = plain_strings(array)?;
        let found = extract_rows(&strings, &mut nodes, &path, unquotes)?;
        indexes.insert(0, (key, nodes));
        indexes.truncate(INDEXES_MAX);
        Some(found)
    })
}

fn to_step(arg: &ColumnarValue) -> Option<Step<'_>> {
    let ColumnarValue::Scalar(step) = arg else { return None };
    Some(match step {
        ScalarValue::Int64(index) => Step::Index(u64::try_from((*index)?).ok()?),
        ScalarValue::UInt64(index) => Step::Index((*index)?),
        key => Step::Key(key.try_as_str()??),
    })
}

fn extract_rows(
    strings: &[Option<&str>],
    nodes: &mut Vec<Node>,
    path: &[Step<'_>],
    unquotes: bool,
) -> Option<StringArray> {
    let mut results = StringBuilder::with_capacity(strings.len(), 8 * strings.len());
    let mut parents = Vec::with_capacity(path.len());
    for (row, text) in strings.iter().enumerate() {
        let Some(text) = *text else {
            results.append_null();
            continue;
        };
        let known_len = nodes.len();
        let mut document = Document { text, nodes, parents: &mut parents };
        results.append_option(document.extract(row, path, unquotes)?);
        if nodes.len() > strings.len() + CHILDREN_MAX {
            nodes.truncate(known_len);
            nodes[row].first_child = UNKNOWN;
        }
    }
    Some(results.finish())
}

struct Document<'a, 'n> {
    text: &'a str,
    nodes: &'n mut Vec<Node>,
    /// The nodes that the current path has entered, from the root on.
    parents: &'n mut Vec<usize>,
}

impl<'a> Document<'a, '_> {
    fn extract(
        &mut self,
        root: usize,
        path: &[Step<'_>],
        unquotes: bool,
    ) -> Option<Option<Cow<'a, str>>> {
        self.nodes[root].start = scan::skip_spaces(self.text.as_bytes(), 0) as u32;
        self.parents.clear();
        let mut node = root;
        for step in path {
            let Some(child) = self.find_child(node, *step)? else {
                return self.validate_rest(root, node).map(|()| None);
            };
            self.parents.push(node);
            node = child;
        }
        let value = self.read_value(node, unquotes)?;
        self.validate_rest(root, node)?;
        Some(value)
    }

    #[inline(always)]
    fn read_value(&mut self, node: usize, unquotes: bool) -> Option<Option<Cow<'a, str>>> {
        let text = self.text;
        let start = self.nodes[node].start as usize;
        if unquotes && *text.as_bytes().get(start)? == b'"' {
            let (contents, end) = scan::read_string(text, start)?;
            self.nodes[node].end = end as u32;
            return Some(Some(contents));
        }
        let json = text.get(start..self.find_end(node)?)?;
        Some((!unquotes || json != "null").then_some(Cow::Borrowed(json)))
    }

    /// Validates the document from `last`, the node at which the current path has ended.
    #[inline(always)]
    fn validate_rest(&mut self, root: usize, last: usize) -> Option<()> {
        let bytes = self.text.as_bytes();
        if self.nodes[root].end == UNKNOWN {
            let mut end = self.find_end(last)?;
            while let Some(parent) = self.parents.pop() {
                let parent = &mut self.nodes[parent];
                end = scan::skip_siblings(bytes, parent.start as usize, end)?;
                parent.end = end as u32;
            }
        }
        (scan::skip_spaces(bytes, self.nodes[root].end as usize) == bytes.len()).then_some(())
    }

    #[inline(always)]
    fn find_end(&mut self, node: usize) -> Option<usize> {
        let node = &mut self.nodes[node];
        if node.end == UNKNOWN {
            let end = scan::skip_value(self.text.as_bytes(), node.start as usize, LEVELS_MAX)?;
            node.end = end as u32;
        }
        Some(node.end as usize)
    }

    #[inline]
    fn find_child(&mut self, parent: usize, step: Step<'_>) -> Option<Option<usize>> {
        let (bytes, start) = (self.text.as_bytes(), self.nodes[parent].start as usize);
        let close = match (*bytes.get(start)?, step) {
            (b'{', Step::Key(_)) => b'}',
            (b'[', Step::Index(_)) => b']',
            // The general parser takes such a key as an index.
            (b'[', Step::Key(key)) if key.parse::<isize>().is_ok() => return None,
            _ => return Some(None),
        };
        let mut link = self.nodes[parent].first_child;
        if link == UNKNOWN {
            link = self.record(parent, scan::first_child(bytes, start, close), close)?;
            self.nodes[parent].first_child = link;
        }
        for position in 0..CHILDREN_MAX as u64 {
            if link == ABSENT {
                return Some(None);
            }
            let child = link as usize;
            let Node { key_start, key_len, sibling, .. } = self.nodes[child];
            let is_wanted = match step {
                Step::Index(index) => index == position,
                Step::Key(key) if key_len == ESCAPED => {
                    scan::read_string(self.text, key_start as usize)?.0 == key
                }
                Step::Key(key) => {
                    key_len as usize == key.len()
                        && key.bytes().zip(&bytes[key_start as usize + 1..]).all(|(a, b)| a == *b)
                }
            };
            if is_wanted {
                return Some(Some(child));
            }
            link = sibling;
            if link == UNKNOWN {
                let next = scan::next_child(bytes, self.find_end(child)?, close)?;
                link = self.record(parent, next, close)?;
                self.nodes[child].sibling = link;
            }
        }
        None
    }

    /// Records the next child or the end of a parent, and returns the link to it.
    #[inline(always)]
    fn record(&mut self, parent: usize, next: Next, close: u8) -> Option<u32> {
        let bytes = self.text.as_bytes();
        let node = match next {
            Next::End(end) => {
                self.nodes[parent].end = end as u32;
                return Some(ABSENT);
            }
            Next::Child(at) if close == b']' => Node { start: at as u32, ..Node::default() },
            Next::Child(at) => {
                let (end, has_escapes) = scan::skip_string(bytes, at)?;
                let key_len = if has_escapes { ESCAPED } else { (end - at - 2) as u32 };
                let start = scan::skip_colon(bytes, end)? as u32;
                Node { key_start: at as u32, key_len, start, ..Node::default() }
            }
        };
        let link = self.nodes.len() as u32;
        self.nodes.push(node);
        Some(link)
    }
}
