/*
 * RocksDB 7.8 or newer as an engine: a log-structured merge tree, for data that is much larger than memory.
 *
 * One database in the folder `rocksdb` within the data folder, readable with `ldb --db=DATA/rocksdb scan --hex`. Its keys:
 *
 *     space u8, partition u32 big-endian, key    what the host stores; the order is the host's
 *
 * and in the column family `counts`, away from damage among the others:
 *
 *     0, partition u32 big-endian                how many records the partition has, u64 little-endian
 *
 * A batch is one WriteBatch, synced: all or nothing. RocksDB keeps a checksum for each block, and one that fails makes every
 * record of that block KV_DAMAGED.
 *
 * In RocksDB's log of what was written last, a power cut can leave the end of a batch without its beginning, which looks
 * like damage. To tell them apart the file `rocksdb/acknowledged` has the sequence number of the last batch that was
 * acknowledged, u64 in the byte order of the machine, not synced: the log is read up to the first place that makes no sense,
 * and open fails with KV_DAMAGED when that was before the number. A second u64 is the estimate `Events::garbage`.
 *
 * Memory is bounded by the options in `declarations`: the block cache, which also holds indexes and filters, and two
 * memtables. RocksDBPlugin.swift repeats the declarations for the type `rocksdb`, and a test compares the two.
 */
#include "kv_backend.h"
#include "reclaimer.h"

#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/options.h>
#include <rocksdb/table.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <fcntl.h>
#include <memory>
#include <set>
#include <string>
#include <sys/stat.h>
#include <unistd.h>
#include <unordered_map>
#include <utility>
#include <vector>

struct kv_store : Store {
    /* The number of records in each partition, as of the opening `counted_opening`. Only apply uses them. */
    std::vector<uint64_t> records;
    uint64_t counted_opening = 0;
    std::atomic<uint64_t> total{0};
    /* Whether a batch has failed for lack of space since the last write. */
    bool was_full = false;
    Reclaimer reclaimer{*this};
};

namespace {

constexpr size_t PREFIX = 5;
/* The host deletes a record by overwriting it with a header that is no longer than this. */
constexpr size_t TOMBSTONE_BYTES = 64;

int32_t fail(kv_error *error, int32_t code, const std::string &message, const std::string &cause = "") {
    std::snprintf(error->message, sizeof error->message, "%s", message.c_str());
    std::snprintf(error->cause, sizeof error->cause, "%s", cause.c_str());
    return code;
}

int32_t fail_of_system(kv_error *error, const std::string &message) {
    const int number = errno;
    const std::string cause = std::strerror(number);
    if (number == ENOSPC || number == EDQUOT) return fail(error, KV_FULL, "the disk is full; free some space", cause);
    const bool is_locked = number == EROFS || number == EACCES || number == EPERM;
    return fail(error, is_locked ? KV_READ_ONLY : KV_IO, message, cause);
}

int32_t fail_of(kv_error *error, const Status &status, const std::string &doing) {
    const std::string text = status.ToString();
    if (is_full(status)) return fail(error, KV_FULL, doing + ": the disk is full; free some space", text);
    if (status.IsCorruption()) {
        return fail(
            error, KV_DAMAGED, doing + ": the data is corrupt; move the data directory away, and follow `kv status`",
            text);
    }
    return fail(error, KV_IO, doing + ": " + text);
}

/* Runs body; what it throws, which can only be a lack of memory, does not leave the library. */
template <typename Body> int32_t guarded(kv_error *error, int32_t code, Body body) {
    try {
        return body();
    } catch (const std::exception &exception) {
        return fail(error, code, "an exception in RocksDB or its plugin", exception.what());
    }
}

Slice slice(kv_span span) { return Slice(static_cast<const char *>(span.bytes), span.count); }

kv_span span(const Slice &slice) { return kv_span{slice.data(), slice.size()}; }

std::string full_key(char space, uint32_t partition, const Slice &key = Slice()) {
    std::string result(1, space);
    for (int shift = 24; shift >= 0; shift -= 8) result.push_back(static_cast<char>(partition >> shift & 0xFF));
    return result.append(key.data(), key.size());
}

/* The first key behind all of the partition. */
std::string end_of(char space, uint32_t partition) {
    return partition == KV_NODE ? std::string(1, static_cast<char>(space + 1)) : full_key(space, partition + 1);
}

/* Opening. */

/* Status says what is wrong. RocksDB's own writes on to a file that it couldn't write to, which ends the process where the
 * library was built with assertions, as Debian's is. */
class NoLog : public rocksdb::Logger {
  public:
    using rocksdb::Logger::Logv;
    void Logv(const char *, va_list) override {}
};

enum { CACHE_BYTES, WRITE_BUFFER_BYTES, COMPRESSION, OPTION_COUNT };

const kv_option_declaration declarations[OPTION_COUNT + 1] = {
    {"cache_bytes", KV_OPTION_INTEGER, 1 << 20, int64_t{1} << 46, nullptr, "33554432", "the size of the block cache"},
    {"write_buffer_bytes", KV_OPTION_INTEGER, 1 << 20, int64_t{1} << 46, nullptr, "67108864",
     "the size of a memtable; there are at most two"},
    {"compression", KV_OPTION_STRING, 0, 0, "none lz4 zstd", "none", "the compression of new table files"},
    {},
};

int32_t parse_size(const kv_option_declaration &option, const char *text, uint64_t *size, kv_error *error) {
    char *end = nullptr;
    const long long value = std::strtoll(text, &end, 10);
    *size = static_cast<uint64_t>(value);
    /* An empty text and an overflow are outside the range too. */
    if (*end == '\0' && value >= option.minimum && value <= option.maximum) return KV_OK;
    return fail(
        error, KV_INVALID,
        std::string("option ") + option.name + " must be an integer from " + std::to_string(option.minimum) + " to " +
            std::to_string(option.maximum));
}

int32_t parse_compression(const std::string &text, rocksdb::CompressionType *type, kv_error *error) {
    if (text == "none") *type = rocksdb::kNoCompression;
    else if (text == "lz4") *type = rocksdb::kLZ4Compression;
    else if (text == "zstd") *type = rocksdb::kZSTD;
    else return fail(error, KV_INVALID, "option compression must be one of none, lz4, zstd");
    const auto supported = rocksdb::GetSupportedCompressions();
    if (text == "none" || std::count(supported.begin(), supported.end(), *type) > 0) return KV_OK;
    return fail(error, KV_UNSUPPORTED, "this build of RocksDB lacks " + text + "; choose another compression");
}

/* By default RocksDB keeps the index and filter of every open file outside the cache, so memory grows with the data.
 * They are partitioned because whole ones would evict each other from a small cache. */
rocksdb::TableFactory *new_table_factory(uint64_t cache_bytes) {
    rocksdb::BlockBasedTableOptions table;
    table.block_cache = rocksdb::NewLRUCache(cache_bytes);
    table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
    table.cache_index_and_filter_blocks = true;
    table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
    table.partition_filters = true;
    return rocksdb::NewBlockBasedTableFactory(table);
}

int32_t configure(const kv_open *request, rocksdb::Options *options, kv_error *error) {
    const char *values[OPTION_COUNT];
    for (int index = 0; index < OPTION_COUNT; index++) values[index] = declarations[index].default_value;
    for (uint32_t i = 0; i < request->option_count; i++) {
        const std::string name = request->options[i].name;
        int index = 0;
        while (index < OPTION_COUNT && name != declarations[index].name) index++;
        if (index == OPTION_COUNT) {
            return fail(
                error, KV_INVALID, "there is no option " + name + "; valid options: cache_bytes, write_buffer_bytes, compression");
        }
        values[index] = request->options[i].value;
    }
    uint64_t cache_bytes = 0, write_buffer_bytes = 0;
    int32_t code = parse_size(declarations[CACHE_BYTES], values[CACHE_BYTES], &cache_bytes, error);
    if (code == KV_OK) {
        code = parse_size(declarations[WRITE_BUFFER_BYTES], values[WRITE_BUFFER_BYTES], &write_buffer_bytes, error);
    }
    if (code == KV_OK) code = parse_compression(values[COMPRESSION], &options->compression, error);
    if (code != KV_OK) return code;
    options->table_factory.reset(new_table_factory(cache_bytes));
    /* The reserve is as large as the largest file, so a small volume gets small files. */
    const uint64_t file_limit = std::max(MIB, Volume(request->path).size / 32);
    options->write_buffer_size = std::min(write_buffer_bytes, file_limit);
    options->target_file_size_base = std::min(64 * MIB, file_limit);
    options->max_bytes_for_level_base = 4 * options->target_file_size_base;
    options->max_compaction_bytes = 25 * options->target_file_size_base;
    /* A log is kept until both column families have flushed it, and `counts` fills slowly. The default limit is 16
     * memtables, all of which a restart would have to read. */
    options->max_total_wal_size = 2 * options->write_buffer_size;
    options->max_manifest_file_size = std::min(16 * MIB, file_limit);
    options->create_missing_column_families = true;
    /* What this mode might forget is found out with the file `acknowledged`. */
    options->wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
    /* Room is taken when it is needed: otherwise a disk seems full early. */
    options->allow_fallocate = false;
    options->info_log = std::make_shared<NoLog>();
    /* close_store does it; a second attempt to flush the same buffer is no more than trouble. */
    options->avoid_flush_during_shutdown = true;
    options->max_open_files = 256;
    return KV_OK;
}

int32_t make_folder(const kv_open *request, const std::string &folder, kv_error *error) {
    if (access(request->path, W_OK) != 0) return fail_of_system(error, "cannot write the data directory");
    if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) {
        return fail_of_system(error, "cannot create the rocksdb directory");
    }
    /* Also when it is there: the process that made it may have been killed before it came to this. */
    const int parent = open(request->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool is_durable = parent >= 0 && fsync(parent) == 0;
    const int32_t code = is_durable ? KV_OK : fail_of_system(error, "cannot sync the data directory");
    if (parent >= 0) close(parent);
    return code;
}

int32_t load_counts(kv_store *store, kv_error *error) {
    const auto database = store->current();
    std::unique_ptr<rocksdb::Iterator> each(database->db->NewIterator(rocksdb::ReadOptions(), database->families[1]));
    uint64_t total = 0;
    std::fill(store->records.begin(), store->records.end(), 0);
    for (each->SeekToFirst(); each->Valid(); each->Next()) {
        const Slice key = each->key(), value = each->value();
        uint32_t partition = 0;
        for (size_t i = 1; i < PREFIX && key.size() == PREFIX; i++) {
            partition = partition << 8 | static_cast<uint8_t>(key[i]);
        }
        if (key.size() != PREFIX || value.size() != sizeof(uint64_t) || partition >= store->records.size()) {
            return fail(error, KV_FOREIGN, "the database in the rocksdb directory was not created by this backend and version");
        }
        for (size_t i = sizeof(uint64_t); i > 0; i--) {
            store->records[partition] = store->records[partition] << 8 | static_cast<uint8_t>(value[i - 1]);
        }
        total += store->records[partition];
    }
    if (!each->status().ok()) return fail_of(error, each->status(), "cannot read the number of records");
    store->total = total;
    store->counted_opening = store->openings;
    return KV_OK;
}

/* RocksDB has no codes for these causes. */
int32_t fail_to_open(kv_error *error, const Status &status) {
    const std::string text = status.ToString();
    const auto mentions = [&](const char *part) { return text.find(part) != std::string::npos; };
    if (mentions("lock hold by current process") || mentions("While lock file")) {
        return fail(error, KV_IN_USE, "another store has the database open", text);
    }
    const bool lacks_current = status.IsInvalidArgument() && mentions("create_if_missing");
    if (lacks_current || mentions(LOST_WRITES)) {
        return fail(
            error, KV_DAMAGED, std::string(LOST_WRITES) + "; move the data directory away, and follow `kv status`",
            lacks_current ? "rocksdb/CURRENT is missing" : "");
    }
    for (int number : {EROFS, EACCES, EPERM}) {
        if (mentions(std::strerror(number))) return fail(error, KV_READ_ONLY, "cannot open the database: " + text);
    }
    return fail_of(error, status, "cannot open the database");
}

int32_t open_store(const kv_open *request, kv_store **result, kv_error *error) {
    return guarded(error, KV_IO, [&] {
        auto store = std::make_unique<kv_store>();
        store->directory = std::string(request->path) + "/rocksdb";
        store->records.resize(request->partitions);
        int32_t code = configure(request, &store->options, error);
        if (code == KV_OK) code = make_folder(request, store->directory, error);
        if (code != KV_OK) return code;
        const Status status = store->open();
        code = status.ok() ? load_counts(store.get(), error) : fail_to_open(error, status);
        if (code != KV_OK) return code;
        store->reclaimer.start();
        *result = store.release();
        return code;
    });
}

/* Reading. */

int32_t read_value(
    kv_store *store, uint32_t space, uint32_t partition, kv_span key, size_t, kv_sink sink, void *context, kv_error *error
) {
    return guarded(error, KV_IO, [&] {
        const auto database = store->current();
        rocksdb::PinnableSlice value;
        const std::string full = full_key(static_cast<char>(space), partition, slice(key));
        const Status status = database->db->Get(rocksdb::ReadOptions(), database->families[0], full, &value);
        if (status.IsNotFound()) return static_cast<int32_t>(KV_OK);
        if (!status.ok()) return fail_of(error, status, "cannot read a value");
        sink(context, span(value));
        return static_cast<int32_t>(KV_OK);
    });
}

int32_t scan(kv_store *store, const kv_scan *request, kv_visit visit, void *context, kv_error *error) {
    return guarded(error, KV_IO, [&] {
        const std::string after = full_key(KV_RECORDS, request->partition, slice(request->after));
        const std::string prefix = full_key(KV_RECORDS, request->partition, slice(request->prefix));
        const std::string end = end_of(KV_RECORDS, request->partition);
        const Slice bound(end);
        rocksdb::ReadOptions options;
        options.iterate_upper_bound = &bound;
        const auto database = store->current();
        std::unique_ptr<rocksdb::Iterator> each(database->db->NewIterator(options));
        each->Seek(std::max(after, prefix));
        if (each->Valid() && each->key() == Slice(after)) each->Next();
        for (; each->Valid() && each->key().starts_with(prefix); each->Next()) {
            const Slice key(each->key().data() + PREFIX, each->key().size() - PREFIX);
            if (visit(context, span(key), span(each->value())) != 0) return static_cast<int32_t>(KV_OK);
        }
        if (!each->status().ok()) return fail_of(error, each->status(), "cannot read a partition");
        return static_cast<int32_t>(KV_OK);
    });
}

/* Writing. */

/* Keeps the number of records exact: looks each key up, in what the batch did to it before and then in the database. */
class Counter {
  public:
    /* The size of the stored records that the batch replaces or deletes. */
    uint64_t replaced_bytes = 0;
    /* Whether the batch has records other than tombstones. */
    bool has_values = false;

    explicit Counter(kv_store *store) : store(store), database(store->current()), records(store->records) {}

    Status wipe(uint32_t partition) {
        wiped.insert(partition);
        const std::string begin = full_key(KV_RECORDS, partition), end = end_of(KV_RECORDS, partition);
        for (auto each = touched.begin(); each != touched.end();) {
            each = each->first.compare(0, PREFIX, begin) == 0 ? touched.erase(each) : std::next(each);
        }
        set(partition, 0);
        const rocksdb::Range range(begin, end);
        rocksdb::SizeApproximationOptions everywhere;
        everywhere.include_memtables = true;
        uint64_t bytes = 0;
        const Status status = database->db->GetApproximateSizes(everywhere, database->families[0], &range, 1, &bytes);
        replaced_bytes += bytes;
        return status;
    }

    /* Sets *is_stored if the database already has exactly this record. */
    Status change(const kv_operation &operation, const std::string &key, bool *is_stored) {
        const uint32_t partition = operation.partition;
        const bool is_put = operation.kind == KV_PUT;
        bool was_there = false;
        const auto known = touched.find(key);
        if (known != touched.end()) {
            was_there = known->second;
        } else if (wiped.count(partition) == 0) {
            rocksdb::PinnableSlice value;
            const Status status = database->db->Get(rocksdb::ReadOptions(), database->families[0], key, &value);
            /* A damaged record is one too, and what replaces it heals it. */
            if (!status.ok() && !status.IsNotFound() && !status.IsCorruption()) return status;
            was_there = !status.IsNotFound();
            *is_stored = is_put && status.ok() && value == slice(operation.value);
            if (*is_stored) return status;
            if (was_there) replaced_bytes += key.size() + value.size();
        }
        has_values = has_values || (is_put && operation.value.count > TOMBSTONE_BYTES);
        touched[key] = is_put;
        if (is_put && !was_there) set(partition, records[partition] + 1);
        /* An absent key in a corrupt block counts as present, so the count can already be 0. */
        if (!is_put && was_there && records[partition] > 0) set(partition, records[partition] - 1);
        return Status::OK();
    }

    Status write(rocksdb::WriteBatch *batch) const {
        for (uint32_t partition : changed) {
            std::string value;
            for (int shift = 0; shift < 64; shift += 8) {
                value.push_back(static_cast<char>(records[partition] >> shift & 0xFF));
            }
            const Status status = batch->Put(database->families[1], full_key(0, partition), value);
            if (!status.ok()) return status;
        }
        return Status::OK();
    }

    void commit() {
        for (uint32_t partition : changed) store->total += records[partition] - store->records[partition];
        store->records = std::move(records);
    }

  private:
    void set(uint32_t partition, uint64_t count) {
        records[partition] = count;
        changed.insert(partition);
    }

    kv_store *store;
    const std::shared_ptr<Database> database;
    std::vector<uint64_t> records;
    std::unordered_map<std::string, bool> touched;
    std::set<uint32_t> wiped, changed;
};

Status add(const kv_operation &operation, rocksdb::WriteBatch *batch, Counter *counter) {
    if (operation.kind == KV_WIPE) {
        for (char space : {KV_RECORDS, KV_METADATA}) {
            const Status status =
                batch->DeleteRange(full_key(space, operation.partition), end_of(space, operation.partition));
            if (!status.ok()) return status;
        }
        return counter->wipe(operation.partition);
    }
    const std::string key = full_key(static_cast<char>(operation.space), operation.partition, slice(operation.key));
    if (operation.space == KV_RECORDS) {
        bool is_stored = false;
        const Status status = counter->change(operation, key, &is_stored);
        /* On a full disk, the host repeats all batches of a flush until the last one fits. */
        if (!status.ok() || is_stored) return status;
    }
    return operation.kind == KV_PUT ? batch->Put(key, slice(operation.value)) : batch->Delete(key);
}

Status write_batch(kv_store *store, const kv_operation *operations, size_t count, bool *is_admitted) {
    rocksdb::WriteBatch batch;
    Counter counter(store);
    Status status;
    for (size_t i = 0; i < count && status.ok(); i++) status = add(operations[i], &batch, &counter);
    if (status.ok()) status = counter.write(&batch);
    if (!status.ok() || batch.Count() == 0) return status;
    status = store->admit(batch.GetDataSize());
    /* Deletes may take the last free bytes, because they lead to more. */
    if (is_full(status) && !counter.has_values && !store->events->is_stopped) status = Status::OK();
    *is_admitted = status.ok();
    if (status.ok()) status = store->write(&batch, counter.replaced_bytes);
    if (!status.ok()) return status;
    counter.commit();
    store->was_full = false;
    return status;
}

int32_t apply(kv_store *store, const kv_operation *operations, size_t count, kv_error *error) {
    return guarded(error, KV_POISONED, [&]() -> int32_t {
        const std::lock_guard<std::mutex> lock(store->writer);
        Status status;
        /* If it was a background job that ran out of space, the batch may still fit. */
        for (int attempt = 0; attempt < 2; attempt++) {
            status = store->resume();
            if (!status.ok()) break;
            if (store->counted_opening != store->openings && load_counts(store, error) != KV_OK) return KV_POISONED;
            bool is_admitted = false;
            status = write_batch(store, operations, count, &is_admitted);
            if (!is_full(status) || is_admitted || !store->events->is_stopped) break;
        }
        /* The failed batch may be complete in the log. If so, it must become visible now, and not at some later time. */
        if (is_full(status)) {
            const Status settled = store->settle();
            if (!settled.ok()) status = settled;
        }
        if (status.ok()) return KV_OK;
        if (is_full(status) && std::exchange(store->was_full, true)) {
            return fail(error, KV_FULL, "the disk is still full; free some space", status.ToString());
        }
        return fail_of(error, status, "cannot write a batch") == KV_FULL ? KV_FULL : KV_POISONED;
    });
}

/* Figures and the end. */

int32_t statistics(kv_store *store, kv_statistics *statistics, kv_error *error) {
    return guarded(error, KV_IO, [&] {
        const auto database = store->current();
        const std::pair<const char *, uint64_t> figures[] = {
            {"sorted_bytes", database->property("rocksdb.total-sst-files-size")},
            {"buffer_bytes", database->buffered_bytes()},
            {"cache_used_bytes", database->property("rocksdb.block-cache-usage")},
            {"pending_compaction_bytes", database->property("rocksdb.estimate-pending-compaction-bytes")},
            {"background_errors", database->property("rocksdb.background-errors") + store->reclaimer.errors},
            {"reserve_bytes", store->reserve.size()},
        };
        for (const auto &[name, value] : figures) {
            kv_figure *target = &statistics->figures[statistics->figure_count++];
            std::snprintf(target->name, sizeof target->name, "%s", name);
            target->value = value;
        }
        statistics->keys = store->total;
        database->db->GetAggregatedIntProperty(rocksdb::DB::Properties::kTotalSstFilesSize, &statistics->bytes_on_disk);
        const Status status = add_file_sizes(store->directory, false, &statistics->bytes_on_disk);
        return status.ok() ? static_cast<int32_t>(KV_OK) : fail_of(error, status, "cannot measure the database");
    });
}

int32_t close_store(kv_store *store, kv_error *error) {
    return guarded(error, KV_IO, [&] {
        std::unique_ptr<kv_store> last(store);
        last->reclaimer.stop();
        /* Spares the next open to read the log; if it fails the data is in the log all the same. */
        last->flush().PermitUncheckedError();
        const Status status = last->close();
        return status.ok() ? static_cast<int32_t>(KV_OK) : fail_of(error, status, "cannot close the database");
    });
}

/* If a user has files in the directory, it is renamed instead, because a compacted copy needs its name. */
int32_t remove_directory(const std::string &path, kv_error *error) {
    if (rmdir(path.c_str()) == 0 || errno == ENOENT) return KV_OK;
    if (errno != ENOTEMPTY && errno != EEXIST) return fail_of_system(error, "cannot remove the rocksdb directory");
    for (int number = 1;; number++) {
        const std::string aside = path + "-other-files-" + std::to_string(number);
        if (access(aside.c_str(), F_OK) == 0) continue;
        return rename(path.c_str(), aside.c_str()) == 0 ? KV_OK : fail_of_system(error, "cannot rename the rocksdb directory");
    }
}

int32_t destroy(kv_store *store, kv_error *error) {
    return guarded(error, KV_IO, [&] {
        std::unique_ptr<kv_store> last(store);
        last->reclaimer.stop();
        Status status = last->close();
        for (const char *name : {"/acknowledged", RESERVE_FILE}) {
            if (unlink((last->directory + name).c_str()) != 0 && errno != ENOENT) {
                return fail_of_system(error, std::string("cannot remove the file rocksdb") + name);
            }
        }
        if (status.ok()) status = rocksdb::DestroyDB(last->directory, last->options);
        /* DestroyDB ignores a directory that it cannot list. */
        std::vector<std::string> left;
        if (status.ok()) status = list_own_files(last->directory, &left);
        if (status.ok() && !left.empty()) status = Status::IOError(left[0] + " is left");
        if (!status.ok() && !status.IsNotFound()) return fail_of(error, status, "cannot remove the database");
        return remove_directory(last->directory, error);
    });
}

const kv_backend_table table = {
    KV_BACKEND_ABI,
    sizeof(kv_backend_table),
    "rocksdb",
    "RocksDB: a log-structured merge tree for data much larger than memory",
    KV_ATOMIC_BATCHES | KV_DURABLE | KV_ORDERED_SCAN | KV_BLOCK_CHECKSUMS,
    uint64_t{1} << 30,
    open_store,
    read_value,
    scan,
    apply,
    statistics,
    close_store,
    destroy,
};

} // namespace

const kv_backend_table *kv_backend_plugin(uint32_t host_abi) { return host_abi == KV_BACKEND_ABI ? &table : nullptr; }

const kv_option_declaration *kv_backend_options(void) { return declarations; }
