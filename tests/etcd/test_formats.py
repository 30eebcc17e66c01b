"""protobuf, .snap, bbolt, snapshot files and etcdctl's JSON, at their edges."""

import hashlib
import io
import json
from collections.abc import Callable

import pytest
from hypothesis import given, strategies as st

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, entries, etcdctl, frames, membership, protobuf, snapshot, wal
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.frames import (
    CRC,
    ENTRY,
    _try_parse_record_head,
    encode_wal_frame,
    parse_record,
    parse_record_head,
    record_span,
)
from fleetrecover.etcd.membership import (
    compute_cluster_id,
    compute_member_id,
    hex_id,
    member_from_json,
    parse_member_id,
)
from fleetrecover.etcd.protobuf import encode_varint
from fleetrecover.etcd.snap import parse_snap_file, parse_snap_name
from tests.etcd import cases
from tests.etcd.fuzz import ANSWERS
from tests.etcd.writers import bytes_field, etcd_db, snap, varint_field

# -- protobuf and checksums


def test_crc32c_is_castagnoli_and_chains() -> None:
    assert crc32c(b"123456789") == 0xE3069283
    assert crc32c(b"6789", crc32c(b"12345")) == 0xE3069283


@given(st.integers(0, protobuf.MASK64))
def test_varint_round_trip(value: int) -> None:
    data = protobuf.encode_varint(value)
    assert protobuf.read_varint(data, 0, len(data)) == (value, len(data))


def test_varints_of_every_length_round_trip() -> None:
    for bits in range(65):
        for value in {(1 << bits) - 1, 1 << bits, (1 << bits) + 1} - {1 << 64, (1 << 64) + 1}:
            data = protobuf.encode_varint(value)
            assert len(data) == max(1, -(-value.bit_length() // 7))
            assert protobuf.read_varint(data, 0, len(data)) == (value, len(data))
    for value in (-1, 1 << 64):
        with pytest.raises(ValueError, match="not an unsigned 64-bit number"):
            protobuf.encode_varint(value)


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"\x80", "cut off"),
        (b"\x08" + b"\x80" * 10 + b"\x01", "longer than ten bytes"),
        (b"\x00\x01", "field number 0"),
        (b"\x0b", "wire type 3"),
        (b"\x0a\x05abc", "claims 5 bytes, 3 are left"),
        (b"\x09\x01", "claims 8 bytes"),
    ],
)
def test_bad_fields_name_their_offset(data: bytes, message: str) -> None:
    with pytest.raises(FormatError, match=message) as caught:
        list(protobuf.iter_fields(data, source="x", base=100))
    assert caught.value.offset is not None
    assert caught.value.offset >= 100


def test_each_protobuf_field_is_returned_with_its_offset() -> None:
    data = bytes_field(1, b"ab") + varint_field(2, 300) + b"\x1d\x07\0\0\0"
    assert list(protobuf.iter_fields(data, base=100)) == [
        protobuf.Field(1, protobuf.BYTES, 0, b"ab", 102),
        protobuf.Field(2, protobuf.VARINT, 300, b"", 105),
        protobuf.Field(3, protobuf.FIXED32, 7, b"", 108),
    ]


def test_packed_and_unpacked_number_lists_are_read_alike() -> None:
    one_by_one = varint_field(1, 7) + varint_field(1, 300)
    packed = bytes_field(1, encode_varint(7) + encode_varint(300))
    assert (
        membership.parse_conf_state(one_by_one)
        == membership.parse_conf_state(packed)
        == membership.ConfState((7, 300), ())
    )
    with pytest.raises(FormatError, match="field 1 is not a list of numbers"):
        membership.parse_conf_state(b"\x0d\x07\0\0\0")


def test_wrong_wire_type_is_refused() -> None:
    with pytest.raises(FormatError, match="wire type 2, not 0"):
        protobuf.parse_message(bytes_field(1, b"x"), {1: protobuf.VARINT})


def test_frame_is_padded_to_eight() -> None:
    for size in range(40):
        data = encode_wal_frame(2, bytes(size), 1 << 31)
        assert len(data) % 8 == 0


@pytest.mark.parametrize("crc", [0, 127, 1 << 27, 1 << 28, (1 << 32) - 1])
@pytest.mark.parametrize("size", [None, 0, 1, 2, 127, 128, 20_000])
def test_a_record_header_gives_type_checksum_and_data_offset(
    size: int | None, crc: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    data = encode_wal_frame(ENTRY, None if size is None else b"x" * size, crc)
    start, end, after = record_span(int.from_bytes(data[:8], "little", signed=True), 0)
    assert after == len(data)
    assert parse_record(data, start, end, "") == (ENTRY, crc, end - (size or 0), size or 0)
    if crc >= 1 << 28 and size is not None and size < 128:  # as nearly all are: read without a loop
        monkeypatch.setattr(frames, "read_varint", None)
        monkeypatch.setattr(protobuf, "parse_message", None)
        assert parse_record(data, start, end, "")[1] == crc
    found = parse_record_head(data, start, end)
    if size is None or end - start < 8:
        assert found is None, "it is read the slow way"
    else:
        assert found == (ENTRY, crc, end - size, size)


def test_a_checksum_has_32_bits_however_many_are_written() -> None:
    data = b"\x08\x02\x10" + encode_varint(1 << 35 | 7) + b"\x1a\x01x"
    assert parse_record_head(data, 0, len(data)) == (ENTRY, 7, len(data) - 1, 1)


def test_read_only_requests_are_classified_by_type() -> None:
    assert entries.classify_read_only_entry(varint_field(1, 7) + bytes_field(2, b"QGET")) == entries.READ_V2
    assert entries.classify_read_only_entry(bytes_field(10, b"")) == entries.READ
    assert entries.classify_read_only_entry(bytes_field(10, varint_field(1, 1))) is None


def test_a_record_with_reordered_fields_is_parsed() -> None:
    data = varint_field(2, 7) + varint_field(1, ENTRY) + bytes_field(3, b"xy")
    assert parse_record(data, 0, len(data), "") == (ENTRY, 7, len(data) - 2, 2)


def test_the_scan_after_damage_accepts_only_well_formed_records() -> None:
    """Where one is looked for behind damage: its frame, its tags, its kind and the length of its data must all be right."""
    good = encode_wal_frame(ENTRY, b"x" * 12, 1 << 30)
    found = _try_parse_record_head(bytes(8) + good, 8, 8 + len(good))
    assert found == (ENTRY, 1 << 30, 26, 12, 40)
    assert _try_parse_record_head(good, 0, len(good) - 8) is None, "it runs over the end"
    assert _try_parse_record_head(encode_wal_frame(CRC, b"x" * 12, 1 << 30), 0, 64) is None, "a checksum has no data"
    for at, value in ((8, 0x18), (10, 0x18), (16, 0x22), (17, 11)):
        odd = bytearray(good)
        odd[at] = value
        assert _try_parse_record_head(bytes(odd), 0, len(good)) is None, at
    uneven = (int.from_bytes(good[:7], "little")).to_bytes(8, "little") + good[8:]
    assert _try_parse_record_head(uneven, 0, len(good)) is None, "nothing pads it"


def test_a_two_byte_record_type_is_not_read_as_one_byte() -> None:
    """It would be the second byte of the kind that is taken for the checksum's tag."""
    checksum_and_data = b"\xff\xff\xff\xff\x0f" + bytes_field(3, b"x")
    for kind, read in ((0x7F, True), (0x80, False)):
        data = bytes([0x08, kind, 0x10]) + checksum_and_data
        assert (parse_record_head(data, 0, len(data)) is not None) is read


@pytest.mark.parametrize("text", ["", "xyz", "0x12", "1" * 17, "-1", "\u0663", "AB"])
def test_an_invalid_member_id_is_a_format_error(text: str) -> None:
    with pytest.raises(FormatError):
        parse_member_id(text)


def test_hex_id_round_trip() -> None:
    assert hex_id(443629905751424238) == "628170c800dbcee"
    assert parse_member_id("628170c800dbcee") == 443629905751424238


# -- .snap


def test_a_snap_file_gives_term_index_and_members() -> None:
    found = parse_snap_file(*snap(3, 20, [(1, "n1", False), (4, "n4", True)], removed=[2]))
    assert (found.term, found.index) == (3, 20)
    assert found.configuration.voters == {1}
    assert found.configuration.learners == {4}
    assert found.removed == {2}
    assert [(member.name, member.learner) for member in found.members] == [("n1", False), ("n4", True)]


def test_snap_and_wal_file_names_are_parsed() -> None:
    assert parse_snap_name("0000000000000013-0000000000000014.snap") == (19, 20)
    assert wal.parse_segment_name("0000000000000013-0000000000000014.wal") == (19, 20)


@pytest.mark.parametrize("data", [varint_field(1, 0) + bytes_field(2, b"x"), varint_field(1, 5) + bytes_field(2, b"")])
def test_a_snap_without_a_checksum_or_a_body_is_empty(data: bytes) -> None:
    with pytest.raises(FormatError, match="the snapshot is empty"):
        parse_snap_file("x.snap", data)


@pytest.mark.parametrize(
    ("more", "foreign"),
    [
        ({}, False),
        ({"1": {}}, False),
        ({"1": {"Children": {"a": {}}}}, True),
        ({"2": {"Children": {"users": {}}}}, False),
        ({"2": {"Children": {"users": {}, "roles": {"Children": {"guest": {}}}}}}, True),
    ],
)
def test_client_keys_in_the_v2_store_are_detected(more: dict[str, object], foreign: bool) -> None:
    """`/0` is etcd's own; `/2` are the users, of whom there may be none."""
    name, data = snap(3, 20)
    outer = protobuf.parse_message(data, {2: protobuf.BYTES})[2].data
    parts = protobuf.parse_message(outer, {1: protobuf.BYTES, 2: protobuf.BYTES})
    store = json.loads(parts[1].data)
    store["Root"]["Children"] |= more
    body = bytes_field(1, json.dumps(store).encode()) + bytes_field(2, parts[2].data)
    assert parse_snap_file(name, varint_field(1, crc32c(body)) + bytes_field(2, body)).foreign is foreign
    for name in ("0000000000000014.snap.db", "0000000000000003-0000000000000014.snap.broken", "db", "tmp1"):
        assert parse_snap_name(name) is None


def test_any_flip_in_a_snap_is_seen() -> None:
    name, data = snap(3, 20)
    for offset in range(len(data)):
        with pytest.raises(FormatError) as caught:
            parse_snap_file(name, data[:offset] + bytes([data[offset] ^ 0x10]) + data[offset + 1 :])
        assert caught.value.source == name


@pytest.mark.parametrize(
    "store",
    [b"", b"[]", b"{", b'{"Root":[]}', b'{"Root":{"Children":{"0":1}}}', b"[" * 200_000, b'{"a":' + b"9" * 5000 + b"}"],
)
def test_a_snap_with_a_malformed_store_is_refused(store: bytes) -> None:
    body = bytes_field(1, store) + bytes_field(2, varint_field(2, 5) + varint_field(3, 1))
    with pytest.raises(FormatError):
        parse_snap_file("x", varint_field(1, crc32c(body)) + bytes_field(2, body))


# -- members


@pytest.mark.parametrize("version", cases.VERSIONS)
def test_ids_are_made_as_etcd_makes_them(version: str) -> None:
    """Of a cluster of one, begun with the token that etcd has by itself."""
    [directory] = cases.directories(version, "single").values()
    log = directory.log()
    [member] = log.configuration.members
    assert compute_member_id(member.peer_urls, "etcd-cluster") == log.node_id
    assert compute_cluster_id([log.node_id]) == log.cluster_id


def test_the_conf_state_size_limit_is_exact(monkeypatch: pytest.MonkeyPatch) -> None:
    data = varint_field(1, 7) + varint_field(2, 9)
    monkeypatch.setattr(membership, "MAX_CONF_STATE", len(data))
    assert membership.parse_conf_state(data) == membership.ConfState((7,), (9,))
    with pytest.raises(FormatError, match=f"a configuration of {len(data) + 1} bytes"):
        membership.parse_conf_state(data + b"x")


def test_a_non_string_v2_store_value_is_refused() -> None:
    children = {"members": {"Children": {}}, "removed_members": {"Children": {}}, "version": {"Value": 3}}
    store = json.dumps({"Root": {"Children": {"0": {"Children": children}}}}).encode()
    with pytest.raises(FormatError, match="a value in the v2 store is not a string"):
        membership.parse_v2_store_members(store, source="x.snap")


@pytest.mark.parametrize("urls", ["http://n1:2380", {"http://n1:2380": 1}, [1], ["http://n1:2380", None]])
def test_an_invalid_url_list_is_refused(urls: object) -> None:
    assert member_from_json({"peerURLs": ["http://n1:2380"], "clientURLs": None}, 7, source="x").client_urls == ()
    with pytest.raises(FormatError, match="expected a list of URLs"):
        member_from_json({"peerURLs": urls}, 7, source="x")


# -- snapshot files


def test_a_snapshot_is_read_with_or_without_a_checksum() -> None:
    data = etcd_db(300)
    bare = snapshot.read_snapshot(io.BytesIO(data))
    assert not bare.checksum.present
    assert bare.checksum.sha256 == hashlib.sha256(data).hexdigest()
    told: list[int] = []
    whole = data + hashlib.sha256(data).digest()
    assert snapshot.verify_snapshot_checksum(io.BytesIO(whole), told.append) == snapshot.Checksum(
        True, True, bare.checksum.sha256
    )
    assert sum(told) == len(data)
    facts = snapshot.read_snapshot(io.BytesIO(whole), full=True)
    assert facts.status is not None
    assert facts.status.revision == 301
    assert facts.status.total_keys == 300 + 9


def test_a_truncated_snapshot_is_refused() -> None:
    data = etcd_db(300)
    with pytest.raises(FormatError, match="cut off"):
        snapshot.read_snapshot(io.BytesIO(data[:-8192]))


# -- etcdctl


def recorded(version: str, name: str) -> str:
    text: str = json.loads(cases.text(version, f"{name}.recorded.json"))["stdout"]
    return text


@pytest.mark.parametrize("version", cases.VERSIONS)
def test_etcdctl_output_of_every_version_is_parsed(version: str) -> None:
    def text(name: str) -> str:
        return cases.text(version, name)

    (status,) = etcdctl.parse_endpoint_status(text("endpoint-status.json"))
    assert status.leader == status.header.member_id > 0
    assert status.db_size > 0
    assert (status.db_size_in_use > 0) == (version > "3.4")
    (hashed,) = etcdctl.parse_endpoint_hashkv(text("endpoint-hashkv.json"))
    assert hashed.hash > 0
    assert etcdctl.parse_alarm_list(text("alarm-list.json")) == ()
    got = etcdctl.parse_get(text("get.json"))
    assert (got.count, got.keys) == (1, ("a2V5LTE=",))
    assert got.header.revision == status.header.revision
    assert etcdctl.parse_get(text("get-absent.json")).count == 0
    added = etcdctl.parse_member_add(text("member-add.json"))
    assert added.member in added.members
    assert added.member.name == ""
    assert added.member.learner == (version > "3.4")
    listed = etcdctl.parse_member_list(text("member-list-added.json"))
    assert len(listed.members) == 3
    (of_added,) = etcdctl.parse_endpoint_status(text("endpoint-status-n4.json"))
    assert of_added.is_learner == (version > "3.4")
    assert len(etcdctl.parse_member_list(text("member-remove.json")).members) == 2


@pytest.mark.parametrize("version", cases.VERSIONS)
def test_etcdctl_output_without_quorum_is_parsed(version: str) -> None:
    (status,) = etcdctl.parse_endpoint_status(recorded(version, "lost-endpoint-status"))
    assert status.leader == 0
    assert status.errors == (("etcdserver: no leader",) if version > "3.4" else ())
    (hashed,) = etcdctl.parse_endpoint_hashkv(recorded(version, "lost-endpoint-hashkv"))
    assert hashed.compact_revision == -1
    assert etcdctl.parse_get(recorded(version, "lost-get-serializable")).count == 1


def test_the_alarm_list_is_parsed() -> None:
    text = '{"header":{},"alarms":[{"memberID":10276657743932975437,"alarm":1},{"memberID":2,"alarm":2}]}'
    assert etcdctl.parse_alarm_list(text) == (
        bbolt.Alarm(10276657743932975437, "NOSPACE"),
        bbolt.Alarm(2, "CORRUPT"),
    )


@pytest.mark.parametrize(
    "parse",
    [each for each in ANSWERS if each is not etcdctl.parse_key_count],  # which reads a count that is not there as 0
)
@pytest.mark.parametrize(
    "text",
    [
        "",
        "Error: context deadline exceeded",
        "[1]",
        "3",
        '{"header":[],"members":3,"alarms":3,"hash":"x","kvs":{}}',
        '[{"Endpoint":3,"endpoint":3}]',
        "[" * 100_000,
        '[{"Status":{"leader":1.5},"HashKV":{"hash":1e3},"endpoint":"x","health":"yes"}]',
    ],
)
def test_malformed_etcdctl_output_is_a_format_error(parse: Callable[[str], object], text: str) -> None:
    with pytest.raises(FormatError):
        parse(text)


# -- members and states as others have them

ID = 2**63 + 5


@pytest.mark.parametrize(
    ("row", "name", "learner"),
    [
        ({"ID": ID, "name": "node 1", "peerURLs": ["http://a:2380"], "clientURLs": ["http://a:2379"]}, "node 1", False),
        ({"ID": ID, "peerURLs": ["http://a:2380"], "isLearner": True}, "", True),
        ({"ID": str(ID), "name": "etcd-ü/1", "peerURLs": ["http://[::1]:2380", "http://b:2380"]}, "etcd-ü/1", False),
        ({"ID": ID, "name": None, "peerURLs": None, "clientURLs": None, "isLearner": None}, "", False),
        ({"ID": ID, "name": "x", "newInEtcd4": {"a": [1]}, "peerURLs": []}, "x", False),
    ],
)
def test_the_member_list_gives_id_name_and_learner_flag(row: dict[str, object], name: str, learner: bool) -> None:
    text = json.dumps({"header": {"cluster_id": 2**64 - 1}, "members": [row]})
    found = etcdctl.parse_member_list(text)
    [member] = found.members
    assert (member.id, member.name, member.learner) == (ID, name, learner)
    assert found.header.cluster_id == 2**64 - 1


@pytest.mark.parametrize(
    "more",
    [
        {"storageVersion": "3.6.0", "dbSizeQuota": 2147483648, "downgradeInfo": {}},
        {"downgradeInfo": {"enabled": True, "target_version": "3.5.0"}, "errors": None, "isLearner": False},
        {"dbSizeQuota": str(2**62), "raftAppliedIndex": "8", "errors": ["memberID:1 alarm:NOSPACE "]},
        {"header": {"cluster_id": str(ID), "member_id": ID, "raft_term": 2}, "notKnownYet": [[[]]]},
    ],
)
def test_the_status_of_newer_versions_is_parsed(more: dict[str, object]) -> None:
    body: dict[str, object] = {
        "header": {"cluster_id": ID, "member_id": ID, "revision": 5},
        "version": "3.6.4",
        "leader": ID,
    }
    (status,) = etcdctl.parse_endpoint_status(json.dumps([{"Endpoint": "x", "Status": body | more}]))
    assert (status.version, status.leader, status.header.member_id, status.header.cluster_id) == ("3.6.4", ID, ID, ID)
    assert not status.is_learner


@pytest.mark.parametrize("value", [{"name": 1}, {"isLearner": "yes"}, {"name": ["n1"], "isLearner": 1}])
def test_member_attributes_of_a_wrong_type_are_refused(value: dict[str, object]) -> None:
    with pytest.raises(FormatError, match="have a wrong type"):
        member_from_json(value, 1, source="x")


def test_a_member_list_with_non_objects_is_refused() -> None:
    for text in ('{"members": [1]}', '{"members": [{"ID": 1}, 2]}', '{"members": {"ID": 1}}'):
        with pytest.raises(FormatError, match="is not a list of objects"):
            etcdctl.parse_member_list(text)


@pytest.mark.parametrize(
    ("store", "voters", "bad"), [(b"no JSON", b"\x08\x01", b"no JSON"), (b"{}", b"\x0f!", b"\x0f!")]
)
def test_an_error_in_a_snap_names_its_file_offset(store: bytes, voters: bytes, bad: bytes) -> None:
    body = bytes_field(1, store) + bytes_field(2, bytes_field(1, voters) + varint_field(2, 9) + varint_field(3, 2))
    data = varint_field(1, crc32c(body)) + bytes_field(2, body)
    with pytest.raises(FormatError) as caught:
        parse_snap_file("x.snap", data)
    assert caught.value.offset == data.index(bad)


def test_a_snap_without_its_store_is_refused() -> None:
    body = bytes_field(2, bytes_field(1, varint_field(1, 1)) + varint_field(2, 9) + varint_field(3, 2))
    with pytest.raises(FormatError, match=r"x\.snap"):
        parse_snap_file("x.snap", varint_field(1, crc32c(body)) + bytes_field(2, body))


@pytest.mark.parametrize("size", [0, 1, 513])
def test_a_file_that_was_cut_anywhere_is_hashed_to_its_last_byte(size: int) -> None:
    assert snapshot.verify_snapshot_checksum(io.BytesIO(b"x" * size)).sha256 == hashlib.sha256(b"x" * size).hexdigest()


@pytest.mark.parametrize("behind", [0, 32, 511])
def test_sealing_replaces_bytes_after_the_last_page_with_the_checksum(behind: int) -> None:
    pages = b"p" * 4096
    file = io.BytesIO(pages + b"x" * behind)
    snapshot.append_snapshot_checksum(file)
    assert file.getvalue() == pages + hashlib.sha256(pages).digest()
