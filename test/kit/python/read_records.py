"""Reads records with Confluent's deserializers. The argument is avro, json or protobuf.

Standard input is a JSON list of {"schema": text, "records": [base64]}. For each, the output has a list with null or an error per record.
"""

import base64
import json
import sys
import tempfile
from pathlib import Path

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_tools import protoc

CONTEXT = SerializationContext("drawn", MessageField.VALUE)


def open_avro(schemas):
    for schema in schemas:
        registry = SchemaRegistryClient.new_client({"url": "mock://"})
        schema_id = registry.register_schema("drawn-value", Schema(schema, "AVRO"))
        read = AvroDeserializer(registry)
        yield lambda record: read(b"\0" + schema_id.to_bytes(4) + record[5:], CONTEXT)


def open_json(schemas):
    for schema in schemas:
        read = JSONDeserializer(schema)
        yield lambda record: read(record, CONTEXT)


def collect_imports(names, files):
    """Confluent's module has loaded the files that a schema may import without a reference."""
    for name in names:
        if name not in files:
            file = descriptor_pool.Default().FindFileByName(name)
            collect_imports([one.name for one in file.dependencies], files)
            files[name] = descriptor_pb2.FileDescriptorProto.FromString(file.serialized_pb)
    return files


def open_protobuf(schemas):
    imported = {line.split('"')[1] for schema in schemas for line in schema.splitlines() if line.startswith("import ")}
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        known = descriptor_pb2.FileDescriptorSet(file=collect_imports(sorted(imported), {}).values())
        (folder / "known").write_bytes(known.SerializeToString())
        names = [f"drawn{n}.proto" for n in range(len(schemas))]
        for n, schema in enumerate(schemas):
            (folder / names[n]).write_text(schema.replace("package drawn;", f"package drawn{n};"))
        options = [f"-I{folder}", f"--descriptor_set_in={folder}/known", f"--descriptor_set_out={folder}/drawn"]
        if protoc.main(["protoc", *options, *names]) != 0:
            sys.exit("protoc has rejected a schema")
        files = descriptor_pb2.FileDescriptorSet.FromString((folder / "drawn").read_bytes()).file
    for file in files:
        descriptor = descriptor_pool.Default().AddSerializedFile(file.SerializeToString())
        message = message_factory.GetMessageClass(descriptor.message_types_by_name[file.message_type[0].name])
        read = ProtobufDeserializer(message)
        yield lambda record: print_message(read(record, CONTEXT))


def print_message(message):
    if not message.IsInitialized():
        raise ValueError(f"required fields are missing: {message.FindInitializationErrors()}")
    return json_format.MessageToJson(message)


def find_error(read, record):
    try:
        read(base64.b64decode(record))
    except Exception as error:
        return repr(error)
    return None


batches = json.load(sys.stdin)
readers = {"avro": open_avro, "json": open_json, "protobuf": open_protobuf}[sys.argv[1]]([one["schema"] for one in batches])
json.dump([[find_error(read, one) for one in batch["records"]] for read, batch in zip(readers, batches, strict=True)], sys.stdout)
