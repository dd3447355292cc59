"""Puts many mutations into one build. The environment variable MUTATION then says which one is in force.

Each function that a patch changes gets one body for each patch, and its own body for all other cases. This relies on the
layout of `swift format`: a body ends in the first line that is indented like its declaration.
"""

import re

# One such file goes into each target that has switches.
SWITCH = """internal import Glibc
@usableFromInline let mutationInForce = getenv("MUTATION").flatMap { Int(String(cString: $0)) } ?? -1
"""
DECLARATION = re.compile(r"^( *)(?:[@\w()]+ )*?(?:func |init<|var \w+: [^=\n]*\{)", re.M)
CONTINUED = re.compile(r"\s*(\{|->|where |async |throws)")


def opening_brace(text, place):
    """Where the body of the declaration at `place` opens; None if it has no body."""
    depth = 0
    for place in range(place, len(text)):
        depth += {"(": 1, ")": -1}.get(text[place], 0)
        if depth == 0 and text[place] == "{":
            return place
        if depth == 0 and text[place] == "\n" and not CONTINUED.match(text, place):
            return None
    return None


def split(text):
    """Cuts a file into the bodies of its functions (odd places) and everything between them (even places)."""
    parts, done, place = [], 0, 0
    while found := DECLARATION.search(text, place):
        brace = opening_brace(text, found.start())
        if brace is None:
            place = found.end()
            continue
        line_end = text.index("\n", brace)
        end = text.index(f"\n{found[1]}}}", brace) if line_end == brace + 1 else text.rindex("}", brace, line_end)
        parts += [text[done : brace + 1], text[brace + 1 : end]]
        done = place = end
    return parts + [text[done:]]


def changes_only_bodies(original, mutated):
    return split(original)[::2] == split(mutated)[::2]


def with_return(before, body):
    """A body that is one expression needs its `return` inside an `if`."""
    declaration = before[[found.start() for found in DECLARATION.finditer(before)][-1] :]
    while re.search(r"\([^()]*\)", declaration):
        declaration = re.sub(r"\([^()]*\)", "", declaration)
    code = re.sub(r"^ *//.*\n", "", body, flags=re.M).lstrip("\n")
    indent = re.match(" *", code)[0]
    is_statement = re.match(r" *(switch|if|do|while|for|guard|let|var|defer|return)\b", code)
    has_return = re.search(r"\breturn\b" if is_statement else rf"^{indent}(return|switch|while|do)\b", code, re.M)
    has_value = "->" in declaration or "var " in declaration
    return f"return {code.lstrip()}" if has_value and not has_return else body


def merged(original, mutated):
    """One file that does what `mutated[number]` does while MUTATION is that number."""
    parts = split(original)
    others = {number: split(text) for number, text in mutated.items()}
    for place in range(1, len(parts), 2):
        branches = [
            f"if mutationInForce == {number} {{\n{with_return(parts[place - 1], other[place])}\n}} else "
            for number, other in others.items() if other[place] != parts[place]]
        if branches:
            parts[place] = f"\n{''.join(branches)}{{\n{with_return(parts[place - 1], parts[place])}\n}}\n"
    return "".join(parts)
