/* Tells the database's files from those that a user put among them. */
#pragma once

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace {

using rocksdb::IOStatus;
using rocksdb::Slice;
using rocksdb::Status;

IOStatus system_error(const std::string &doing) { return IOStatus::IOError(doing, std::strerror(errno)); }

/* RocksDB has a code only for ENOSPC. It reports a quota and the file size limit as text. */
bool is_full(const Status &status) {
    if (!status.IsIOError()) return false;
    const std::string text = status.ToString();
    for (int number : {ENOSPC, EDQUOT, EFBIG}) {
        if (text.find(std::strerror(number)) != std::string::npos) return true;
    }
    return status.IsNoSpace();
}

/* The number in a file name, or -1 if RocksDB would not spell the name this way. */
long long number_in(const std::string &name, const std::string &prefix, const char *suffix) {
    if (!Slice(name).starts_with(prefix)) return -1;
    const long long number = std::strtoll(name.c_str() + prefix.size(), nullptr, 10);
    char digits[24];
    std::snprintf(digits, sizeof digits, "%06lld", number);
    return number >= 0 && name == prefix + digits + suffix ? number : -1;
}

/* Whether the file starts with the header of a whole record or a first fragment. An unreadable file passes, so that
 * RocksDB reports the error instead of skipping a log. */
bool may_be_log(const std::string &path) {
    char header[7] = {};
    const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool is_read = file >= 0 && read(file, header, sizeof header) >= 0;
    if (file >= 0) close(file);
    return !is_read || header[6] == 1 || header[6] == 2;
}

bool is_own(const std::string &directory, const std::string &name, long long manifest) {
    /* All files are numbered from one counter, so a date is far ahead of the manifest's number. The content alone cannot
     * decide, because a corrupt log must not be skipped. */
    const long long log = number_in(name, "", ".log");
    if (log >= 0) return log - manifest < 100000 || may_be_log(directory + "/" + name);
    return name == "CURRENT" || name == "IDENTITY" || name == "LOCK" || name == "acknowledged" ||
           number_in(name, "", ".sst") >= 0 || number_in(name, "", ".dbtmp") >= 0 || number_in(name, "MANIFEST-", "") >= 0 ||
           number_in(name, "OPTIONS-", "") >= 0 || number_in(name, "OPTIONS-", ".dbtmp") >= 0;
}

IOStatus list_own_files(const std::string &directory, std::vector<std::string> *names) {
    names->clear();
    const std::unique_ptr<DIR, int (*)(DIR *)> entries(opendir(directory.c_str()), closedir);
    if (entries == nullptr) return errno == ENOENT ? IOStatus::NotFound() : system_error("cannot list " + directory);
    long long manifest = 0;
    while (true) {
        errno = 0;
        const dirent *entry = readdir(entries.get());
        if (entry == nullptr) break;
        names->push_back(entry->d_name);
        manifest = std::max(manifest, number_in(names->back(), "MANIFEST-", ""));
    }
    if (errno != 0) return system_error("cannot list " + directory);
    const auto is_foreign = [&](const std::string &name) { return !is_own(directory, name, manifest); };
    names->erase(std::remove_if(names->begin(), names->end(), is_foreign), names->end());
    return IOStatus::OK();
}

/* RocksDB deletes every file whose name it can parse, such as LOG.old.1 or 20270102.log, so it must not see them. */
class OwnFiles : public rocksdb::FileSystemWrapper {
  public:
    OwnFiles() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}

    const char *Name() const override { return "OwnFiles"; }

    IOStatus GetChildren(
        const std::string &directory, const rocksdb::IOOptions &, std::vector<std::string> *names, rocksdb::IODebugContext *
    ) override {
        return list_own_files(directory, names);
    }
};

/* A killed process leaves files that are readable but not durable. RocksDB reads them, and removes the files that they
 * replace before it has written them again. */
Status sync_files(const std::string &directory) {
    std::vector<std::string> names;
    Status status = list_own_files(directory, &names);
    names.push_back(".");
    for (const std::string &name : names) {
        if (!status.ok()) break;
        /* Closing any descriptor of this file would release the lock of a store that this process has open. */
        if (name == "LOCK") continue;
        const int file = open((directory + "/" + name).c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
        if (file < 0 || fsync(file) != 0) status = system_error("cannot sync rocksdb/" + name);
        if (file >= 0) close(file);
    }
    return status;
}

/* RocksDB keeps the files of a failed opening until another succeeds, so each retry would have less space. Nothing refers
 * to them as long as CURRENT names the same manifest, because an opening writes a new one. */
template <typename Open> Status open_without_leftovers(const std::string &directory, Open open) {
    rocksdb::Env *env = rocksdb::Env::Default();
    std::vector<std::string> before, after;
    Status status = list_own_files(directory, &before);
    if (!status.ok()) return status;
    const auto existed = [&](const std::string &name) { return std::count(before.begin(), before.end(), name) > 0; };
    if (!existed("CURRENT")) return open();
    std::string original, manifest;
    status = rocksdb::ReadFileToString(env, directory + "/CURRENT", &original);
    const Status result = status.ok() ? open() : status;
    if (!is_full(result)) return result;
    status = rocksdb::ReadFileToString(env, directory + "/CURRENT", &manifest);
    if (status.ok() && manifest == original) status = list_own_files(directory, &after);
    for (const std::string &name : after) {
        if (status.ok() && !existed(name)) status = env->DeleteFile(directory + "/" + name);
    }
    return status.ok() ? result : status;
}

/* Adds the sizes of the table files, or of all the other files. */
Status add_file_sizes(const std::string &directory, bool of_tables, uint64_t *bytes) {
    std::vector<std::string> names;
    const Status status = list_own_files(directory, &names);
    if (!status.ok()) return status;
    for (const std::string &name : names) {
        if (Slice(name).ends_with(".sst") != of_tables) continue;
        struct stat file;
        if (lstat((directory + "/" + name).c_str(), &file) == 0) *bytes += file.st_size;
        else if (errno != ENOENT) return system_error("cannot read the size of rocksdb/" + name);
    }
    return Status::OK();
}

} // namespace
