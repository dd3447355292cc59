#!/usr/bin/env python3
"""The figures of Cluster/bench: a JSON line for each, and a table at the end.

    report.py figure NAME VALUE UNIT LIMIT FLOOR AIM        prints one line; "-" is none
    report.py table FILE                                    prints the lines of this file as a table
"""

import json
import sys

COLUMNS = ("name", "value", "unit", "limit", "ratio", "floor", "aim", "reached")
NUMBERS = ("value", "limit", "ratio")


def figure(name: str, value: float, unit: str, limit: float | None = None, floor: str = "-", aim: str = "-") -> None:
    """`limit` is what the value is compared with.

    A floor or an aim is "<=X" or ">=X" of the value. With an x behind ("<=5x"), it is of the ratio to the limit.
    """
    ratio = value / limit if limit else None

    def holds(claim: str) -> bool:
        number = ratio if claim.endswith("x") else value
        if claim == "-" or number is None:
            return False
        bound = float(claim[2:].rstrip("x"))
        return number <= bound if claim.startswith("<=") else number >= bound

    reached = "aim" if holds(aim) else "floor" if holds(floor) else "no" if floor != "-" else None
    numbers = [None if each is None else round(float(each), 3) for each in (value, limit, ratio)]
    claims = [None if each == "-" else each for each in (floor, aim)]
    cells = [name, numbers[0], unit, *numbers[1:], *claims, reached]
    print(json.dumps(dict(zip(COLUMNS, cells, strict=True))), flush=True)


def cell(value: float | str | None) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    return f"{value:,.2f}" if abs(value) < 10 else f"{value:,.0f}"


def table(path: str) -> None:
    with open(path) as file:
        figures = [json.loads(line) for line in file]
    heading = ["FIGURE", *(name.upper() for name in COLUMNS[1:])]
    rows = [heading, *([cell(each[name]) for name in COLUMNS] for each in figures)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    print()
    for row in rows:
        print("  ".join(text.rjust(width) if name in NUMBERS else text.ljust(width)
                        for name, text, width in zip(COLUMNS, row, widths, strict=True)).rstrip())
    missed = [each["name"] for each in figures if each["reached"] == "no"]
    print("\nfloors not reached: " + (", ".join(missed) or "none"))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["figure", name, value, unit, limit, floor, aim]:
            figure(name, float(value), unit, None if limit == "-" else float(limit), floor, aim)
        case ["table", path]:
            table(path)
        case _:
            sys.exit(__doc__)
