//! Compares random structs, lists and maps, and the legacy list encodings, with the `parquet`
//! crate.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, ListArray, MapArray, StringArray, StructArray};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use parquet::basic::{Compression, Encoding};

use super::sample::{Random, Sample, random_column, write_column};

fn random_field(random: &mut Random, name: &str, len: usize, depth: usize) -> (FieldRef, ArrayRef) {
    let array =
        if depth == 0 { random_column(random, len).0 } else { random_nested(random, len, depth) };
    let is_optional = array.null_count() > 0 || random.below(2) == 0;
    (Arc::new(Field::new(name, array.data_type().clone(), is_optional)), array)
}

fn random_nested(random: &mut Random, len: usize, depth: usize) -> ArrayRef {
    let null_percent = random.pick(&[0, 0, 5, 60]);
    let nulls: NullBuffer = (0..len).map(|_| random.below(100) >= null_percent).collect();
    let (kind, other_depth) = (random.below(4), random.below(depth));
    if kind < 2 {
        let (a, first) = random_field(random, "a", len, other_depth);
        let (b, second) = random_field(random, "b", len, depth - 1);
        return Arc::new(StructArray::new(vec![a, b].into(), vec![first, second], Some(nulls)));
    }
    let lens = nulls.iter().map(|is_valid| usize::from(is_valid) * random.below(4));
    let offsets = OffsetBuffer::<i32>::from_lengths(lens);
    let (item, values) = random_field(random, "item", offsets[len] as usize, depth - 1);
    if kind == 2 {
        return Arc::new(ListArray::new(item, offsets, values, Some(nulls)));
    }
    let keys = StringArray::from_iter_values((0..values.len()).map(|idx| (idx % 9).to_string()));
    let fields = vec![Arc::new(Field::new("key", DataType::Utf8, false)), item];
    let entry = Arc::new(Field::new_struct("entries", fields.clone(), false));
    let entries = StructArray::new(fields.into(), vec![Arc::new(keys), values], None);
    Arc::new(MapArray::new(entry, offsets, entries, Some(nulls), false))
}

pub(super) fn random_sample(random: &mut Random, len_max: usize) -> Sample {
    let (len, depth) = (1 + random.below(len_max), 1 + random.below(3));
    let column = random_nested(random, len, depth);
    Sample::from_file(write_column(random, column, &[Encoding::PLAIN], Compression::UNCOMPRESSED))
}

#[cfg(test)]
mod tests {
    use parquet::data_type::Int32Type;
    use parquet::file::writer::SerializedFileWriter;
    use parquet::schema::parser::parse_message_type;

    use super::*;

    #[test]
    fn selected_rows_equal_those_of_the_parquet_crate() {
        for seed in 0..300 {
            let mut random = Random::new(seed);
            let sample = random_sample(&mut random, 1000);
            let expected = sample.read_with_reference(sample.bytes.clone()).expect("decodes");
            let read = sample.check_selections(&mut random, sample.bytes.clone(), Some(&expected));
            assert!(read.is_ok(), "seed {seed}: {read:?}");
        }
    }

    #[test]
    fn damaged_levels_give_an_error_or_valid_arrays() {
        for seed in 0..200 {
            let mut random = Random::new(seed);
            let sample = random_sample(&mut random, 60);
            for _ in 0..20 {
                let start = random.pick(sample.row_group().columns()).data_page_offset() as usize;
                let mut bytes = sample.bytes.to_vec();
                bytes[start + random.below(60)] ^= 1_u8 << random.below(8);
                _ = sample.read(bytes.clone().into());
                _ = sample.check_selections(&mut random, bytes.into(), None);
            }
        }
    }

    #[test]
    fn legacy_lists_equal_those_of_the_parquet_crate() {
        for (column, definitions) in [
            ("repeated int32 c;", [1, 1, 0, 0, 1]),
            ("repeated group c { required int32 x; }", [1, 1, 0, 0, 1]),
            ("optional group c { repeated int32 x; }", [2, 2, 0, 1, 2]),
            ("optional group c (LIST) { repeated int32 element; }", [2, 2, 0, 1, 2]),
            (
                "optional group c (LIST) { repeated group array { required int32 x; } }",
                [2, 2, 0, 1, 2],
            ),
            (
                "required group c (LIST) { repeated group c_tuple { optional int32 x; } }",
                [2, 2, 0, 1, 2],
            ),
        ] {
            let schema = parse_message_type(&format!("message m {{ {column} }}")).expect("parses");
            let mut file =
                SerializedFileWriter::new(Vec::<u8>::new(), Arc::new(schema), Arc::default())
                    .expect("opens");
            let mut group = file.next_row_group().expect("a row group");
            let mut leaf = group.next_column().expect("opens").expect("a leaf");
            let writer = leaf.typed::<Int32Type>();
            writer
                .write_batch(&[7, 8, 9], Some(&definitions), Some(&[0, 1, 0, 0, 0]))
                .expect("writes");
            leaf.close().expect("closes");
            group.close().expect("closes");
            let sample = Sample::from_file(file.into_inner().expect("closes").into());
            let rows = sample.read(sample.bytes.clone()).expect("decodes");
            assert_eq!(Some(rows), sample.read_with_reference(sample.bytes.clone()), "{column}");
        }
    }
}
