//! Fuzz target: the readers of messages and of parameter values.
//!
//! The first byte of an input says what the rest is:
//!
//! | Byte | Rest |
//! |---|---|
//! | `v` | A value, which is read as every type in both formats |
//! | `m` | Messages without their lengths, separated by `0xfe`, which follow a valid startup |
//! | Any other | All that a client sends |

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use arrow::datatypes::{DataType, Field, i256};
use bytes::{Buf, Bytes, BytesMut};
use datafusion::common::ScalarValue;
use pgwire::api::Type;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use swath_engine::Param;
use swath_engine::binding::Zone;
use tokio::io::{AsyncRead, ReadBuf};

use super::values::decode::{Parameter, decode};
use super::values::encode::Encoder;
use super::values::reader::Reader;
use super::values::types::{Column, array_of};
use super::wire::Wire;

const STARTUP: &[u8] = b"\0\0\0\x10\0\x03\0\0user\0a\0\0";

/// One type for each way of reading a value.
const TYPES: [Type; 17] = [
    Type::BOOL,
    Type::INT2,
    Type::INT4,
    Type::INT8,
    Type::OID,
    Type::NUMERIC,
    Type::FLOAT4,
    Type::FLOAT8,
    Type::TEXT,
    Type::BYTEA,
    Type::DATE,
    Type::TIME,
    Type::TIMESTAMP,
    Type::TIMESTAMPTZ,
    Type::INTERVAL,
    Type::UUID,
    Type::JSONB,
];

/// Reads the messages or the value that `input` describes.
pub fn check_postgres(input: &[u8]) {
    match input {
        [b'v', value @ ..] => check_value(value),
        [b'm', messages @ ..] => {
            let mut stream = STARTUP.to_vec();
            for message in messages.split(|byte| *byte == 0xfe) {
                let Some((tag, body)) = message.split_first() else { continue };
                stream.push(*tag);
                stream.extend_from_slice(&(body.len() as u32 + 4).to_be_bytes());
                stream.extend_from_slice(body);
            }
            check_messages(&stream);
        }
        [_, stream @ ..] => check_messages(stream),
        [] => {}
    }
}

/// A stream gives the same messages however it is split into packets.
fn check_messages(stream: &[u8]) {
    let expected = receive_all(stream, usize::MAX);
    for packet_len in [1, 7] {
        assert_eq!(receive_all(stream, packet_len), expected);
    }
}

/// Describes each message up to the first error, and checks it against its frame.
fn receive_all(stream: &[u8], packet_len: usize) -> Vec<String> {
    let packets = Packets { rest: Bytes::copy_from_slice(stream), packet_len };
    let mut wire = Wire::new(Box::new(tokio::io::join(packets, tokio::io::sink())), Duration::ZERO);
    let (mut rest, mut messages) = (stream, Vec::new());
    loop {
        let received = match pollster::block_on(wire.receive()) {
            Ok(received) => received,
            Err(error) => {
                assert!(error.is_fatal, "{error:?}");
                wire.send_error(&error);
                return messages;
            }
        };
        // The startup message has no type byte.
        rest.advance(usize::from(!messages.is_empty()));
        let len = rest.get_u32() as usize - 4;
        let body = rest.split_off(..len).expect("the whole frame was sent");
        messages.push(format!("{:?}", received.message));
        match received.message {
            Frontend::Query(query) => {
                let is_whole = [query.query.as_bytes(), &[0][..]].concat() == body;
                assert_eq!(is_whole, received.is_valid_text);
            }
            Frontend::Parse(parse) if received.is_valid_text => {
                let text = body.split(|byte| *byte == 0).nth(1).unwrap_or_default();
                assert_eq!(parse.query.as_bytes(), text);
            }
            Frontend::PasswordMessageFamily(response) => _ = response.into_sasl_initial_response(),
            _ => {}
        }
    }
}

/// Delivers bytes in packets of one length.
struct Packets {
    rest: Bytes,
    packet_len: usize,
}

impl AsyncRead for Packets {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let len = self.packet_len.min(self.rest.len()).min(buffer.remaining());
        buffer.put_slice(&self.rest.split_to(len));
        Poll::Ready(Ok(()))
    }
}

fn check_value(bytes: &[u8]) {
    let zone: Zone = "America/New_York".parse().expect("a time zone");
    for known in TYPES.iter().cloned().chain(TYPES.iter().filter_map(array_of)) {
        for is_binary in [false, true] {
            let parameter = Parameter { bytes: Some(bytes), is_binary };
            if let Some(value) = decode(parameter, Some(&known), zone).ok().and_then(to_scalar) {
                check_round_trip(&value, zone);
            }
        }
    }
}

/// A value that is sent to a client and comes back as a parameter is the same. Some are rejected as
/// text, such as dates before the year 1.
fn check_round_trip(value: &ScalarValue, zone: Zone) {
    let column = Column::new(&Field::new("value", value.data_type(), true), false);
    let reader = Reader::new(&value.to_array().expect("an array")).expect("a supported type");
    for is_binary in [false, true] {
        let (mut encoder, mut field) = (Encoder::new(zone), BytesMut::new());
        let sent = encoder.field(reader.value(0), &column, is_binary, &mut field);
        if sent.is_err() || encoder.into_losses().next().is_some() {
            continue;
        }
        let parameter = Parameter { bytes: Some(&field[4..]), is_binary };
        match decode(parameter, Some(&column.wire_type), zone) {
            Ok(found) => assert!(to_scalar(found).as_ref() == Some(value), "{column}: {field:?}"),
            Err(error) => assert!(!is_binary, "{column}: {field:?}: {error:?}"),
        }
    }
}

/// The value of a parameter, unless only the SQL parser could give it a type.
fn to_scalar(parameter: Param) -> Option<ScalarValue> {
    Some(match parameter {
        Param::Null => ScalarValue::Null,
        Param::Boolean(value) => value.into(),
        Param::Integer(value) => value.into(),
        Param::Text(text) => ScalarValue::Utf8(Some(text)),
        // The text format has only one NaN.
        Param::Double(value) => (if value.is_nan() { f64::NAN } else { value }).into(),
        Param::Value(ScalarValue::Float32(Some(value))) if value.is_nan() => f32::NAN.into(),
        Param::Value(value) => value,
        Param::Number(text) => {
            let (whole, fraction) = text.split_once('.').unwrap_or((text.as_str(), ""));
            let digits = format!("{whole}{fraction}");
            let is_plain = digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
            if !is_plain || digits.trim_start_matches(['-', '0']).len().max(fraction.len()) > 76 {
                return None;
            }
            let ten = i256::from_i128(10);
            let magnitude =
                digits.trim_start_matches('-').bytes().fold(i256::ZERO, |sum, digit| {
                    sum * ten + i256::from_i128(i128::from(digit - b'0'))
                });
            let unscaled = if text.starts_with('-') { -magnitude } else { magnitude };
            ScalarValue::Decimal256(Some(unscaled), 76, fraction.len() as i8)
        }
        Param::List(items) => {
            let items: Vec<ScalarValue> =
                items.into_iter().map(to_scalar).collect::<Option<_>>()?;
            let mut types = items.iter().map(ScalarValue::data_type).filter(|it| !it.is_null());
            let item_type = types.next().unwrap_or(DataType::Utf8);
            // A nested list is sent as JSON.
            if item_type.is_nested() || types.any(|other| other != item_type) {
                return None;
            }
            let null = ScalarValue::try_from(&item_type).ok()?;
            let typed = |item: ScalarValue| if item.is_null() { null.clone() } else { item };
            let items: Vec<ScalarValue> = items.into_iter().map(typed).collect();
            ScalarValue::List(ScalarValue::new_list_nullable(&items, &item_type))
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use swath_testing::mutations::check_mutations;

    use super::*;

    #[test]
    fn damaged_messages_are_read_whole_or_end_the_connection() {
        let messages: [&[u8]; 5] = [
            b"mQSELECT '\xc3\xa9'\0\xfeQ\0\xfeX",
            b"mpSCRAM-SHA-256\0\0\0\0\x03n,,\xfed1,2\n\xfec\xfefstop\0",
            b"mPs\0SELECT $1\0\0\x01\0\0\0\x17\xfeDSs\0\xfeH\xfeCSs\0",
            b"mBp\0s\0\0\x01\0\x01\0\x02\0\0\0\x01a\xff\xff\xff\xff\0\0\xfeEp\0\0\0\0\0\xfeS",
            b"r\0\0\0\x10\x04\xd2\x16\x2e\0\0\0\x01\0\0\0\x02",
        ];
        let mut inputs = messages.map(<[u8]>::to_vec).to_vec();
        inputs.push([&b"r"[..], STARTUP, &b"Q\0\0\0\x06a\0S\0\0\0\x04"[..]].concat());
        check_mutations(check_postgres, &inputs, 15);
    }

    #[test]
    fn damaged_values_are_rejected_or_survive_a_round_trip() {
        let values: [&[u8]; 18] = [
            b"true",
            b"-12345",
            b"0.001250",
            b"1e-7",
            b"\\x00ff",
            b"2024-02-29",
            b"23:59:59.999999+02",
            b"2024-11-03 01:30:00.5-04:00",
            b"1 year 2 mons -3 days +04:05:06.5",
            b"{1,NULL,-2}",
            b"{ a b ,\"x\\\"},\",\"\",\"\xc2\xa0\"}",
            b"{\"2024-01-31 12:00:00\",2024-02-01}",
            b"\0\0\x22\x3e",
            b"\0\0\0\x14\x1d\xd7\x60\0",
            b"\0\0\0\0\0\x0f\x42\x40\xff\xff\xff\xfd\0\0\0\x0e",
            b"\0\x02\0\0\x40\0\0\x02\0\x0c\x0d\x48",
            b"\0\0\0\x01\0\0\0\x01\0\0\0\x17\0\0\0\x02\0\0\0\x01\0\0\0\x04\0\0\0\x07\xff\xff\xff\xff",
            b"\0\0\0\x01\0\0\0\0\0\0\0\x19\0\0\0\x01\0\0\0\x01\0\0\0\x03a\xc2\xa0",
        ];
        check_mutations(check_postgres, &values.map(|value| [&b"v"[..], value].concat()), 10);
    }
}
