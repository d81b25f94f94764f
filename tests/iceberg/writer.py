"""A small writer of Iceberg tables, for what pyiceberg does not write: delete files and version 3."""

import json
import struct
import zlib

import fastavro
import pyarrow as pa
import pyarrow.parquet as pq
import pyroaring

ARROW_TYPES = {"int": pa.int32(), "long": pa.int64(), "string": pa.string(), "double": pa.float64()}
ARROW_TYPES |= {"time": pa.time64("us"), "binary": pa.binary()}
POSITION_FIELDS = [
    {"id": 2147483546, "name": "file_path", "type": "string"},
    {"id": 2147483545, "name": "pos", "type": "long"},
]


def field(number, name, own, **more):
    own = {"type": "struct", "fields": own} if isinstance(own, list) else own
    return {"id": number, "name": name, "type": own, "required": False, **more}


def arrow_field(own):
    kind = own["type"]
    if isinstance(kind, str):
        kind = ARROW_TYPES[kind]
    elif kind["type"] == "list":
        kind = pa.list_(arrow_field({"id": kind["element-id"], "name": "element", "type": kind["element"]}))
    else:
        kind = pa.struct(map(arrow_field, kind["fields"]))
    return pa.field(own["name"], kind, metadata={"PARQUET:field_id": str(own["id"])})


def record(name, **types):
    fields = [{"name": key, "type": kind} for key, kind in types.items()]
    return {"type": "record", "name": name, "fields": fields}


def optional(kind):
    return ["null", kind]


class Table:
    """A table of format version 3 with a version hint. Partitions are integers or bytes."""

    def __init__(self, root, fields, location=None, compression="snappy"):
        self.root, self.location, self.compression = root, location or str(root), compression
        (root / "metadata").mkdir(parents=True)
        (root / "data").mkdir()
        self.schemas, self.specs, self.snapshots, self.files = [fields], [[]], [], []
        self.count, self.version, self.more = 0, 0, {}

    def new_path(self, directory, suffix):
        self.count += 1
        relative = f"{directory}/{self.count}.{suffix}"
        return self.root / relative, f"{self.location}/{relative}"

    def partition_by(self, *fields):
        """Adds a spec of (source ID, transform) pairs."""
        spec = [
            {"source-id": source, "field-id": 1000 + idx, "name": f"p{idx}", "transform": transform}
            for idx, (source, transform) in enumerate(fields)
        ]
        self.specs.append(spec)

    def add(self, path, count, partition=(), spec=None, sequence=None, **more):
        entry = {"file_path": path, "record_count": count, "content": 0, "file_format": "PARQUET", **more}
        entry["partition"] = {f"p{idx}": value for idx, value in enumerate(partition)}
        entry["spec"] = len(self.specs) - 1 if spec is None else spec
        entry["sequence"] = len(self.snapshots) + 1 if sequence is None else sequence
        entry["added"] = len(self.snapshots) + 1
        self.files.append(entry)
        return entry

    def write(self, rows, fields=None, **more):
        local, path = self.new_path("data", "parquet")
        schema = pa.schema(map(arrow_field, fields or self.schemas[-1]))
        table = pa.Table.from_pylist(rows, schema)
        pq.write_table(table, local, row_group_size=7, store_schema=False, compression=self.compression)
        return self.add(path, len(rows), **more)

    def delete_positions(self, pairs, **more):
        rows = [{"file_path": path, "pos": position} for path, position in sorted(pairs)]
        return self.write(rows, POSITION_FIELDS, content=1, **more)

    def delete_keys(self, rows, fields, ids, **more):
        return self.write(rows, fields, content=2, equality_ids=ids, **more)

    def write_vector(self, data_path, positions, **more):
        body = b"\xd1\xd3\x39\x64" + struct.pack("<qi", 1, 0) + pyroaring.BitMap(positions).serialize()
        blob = struct.pack(">I", len(body)) + body + struct.pack(">I", zlib.crc32(body))
        footer = json.dumps({"blobs": [{"type": "deletion-vector-v1", "offset": 4, "length": len(blob)}]}).encode()
        local, path = self.new_path("data", "puffin")
        local.write_bytes(b"PFA1" + blob + b"PFA1" + footer + struct.pack("<ii", len(footer), 0) + b"PFA1")
        place = {"content_offset": 4, "content_size_in_bytes": len(blob), "referenced_data_file": data_path}
        return self.add(path, len(positions), content=1, file_format="PUFFIN", **place, **more)

    def write_avro(self, schema, rows):
        local, path = self.new_path("metadata", "avro")
        with local.open("wb") as file:
            fastavro.writer(file, schema, rows, codec="deflate")
        return path, local.stat().st_size

    def write_manifest(self, spec, has_deletes, files, sequence):
        kinds = {key: "bytes" for file in files for key, it in file["partition"].items() if isinstance(it, bytes)}
        schema = record(
            "manifest_entry",
            status="int",
            sequence_number=optional("long"),
            data_file=record(
                "r2",
                content="int",
                file_path="string",
                file_format="string",
                partition=record(
                    "r102", **{it["name"]: optional(kinds.get(it["name"], "long")) for it in self.specs[spec]}
                ),
                record_count="long",
                key_metadata=optional("bytes"),
                equality_ids=optional({"type": "array", "items": "int"}),
                referenced_data_file=optional("string"),
                content_offset=optional("long"),
                content_size_in_bytes=optional("long"),
            ),
        )
        # A file of this commit inherits its sequence number.
        entries = [
            {
                "status": int(file["added"] == sequence),
                "sequence_number": None if file["sequence"] == sequence else file["sequence"],
                "data_file": file,
            }
            for file in files
        ]
        path, length = self.write_avro(schema, entries)
        counts = {"added_files_count": len(files), "existing_files_count": 0}
        place = {"manifest_path": path, "manifest_length": length, "partition_spec_id": spec}
        return {**place, **counts, "content": int(has_deletes), "sequence_number": sequence}

    def commit(self):
        sequence, groups = len(self.snapshots) + 1, {}
        for file in self.files:
            groups.setdefault((file["spec"], file["content"] != 0), []).append(file)
        manifests = [self.write_manifest(*key, files, sequence) for key, files in groups.items()]
        integers = ["manifest_length", "partition_spec_id", "content", "sequence_number"]
        integers += ["added_files_count", "existing_files_count"]
        schema = record("manifest_file", manifest_path="string", **dict.fromkeys(integers, "long"))
        snapshot = {"snapshot-id": sequence, "sequence-number": sequence, "timestamp-ms": sequence * 86_400_000}
        snapshot |= {"manifest-list": self.write_avro(schema, manifests)[0], "schema-id": len(self.schemas) - 1}
        self.snapshots.append(snapshot | {"summary": {"operation": "append"}})
        return self.save()

    def metadata(self):
        return {
            "format-version": 3,
            "location": self.location,
            "schemas": [{"type": "struct", "schema-id": idx, "fields": it} for idx, it in enumerate(self.schemas)],
            "current-schema-id": len(self.schemas) - 1,
            "partition-specs": [{"spec-id": idx, "fields": it} for idx, it in enumerate(self.specs)],
            "current-snapshot-id": len(self.snapshots) or None,
            "snapshots": self.snapshots,
            "snapshot-log": self.snapshots,
            **self.more,
        }

    def save(self):
        self.version += 1
        (self.root / f"metadata/v{self.version}.metadata.json").write_text(json.dumps(self.metadata()))
        (self.root / "metadata/version-hint.text").write_text(str(self.version))
        return self


def numbers(root, **more):
    """The IDs 0 to 9 in two files; then without 2 and 7; then also without 4 and 9."""
    table = Table(root, [field(1, "id", "long"), field(2, "k", "int")], **more)
    paths = [table.write([{"id": n, "k": n % 5} for n in range(at, at + 5)])["file_path"] for at in (0, 5)]
    table.commit().delete_positions([(paths[0], 2)])
    table.write_vector(paths[1], [2])
    table.commit().delete_keys([{"k": 4}], [field(2, "k", "int")], [2])
    return table.commit()
