//! A reader for the Thrift compact protocol, in which footers and page headers are encoded.

/// Limit (Reading): Nesting depth of a Parquet schema, in which a list counts as two levels
pub(super) const DEPTH_MAX: usize = 500;
const TRUE: u8 = 1;
pub(super) const FALSE: u8 = 2;
const BYTE: u8 = 3;
pub(super) const I16: u8 = 4;
pub(super) const I64: u8 = 6;
const DOUBLE: u8 = 7;
pub(super) const BINARY: u8 = 8;
pub(super) const LIST: u8 = 9;
const SET: u8 = 10;
const MAP: u8 = 11;
pub(super) const STRUCT: u8 = 12;
const UUID: u8 = 13;

/// The unread bytes. Each method returns `None` if they are truncated or are not valid Thrift.
pub(super) struct Thrift<'a>(pub(super) &'a [u8]);

impl<'a> Thrift<'a> {
    /// The bytes that were read since `earlier` were the unread ones.
    pub(super) fn read_since(&self, earlier: &'a [u8]) -> &'a [u8] {
        &earlier[..earlier.len() - self.0.len()]
    }

    pub(super) fn binary(&mut self) -> Option<&'a [u8]> {
        let len = usize::try_from(self.varint()?).ok()?;
        self.0.split_off(..len)
    }

    pub(super) fn long(&mut self) -> Option<i64> {
        self.varint().map(|zigzag| (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
    }

    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    pub(super) fn skip_bytes(&mut self, len_bytes: u64) -> Option<()> {
        self.0.split_off(..usize::try_from(len_bytes).ok()?).map(drop)
    }

    pub(super) fn varint(&mut self) -> Option<u64> {
        let (mut number, mut shift) = (0, 0_u32);
        loop {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f).wrapping_shl(shift);
            if byte < 0x80 {
                return Some(number);
            }
            shift = shift.wrapping_add(7);
        }
    }

    /// Reads an integer, truncated to 32 bits as in the `parquet` crate.
    pub(super) fn int(&mut self) -> Option<i32> {
        self.varint().map(|zigzag| (zigzag >> 1) as i32 ^ -((zigzag & 1) as i32))
    }

    /// Reads a count. A negative one becomes a huge positive one.
    pub(super) fn count(&mut self) -> Option<u64> {
        self.int().map(|count| count.cast_unsigned().into())
    }

    /// Reads a list header: the type of the elements and their number.
    pub(super) fn list(&mut self) -> Option<(u8, u64)> {
        let head = self.byte()?;
        Some((head & 0xf, if head >> 4 == 0xf { self.varint()? } else { u64::from(head >> 4) }))
    }

    /// Calls `read` with the number and type of each field of a struct.
    pub(super) fn fields(
        &mut self,
        mut read: impl FnMut(&mut Self, i16, u8) -> Option<()>,
    ) -> Option<()> {
        let mut id: i16 = 0;
        loop {
            let head = self.byte()?;
            id = match (head >> 4, head & 0xf) {
                (_, 0) => return Some(()),
                (0, _) => self.int()? as i16,
                (step, _) => id.checked_add(step.into())?,
            };
            read(self, id, head & 0xf)?;
        }
    }

    /// Reads each struct of a list, given its position, and skips a list of anything else.
    pub(super) fn structs(
        &mut self,
        mut read: impl FnMut(&mut Self, usize) -> Option<()>,
    ) -> Option<()> {
        let (kind, count) = self.list()?;
        (0..usize::try_from(count).ok()?).try_for_each(|idx| match kind {
            STRUCT => read(self, idx),
            _ => self.skip_item(kind, 0),
        })
    }

    /// Reads one field of a struct, and skips the others.
    pub(super) fn field(
        &mut self,
        wanted: (i16, u8),
        mut read: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.fields(|thrift, id, kind| match (id, kind) == wanted {
            true => read(thrift),
            false => thrift.skip(kind, 0),
        })
    }

    /// Skips a value. Most values are scalars, which are skipped without a recursive call.
    #[inline(always)]
    pub(super) fn skip(&mut self, kind: u8, depth: usize) -> Option<()> {
        match kind {
            _ if depth > DEPTH_MAX => None,
            TRUE | FALSE => Some(()),
            BYTE => self.skip_bytes(1),
            I16..=I64 => self.varint().map(drop),
            DOUBLE => self.skip_bytes(8),
            UUID => self.skip_bytes(16),
            BINARY => self.varint().and_then(|len_bytes| self.skip_bytes(len_bytes)),
            _ => self.skip_container(kind, depth),
        }
    }

    /// Skips a struct. Nested structs need no call, because field numbers do not matter.
    pub(super) fn skip_struct(&mut self, depth: usize) -> Option<()> {
        // A local copy stays in registers.
        let (mut rest, mut open) = (Thrift(self.0), 1);
        while open > 0 {
            let head = rest.byte()?;
            if (1..0x10).contains(&head) {
                rest.varint()?;
            }
            match head & 0xf {
                0 => open -= 1,
                I16..=I64 => while rest.byte()? >= 0x80 {},
                BINARY => _ = rest.binary()?,
                TRUE | FALSE => {}
                STRUCT if depth + open < DEPTH_MAX => open += 1,
                kind => {
                    self.0 = rest.0;
                    self.skip(kind, depth + open)?;
                    rest.0 = self.0;
                }
            }
        }
        self.0 = rest.0;
        Some(())
    }

    fn skip_container(&mut self, kind: u8, depth: usize) -> Option<()> {
        match kind {
            LIST | SET => {
                let (kind, count) = self.list()?;
                (0..count).try_for_each(|_| self.skip_item(kind, depth))
            }
            MAP => {
                let count = self.varint()?;
                let kinds = if count > 0 { self.byte()? } else { 0 };
                (0..count).try_for_each(|_| {
                    self.skip_item(kinds >> 4, depth)?;
                    self.skip_item(kinds & 0xf, depth)
                })
            }
            STRUCT => self.skip_struct(depth),
            _ => None,
        }
    }

    /// Each element takes at least one byte, so an excessive count runs into the end of the input.
    fn skip_item(&mut self, kind: u8, depth: usize) -> Option<()> {
        self.skip(if matches!(kind, TRUE | FALSE) { BYTE } else { kind }, depth + 1)
    }
}
