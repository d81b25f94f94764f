//! The serde serializer of one row: it passes each field to its column.

use serde::ser::{
    Error as _, Impossible, SerializeMap, SerializeSeq, SerializeStruct, SerializeTuple,
    SerializeTupleStruct,
};
use serde::{Serialize, Serializer};

use super::columns::Columns;

/// Only its message is used.
pub(super) type Failure = serde_json::Error;

pub(super) fn append(row: &impl Serialize, columns: &mut Columns) -> Result<(), Failure> {
    row.serialize(RowSerializer { columns, position: 0 })
}

struct RowSerializer<'a> {
    columns: &'a mut Columns,
    /// The column of the next value of a tuple or a map.
    position: usize,
}

fn not_a_row<T>() -> Result<T, Failure> {
    Err(Failure::custom("a row must be a struct, a map or a tuple; write a single value as (x,)"))
}

macro_rules! refuse {
    ($($method:ident($($parameter:ty),*) -> $result:ty;)*) => {$(
        fn $method(self, $(_: $parameter),*) -> Result<$result, Failure> {
            not_a_row()
        }
    )*};
}

type Name = &'static str;

impl Serializer for RowSerializer<'_> {
    type Ok = ();
    type Error = Failure;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeTupleVariant = Impossible<(), Failure>;
    type SerializeStructVariant = Impossible<(), Failure>;

    fn serialize_struct(self, _: Name, _: usize) -> Result<Self, Failure> {
        Ok(self)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, Failure> {
        Ok(self)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self, Failure> {
        Ok(self)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, Failure> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: Name, _: usize) -> Result<Self, Failure> {
        Ok(self)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, row: &T) -> Result<(), Failure> {
        row.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: Name,
        row: &T,
    ) -> Result<(), Failure> {
        row.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        _: Name,
        _: &T,
    ) -> Result<(), Failure> {
        not_a_row()
    }

    refuse! {
        serialize_bool(bool) -> (); serialize_char(char) -> (); serialize_str(&str) -> ();
        serialize_i8(i8) -> (); serialize_i16(i16) -> (); serialize_i32(i32) -> ();
        serialize_u8(u8) -> (); serialize_u16(u16) -> (); serialize_u32(u32) -> ();
        serialize_i64(i64) -> (); serialize_u64(u64) -> (); serialize_bytes(&[u8]) -> ();
        serialize_f32(f32) -> (); serialize_f64(f64) -> ();
        serialize_none() -> (); serialize_unit() -> (); serialize_unit_struct(Name) -> ();
        serialize_unit_variant(Name, u32, Name) -> ();
        serialize_tuple_variant(Name, u32, Name, usize) -> Self::SerializeTupleVariant;
        serialize_struct_variant(Name, u32, Name, usize) -> Self::SerializeStructVariant;
    }
}

impl SerializeStruct for RowSerializer<'_> {
    type Ok = ();
    type Error = Failure;

    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        name: Name,
        value: &T,
    ) -> Result<(), Failure> {
        let position = self.columns.position(name)?;
        self.columns.append(position, value)
    }

    fn end(self) -> Result<(), Failure> {
        Ok(())
    }
}

impl SerializeMap for RowSerializer<'_> {
    type Ok = ();
    type Error = Failure;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Failure> {
        let name: String = serde_json::from_value(serde_json::to_value(key)?)?;
        self.position = self.columns.position(&name)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Failure> {
        self.columns.append(self.position, value)
    }

    fn end(self) -> Result<(), Failure> {
        Ok(())
    }
}

macro_rules! by_position {
    ($($kind:ident $method:ident,)*) => {$(
        impl $kind for RowSerializer<'_> {
            type Ok = ();
            type Error = Failure;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Failure> {
                self.position += 1;
                if self.position > self.columns.len() {
                    return Ok(());
                }
                self.columns.append(self.position - 1, value)
            }

            fn end(self) -> Result<(), Failure> {
                let (given, wanted) = (self.position, self.columns.len());
                let differs = || Failure::custom(format!("expected {wanted} values, got {given}"));
                (given == wanted).then_some(()).ok_or_else(differs)
            }
        }
    )*};
}

by_position! {
    SerializeSeq serialize_element,
    SerializeTuple serialize_element,
    SerializeTupleStruct serialize_field,
}
