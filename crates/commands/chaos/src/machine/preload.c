// A library that is preloaded into a server to inject disk and clock faults, and to journal its file changes.
//
//   CHAOS_ROOT     The canonical path of the only directory that is affected.
//   CHAOS_CONTROL  A file that holds `struct control`. See control.rs.
//   CHAOS_JOURNAL  Optional: the file to which changes and syncs are appended. See journal.rs.
//
// It replaces the functions that Rust's standard library calls. rustix bypasses them, so a change made through it is
// missing from the journal, which the reader detects. A server's child processes have an empty environment and do not
// load the library.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <linux/futex.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define MAX_JOURNAL_BYTES (1L << 30)
#define POLL_INTERVAL_US 5000
#define CURRENT_OFFSET (-1)
#define NS_PER_S 1000000000

enum disk { HEALTHY, SLOW, HUNG, FAILING, FULL };
enum call { SYNCS = 1, WRITES = 2, READS = 4 };
enum kind { NO_CHANGE, CREATE, MKDIR, REMOVE, RENAME, LINK, WRITE, TRUNCATE, SYNC };

struct control {
    _Atomic int64_t is_loaded;
    _Atomic int64_t is_journal_incomplete;
    _Atomic int64_t clock_offset_s;
    _Atomic int64_t disk;
    _Atomic int64_t disk_delay_ms;
    // The calls that a slow, hung or failing disk affects: a set of `enum call`.
    _Atomic int64_t disk_calls;
    // How far the monotonic clock is behind. While the process is suspended, minus the time at which it stands still.
    _Atomic int64_t monotonic_lag_ns;
    // If positive, the number of syncs of files that match `cut_pattern` until the process is killed.
    _Atomic int64_t cut_countdown;
    char cut_pattern[256];
};

// A file or directory under the root.
struct file {
    struct stat status;
    // Relative to the root. Points into `buffer`.
    const char *path;
    char buffer[PATH_MAX];
};

static struct control no_faults;
static struct control *control = &no_faults;
static const char *root;
static pid_t server;
static int journal = -1;
// Held from before a change until it is recorded, so that the journal has the order in which changes took effect.
static pthread_mutex_t journal_lock = PTHREAD_MUTEX_INITIALIZER;
static int (*real_clock_gettime)(clockid_t, struct timespec *);
static int (*real_execvp)(const char *, char *const[]);

__attribute__((constructor)) static void initialize(void) {
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    real_execvp = dlsym(RTLD_NEXT, "execvp");
    const char *control_path = getenv("CHAOS_CONTROL"), *journal_path = getenv("CHAOS_JOURNAL");
    int fd = control_path ? open(control_path, O_RDWR | O_CLOEXEC) : -1;
    if (fd < 0) return;
    void *mapping = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    if (mapping == MAP_FAILED) return;

    control = mapping;
    root = getenv("CHAOS_ROOT");
    server = getpid();
    if (journal_path) journal = open(journal_path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (journal < 0) control->is_journal_incomplete = true;
    control->is_loaded = true;
}

static int fail(int error) {
    errno = error;
    return -1;
}

// Clocks

static int read_clock(clockid_t clock, struct timespec *time) {
    return real_clock_gettime ? real_clock_gettime(clock, time) : syscall(SYS_clock_gettime, clock, time);
}

// The machine's real monotonic time, which all journals share.
static int64_t monotonic_ns(void) {
    struct timespec time;
    read_clock(CLOCK_MONOTONIC, &time);
    return time.tv_sec * NS_PER_S + time.tv_nsec;
}

// The monotonic time without suspensions. The first call after a suspension restarts the clock where it stopped, so
// any SIGCONT wakes the process. A thread that was suspended inside this function sees a different lag and tries again.
static int64_t awake_ns(void) {
    for (;;) {
        int64_t lag = control->monotonic_lag_ns, now = monotonic_ns();
        if (lag < 0) atomic_compare_exchange_strong(&control->monotonic_lag_ns, &lag, now + lag);
        else if (lag == control->monotonic_lag_ns) return now - lag;
    }
}

static int64_t monotonic_lag_ns(void) {
    int64_t lag;
    while ((lag = control->monotonic_lag_ns) < 0) awake_ns();
    return lag;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock == CLOCK_MONOTONIC) {
        int64_t now = awake_ns();
        *time = (struct timespec){now / NS_PER_S, now % NS_PER_S};
        return 0;
    }
    int result = read_clock(clock, time);
    bool is_wall_clock = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    if (result == 0 && is_wall_clock) time->tv_sec += control->clock_offset_s;
    return result;
}

static struct timespec postpone(struct timespec time, int64_t ns) {
    ns += time.tv_nsec;
    if (__builtin_add_overflow(time.tv_sec, ns / NS_PER_S, &time.tv_sec)) time.tv_sec = LONG_MAX;
    time.tv_nsec = ns % NS_PER_S;
    return time;
}

// The standard library passes monotonic deadlines to the kernel, whose clock has not stood still. Without this
// translation, every timed wait would expire early after a suspension.
long syscall(long number, ...) {
    // Other libraries may call this function before the constructor has run.
    static long (*_Atomic real_syscall)(long, ...);
    if (!real_syscall) real_syscall = dlsym(RTLD_NEXT, "syscall");
    long words[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++) words[i] = va_arg(arguments, long);
    va_end(arguments);
    bool has_deadline = number == SYS_futex && ((int)words[1] & ~FUTEX_PRIVATE_FLAG) == FUTEX_WAIT_BITSET && words[3];
    if (!has_deadline) return real_syscall(number, words[0], words[1], words[2], words[3], words[4], words[5]);
    for (;;) {
        int64_t lag = monotonic_lag_ns();
        struct timespec deadline = postpone(*(const struct timespec *)words[3], lag);
        long result = real_syscall(number, words[0], words[1], words[2], &deadline, words[4], words[5]);
        if (result >= 0 || errno != ETIMEDOUT || lag == monotonic_lag_ns()) return result;
    }
}

// Paths. Each of these functions returns whether the file is under the root.

static bool strip_root(struct file *file) {
    size_t length = strlen(root);
    if (strncmp(file->buffer, root, length) != 0) return false;
    char next = file->buffer[length];
    file->path = next == '/' ? file->buffer + length + 1 : ".";
    return next == '/' || next == '\0';
}

static bool resolve_fd(int fd, struct file *file) {
    if (!root || fstat(fd, &file->status) != 0) return false;
    if (!S_ISREG(file->status.st_mode) && !S_ISDIR(file->status.st_mode)) return false;
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, file->buffer, PATH_MAX - 1);
    if (length < 0) return false;
    file->buffer[length] = '\0';
    return strip_root(file);
}

// The file itself need not exist.
static bool resolve_name(int directory, const char *name, struct file *file) {
    if (!root) return false;
    char parent[PATH_MAX];
    if (name[0] == '/') snprintf(parent, PATH_MAX, "%s", name);
    else if (directory == AT_FDCWD) snprintf(parent, PATH_MAX, "./%s", name);
    else snprintf(parent, PATH_MAX, "/proc/self/fd/%d/%s", directory, name);
    char *separator = strrchr(parent, '/');
    *separator = '\0';
    if (!realpath(parent, file->buffer)) return false;
    size_t length = strlen(file->buffer);
    snprintf(file->buffer + length, PATH_MAX - length, "/%s", separator + 1);
    file->status.st_ino = 0;
    return strip_root(file);
}

// The journal

static void append(const struct iovec *parts, int count) {
    if (control->is_journal_incomplete) return;
    long length = 0;
    for (int i = 0; i < count; i++) length += parts[i].iov_len;
    bool fits = lseek(journal, 0, SEEK_END) + length <= MAX_JOURNAL_BYTES;
    if (!fits || syscall(SYS_writev, journal, parts, count) != length) control->is_journal_incomplete = true;
}

// Writes the first byte of a record, which shows the reader that a change was in flight if the process is killed.
static void begin_record(void) {
    pthread_mutex_lock(&journal_lock);
    append(&(struct iovec){"", 1}, 1);
}

static void end_record(enum kind kind, const struct file *file, int64_t argument, const void *data, size_t length) {
    int error = errno;
    size_t path_length = strlen(file->path);
    uint64_t header[] = {kind, monotonic_ns(), file->status.st_ino, argument, path_length, length};
    struct iovec parts[] = {{header, sizeof header}, {(void *)file->path, path_length}, {(void *)data, length}};
    append(parts, 3);
    pthread_mutex_unlock(&journal_lock);
    errno = error;
}

// A server that is sealed re-executes itself, which must not interrupt another thread's record. A forked child must not
// wait for the lock, because the thread that holds it does not exist there.
int execvp(const char *program, char *const arguments[]) {
    bool is_server = getpid() == server;
    if (is_server) pthread_mutex_lock(&journal_lock);
    int result = real_execvp(program, arguments);
    if (is_server) pthread_mutex_unlock(&journal_lock);
    return result;
}

// Disk faults

static bool is_affected(enum call call) { return control->disk != HEALTHY && (control->disk_calls & call); }

static bool is_stalled(int64_t started) {
    int64_t elapsed_ms = (monotonic_ns() - started) / 1000000;
    return control->disk == HUNG || (control->disk == SLOW && elapsed_ms < control->disk_delay_ms);
}

// Waits for as long as the disk stalls a call, and returns whether the call may proceed.
static bool access_disk(enum call call) {
    int64_t started = monotonic_ns();
    while (is_affected(call) && is_stalled(started)) usleep(POLL_INTERVAL_US);
    return !is_affected(call) || control->disk != FAILING;
}

static bool may_read(int fd) {
    struct file file;
    return !is_affected(READS) || !resolve_fd(fd, &file) || access_disk(READS);
}

ssize_t read(int fd, void *data, size_t length) {
    return may_read(fd) ? syscall(SYS_read, fd, data, length) : fail(EIO);
}

ssize_t pread64(int fd, void *data, size_t length, off64_t offset) {
    return may_read(fd) ? syscall(SYS_pread64, fd, data, length, offset) : fail(EIO);
}

// Syncs

static void cut_power_if_due(const struct file *file) {
    if (control->cut_countdown <= 0 || fnmatch(control->cut_pattern, file->path, FNM_PATHNAME) != 0) return;
    if (--control->cut_countdown != 0) return;
    pthread_mutex_lock(&journal_lock);
    kill(getpid(), SIGKILL);
}

static int sync_file(long call, int fd) {
    struct file file;
    if (!resolve_fd(fd, &file)) return syscall(call, fd);
    int64_t started = monotonic_ns();
    cut_power_if_due(&file);
    if (!access_disk(SYNCS)) return fail(EIO);
    int result = syscall(call, fd);
    if (result == 0 && file.status.st_nlink > 0) {
        begin_record();
        end_record(SYNC, &file, started, NULL, 0);
    }
    return result;
}

int fsync(int fd) { return sync_file(SYS_fsync, fd); }

int fdatasync(int fd) { return sync_file(SYS_fdatasync, fd); }

// File contents. A file without a name cannot survive a power failure, so it is not journaled.

static ssize_t real_write(int fd, const void *data, size_t length, off64_t offset) {
    if (offset == CURRENT_OFFSET) return syscall(SYS_write, fd, data, length);
    return syscall(SYS_pwrite64, fd, data, length, offset);
}

static off64_t write_position(int fd, off64_t offset) {
    struct stat status;
    if ((fcntl(fd, F_GETFL) & O_APPEND) && fstat(fd, &status) == 0) return status.st_size;
    return offset == CURRENT_OFFSET ? lseek(fd, 0, SEEK_CUR) : offset;
}

static ssize_t write_file(int fd, const void *data, size_t length, off64_t offset) {
    struct file file;
    if (!resolve_fd(fd, &file)) return real_write(fd, data, length, offset);
    if (!access_disk(WRITES)) return fail(EIO);
    if (control->disk == FULL && write_position(fd, offset) + (off64_t)length > file.status.st_size) {
        return fail(ENOSPC);
    }
    if (file.status.st_nlink == 0) return real_write(fd, data, length, offset);
    begin_record();
    off64_t position = write_position(fd, offset);
    ssize_t written = real_write(fd, data, length, offset);
    end_record(written > 0 ? WRITE : NO_CHANGE, &file, position, data, written > 0 ? written : 0);
    return written;
}

ssize_t write(int fd, const void *data, size_t length) { return write_file(fd, data, length, CURRENT_OFFSET); }

ssize_t pwrite64(int fd, const void *data, size_t length, off64_t offset) {
    return write_file(fd, data, length, offset);
}

// Writes only the first buffer to a file. Callers must handle short writes anyway.
ssize_t writev(int fd, const struct iovec *parts, int count) {
    struct file file;
    if (!resolve_fd(fd, &file)) return syscall(SYS_writev, fd, parts, count);
    for (int i = 0; i < count; i++) {
        if (parts[i].iov_len > 0) return write_file(fd, parts[i].iov_base, parts[i].iov_len, CURRENT_OFFSET);
    }
    return 0;
}

// A copy inside the kernel cannot be journaled. These two errors make the caller fall back to `write`.
ssize_t copy_file_range(int from, off64_t *from_offset, int to, off64_t *to_offset, size_t length, unsigned flags) {
    struct file file;
    if (resolve_fd(to, &file)) return fail(EXDEV);
    return syscall(SYS_copy_file_range, from, from_offset, to, to_offset, length, flags);
}

ssize_t sendfile64(int to, int from, off64_t *offset, size_t length) {
    struct file file;
    return resolve_fd(to, &file) ? fail(EINVAL) : syscall(SYS_sendfile, to, from, offset, length);
}

int ftruncate64(int fd, off64_t length) {
    struct file file;
    if (!resolve_fd(fd, &file) || file.status.st_nlink == 0) return syscall(SYS_ftruncate, fd, length);
    begin_record();
    int result = syscall(SYS_ftruncate, fd, length);
    end_record(result == 0 ? TRUNCATE : NO_CHANGE, &file, length, NULL, 0);
    return result;
}

// Directory entries

int open64(const char *name, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    struct file file;
    if (!(flags & (O_CREAT | O_TRUNC)) || !resolve_name(AT_FDCWD, name, &file)) return open(name, flags, mode);
    begin_record();
    enum kind kind = access(name, F_OK) != 0 ? CREATE : flags & O_TRUNC ? TRUNCATE : NO_CHANGE;
    int fd = open(name, flags, mode);
    end_record(fd >= 0 && fstat(fd, &file.status) == 0 ? kind : NO_CHANGE, &file, 0, NULL, 0);
    return fd;
}

int mkdir(const char *name, mode_t mode) {
    struct file file;
    if (!resolve_name(AT_FDCWD, name, &file)) return mkdirat(AT_FDCWD, name, mode);
    begin_record();
    int result = mkdirat(AT_FDCWD, name, mode);
    end_record(result == 0 && stat(name, &file.status) == 0 ? MKDIR : NO_CHANGE, &file, 0, NULL, 0);
    return result;
}

int unlinkat(int directory, const char *name, int flags) {
    struct file file;
    if (!resolve_name(directory, name, &file)) return syscall(SYS_unlinkat, directory, name, flags);
    begin_record();
    int result = syscall(SYS_unlinkat, directory, name, flags);
    end_record(result == 0 ? REMOVE : NO_CHANGE, &file, 0, NULL, 0);
    return result;
}

int unlink(const char *name) { return unlinkat(AT_FDCWD, name, 0); }

int rmdir(const char *name) { return unlinkat(AT_FDCWD, name, AT_REMOVEDIR); }

static int add_name(enum kind kind, int from_directory, const char *from, int to_directory, const char *to, int flags) {
    struct file source, target;
    bool is_journaled = resolve_name(from_directory, from, &source) && resolve_name(to_directory, to, &target);
    if (is_journaled) begin_record();
    int result = syscall(kind == LINK ? SYS_linkat : SYS_renameat2, from_directory, from, to_directory, to, flags);
    if (is_journaled) end_record(result == 0 ? kind : NO_CHANGE, &source, 0, target.path, strlen(target.path));
    return result;
}

int rename(const char *from, const char *to) { return add_name(RENAME, AT_FDCWD, from, AT_FDCWD, to, 0); }

int linkat(int from_directory, const char *from, int to_directory, const char *to, int flags) {
    return add_name(LINK, from_directory, from, to_directory, to, flags);
}
