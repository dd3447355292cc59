"""CRC32C (Castagnoli), fast enough in plain Python for frames of megabytes."""

import functools


def _table():
    for byte in range(256):
        value = byte
        for _ in range(8):
            value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
        yield value


TABLE = tuple(_table())


def crc32c(data, value=0):
    """`value` is the checksum of the bytes before."""
    return _remainder(data, value ^ 0xFFFFFFFF) ^ 0xFFFFFFFF


def _remainder(data, value):
    if len(data) > 256:
        data, value = _folded(int.from_bytes(data, "little") ^ value, len(data)), 0
    table = TABLE
    for byte in data:
        value = table[(value ^ byte) & 0xFF] ^ value >> 8
    return value


def _folded(number, length):
    """Fewer bytes with the same remainder. A CRC is linear, so the front can be added to the bytes behind it."""
    while length > 256:
        # A front that is carried forward grows by four bytes, and must still fit into the rest.
        count = 1 << ((length - 4) // 2).bit_length() - 1
        front, number = number & (1 << 8 * count) - 1, number >> 8 * count
        for shift in _carried(count):
            number ^= front << shift
        length -= count
    return number.to_bytes(length, "little")


@functools.cache
def _carried(count):
    """The bits that one bit stands for, `count` bytes later."""
    value = _remainder(bytes(count), 1)
    return [bit for bit in range(32) if value >> bit & 1]
