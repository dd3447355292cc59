"""Fields of messages: what an honest sender writes there, and the values at and beyond the field's limits.

A record of fields is a field as well. Its odd forms are the honest one with one odd part, and the honest one cut short.
"""

import json

from harness.wire import text, text16, u8, u16, u32, u64, v

LAST = 2**64 - 1
LONG_TEXT = 10_000


class Field:
    def __init__(self, name, honest, odd):
        self.name, self.honest = name, honest
        self.odd = odd  # (what is odd, bytes)


# --- numbers ---------------------------------------------------------------------------------------------------------

def numbers(bits):
    """The numbers at which arithmetic breaks: the lowest, the highest, and both sides of each sign bit."""
    edges = (0, 1, 2**31 - 1, 2**31, 2**32 - 1, 2**32, 2**53, 2**62, 2**63 - 1, 2**63, LAST - 1, LAST)
    return [edge for edge in edges if edge < 2**bits]


def shown(number): return f"2^64-{2**64 - number}" if number > LAST - 9 else str(number)


def number(name, honest, write, bits, without=()):
    return Field(name, write(honest), [(f"{name} {shown(n)}", write(n)) for n in numbers(bits) if n not in without])


def word(name, honest=0): return number(name, honest, u32, 32)
def long(name, honest=0): return number(name, honest, u64, 64)


def varint(name, honest=0, without=()):
    field = number(name, honest, v, 64, without)
    field.odd += [(f"{name} of 2^64", b"\x80" * 9 + b"\x02"), (f"{name} of 11 bytes", b"\xff" * 10 + b"\x01"),
                  (f"{name} in a longer form than needed", b"\x80\x00")]
    return field


def byte(name, honest=0, *odd):
    return Field(name, u8(honest), [(f"{name} {n}", u8(n)) for n in odd or (0, 1, 127, 128, 255)])


def tag(value):
    """A tag that says which form follows. Unknown tags are tested as a form of their own, not here."""
    return Field("tag", u8(value), [])


# --- bytes -----------------------------------------------------------------------------------------------------------

def fixed(name, honest):
    """An ID or a hash."""
    return Field(name, honest, [(f"{name} of zeros", bytes(len(honest))), (f"{name} of ones", b"\xff" * len(honest))])


def string(name, honest="x", write=text, count=v, longest=LAST):
    return Field(name, write(honest), [
        (f"{name} empty", write("")),
        (f"{name} of {LONG_TEXT} bytes", write("n" * LONG_TEXT)),
        (f"{name} not UTF-8", write(b"\xff\xfe\x80")),
        (f"{name} with a zero byte", write("a\0b")),
        (f"{name} that goes up", write("../../etc/passwd")),
        (f"{name} of escapes", write("\x1b]0;x\x07\x1b[2J")),
        (f"{name} longer than the message", count(longest) + b"x"),
        (f"{name} longer by half", count(longest // 2 + 1) + b"x")])


def string16(name, honest="x"): return string(name, honest, text16, u16, 2**16 - 1)


# --- JSON ------------------------------------------------------------------------------------------------------------

ODD_TEXTS = {"empty": "", "of 10,000 characters": "n" * LONG_TEXT, "with a zero byte": "a\0b", "of escapes": "\x1b[2J",
             "that goes up": "../../etc/passwd", "of half a character": "\ud800", "of no base64": "?"}


def odd_values(name, value, without):
    """What may stand in the place of an honest value."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from ((what, value | {key: odd}) for what, odd in odd_values(key, inner, without))
            yield f"no {key}", {other: value[other] for other in value if other != key}
    elif isinstance(value, list):
        yield from ((what, [odd]) for what, odd in odd_values(name, value[0], without))
        yield from ((f"{count} × {name}", value * count) for count in (0, 17, 33, 129, 257, 1000))
    elif isinstance(value, str):
        yield from ((f"{name} {what}", odd) for what, odd in ODD_TEXTS.items())
    else:
        yield from ((f"{name} {shown(n)}", n) for n in (*numbers(64), -1, 2**64, 10**400) if n not in without)
    yield from ((f"{name} {odd} of another kind", odd) for odd in (None, True, 1.5, [value], {}))


def document(honest, without=()):
    """A JSON object. The numbers in `without` are left out, because they would rightly do harm."""
    data = json.dumps(honest).encode()
    return Field("input", data, [
        *((what, json.dumps(odd).encode()) for what, odd in odd_values("input", honest, without)),
        ("no input", b""), ("input cut short", data[:-1]), ("input that is no JSON", b"\xff\0{"),
        ("input of lists in lists", b"[" * 16_000), ("input of a megabyte", data + b" " * (1 << 20)),
        ("input with one field twice", data[:-1] + b',"x":1,"x":2}' if honest else b'{"x":1,"x":2}')])


# --- fields of fields ------------------------------------------------------------------------------------------------

def record(name, *fields):
    whole = b"".join(field.honest for field in fields)
    odd, before = [], 0
    for field in fields:
        after = before + len(field.honest)
        odd += [(what, whole[:before] + data + whole[after:]) for what, data in field.odd]
        odd.append((f"cut before {field.name}", whole[:before]))
        before = after
    return Field(name, whole, odd)


def optional(field):
    return Field(field.name, u8(1) + field.honest, [
        *((what, u8(1) + data) for what, data in field.odd),
        (f"no {field.name}", u8(0)), (f"{field.name} neither there nor absent", u8(2) + field.honest)])


def many(field, honest=1):
    """A count, followed by that many of `field`."""
    return Field(field.name, v(honest) + field.honest * honest, [
        *((what, v(1) + data) for what, data in field.odd),
        (f"no {field.name} in the list", v(0)), (f"1000 × {field.name}", v(1000) + field.honest * 1000),
        *((f"{shown(n)} × {field.name} announced", v(n) + field.honest) for n in (2, 2**31, LAST // 32, LAST))])


def whole(name, field):
    """A message: nothing may follow its last field."""
    return Field(name, field.honest, [("all as it should be", field.honest), *field.odd,
                                      ("one byte too many", field.honest + b"\0"), ("empty", b"")])
