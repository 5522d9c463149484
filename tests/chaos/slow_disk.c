/* Simulates a cloud volume, preloaded into the server: 3,000 IOPS, 125 MB/s and 0.5 ms of
 * latency. All files share it, so a large sync delays other I/O. Nothing is really
 * synced, so the machine's own disk has no influence.
 *
 * Database pages are cached up to SLOW_DISK_CACHE_MIB (default 1024); other files are
 * always cached. There is no background writeback. Each long wait of the main thread is
 * appended to the file SLOW_DISK_TOLD: milliseconds, call and file. An allocation failure
 * ends the server. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS    1000000000ull
#define EACH_NS      (SECOND_NS / 3000)
#define BYTES_A_US   125
#define LATENCY_NS   500000
#define IO_BYTES     (256 * 1024)
#define QUEUED       64 /* queue depth of one sync */
#define PAGE         4096ull
#define AHEAD_PAGES  32 /* readahead of a sequential reader */
#define N_FILES      4096
#define LONG_WAIT_NS 2000000

/* The state of one page of a file. */
struct page {
    uint64_t written_ns; /* when its last write completes */
    uint64_t read_ns;    /* when its last read completes */
    bool dirty;
    bool cached;
    bool used; /* since the last eviction scan */
};

struct file {
    ino_t inode;
    bool database;
    struct page *pages;
    uint64_t n;
    uint64_t first; /* start of the dirty range */
    uint64_t end;   /* end of the dirty range */
    uint64_t last_read;
};

struct place {
    struct file *file;
    uint64_t page;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct file files[N_FILES];
static uint64_t free_ns;    /* when the volume becomes idle */
static struct place *cache; /* database pages, oldest first */
static size_t cache_room;
static size_t cache_first;
static size_t cache_n;

static uint64_t now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * SECOND_NS + (uint64_t)now.tv_nsec;
}

static void *must(void *memory)
{
    if (memory == NULL) {
        abort();
    }
    return memory;
}

/* ---- the volume; the mutex is held ---- */

/* Queues one I/O and returns its completion time. */
static uint64_t queue_io(uint64_t bytes)
{
    uint64_t ns = bytes * 1000 / BYTES_A_US;
    uint64_t now = now_ns();

    free_ns = (free_ns > now ? free_ns : now) + (ns > EACH_NS ? ns : EACH_NS);
    return free_ns + LATENCY_NS;
}

/* Returns NULL for anything but a regular file, or if too many are tracked. */
static struct file *find_file(int fd)
{
    char link[64];
    char path[4096];
    struct stat st;
    ssize_t len;

    if (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode)) {
        return NULL;
    }
    for (size_t i = 0; i < N_FILES; i++) {
        struct file *file = &files[(st.st_ino + i) % N_FILES];

        if (file->inode == st.st_ino) {
            return file;
        }
        if (file->inode == 0) {
            file->inode = st.st_ino;
            (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
            len = readlink(link, path, sizeof(path));
            file->database = len > 3 && memcmp(path + len - 3, ".db", 3) == 0;
            return file;
        }
    }
    return NULL;
}

static struct page *page_of(struct file *file, uint64_t page)
{
    if (page >= file->n) {
        uint64_t n = page + page / 2 + 1024;

        file->pages = must(realloc(file->pages, n * sizeof(file->pages[0])));
        memset(file->pages + file->n, 0, (n - file->n) * sizeof(file->pages[0]));
        file->n = n;
    }
    return &file->pages[page];
}

static void open_cache(void)
{
    const char *mib = getenv("SLOW_DISK_CACHE_MIB");

    cache_room = (mib != NULL ? strtoul(mib, NULL, 10) : 1024) * 1024 * 1024 / PAGE;
    cache = must(calloc(cache_room, sizeof(cache[0])));
}

/* Evicts the oldest page, unless it was used again or is not on disk yet. */
static void keep(struct file *file, uint64_t number)
{
    struct page *page = page_of(file, number);

    if (!file->database || page->cached) {
        return;
    }
    if (cache == NULL) {
        open_cache();
    }
    for (size_t tries = 2 * cache_n; cache_n == cache_room && tries > 0; tries--) {
        struct place old = cache[cache_first];
        struct page *its = page_of(old.file, old.page);

        cache_first = (cache_first + 1) % cache_room;
        cache_n--;
        if (its->dirty || its->used) {
            its->used = false;
            cache[(cache_first + cache_n++) % cache_room] = old;
        } else {
            its->cached = false;
        }
    }
    if (cache_n < cache_room) {
        page = page_of(file, number); /* it may have moved */
        page->cached = true;
        cache[(cache_first + cache_n++) % cache_room] = (struct place){file, number};
    }
}

/* ---- waiting ---- */

static void log_wait(uint64_t ns, const char *call, int fd)
{
    static const char *told;
    char link[64];
    char path[4096];
    ssize_t len;
    FILE *out;

    told = told != NULL ? told : getenv("SLOW_DISK_TOLD");
    out = told != NULL && ns >= LONG_WAIT_NS && getpid() == gettid() ? fopen(told, "ae")
                                                                     : NULL;
    if (out != NULL) {
        (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
        len = readlink(link, path, sizeof(path) - 1);
        path[len > 0 ? len : 0] = '\0';
        (void)fprintf(out, "%.1f %s %s\n", (double)ns / 1e6, call, path);
        (void)fclose(out);
    }
}

/* Returns the time spent. */
static uint64_t wait_until(uint64_t ns)
{
    struct timespec until = {.tv_sec = (time_t)(ns / SECOND_NS),
                             .tv_nsec = (long)(ns % SECOND_NS)};
    uint64_t now = now_ns();

    if (ns <= now) {
        return 0;
    }
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL) == EINTR) {
    }
    return ns - now;
}

/* ---- writing ---- */

static void note_written(int fd, uint64_t offset, size_t len)
{
    struct file *file;

    pthread_mutex_lock(&mutex);
    file = len > 0 ? find_file(fd) : NULL;
    if (file != NULL) {
        uint64_t first = offset / PAGE;
        uint64_t end = (offset + len - 1) / PAGE + 1;

        for (uint64_t i = first; i < end; i++) {
            keep(file, i);
            page_of(file, i)->dirty = true;
        }
        file->first = file->end == 0 || first < file->first ? first : file->first;
        file->end = end > file->end ? end : file->end;
    }
    pthread_mutex_unlock(&mutex);
}

/* Queues the dirty pages of a range, one I/O per run, up to the given count. Returns
 * where it stopped. *until is when these and all earlier I/Os complete. */
static uint64_t write_pages(struct file *file, uint64_t from, uint64_t end, int most,
                            uint64_t *until)
{
    uint64_t i = from;

    end = end < file->n ? end : file->n;
    while (i < end && most > 0) {
        uint64_t run = 0;
        uint64_t done;

        if (file->pages[i].written_ns > *until) {
            *until = file->pages[i].written_ns;
        }
        while (i + run < end && file->pages[i + run].dirty && run < IO_BYTES / PAGE) {
            run++;
        }
        if (run == 0) {
            i++;
            continue;
        }
        done = queue_io(run * PAGE);
        *until = done > *until ? done : *until;
        most--;
        for (; run > 0; run--, i++) {
            file->pages[i].dirty = false;
            file->pages[i].written_ns = done;
        }
    }
    return i;
}

static int sync_all(int fd, const char *call)
{
    uint64_t waited = 0;
    uint64_t at = 0;
    bool more = true;

    while (more) {
        struct file *file;
        uint64_t until = 0;

        pthread_mutex_lock(&mutex);
        file = find_file(fd);
        if (file == NULL) {
            until = queue_io(PAGE); /* a directory */
            more = false;
        } else {
            at = at > file->first ? at : file->first;
            at = write_pages(file, at, file->end, QUEUED, &until);
            more = at < file->end && at < file->n;
        }
        if (!more && file != NULL) {
            file->first = file->end = 0;
        }
        pthread_mutex_unlock(&mutex);
        waited += wait_until(until);
    }
    log_wait(waited, call, fd);
    return 0;
}

int fdatasync(int fd)
{
    return sync_all(fd, "fdatasync");
}

int fsync(int fd)
{
    return sync_all(fd, "fsync");
}

int sync_file_range(int fd, off64_t offset, off64_t len, unsigned how)
{
    struct file *file;
    uint64_t first = (uint64_t)offset / PAGE;
    uint64_t end = len == 0 ? UINT64_MAX : ((uint64_t)(offset + len) + PAGE - 1) / PAGE;
    uint64_t until = 0;

    pthread_mutex_lock(&mutex);
    file = find_file(fd);
    if (file != NULL && how & SYNC_FILE_RANGE_WRITE) {
        write_pages(file, first, end, INT32_MAX, &until);
    }
    for (uint64_t i = first; file != NULL && i < end && i < file->n; i++) {
        until = file->pages[i].written_ns > until ? file->pages[i].written_ns : until;
    }
    pthread_mutex_unlock(&mutex);
    if (how & (SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER)) {
        log_wait(wait_until(until), "sync_file_range", fd);
    }
    return 0;
}

ssize_t pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
    ssize_t n = syscall(SYS_pwrite64, fd, bytes, len, offset);

    if (n > 0) {
        note_written(fd, (uint64_t)offset, (size_t)n);
    }
    return n;
}

ssize_t pwrite64(int fd, const void *bytes, size_t len, off64_t offset)
{
    return pwrite(fd, bytes, len, offset);
}

/* ---- reading ---- */

/* Reads uncached pages, with readahead for a sequential reader. Returns when the last one
 * is available. */
static uint64_t fetch(struct file *file, uint64_t first, uint64_t end)
{
    uint64_t until = 0;

    for (uint64_t i = first; i < end; i++) {
        if (!page_of(file, i)->cached) {
            bool row = i == file->last_read + 1 && end - first < AHEAD_PAGES;
            uint64_t stop = row ? i + AHEAD_PAGES : end;
            uint64_t run = 0;
            uint64_t done;

            while (i + run < stop && run < IO_BYTES / PAGE &&
                   !page_of(file, i + run)->cached) {
                run++;
            }
            done = queue_io(run * PAGE);
            for (; run > 0; run--) {
                keep(file, i + run - 1);
                page_of(file, i + run - 1)->read_ns = done;
            }
        }
        file->pages[i].used = true;
        file->last_read = i;
        until = file->pages[i].read_ns > until ? file->pages[i].read_ns : until;
    }
    return until;
}

/* Only reads within a database file wait. */
static uint64_t read_pages(int fd, uint64_t offset, size_t len, bool waits)
{
    uint64_t until = 0;
    struct file *file;

    pthread_mutex_lock(&mutex);
    file = len > 0 ? find_file(fd) : NULL;
    if (file != NULL && file->database) {
        uint64_t first = offset / PAGE;
        uint64_t end = (offset + len - 1) / PAGE + 1;

        for (uint64_t i = first; !waits && i < end; i++) {
            struct page *page = page_of(file, i);

            page->used = page->cached;
            until = !page->cached           ? UINT64_MAX
                    : page->read_ns > until ? page->read_ns
                                            : until;
        }
        until = waits ? fetch(file, first, end) : until;
    }
    pthread_mutex_unlock(&mutex);
    return until;
}

ssize_t pread(int fd, void *bytes, size_t len, off_t offset)
{
    ssize_t n = syscall(SYS_pread64, fd, bytes, len, offset);

    if (n > 0) {
        log_wait(wait_until(read_pages(fd, (uint64_t)offset, (size_t)n, true)), "pread",
                 fd);
    }
    return n;
}

ssize_t pread64(int fd, void *bytes, size_t len, off64_t offset)
{
    return pread(fd, bytes, len, offset);
}

/* With RWF_NOWAIT, returns cached data or EAGAIN. */
ssize_t preadv2(int fd, const struct iovec *parts, int n_parts, off_t offset, int flags)
{
    if (n_parts == 1 &&
        read_pages(fd, (uint64_t)offset, parts[0].iov_len, false) > now_ns()) {
        errno = EAGAIN;
        return -1;
    }
    return syscall(SYS_pread64, fd, parts[0].iov_base, parts[0].iov_len, offset);
}

int posix_fadvise(int fd, off_t offset, off_t len, int advice)
{
    if (advice == POSIX_FADV_WILLNEED) {
        (void)read_pages(fd, (uint64_t)offset, (size_t)len, true);
    }
    return 0;
}
