//! Inspects the files of a dataset together: searches a few CSV files, and verifies the others
//! against them.
//!
//! ```text
//! a batch of files -> verify against the templates -> search the largest that fit none -> repeat
//! all layouts      -> pool those that are read alike -> inspect again where siblings know better
//! ```
//!
//! Invariant: which files are searched depends only on their order, sizes and contents, and not on
//! threads or caches.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::interruption::check_interruption;
use swath_formats::csv::sniff::consensus::{Advice, advise};
use swath_formats::csv::sniff::template::{Head, Template};
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, FormatOptions, InputFormat};

use super::file_selection;
use super::remote_inspection::named_format;
use super::sample::Sample;
use crate::cache::layout_cache::{Digest, Layouts, digest};
use crate::cache::layout_pools::{Pool, PoolKey, Pools};
use crate::columns::name_variants::has_variants;
use crate::{OpenRequest, REQUESTS_MAX, in_parallel};

/// This many files have layouts of their own at a time.
const BATCH_FILES: usize = 512;
const TEMPLATES_MAX: usize = 16;

/// Inspects the files for which `seen` is set. Text files that are read alike share a layout, which
/// has the type evidence of them all.
pub(crate) fn inspect_files(
    files: &[Arc<SourceFile>],
    seen: &[bool],
    sample: &Sample,
    known: &Layouts<'_>,
    request: &OpenRequest<'_>,
) -> Vec<Result<Arc<FileLayout>>> {
    let options = &request.options.format;
    // Only a scan of all rows confirms such a layout, and it has the keys of several files.
    if sample.allows_provisional
        && request.hints.limit.is_none()
        && !request.options.first_schema
        && request.options.renames.is_empty()
        && !request.options.describes_files
        && seen.iter().all(|is_seen| *is_seen)
        && !files.is_empty()
        && let Some(layout) = known.sample_json(files, sample.depth(0))
        // It does not tell whether two variants of a name are in one file.
        && !has_variants(&layout)
    {
        return vec![Ok(layout); files.len()];
    }
    let mut inspector = Inspector {
        files,
        sample,
        known,
        request,
        is_remote: files.first().is_some_and(|file| file.outermost().as_object().is_some()),
        layouts: vec![None; files.len()],
    };
    let (text, others): (Vec<usize>, Vec<usize>) = (0..files.len())
        .filter(|idx| seen[*idx])
        .partition(|idx| may_be_csv(&files[*idx], options));
    let json_samples = request.selection.json_samples();
    let inspect = |idx: usize| -> Result<Inspected> {
        let layout =
            known.get_or_inspect(&files[idx], sample.depth(idx), sample.allows_provisional)?;
        let layout = json_samples.track(&files[idx], layout, options)?;
        Ok((layout.json().and_then(|_| PoolKey::new(&layout)), layout))
    };
    let mut json_pools = Pools::default();
    for (batch, later) in batches(&others) {
        inspector.prefetch((options, known.options_id), &[], batch, later);
        for (inspected, idx) in inspector.map_files(batch, inspect).into_iter().zip(batch) {
            inspector.add_file(&mut json_pools, *idx, inspected);
        }
    }
    let pools = inspector.inspect_text(&text, options).into_iter().chain(json_pools.into_vec());
    let (csv, json): (Vec<Pool>, Vec<Pool>) = pools.partition(|pool| pool.layout.csv().is_some());
    json.into_iter().for_each(|pool| inspector.share(pool));
    inspector.follow_siblings(csv);
    let layouts = inspector.layouts.into_iter();
    layouts.map(|layout| layout.unwrap_or_else(|| Err(file_selection::not_inspected()))).collect()
}

fn may_be_csv(file: &SourceFile, options: &FormatOptions) -> bool {
    !file.is_stream() && named_format(file, options).is_none_or(|it| it == InputFormat::Csv)
}

/// Each batch of files, with those after it.
fn batches(positions: &[usize]) -> impl Iterator<Item = (&[usize], &[usize])> {
    let starts = (0..positions.len()).step_by(BATCH_FILES);
    starts.map(|start| positions[start..].split_at(BATCH_FILES.min(positions.len() - start)))
}

/// Whether a search has reported something on the evidence of at most one row.
fn is_weak(layout: &FileLayout) -> bool {
    layout.csv().is_some_and(|csv| csv.findings.row_count <= 1) && !layout.notes.is_empty()
}

struct Inspector<'a> {
    files: &'a [Arc<SourceFile>],
    sample: &'a Sample,
    known: &'a Layouts<'a>,
    request: &'a OpenRequest<'a>,
    is_remote: bool,
    layouts: Vec<Option<Result<Arc<FileLayout>>>>,
}

/// The layout of one file, and the key of its pool if it has one.
type Inspected = (Option<PoolKey>, Arc<FileLayout>);

/// A template, and the digest that stands for it and the options in the cache.
struct Candidate {
    template: Template,
    id: Digest,
    is_used: bool,
}

impl Inspector<'_> {
    fn map_files<T: Send>(
        &self,
        positions: &[usize],
        work: impl Fn(usize) -> Result<T> + Sync,
    ) -> Vec<Result<T>> {
        let thread_count = match self.is_remote {
            // These threads mostly wait for the network.
            true => REQUESTS_MAX,
            false => self.request.thread_count.min(positions.len() / 4),
        };
        let died = |idx: usize| {
            Error::data("cannot decode the file: malformed data")
                .with_code(ErrorCode::BadFileFormat)
                .at(Place::file(&self.files[idx].name))
        };
        let results = in_parallel(positions.len(), thread_count, |at| {
            check_interruption()?;
            work(positions[at])
        });
        let results = results.into_iter().zip(positions);
        results.map(|(result, idx)| result.unwrap_or_else(|| Err(died(*idx)))).collect()
    }

    fn prefetch(
        &self,
        options: (&FormatOptions, Digest),
        candidates: &[Candidate],
        now: &[usize],
        later: &[usize],
    ) {
        let templates = Vec::from_iter(candidates.iter().map(|it| (it.id, &it.template)));
        let describe = |idx: &usize| (Arc::clone(&self.files[*idx]), self.sample.depth(*idx));
        let (now, later) = (now.iter().map(describe), later.iter().map(describe));
        self.known.prefetch(options, &templates, now, later);
    }

    fn share(&mut self, pool: Pool) {
        let (layout, members) = pool.finish();
        members.into_iter().for_each(|idx| self.layouts[idx] = Some(Ok(Arc::clone(&layout))));
    }

    fn add_file(&mut self, pools: &mut Pools, idx: usize, inspected: Result<Inspected>) {
        match inspected {
            Ok((Some(key), layout)) => {
                let is_shared = !self.request.options.describes_files;
                pools.add(idx, is_shared.then_some(key), layout);
            }
            other => self.layouts[idx] = Some(other.map(|(_, layout)| layout)),
        }
    }

    /// Returns the pools of the text files, and sets the layouts of any others.
    fn inspect_text(&mut self, positions: &[usize], options: &FormatOptions) -> Vec<Pool> {
        let (mut pools, mut candidates) = (Pools::default(), Vec::new());
        for batch in batches(positions) {
            for (idx, inspected) in self.inspect_batch(batch, options, &mut candidates) {
                self.add_file(&mut pools, idx, inspected);
            }
            candidates.retain_mut(|candidate| std::mem::take(&mut candidate.is_used));
        }
        pools.into_vec()
    }

    fn inspect_batch(
        &self,
        (batch, later): (&[usize], &[usize]),
        options: &FormatOptions,
        candidates: &mut Vec<Candidate>,
    ) -> Vec<(usize, Result<Inspected>)> {
        let Inspector { files, sample, known, .. } = *self;
        let options_id = digest(&format!("{options:?}"));
        let json_samples = self.request.selection.json_samples();
        let (mut pending, mut done) = (batch.to_vec(), Vec::with_capacity(batch.len()));
        let mut weak: Vec<usize> = Vec::new();
        // A round of requests takes longer than its searches.
        let (mut tried_count, mut search_count) =
            (0, if self.is_remote { REQUESTS_MAX } else { 1 });
        while !pending.is_empty() {
            if tried_count < candidates.len() {
                // Later files are verified against the first templates too.
                let later = if tried_count == 0 { later } else { &[] };
                self.prefetch((options, options_id), &candidates[tried_count..], &pending, later);
                let verify = |idx: usize| self.verify(idx, &candidates[tried_count..], options);
                let results = self.map_files(&pending, verify);
                for (idx, result) in std::mem::take(&mut pending).into_iter().zip(results) {
                    match result {
                        Ok(Some((at, inspected))) => {
                            candidates[tried_count + at].is_used = true;
                            done.push((idx, Ok(inspected)));
                        }
                        Ok(None) => pending.push(idx),
                        Err(error) => done.push((idx, Err(error))),
                    }
                }
                tried_count = candidates.len();
            }
            // The largest files have the strongest evidence.
            pending.sort_by_key(|idx| Reverse(files[*idx].identity.len));
            let searched: Vec<usize> = pending.drain(..search_count.min(pending.len())).collect();
            self.prefetch((options, options_id), &[], &searched, &[]);
            let search = |idx: usize| {
                let (depth, may_sample) = (sample.depth(idx), sample.allows_provisional);
                let layout =
                    known.inspect_with(&files[idx], (options, options_id), depth, may_sample)?;
                Ok(self.add_key(idx, json_samples.track(&files[idx], layout, options)?))
            };
            for (result, idx) in self.map_files(&searched, search).into_iter().zip(searched) {
                if let Ok((_, layout)) = &result
                    && candidates.len() < TEMPLATES_MAX
                    && let Some(template) = Template::from_layout(layout)
                {
                    let id = digest(&(options_id, postcard::to_vec(&template).ok()));
                    if candidates.iter().all(|candidate| candidate.id != id) {
                        candidates.push(Candidate { template, id, is_used: false });
                    }
                }
                if batch.len() > 1 && result.as_ref().is_ok_and(|(_, layout)| is_weak(layout)) {
                    weak.push(done.len());
                }
                done.push((idx, result));
            }
            search_count *= 3;
        }
        // These may have been searched before the template that they fit.
        let positions: Vec<usize> = weak.iter().map(|at| done[*at].0).collect();
        let results = self.map_files(&positions, |idx| self.verify(idx, candidates, options));
        for (at, result) in weak.into_iter().zip(results) {
            if let Ok(Some((_, inspected))) = result {
                done[at].1 = Ok(inspected);
            }
        }
        done.sort_by_key(|(idx, _)| *idx);
        done
    }

    /// The position of the first template that a file fits, and the layout that results.
    fn verify(
        &self,
        idx: usize,
        candidates: &[Candidate],
        options: &FormatOptions,
    ) -> Result<Option<(usize, Inspected)>> {
        let (file, depth) = (&self.files[idx], self.sample.depth(idx));
        let head = LazyCell::new(|| Head::read(file, &options.csv));
        for (at, candidate) in candidates.iter().enumerate() {
            let found = self.known.get_or_verify(file, candidate.id, depth, || {
                let Some(head) = &*head else { return Ok(None) };
                candidate.template.verify(head, &options.csv, depth)
            })?;
            if let Some(layout) = found {
                return Ok(Some((at, self.add_key(idx, layout))));
            }
        }
        Ok(None)
    }

    /// Removes the name of the file from its notes, so that it can share its layout.
    fn add_key(&self, idx: usize, mut layout: Arc<FileLayout>) -> Inspected {
        if layout.csv().is_some() {
            let notes = &mut Arc::make_mut(&mut layout).notes;
            notes.iter_mut().for_each(|note| note.detach(&self.files[idx].name));
        }
        (PoolKey::new(&layout), layout)
    }

    /// Sets the layouts of the pools, after inspecting those with weak evidence again.
    fn follow_siblings(&mut self, pools: Vec<Pool>) {
        let request = self.request;
        let layouts: Vec<_> = pools.iter().map(|pool| (&pool.layout, pool.members.len())).collect();
        // A load must not store columns by a guess about their order.
        let shares_names = request.options.earlier_loads.is_none();
        let all_advice = advise(&layouts, &request.options.format.csv, shares_names);
        let mut advised: Vec<(Advice, Vec<usize>)> = Vec::new();
        for (pool, advice) in pools.into_iter().zip(all_advice) {
            match advice {
                None => self.share(pool),
                Some(advice) => match advised.iter_mut().find(|(known, _)| *known == advice) {
                    Some((_, members)) => members.extend(pool.members),
                    None => advised.push((advice, pool.members)),
                },
            }
        }
        for (advice, mut members) in advised {
            let mut options = request.options.format.clone();
            advice.apply(&mut options.csv);
            members.sort_unstable();
            for mut pool in self.inspect_text(&members, &options) {
                pool.layout.notes.extend(advice.report());
                self.share(pool);
            }
        }
    }
}
