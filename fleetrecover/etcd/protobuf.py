"""As much of protobuf's wire format as etcd's files need, with every length checked.

The wire format is that of protobuf.dev/programming-guides/encoding; etcd writes it with gogo/protobuf, which keeps the
order of field numbers. Readers here accept any order and skip fields that they do not know, as etcd does.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from fleetrecover.errors import FormatError
from fleetrecover.language import _

VARINT, FIXED64, BYTES, FIXED32 = 0, 1, 2, 5
MASK64 = (1 << 64) - 1
_MAX_FIELD = (1 << 29) - 1


def read_varint(data: bytes, position: int, end: int, *, source: str = "", base: int = 0) -> tuple[int, int]:
    """Return (value, position after it); the value is cut to 64 bits.

    `base` is the offset of `data` in the file `source`. Both are used only in the FormatError that is raised if the
    varint runs past `end` or is longer than ten bytes.
    """
    if position + 2 <= end:  # most are short
        byte = data[position]
        if byte < 0x80:
            return byte, position + 1
        following = data[position + 1]
        if following < 0x80:
            return byte & 0x7F | following << 7, position + 2
    value = shift = 0
    at = position
    while True:
        if at >= end:
            raise FormatError(_("a number is cut off"), source=source, offset=base + position)
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value & MASK64, at
        shift += 7
        if shift >= 70:
            raise FormatError(_("a number is longer than ten bytes"), source=source, offset=base + position)


_SHORT = tuple(bytes((value,)) for value in range(0x80))


def encode_varint(value: int) -> bytes:
    """Encode an unsigned 64-bit number."""
    if not 0 <= value <= MASK64:
        raise ValueError(_("not an unsigned 64-bit number: {value}", value=value))
    if value < 0x80:
        return _SHORT[value]
    if value < 0x4000:
        return bytes((value & 0x7F | 0x80, value >> 7))
    if value < 1 << 21:  # this and the next: the index of each entry in an outline
        return bytes((value & 0x7F | 0x80, value >> 7 & 0x7F | 0x80, value >> 14))
    if value < 1 << 28:
        return bytes((value & 0x7F | 0x80, value >> 7 & 0x7F | 0x80, value >> 14 & 0x7F | 0x80, value >> 21))
    if value < 1 << 32:  # fifteen of sixteen checksums
        spread = value & 0x7F | (value & 0x3F80) << 1 | (value & 0x1FC000) << 2 | (value & 0xFE00000) << 3
        return (spread | (value & 0xF0000000) << 4 | 0x80808080).to_bytes(5, "little")
    out = bytearray()
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


@dataclass(frozen=True)
class Field:
    """One field: `value` is the number of a numeric field, `data` the bytes of a length-delimited one.

    `offset` is where the field's content starts in the file.
    """

    number: int
    wire: int
    value: int
    data: bytes
    offset: int


def iter_fields(data: bytes, *, source: str = "", base: int = 0) -> Iterator[Field]:
    """Yield the fields of one message in their encoded order.

    Raises FormatError, naming the offset, on a cut-off or impossible field; groups are not accepted, etcd writes none.
    """
    position, end = 0, len(data)
    while position < end:
        start = position
        key, position = read_varint(data, position, end, source=source, base=base)
        number, wire = key >> 3, key & 7
        if not 1 <= number <= _MAX_FIELD:
            raise FormatError(
                _("field number {number} does not exist", number=number), source=source, offset=base + start
            )
        if wire == VARINT:
            at = position
            value, position = read_varint(data, position, end, source=source, base=base)
            yield Field(number, wire, value, b"", base + at)
            continue
        if wire == BYTES:
            size, position = read_varint(data, position, end, source=source, base=base)
        elif wire == FIXED64:
            size = 8
        elif wire == FIXED32:
            size = 4
        else:
            raise FormatError(
                _("wire type {wire} is not one that etcd writes", wire=wire), source=source, offset=base + start
            )
        if size > end - position:
            raise FormatError(
                _("field {number} claims {size} bytes, {end} are left", number=number, size=size, end=end - position),
                source=source,
                offset=base + start,
            )
        content = data[position : position + size]
        if wire == BYTES:
            yield Field(number, wire, 0, content, base + position)
        else:
            yield Field(number, wire, int.from_bytes(content, "little"), b"", base + position)
        position += size


def parse_message(data: bytes, wires: dict[int, int], *, source: str = "", base: int = 0) -> dict[int, Field]:
    """Return the last field of each number in `wires` ({number: wire type}); others are skipped.

    Raises FormatError if one of them has a different wire type, as etcd's own decoder does.
    """
    found: dict[int, Field] = {}
    for field in iter_fields(data, source=source, base=base):
        wanted = wires.get(field.number)
        if wanted is None:
            continue
        if field.wire != wanted:
            raise FormatError(
                _(
                    "field {number} has wire type {wire}, not {wanted}",
                    number=field.number,
                    wire=field.wire,
                    wanted=wanted,
                ),
                source=source,
                offset=field.offset,
            )
        found[field.number] = field
    return found


def number_in_field(found: dict[int, Field], which: int) -> int:
    """Return the number in field `which` of what `parse_message` found; 0, protobuf's default, when absent."""
    field = found.get(which)
    return field.value if field else 0


def bytes_in_field(found: dict[int, Field], which: int) -> bytes:
    """Return the bytes in field `which` of what `parse_message` found; empty when absent."""
    field = found.get(which)
    return field.data if field else b""


def parse_repeated_numbers(field: Field, *, source: str = "") -> list[int]:
    """Return the numbers of one occurrence of a repeated numeric field, packed or not."""
    if field.wire == VARINT:
        return [field.value]
    if field.wire != BYTES:
        raise FormatError(
            _("field {number} is not a list of numbers", number=field.number), source=source, offset=field.offset
        )
    values: list[int] = []
    position = 0
    while position < len(field.data):
        value, position = read_varint(field.data, position, len(field.data), source=source, base=field.offset)
        values.append(value)
    return values


def decode_utf8(data: bytes, *, source: str = "", offset: int | None = None) -> str:
    """Decode UTF-8; FormatError when it is not."""
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError as error:
        raise FormatError(_("not UTF-8: {reason}", reason=error.reason), source=source, offset=offset) from None


def encode_number_field(which: int, value: int) -> bytes:
    return encode_varint(which << 3 | VARINT) + encode_varint(value)


def encode_bytes_field(which: int, data: bytes) -> bytes:
    return encode_varint(which << 3 | BYTES) + encode_varint(len(data)) + data
