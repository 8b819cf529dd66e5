/* Returns the space of deleted and overwritten values to a disk that needs it.
 *
 * RocksDB drops such a value when a compaction merges it with the later write. Deletes are too small to cause a compaction,
 * and it can need space for a copy of all data. The reclaimer rewrites one file at a time, which fits into the reserve. */
#pragma once

#include "store.h"

#include <rocksdb/sst_file_reader.h>

#include <condition_variable>
#include <utility>

namespace {

class Reclaimer {
  public:
    /* Failures other than a lack of space. If one affects the database, the next write reports it too. */
    std::atomic<uint64_t> errors{0};

    explicit Reclaimer(Store &store) : store(store) {}

    ~Reclaimer() { stop(); }

    void start() {
        thread = std::thread([this] {
            while (pause(std::chrono::seconds(1))) {
                try {
                    succeeded(step());
                } catch (const std::exception &) {
                    errors++;
                }
            }
        });
    }

    void stop() {
        {
            const std::lock_guard<std::mutex> lock(sleeping);
            is_stopping = true;
        }
        wake.notify_one();
        if (thread.joinable()) thread.join();
    }

  private:
    using Clock = std::chrono::steady_clock;
    using Table = rocksdb::SstFileMetaData;
    using Names = std::vector<std::string>;

    /* Estimated parts of a table file, in bytes. The remainder is mostly tombstones. */
    struct Usage {
        uint64_t live = 0, garbage = 0;
    };

    bool pause(Clock::duration time) {
        std::unique_lock<std::mutex> lock(sleeping);
        return !wake.wait_for(lock, time, [this] { return is_stopping.load(); });
    }

    bool succeeded(const Status &status) {
        if (!status.ok() && !is_full(status)) errors++;
        return status.ok();
    }

    Status step() {
        std::unique_lock<std::mutex> lock(store.writer);
        const uint64_t garbage = store.events->garbage;
        /* Work that failed is repeated ever more rarely, unless there are new deletes, so that an idle node stays idle. */
        if (garbage >= seen_garbage + MIB) delay = waited = 0;
        if (waited++ < delay) return Status::OK();
        Status status = store.resume();
        if (status.ok()) succeeded(store.adapt(0));
        /* A pass in the middle of a bulk delete would copy values that are about to be deleted. */
        if (std::exchange(latest_garbage, garbage) < garbage && postponed++ < 10) return status;
        postponed = 0;
        if (status.ok() && is_worthwhile(garbage)) {
            const Status flushed = store.flush();
            lock.unlock();
            status = reclaim();
            lock.lock();
            if (status.ok()) status = flushed;
            if (status.ok() && !is_stopping) store.events->forget_garbage(garbage);
            store.write_note();
        }
        seen_garbage = garbage;
        waited = 0;
        delay = status.ok() ? 0 : std::min(2 * delay + 1, 3600);
        return status;
    }

    /* A node resumes writes once its free space has grown by a quarter, so an eighth is early enough. */
    bool is_worthwhile(uint64_t garbage) {
        if (garbage < MIB) return false;
        uint64_t stored = store.current()->property(rocksdb::DB::Properties::kLiveSstFilesSize);
        succeeded(add_file_sizes(store.directory, false, &stored));
        const uint64_t free = Volume(store.directory).free;
        if (delay > 0 || free < 64 * MIB || std::min(garbage, stored) >= free / 8) return true;
        /* The host can reach a quota without RocksDB noticing. It needs twice its ballast to resume. */
        return garbage != seen_garbage && !succeeded(store.reserve.probe(32 * MIB));
    }

    Status reclaim() {
        const auto tables = store.current()->tables();
        Status result;
        uint64_t live = 0;
        for (const auto &level : tables.levels) {
            for (const Table &file : level.files) {
                Usage usage;
                Status status = sample(file, &usage);
                if (is_stopping) return result;
                live += usage.live;
                if (status.ok() && usage.garbage > file.size / 64) {
                    std::unique_lock<std::mutex> lock(store.writer);
                    const auto began = Clock::now();
                    status = rewrite({file.name}, level.level, file.size - usage.garbage);
                    lock.unlock();
                    /* Otherwise the host could apply only one batch for each file. */
                    pause((Clock::now() - began) / 2);
                }
                /* An automatic compaction may have replaced the file. */
                if (!status.ok() && !status.IsPathNotFound()) result = status;
            }
        }
        const std::lock_guard<std::mutex> lock(store.writer);
        if (result.ok()) succeeded(drop_tombstones(live));
        if (store.options.disable_auto_compactions) succeeded(merge_small_files());
        succeeded(store.adapt(0));
        return result;
    }

    /* Looks up about a thousand of the file's values, evenly spread over its bytes. */
    Status sample(const Table &file, Usage *usage) {
        rocksdb::SstFileReader reader(reading_options());
        const Status status = reader.Open(store.directory + file.name);
        if (!status.ok()) return status;
        const auto properties = reader.GetTableProperties();
        const double total = properties->raw_key_size + properties->raw_value_size;
        rocksdb::ReadOptions options;
        options.fill_cache = false;
        const std::unique_ptr<rocksdb::Iterator> each(reader.NewIterator(options));
        double share = 0;
        for (each->SeekToFirst(); each->Valid() && !is_stopping; each->Next()) {
            /* A stored key includes its sequence number. */
            share += (each->key().size() + 8 + each->value().size()) / total;
            if (share < 0.001) continue;
            (store.current()->is_garbage(each->key(), each->value()) ? usage->garbage : usage->live) += share * file.size;
            share = 0;
        }
        return each->status();
    }

    rocksdb::Options reading_options() {
        const std::lock_guard<std::mutex> lock(store.writer);
        return store.options;
    }

    /* A tombstone can be dropped only together with all older files, so this needs space for all remaining values. */
    Status drop_tombstones(uint64_t live) {
        const auto tables = store.current()->tables();
        if (tables.size < 2 * live + MIB || live > store.options.max_compaction_bytes) return Status::OK();
        Names names;
        int last = 1;
        for (const auto &level : tables.levels) {
            for (const Table &file : level.files) names.push_back(file.name);
            if (!level.files.empty()) last = std::max(last, level.level);
        }
        return rewrite(names, last, live + live / 8);
    }

    /* A read checks every file of level 0, and each pass adds one. */
    Status merge_small_files() {
        const auto files = store.current()->tables().levels[0].files;
        const uint64_t limit = std::min<uint64_t>(std::max(store.reserve.size() / 2, MIB), store.options.write_buffer_size);
        Status status;
        for (size_t next = 0; next < files.size() && status.ok() && !is_stopping;) {
            Names names;
            uint64_t bytes = 0;
            do {
                names.push_back(files[next].name);
                bytes += files[next++].size;
            } while (next < files.size() && bytes + files[next].size <= limit);
            if (names.size() > 1) status = rewrite(names, 0, bytes);
        }
        return status;
    }

    /* Replaces the files by about `bytes` in the given level. Needs the lock `writer`. */
    Status rewrite(const Names &names, int level, uint64_t bytes) {
        if (store.events->is_stopped) return no_space();
        const auto database = store.current();
        rocksdb::CompactionOptions options;
        options.compression = store.options.compression;
        if (level > 0) options.output_file_size_limit = store.options.target_file_size_base;
        /* Background jobs would move the files, and compete for the reserve. */
        Status status = database->db->PauseBackgroundWork();
        if (!status.ok()) return status;
        if (store.events->is_stopped) {
            status = no_space();
        } else if (are_present(names, level)) {
            status = store.reserve.lend(bytes, 2 * bytes, [&] { return database->db->CompactFiles(options, names, level); });
        }
        const Status continued = database->db->ContinueBackgroundWork();
        return status.ok() ? continued : status;
    }

    bool are_present(const Names &names, int last_level) {
        const auto tables = store.current()->tables();
        size_t found = 0;
        for (int level = 0; level <= last_level; level++) {
            for (const Table &file : tables.levels[level].files) found += std::count(names.begin(), names.end(), file.name);
        }
        return found == names.size();
    }

    Store &store;
    std::thread thread;
    std::mutex sleeping;
    std::condition_variable wake;
    std::atomic<bool> is_stopping{false};
    /* The estimate at the last decision about a pass, and at the last step. */
    uint64_t seen_garbage = 0, latest_garbage = 0;
    /* In steps. */
    int delay = 0, waited = 0, postponed = 0;
};

} // namespace
