"""Short files that ask for gigabytes of memory or of stack. Parquet is written by hand, after parquet.thrift."""

import bz2
import gzip
import lzma
import struct

INT32, BYTE_ARRAY = 1, 6
REQUIRED, OPTIONAL, REPEATED = 0, 1, 2
PLAIN, RLE, RLE_DICTIONARY = 0, 3, 8
UNCOMPRESSED, ZSTD = 0, 6
DATA_PAGE, DICTIONARY_PAGE = 0, 2
MOST = 2**31 - 1


class Long(int):
    """Thrift's i64; other numbers are its i32."""


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def thrift(value):
    """Type and bytes of a value in the compact protocol; a struct is a dict by the numbers of its fields."""
    match value:
        case int():
            return 6 if isinstance(value, Long) else 5, varint(value * 2)
        case bytes():
            return 8, varint(len(value)) + value
        case list():
            items = [thrift(item) for item in value]
            return 9, bytes([0xF0 | (items[0][0] if items else 12)]) + varint(len(items)) + b"".join(item for _, item in items)
    fields = [(number - before, *thrift(value[number])) for before, number in zip([0, *value], value)]
    return 12, b"".join(bytes([step << 4 | kind]) + field for step, kind, field in fields) + b"\0"


def parquet(footer, pages=b""):
    return b"PAR1" + pages + footer + struct.pack("<I", len(footer)) + b"PAR1"


def page(body, value_count, len_bytes=None, encoding=PLAIN):
    header = {1: DATA_PAGE, 2: len_bytes or len(body), 3: len(body), 5: {1: value_count, 2: encoding, 3: RLE, 4: RLE}}
    return thrift(header)[1] + body


def dictionary(body, value_count):
    return thrift({1: DICTIONARY_PAGE, 2: len(body), 3: len(body), 7: {1: value_count, 2: PLAIN}})[1] + body


def column(pages, repetition=REQUIRED, kind=INT32, codec=UNCOMPRESSED, row_count=1):
    """A file of one column."""
    size = Long(len(pages))
    chunk = {2: Long(4), 3: {1: kind, 2: [PLAIN], 3: [b"a"], 4: codec, 5: Long(row_count), 6: size, 7: size, 9: Long(4)}}
    schema = [{4: b"schema", 5: 1}, {1: kind, 3: repetition, 4: b"a"}]
    return parquet(thrift({1: 1, 2: schema, 3: Long(row_count), 4: [{1: [chunk], 2: size, 3: Long(row_count)}]})[1], pages)


def runs(*counted):
    return b"".join(varint(count * 2) + bytes([value]) for count, value in counted)


def sized(content):
    return struct.pack("<I", len(content)) + content


def zstd(block_count):
    """One frame of blocks that each repeat a byte 131,072 times (RFC 8878)."""
    return b"\x28\xb5\x2f\xfd\x00\x38" + b"\x02\x00\x10a" * (block_count - 1) + b"\x03\x00\x10a"


def bombs():
    """Contents by name."""
    endless, many = gzip.compress(b"a" * 10**7) * 400, 10**9
    deep = lambda depth: [{4: b"schema", 5: 1}, *[{3: OPTIONAL, 4: b"g", 5: 1}] * depth, {1: INT32, 3: OPTIONAL, 4: b"a"}]  # noqa: E731
    one_list = sized(runs((1, 0), (many - 1, 1))) + sized(runs((many, 1))) + b"\1" + runs((many, 0))
    return {
        "line.csv.gz": endless,
        "field.csv.gz": gzip.compress(b'a,b\n1,"') + endless,
        "fields.csv.gz": gzip.compress(b"," * 10**7) * 400,
        "wide.csv": b",".join(b"c%d" % number for number in range(200_000)) + b"\n" + b"1," * 199_999 + b"1\n",
        "line.csv.zst": zstd(30_000),
        "text.json.gz": gzip.compress(b'{"a":"') + endless,
        "line.csv.xz": lzma.compress(b"a" * 10**7, preset=0) * 400,
        "line.csv.bz2": bz2.compress(b"a" * 10**7) * 400,
        "keys.json": b"".join(b'{"k%d":1}\n' % number for number in range(10**6)),
        "inner_keys.json": b"".join(b'{"a":{"k%d":1}}\n' % number for number in range(10**6)),
        "lists.json": b'{"a":' + b"[" * 10**6 + b"]" * 10**6 + b"}",
        "objects.json": b'{"a":' * 10**6 + b"1" + b"}" * 10**6,
        **{f"depth{depth}.parquet": parquet(thrift({1: 1, 2: deep(depth), 3: Long(0), 4: []})[1]) for depth in (450, 20_000, 10**6)},
        "children.parquet": parquet(thrift({1: 1, 2: [{4: b"schema", 5: MOST}], 3: Long(0), 4: []})[1]),
        "schema.parquet": parquet(b"\x15\x02\x19\xfc" + varint(MOST)),
        "groups.parquet": parquet(thrift({1: 1, 2: deep(0), 3: Long(0)})[1][:-1] + b"\x19\xfc" + varint(MOST)),
        "claim.parquet": column(page(zstd(1), 1, MOST), codec=ZSTD),
        "page.parquet": column(page(zstd(16_000), 1, 16_000 << 17), codec=ZSTD),
        "dictionary.parquet": column(dictionary(sized(b"a"), MOST) + page(b"\1" + runs((1, 0)), 1, None, RLE_DICTIONARY), kind=BYTE_ARRAY),
        "list.parquet": column(dictionary(bytes(4), 1) + page(one_list, many, None, RLE_DICTIONARY), REPEATED),
    }
