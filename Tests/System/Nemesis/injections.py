"""Faults in a backend's files: flipped bits, reverted pages and files, and deleted files."""

import os
import re
import typing

from backend_images import ATTRIBUTE, FORMATS, File, Unreadable

KINDS = ("flip-key", "revert-page", "flip-page", "delete-file", "revert-file")
KEY = re.compile(rb"cold-\d{5}|hot-\d|\{bank\}\d")


class Overwrite(typing.NamedTuple):
    path: str
    offset: int
    data: bytes

    def applied(self, image):
        old = image[self.path].data
        return image | {self.path: File(old[: self.offset] + self.data + old[self.offset + len(self.data) :])}

    def inject(self, directory):
        with open(os.path.join(directory, self.path), "r+b") as file:
            os.pwrite(file.fileno(), self.data, self.offset)

    def __str__(self):
        return f"overwrite {self.path} at {self.offset}, length {len(self.data)}"


class Replace(typing.NamedTuple):
    path: str
    file: File

    def applied(self, image):
        return image | {self.path: self.file}

    def inject(self, directory):
        """In place, so that a node that has the file open sees the change."""
        with open(os.path.join(directory, self.path), "wb") as file:
            file.write(self.file.data)
            if self.file.header:
                os.setxattr(file.fileno(), ATTRIBUTE, self.file.header)

    def __str__(self):
        return f"replace {self.path}"


class Rename(typing.NamedTuple):
    path: str
    target: str

    def applied(self, image):
        return Delete(self.path).applied(image) | {self.target: image[self.path]}

    def inject(self, directory):
        os.rename(os.path.join(directory, self.path), os.path.join(directory, self.target))


class Delete(typing.NamedTuple):
    path: str

    def applied(self, image):
        return {path: file for path, file in image.items() if path != self.path}

    def inject(self, directory):
        os.remove(os.path.join(directory, self.path))


def plan(backend, kind, image, older, count, rng):
    """Up to `count` injections of one kind. A database has few files, so it gets one whole-file fault at a time."""

    def some(candidates, most=count):
        return rng.sample(sorted(candidates), min(most, len(candidates)))

    files = count if backend == "file" else 1
    if kind == "delete-file":
        return [Delete(path) for path in some(image, files)]
    if kind == "revert-file" or (kind, backend) == ("revert-page", "file"):
        changed = [path for path in older if older[path] != image.get(path)]
        return [Replace(path, older[path]) for path in some(changed, files)]
    if backend == "file" and kind == "flip-key":
        return [flip_name(path, rng) for path in some([path for path in image if KEY.match(os.fsencode(path))])]
    if backend == "file":
        return [flip_file(path, image[path], rng) for path in some([path for path in image if any(image[path])])]
    live = FORMATS[backend].live_pages(image)
    if kind == "revert-page":
        old = FORMATS[backend].pages(older)
        changed = [number for number in live if number in old and old[number].data != live[number].data]
        return [Overwrite(live[number].path, live[number].offset, old[number].data) for number in some(changed)]
    if kind == "flip-key":
        spans = some([(page, match.span()) for page in live.values() for match in KEY.finditer(page.data)])
    else:
        # Headers and cell pointers are a small part of a page, but no record's checksum covers them.
        pages = rng.choices(sorted(live.values()), k=count)
        spans = [(page, (0, 32 if rng.random() < 0.25 else len(page.data))) for page in pages]
    places = sorted({(page, rng.randrange(*span)) for page, span in spans})
    return [Overwrite(page.path, page.offset + at, flipped(page.data[at : at + 1], rng)) for page, at in places]


def flipped(data, rng):
    result = bytearray(data)
    result[rng.randrange(len(data))] ^= 1 << rng.randrange(8)
    return bytes(result)


def flip_file(path, file, rng):
    field = rng.choice([field for field in File._fields if getattr(file, field)])
    return Replace(path, file._replace(**{field: flipped(getattr(file, field), rng)}))


def flip_name(path, rng):
    while True:
        name = flipped(os.fsencode(path), rng)
        if b"/" not in name and b"\0" not in name:
            return Rename(path, os.fsdecode(name))


def effects(backend, image, injections):
    """For each injection alone, the names of the entries that it changes or makes unreadable."""
    before = FORMATS[backend].entries(image)
    for injection in injections:
        try:
            after = FORMATS[backend].entries(injection.applied(image))
        except Unreadable:
            after = {}
        yield {name for name in before.keys() | after.keys() if before.get(name) != after.get(name)}
