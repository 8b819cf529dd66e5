/* One opening of the database, and the callbacks that RocksDB makes during it. */
#pragma once

#include "files.h"

#include <rocksdb/compaction_filter.h>
#include <rocksdb/db.h>
#include <rocksdb/listener.h>
#include <rocksdb/version.h>

#include <atomic>

namespace {

class Events : public rocksdb::EventListener {
  public:
    /* Set when RocksDB has run out of space. It then writes nothing until it is reopened. */
    std::atomic<bool> is_stopped{false};
    /* An estimate of the bytes of deleted and overwritten values that are still on the disk. */
    std::atomic<uint64_t> garbage{0};

    void forget_garbage(uint64_t bytes) {
        uint64_t before = garbage;
        while (!garbage.compare_exchange_weak(before, before - std::min(before, bytes))) {}
    }

    /* After a less severe error, RocksDB would repeat a compaction that does not fit. */
    void OnBackgroundError(rocksdb::BackgroundErrorReason, Status *error) override {
        if (!is_full(*error)) return;
        *error = Status(*error, Status::Severity::kFatalError);
        is_stopped = true;
    }

    /* RocksDB's recovery does not cover quotas, and can hang after an attempt that failed. */
    void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason, Status, bool *is_automatic) override {
        *is_automatic = false;
    }

    void OnCompactionCompleted(rocksdb::DB *, const rocksdb::CompactionJobInfo &job) override {
        const uint64_t before = job.stats.total_input_bytes, after = job.stats.total_output_bytes;
        if (job.status.ok() && job.stats.num_input_records > 0 && before > after) forget_garbage(before - after);
    }
};

struct Database {
    std::unique_ptr<rocksdb::DB> db;
    /* The default one and `counts`. */
    std::vector<rocksdb::ColumnFamilyHandle *> families;

    Status open(const rocksdb::Options &options, const std::string &directory, bool is_writable);

    Status close() {
        for (auto *family : families) db->DestroyColumnFamilyHandle(family);
        families.clear();
        const Status status = db ? db->Close() : Status::OK();
        db.reset();
        return status;
    }

    /* Only a database that has failed or is read-only is still open here. */
    ~Database() { close().PermitUncheckedError(); }

    uint64_t property(const std::string &name) const {
        uint64_t value = 0;
        db->GetIntProperty(name, &value);
        return value;
    }

    uint64_t buffered_bytes() const { return property(rocksdb::DB::Properties::kCurSizeAllMemTables); }

    /* Level 0 starts with its newest file. */
    rocksdb::ColumnFamilyMetaData tables() const {
        rocksdb::ColumnFamilyMetaData result;
        db->GetColumnFamilyMetaData(&result);
        return result;
    }

    /* Whether a later write has replaced or deleted this stored value. A failed lookup proves nothing. */
    bool is_garbage(const Slice &key, const Slice &value) const {
        rocksdb::PinnableSlice current;
        const Status status = db->Get(rocksdb::ReadOptions(), families[0], key, &current);
        return status.IsNotFound() || (status.ok() && current != value);
    }
};

/* Lets the compaction of a single file drop values that were replaced in other files. That is safe in a crash, because a
 * write is synced before a lookup can see it. */
class GarbageFilter : public rocksdb::CompactionFilter {
  public:
    explicit GarbageFilter(const Database &database) : database(database) {}

    const char *Name() const override { return "GarbageFilter"; }

    Decision FilterV2(int, const Slice &key, ValueType, const Slice &value, std::string *, std::string *next) const override {
        if (!database.is_garbage(key, value)) return Decision::kKeep;
        /* kRemove would leave a tombstone, but the later write already hides all older values. */
        *next = key.ToString() + '\0';
        return Decision::kRemoveAndSkipUntil;
    }

  private:
    const Database &database;
};

class GarbageFilters : public rocksdb::CompactionFilterFactory {
  public:
    explicit GarbageFilters(const Database &database) : database(database) {}

    const char *Name() const override { return "GarbageFilters"; }

    /* A lookup for each key would slow down the automatic compactions. */
    std::unique_ptr<rocksdb::CompactionFilter> CreateCompactionFilter(const rocksdb::CompactionFilter::Context &job) override {
        return job.is_manual_compaction ? std::make_unique<GarbageFilter>(database) : nullptr;
    }

  private:
    const Database &database;
};

Status Database::open(const rocksdb::Options &options, const std::string &directory, bool is_writable) {
    rocksdb::ColumnFamilyOptions data(options), counts(options);
    data.compaction_filter_factory = std::make_shared<GarbageFilters>(*this);
    counts.write_buffer_size = std::min<size_t>(counts.write_buffer_size, 4 << 20);
    counts.disable_auto_compactions = false;
    const std::vector<rocksdb::ColumnFamilyDescriptor> both{{rocksdb::kDefaultColumnFamilyName, data}, {"counts", counts}};
#if ROCKSDB_MAJOR >= 10
    std::unique_ptr<rocksdb::DB> opened;
#else
    rocksdb::DB *opened = nullptr;
#endif
    const Status status = is_writable ? rocksdb::DB::Open(options, directory, both, &families, &opened)
                                      : rocksdb::DB::OpenForReadOnly(options, directory, both, &families, &opened);
    db = std::unique_ptr<rocksdb::DB>(std::move(opened));
    return status;
}

} // namespace
