/* Keeps the database within the space that the disk has, and reopens it if it has run out all the same. */
#pragma once

#include "database.h"
#include "reserve.h"

#include <rocksdb/convenience.h>

#include <mutex>
#include <thread>
#include <utility>

namespace {

constexpr char LOST_WRITES[] = "the database has lost its latest writes";

/* Any thread may call `current`. The other functions need the lock `writer`. */
class Store {
  public:
    std::string directory;
    const std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(std::make_shared<OwnFiles>());
    const std::shared_ptr<Events> events = std::make_shared<Events>();
    rocksdb::Options options;
    Reserve reserve;
    std::mutex writer;
    /* Changes when the database is reopened, which can complete a batch that had failed. */
    uint64_t openings = 0;

    ~Store() {
        if (note >= 0) ::close(note);
    }

    std::shared_ptr<Database> current() {
        const std::lock_guard<std::mutex> lock(swapping);
        return database;
    }

    Status open() {
        uint64_t tables = 0, logs = 0;
        Status status = sync_files(directory);
        if (status.ok()) status = add_file_sizes(directory, true, &tables);
        if (status.ok()) status = add_file_sizes(directory, false, &logs);
        if (status.ok()) status = read_note(tables + logs);
        if (status.ok()) status = reserve.open_in(directory);
        if (!status.ok()) return status;
        options.env = env.get();
        options.listeners.push_back(events);
        /* If only CURRENT is missing, a new database would delete the table files of the old one. */
        options.create_if_missing = acknowledged == 0;
        options.disable_auto_compactions = !has_space_to_compact(tables + logs);
        const auto job = [&] { return replace_database(true); };
        return reserve.size() == 0 ? job() : reserve.lend(0, logs, job);
    }

    /* Replaces a stopped database by a read-only one, which needs no space, and serves the reads until `resume` succeeds. */
    Status settle() {
        if (!events->is_stopped || !is_writable) return Status::OK();
        may_have_quota = true;
        options.create_if_missing = false;
        /* A compaction would also delete files that the read-only database needs. */
        options.disable_auto_compactions = true;
        rocksdb::CancelAllBackgroundWork(database->db.get(), true);
        return replace_database(false);
    }

    Status resume() {
        const Status settled = settle();
        if (!settled.ok() || is_writable) return settled;
        const uint64_t bytes = database->buffered_bytes();
        return reserve.lend(bytes + SLACK, 2 * bytes, [&] {
            events->is_stopped = false;
            Status status = sync_files(directory);
            if (status.ok()) status = replace_database(true);
            if (!status.ok()) events->is_stopped = true;
            return status;
        });
    }

    /* Fails unless a batch of this size leaves the space that later deletes need. */
    Status admit(uint64_t bytes) {
        const auto attempt = [&] {
            const Status status = adapt(bytes);
            /* The write can start a background flush, which cannot use the reserve. */
            const uint64_t needed = bytes + database->buffered_bytes() + SLACK;
            return status.ok() && Volume(directory).free < needed ? no_space() : status;
        };
        Status status = attempt();
        if (!is_full(status)) return status;
        /* A running compaction returns its space, and logs can be much larger than the table file that replaces them. */
        status = await_background_jobs();
        if (status.ok() && database->buffered_bytes() >= SLACK) status = flush();
        if (status.ok()) status = await_background_jobs();
        return status.ok() ? attempt() : status;
    }

    Status write(rocksdb::WriteBatch *batch, uint64_t replaced_bytes) {
        rocksdb::WriteOptions synced;
        synced.sync = true;
        const Status status = checked(database->db->Write(synced, batch));
        if (!status.ok()) return status;
        acknowledged = database->db->GetLatestSequenceNumber();
        events->garbage += replaced_bytes;
        write_note();
        return status;
    }

    Status flush() {
        if (events->is_stopped) return no_space();
        rocksdb::FlushOptions immediately;
        immediately.allow_write_stall = true;
        const auto job = [&] { return checked(database->db->Flush(immediately, database->families)); };
        const uint64_t bytes = database->buffered_bytes();
        if (reserve.size() == 0) return job();
        return reserve.lend(bytes, 2 * bytes, [&] {
            const Status status = job();
            /* The reserve needs the space of the logs, which a background job deletes after Flush has returned. */
            return status.ok() && reserve.size() == 0 ? await_background_jobs() : status;
        });
    }

    /* Fits the automatic compactions to the free space, and the reserve to the largest file that may have to be written. */
    Status adapt(uint64_t incoming_bytes) {
        if (events->is_stopped) return no_space();
        measure_tables();
        const uint64_t buffered = database->buffered_bytes() + incoming_bytes;
        /* The host's ballast is enough for a smaller file. */
        const uint64_t largest = std::max(largest_table, buffered);
        const Status reserved = reserve.resize(largest < MIB ? 0 : (largest / MIB + 2) * MIB);
        bool fits = reserved.ok() && has_space_to_compact(compaction_bytes + buffered);
        if (fits && may_have_quota && std::exchange(is_probe_due, false)) {
            const Status status = reserve.probe(compaction_bytes + buffered + options.write_buffer_size);
            if (!status.ok() && !is_full(status)) return status;
            may_have_quota = !status.ok();
        }
        fits = fits && !may_have_quota;
        if (fits == options.disable_auto_compactions) {
            /* This also lifts the write stalls, which would wait for a compaction forever. */
            const Status status = checked(database->db->SetOptions({{"disable_auto_compactions", fits ? "false" : "true"}}));
            if (!status.ok()) return status;
            options.disable_auto_compactions = !fits;
        }
        return reserved;
    }

    void write_note() {
        const uint64_t numbers[] = {acknowledged, events->garbage};
        if (pwrite(note, numbers, sizeof numbers, 0) != sizeof numbers) {
            /* The batch is on the disk. An older sequence number only proves less. */
        }
    }

    /* A lack of space loses nothing here, because every acknowledged batch is synced. */
    Status close() {
        const Status status = database->close();
        return is_full(status) ? Status::OK() : status;
    }

  private:
    Status await_background_jobs() {
        const Status status = database->db->PauseBackgroundWork();
        return status.ok() ? database->db->ContinueBackgroundWork() : status;
    }

    Status checked(const Status &status) {
        if (is_full(status)) events->is_stopped = true;
        return status;
    }

    Status read_note(uint64_t stored_bytes) {
        uint64_t numbers[2];
        note = ::open((directory + "/acknowledged").c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        const ssize_t size = note < 0 ? -1 : pread(note, numbers, sizeof numbers, 0);
        if (size < 0) return system_error("cannot read rocksdb/acknowledged");
        /* The file is shorter before the first batch, after a power failure, and up to release 0.5.0. */
        acknowledged = size >= 8 ? numbers[0] : 0;
        events->garbage = size == 16 ? numbers[1] : stored_bytes;
        return Status::OK();
    }

    Status replace_database(bool writable) {
        auto other = std::make_shared<Database>();
        const auto open = [&] { return other->open(options, directory, writable); };
        const Status status = writable ? open_without_leftovers(directory, open) : open();
        if (!status.ok()) return status;
        if (acknowledged > other->db->GetLatestSequenceNumber()) return Status::Corruption(LOST_WRITES);
        {
            const std::lock_guard<std::mutex> lock(swapping);
            database.swap(other);
        }
        /* The previous database must be closed before the next step, so its last readers have to finish. */
        while (other.use_count() > 1) std::this_thread::sleep_for(std::chrono::milliseconds(1));
        is_writable = writable;
        measured_version = UINT64_MAX;
        openings++;
        return status;
    }

    /* The margin is the free space at which a node with the default disk reserve accepts writes, plus the logs and
     * the table file of the writes that arrive during the compaction. */
    bool has_space_to_compact(uint64_t bytes) const {
        const Volume volume(directory);
        return volume.free >= bytes + std::min(160 * MIB, volume.size / 6) + 3 * options.write_buffer_size;
    }

    void measure_tables() {
        const uint64_t version = database->property(rocksdb::DB::Properties::kCurrentSuperVersionNumber);
        if (version == measured_version) return;
        measured_version = version;
        const auto tables = database->tables();
        largest_table = 0;
        for (const auto &level : tables.levels) {
            for (const auto &file : level.files) largest_table = std::max<uint64_t>(largest_table, file.size);
        }
        compaction_bytes = std::min(tables.size, tables.levels[0].size + options.max_compaction_bytes);
        is_probe_due = true;
    }

    std::mutex swapping;
    std::shared_ptr<Database> database;
    bool is_writable = false;
    /* After a lack of space, the reported free space is not trusted until an allocation confirms it. */
    bool may_have_quota = false;
    /* That allocation is tried once for each set of table files, because it can briefly use up a quota. */
    bool is_probe_due = false;
    /* rocksdb/acknowledged */
    int note = -1;
    uint64_t acknowledged = 0;
    uint64_t measured_version = 0, largest_table = 0;
    /* The most that one automatic compaction is expected to write. */
    uint64_t compaction_bytes = 0;
};

} // namespace
