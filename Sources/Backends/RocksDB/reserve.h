/* RocksDB frees space only by writing a new file first. The file rocksdb/kv-reserve holds the space for that. */
#pragma once

#include "files.h"

#include <atomic>
#include <sys/statvfs.h>

namespace {

constexpr uint64_t MIB = 1 << 20;
/* Space for a manifest, an options file and a few batches of deletes. */
constexpr uint64_t SLACK = MIB / 4;
constexpr char RESERVE_FILE[] = "/kv-reserve";

struct Volume {
    /* A file system that reports no size counts as unlimited, as it does for the host. */
    uint64_t size = uint64_t{1} << 50, free = size;

    explicit Volume(const std::string &path) {
        struct statvfs disk;
        if (statvfs(path.c_str(), &disk) != 0 || disk.f_blocks == 0) return;
        size = disk.f_blocks * disk.f_frsize;
        free = disk.f_bavail * disk.f_frsize;
    }
};

Status no_space() { return Status::NoSpace("the reserve is needed for deletes"); }

/* For one thread at a time, except for `size`. */
class Reserve {
  public:
    ~Reserve() {
        if (file >= 0) close(file);
    }

    Status open_in(const std::string &path) {
        directory = path;
        file = open((directory + RESERVE_FILE).c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        struct stat found;
        if (file < 0 || fstat(file, &found) != 0) return system_error("cannot open the reserve");
        /* A copy of the directory can have a sparse file. */
        held = std::min<uint64_t>(found.st_size, found.st_blocks * 512) / MIB * MIB;
        return Status::OK();
    }

    uint64_t size() const { return held; }

    /* Changes nothing if it fails. */
    Status resize(uint64_t bytes) {
        if (bytes == held) return Status::OK();
        if (bytes > held && Volume(directory).free < bytes - held + SLACK) return no_space();
        Status status = bytes > held ? allocate(bytes, SLACK) : Status::OK();
        /* In pieces, because btrfs frees an extent only as a whole. */
        for (uint64_t end = held; end < bytes && status.ok(); end += MIB) status = allocate(end, MIB);
        if (status.ok()) held = bytes;
        return trim(status);
    }

    /* Checks that this much is free besides the reserve, by allocating it, because statvfs does not show most quotas. */
    Status probe(uint64_t bytes) { return Volume(directory).free < bytes ? no_space() : trim(allocate(held, bytes)); }

    /* Runs a job that writes `least` to `most` bytes. The reserve is released only if the job may need it, because the
     * host would take the space for new writes. */
    template <typename Job> Status lend(uint64_t least, uint64_t most, Job job) {
        Status status = probe(most + SLACK);
        if (!is_full(status)) return status.ok() ? job() : status;
        const uint64_t before = held;
        status = least > held ? probe(least - held) : Status::OK();
        if (status.ok()) status = resize(0);
        if (status.ok()) status = job();
        Status regained;
        while (regained.ok() && held < before) regained = resize(held + MIB);
        return status.ok() && !is_full(regained) ? regained : status;
    }

  private:
    Status allocate(uint64_t offset, uint64_t bytes) {
        while (fallocate(file, 0, offset, bytes) != 0) {
            /* Such a file system cannot set space aside, so its reported free space has to do. */
            if (errno == EOPNOTSUPP) break;
            if (errno != EINTR) return system_error("cannot extend the reserve");
        }
        return Status::OK();
    }

    /* Cuts the file to the reserve's size, because even a failed allocation can keep blocks. */
    Status trim(const Status &result) {
        return ftruncate(file, held) == 0 ? result : system_error("cannot shorten the reserve");
    }

    std::string directory;
    int file = -1;
    std::atomic<uint64_t> held{0};
};

} // namespace
