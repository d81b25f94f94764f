//! Rewrites records that `arrow-avro` cannot decode as they are stored. It drops columns, and
//! writes a union instead of each bare `null`, as [`Schema::format_for_decoder`] declares.

use super::blocks::push_length;
use super::schema::{Encoding, Schema, TypeId};

/// A value of a recursive type can be as deep as its block is long.
const STEPS_MAX: usize = 4 << 20;
/// Values of no bytes can be arbitrarily many, so the result may exceed its input only by this.
const GROWTH_MAX_BYTES: usize = 64 << 20;

type Fault = &'static str;

const INCOMPLETE: Fault = "a record is incomplete";

/// What remains to be done for a value.
enum Step {
    Value(TypeId),
    /// The fields of a record from this position on.
    Fields(TypeId, usize),
    /// This many items of an array or a map, and then its further blocks.
    Items {
        item: TypeId,
        has_keys: bool,
        count: u64,
    },
}

struct Rewriter<'a> {
    schema: &'a Schema,
    input: &'a [u8],
    output: Vec<u8>,
    output_len_max: usize,
    /// Whether the current column goes to the output.
    is_kept: bool,
    steps: Vec<Step>,
}

/// The same records with only some columns, whose positions are in order.
pub(super) fn rewrite_records(
    schema: &Schema,
    input: &[u8],
    row_count: usize,
    kept: &[usize],
) -> Result<Vec<u8>, Fault> {
    let mut rewriter = Rewriter {
        schema,
        input,
        output: Vec::new(),
        output_len_max: input.len() + GROWTH_MAX_BYTES,
        is_kept: false,
        steps: Vec::new(),
    };
    for _ in 0..row_count {
        for (position, column) in schema.columns.iter().enumerate() {
            rewriter.is_kept = kept.binary_search(&position).is_ok();
            rewriter.rewrite_value(column.id)?;
        }
    }
    if rewriter.input.is_empty() {
        Ok(rewriter.output)
    } else {
        Err("it is longer than its records")
    }
}

impl Rewriter<'_> {
    fn rewrite_value(&mut self, id: TypeId) -> Result<(), Fault> {
        self.steps.push(Step::Value(id));
        while let Some(step) = self.steps.pop() {
            match step {
                Step::Value(id) => self.start_value(id)?,
                Step::Fields(id, position) => {
                    if let Encoding::Record(fields) = &self.schema.types[id].encoding
                        && let Some((_, field)) = fields.get(position)
                    {
                        self.steps.extend([Step::Fields(id, position + 1), Step::Value(*field)]);
                    }
                }
                Step::Items { item, has_keys, count: 0 } => self.start_block(item, has_keys)?,
                Step::Items { item, has_keys, count } => {
                    if has_keys {
                        self.pass_bytes()?;
                    }
                    let rest = Step::Items { item, has_keys, count: count - 1 };
                    self.steps.extend([rest, Step::Value(item)]);
                }
            }
            if self.steps.len() > STEPS_MAX || self.output.len() > self.output_len_max {
                return Err("a value is too deep or has too many items");
            }
        }
        Ok(())
    }

    fn start_value(&mut self, id: TypeId) -> Result<(), Fault> {
        if let Some(len) = self.plain_len(id) {
            return self.pass(len);
        }
        match &self.schema.types[id].encoding {
            Encoding::Null => self.output.push(0),
            Encoding::Varint => _ = self.pass_number()?,
            Encoding::Fixed(len) => self.pass(*len)?,
            Encoding::Bytes => self.pass_bytes()?,
            Encoding::Array(item) => self.start_block(*item, false)?,
            Encoding::Map(item) => self.start_block(*item, true)?,
            Encoding::Record(_) => self.steps.push(Step::Fields(id, 0)),
            Encoding::Union(members) => {
                let position = usize::try_from(self.pass_number()?).ok();
                let member = position.and_then(|it| members.get(it));
                let member = *member.ok_or("a union has no such member")?;
                if !matches!(self.schema.types[member].encoding, Encoding::Null) {
                    self.steps.push(Step::Value(member));
                }
            }
        }
        Ok(())
    }

    /// The length of all values of a type, if they have one and need no change.
    fn plain_len(&self, id: TypeId) -> Option<u64> {
        let found = &self.schema.types[id];
        if self.is_kept && found.has_bare_null { None } else { found.len_bytes }
    }

    /// A negative count is followed by the length of the block, which may change here.
    fn start_block(&mut self, item: TypeId, has_keys: bool) -> Result<(), Fault> {
        let count = take_number(&mut self.input)?;
        if count < 0 {
            take_number(&mut self.input)?;
        }
        let count = count.unsigned_abs().min(i64::MAX.unsigned_abs());
        if self.is_kept {
            push_length(&mut self.output, count);
        }
        match self.plain_len(item) {
            _ if count == 0 => {}
            Some(len) if !has_keys => {
                self.pass(len.saturating_mul(count))?;
                self.steps.push(Step::Items { item, has_keys, count: 0 });
            }
            _ => self.steps.push(Step::Items { item, has_keys, count }),
        }
        Ok(())
    }

    fn pass_number(&mut self) -> Result<i64, Fault> {
        let mut rest = self.input;
        let number = take_number(&mut rest)?;
        self.pass((self.input.len() - rest.len()) as u64)?;
        Ok(number)
    }

    fn pass_bytes(&mut self) -> Result<(), Fault> {
        let len = self.pass_number()?;
        self.pass(u64::try_from(len).map_err(|_| "a length is negative")?)
    }

    /// Moves past some bytes, and copies them if their column is kept.
    fn pass(&mut self, len: u64) -> Result<(), Fault> {
        let len = usize::try_from(len).map_err(|_| INCOMPLETE)?;
        let bytes = self.input.split_off(..len).ok_or(INCOMPLETE)?;
        if self.is_kept {
            self.output.extend_from_slice(bytes);
        }
        Ok(())
    }
}

/// Takes a zigzag varint.
fn take_number(bytes: &mut &[u8]) -> Result<i64, Fault> {
    let mut zigzag = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first().ok_or(INCOMPLETE)?;
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
        }
    }
    Err("a number is too long")
}
