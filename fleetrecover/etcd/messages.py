"""The one message of Raft that we send. Source: etcd's raft/raftpb/raft.proto, the same from 3.3 to 3.7."""

from fleetrecover.etcd.protobuf import encode_varint

TIMEOUT_NOW = 14
ANY_TERM = 0
"""A message with this term is treated as local and accepted in every term (raft.go, `Step`)."""


def encode_timeout_now(member_id: int, sender: int, term: int) -> bytes:
    """Encode the raftpb.Message that makes a follower start an election now, as if its timeout had expired.

    `move-leader` has the leader send it. In another term than the follower's it is ignored.
    """
    fields = ((1, TIMEOUT_NOW), (2, member_id), (3, sender), (4, term))
    return b"".join(encode_varint(number << 3) + encode_varint(value) for number, value in fields)
