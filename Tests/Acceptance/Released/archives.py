"""Packs stores into the folder of a release, and unpacks them."""

import json
import pathlib
import tarfile


def pack(folder, name, work, paths, record):
    """Writes NAME.tar.xz with these paths below `work`, and NAME.json with what they must hold."""
    def neutral(entry):
        # RocksDB's log is for people, and describes the machine.
        if pathlib.PurePath(entry.name).name.startswith("LOG"):
            return None
        entry.uid = entry.gid = entry.mtime = 0
        entry.uname = entry.gname = ""
        return entry
    with tarfile.open(folder / f"{name}.tar.xz", "w:xz") as archive:
        for path in paths:
            archive.add(work / path, path, filter=neutral)
    write(folder, name, record)


def write(folder, name, record):
    (folder / f"{name}.json").write_text(layout(record) + "\n", encoding="utf-8")


def layout(value, indent=""):
    """JSON that has one line for everything that fits into one."""
    line, inner = json.dumps(value, ensure_ascii=False), indent + " "
    if len(line) < 200 or not isinstance(value, dict | list):
        return line
    if isinstance(value, list) and all(isinstance(each, str) for each in value):
        lines = [""]
        for text in map(layout, value):
            if len(lines[-1]) + len(text) > 110:
                lines.append("")
            lines[-1] += f" {text},"
        return "[\n" + "\n".join(indent + each for each in lines if each).removesuffix(",") + f"\n{indent}]"
    if isinstance(value, list):
        return "[\n" + ",\n".join(inner + layout(each, inner) for each in value) + f"\n{indent}]"
    fields = (f"{inner}{layout(name)}: {layout(each, inner)}" for name, each in value.items())
    return "{\n" + ",\n".join(fields) + f"\n{indent}}}"


def read(folder, name):
    return json.loads((folder / f"{name}.json").read_text(encoding="utf-8"))


def unpack(folder, name, work):
    """Returns what the store must hold."""
    with tarfile.open(folder / f"{name}.tar.xz") as archive:
        # Newer versions of Python would change the modes of the files.
        archive.extraction_filter = lambda entry, _: entry
        archive.extractall(work)
    return read(folder, name)
