"""Reads a backend's files without the node, to aim faults at live pages and to see which entries a fault changed.

An image maps relative paths to files. It leaves out the node's own directory, `.kv`, which holds the journal."""

import contextlib
import errno
import os
import sqlite3
import struct
import tempfile
import typing

ATTRIBUTE = "user.kv.record"
IGNORED = (".kv", ".backend-type", ".backend-temporary", "lock.mdb", "kv.sqlite3-shm")


class File(typing.NamedTuple):
    data: bytes
    header: bytes = b""
    """The extended attribute in which the file backend keeps a record's header."""


class Page(typing.NamedTuple):
    path: str
    offset: int
    data: bytes


class Unreadable(Exception):
    """The image is structurally broken."""


def read_image(directory):
    image = {}
    for parent, directories, names in os.walk(directory):
        directories[:] = [name for name in directories if not name.startswith(IGNORED)]
        for name in names:
            if not name.startswith(IGNORED):
                path = os.path.join(parent, name)
                image[path[len(directory) + 1 :]] = read_file(path)
    return image


def read_file(path):
    with open(path, "rb") as file:
        data = file.read()
    try:
        return File(data, os.getxattr(path, ATTRIBUTE))
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP):
            raise
        return File(data)


class Files:
    def entries(self, image):
        return {os.fsencode(path): file for path, file in image.items()}


class LMDB:
    """The 64-bit little-endian layout of LMDB 0.9."""

    PATH = "data.mdb"
    HEADER, BRANCH, LEAF, BIG_DATA = 16, 1, 2, 1

    def pages(self, image):
        data = image[self.PATH].data
        (size,) = struct.unpack_from("<I", data, 40)
        return {
            start // size: Page(self.PATH, start, data[start : start + size]) for start in range(0, len(data), size)
        }

    def live_pages(self, image):
        return self.walk(image)[0]

    def entries(self, image):
        return self.walk(image)[1]

    def walk(self, image):
        """The pages and entries of the main tree, as of the last commit."""
        try:
            pages, live, entries = self.pages(image), {}, {}
            metas = [struct.unpack_from("<QQQ", pages[number].data, 128) for number in (0, 1)]
            root, _, _ = max(metas, key=lambda meta: meta[2])
            pending = [root]
            while pending:
                number = pending.pop()
                if number in live:
                    raise Unreadable(f"page {number} has two parents")
                live[number] = pages[number]
                pending += self.read_page(pages[number].data, image[self.PATH].data, entries)
        except (KeyError, ValueError, struct.error) as error:
            raise Unreadable(repr(error)) from error
        return live, entries

    def read_page(self, page, file, entries):
        """Adds a leaf's entries, or returns a branch's children."""
        kind, lower = struct.unpack_from("<HH", page, 10)
        if not kind & (self.BRANCH | self.LEAF):
            raise Unreadable("a page of the tree is neither a branch nor a leaf")
        children = []
        for (node,) in struct.iter_unpack("<H", page[self.HEADER : lower]):
            number, flags, key_length = struct.unpack_from("<IHH", page, node)
            source, start = page, node + 8 + key_length
            key = page[node + 8 : start]
            if kind & self.BRANCH:
                children.append(number | flags << 32)
                continue
            if flags & self.BIG_DATA:
                source, start = file, struct.unpack_from("<Q", page, start)[0] * len(page) + self.HEADER
            entries[key[2:]] = (key, source[start : start + number])
        return children


class SQLite:
    PATH, LOG = "kv.sqlite3", "kv.sqlite3-wal"
    LOG_HEADER, FRAME_HEADER, TREE_PAGES = 32, 24, (2, 5, 10, 13)
    INDEX = "SELECT partition, key, rowid FROM records INDEXED BY sqlite_autoindex_records_1 ORDER BY 1, 2"

    def pages(self, image):
        """The current location of each page. Like a running node, this does not verify the log's checksums."""
        data, log = image[self.PATH].data, image.get(self.LOG, File(b"")).data
        (size,) = struct.unpack_from(">H", data, 16)
        pages = {at // size + 1: Page(self.PATH, at, data[at : at + size]) for at in range(0, len(data), size)}
        uncommitted = {}
        for at in range(self.LOG_HEADER + self.FRAME_HEADER, len(log) - size + 1, self.FRAME_HEADER + size):
            number, commits, salt = struct.unpack_from(">II8s", log, at - self.FRAME_HEADER)
            if salt != log[16:24]:
                break
            uncommitted[number] = Page(self.LOG, at, log[at : at + size])
            if commits:
                pages |= uncommitted
                uncommitted = {}
        return pages

    def live_pages(self, image):
        return {number: page for number, page in self.pages(image).items() if page.data[0] in self.TREE_PAGES}

    def entries(self, image):
        try:
            with tempfile.NamedTemporaryFile() as file:
                for number, page in self.pages(image).items():
                    os.pwrite(file.fileno(), page.data, (number - 1) * len(page.data))
                with contextlib.closing(sqlite3.connect(f"file:{file.name}?immutable=1", uri=True)) as database:
                    database.text_factory = bytes
                    records = {row[1]: row for row in database.execute("SELECT * FROM records")}
                    # In format 2, a key is also lost if only its index entry changes.
                    if database.execute("PRAGMA user_version").fetchone() == (2,):
                        for entry in database.execute(self.INDEX):
                            records[entry[1]] = records.get(entry[1], ()) + entry
                    return records | {row[:2]: row for row in database.execute("SELECT * FROM metadata")}
        except (KeyError, ValueError, MemoryError, struct.error, sqlite3.Error) as error:
            raise Unreadable(repr(error)) from error


FORMATS = {"file": Files(), "lmdb": LMDB(), "sqlite": SQLite()}
