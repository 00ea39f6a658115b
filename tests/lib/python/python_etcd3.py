"""Imports python-etcd3. Its messages come from an old protoc, so only protobuf's pure Python code can load them."""

import os

os.environ["PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION"] = "python"

import etcd3  # noqa: E402
from etcd3.etcdrpc import auth_pb2, kv_pb2, rpc_pb2  # noqa: E402
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory  # noqa: E402

__all__ = ["auth_pb2", "descriptor_pb2", "descriptor_pool", "etcd3", "json_format", "kv_pb2", "message_factory",
           "rpc_pb2"]
