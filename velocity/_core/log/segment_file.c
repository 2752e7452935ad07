/* segment_file.c: see segment_file.h. */
#include "log/segment_file.h"

#include <fcntl.h>
#include <sys/resource.h>

#include "log/segment.h"

#define LIMIT_DIVISOR 8u  /* the cache uses 1/8 of the process's limit on open files */
#define OPEN_MIN 4u
#define OPEN_MAX 256u
#define RESERVED_FILES 24u  /* descriptors left for other uses by open_files_raise_limit */

static uint64_t files_allowed(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0) return LIMIT_DIVISOR * OPEN_MIN;
    return limit.rlim_cur;  /* RLIM_INFINITY is large */
}

void open_files_begin(vel_open_files *f, const vel_directory *directory) {
    uint64_t limit = files_allowed() / LIMIT_DIVISOR;
    f->directory = directory;
    f->limit = limit < OPEN_MIN ? OPEN_MIN : limit > OPEN_MAX ? OPEN_MAX : (uint32_t)limit;
    pthread_mutex_init(&f->lock, NULL);
}

void open_files_end(vel_open_files *f) {
    free(f->open);
    f->open = NULL;
    pthread_mutex_destroy(&f->lock);
}

void open_files_raise_limit(vel_open_files *f) {
    uint64_t allowed = files_allowed();
    if (allowed > UINT32_MAX) allowed = UINT32_MAX;
    if (allowed > RESERVED_FILES + f->limit) f->limit = (uint32_t)allowed - RESERVED_FILES;
}

/* --- closing ---------------------------------------------------------------------------------- */

/* Requires: no thread can acquire a reference. */
static void close_file(vel_segment *s) {
    if (s->fd >= 0) file_close(s->fd);
    s->fd = -1;
}

/* Reading a block table costs many times as much as opening its file. So as many tables stay in
 * memory as would with the largest limit on open files. Requires: f->lock. */
static void keep_or_free_table(vel_open_files *f, vel_segment *s) {
    if (s->compressed && f->limit + f->kept_tables < OPEN_MAX) {
        f->kept_tables++;
    } else {
        free(s->compressed);
        s->compressed = NULL;
    }
}

/* Close one file that has no readers, preferring one not read recently. Requires: f->lock. */
static bool close_one(vel_open_files *f) {
    for (uint32_t examined = 0; examined < 2 * f->count; examined++) {
        if (f->next >= f->count) f->next = 0;
        vel_segment *s = f->open[f->next];
        uint32_t idle = SEGMENT_OPEN;
        bool closes = !atomic_get_relaxed(&s->recently_read) &&
                      __atomic_compare_exchange_n(&s->holds, &idle, 0, false, __ATOMIC_ACQUIRE,
                                                  __ATOMIC_RELAXED);
        atomic_set_relaxed(&s->recently_read, 0);
        if (!closes) {
            f->next++;
            continue;
        }
        f->open[f->next] = f->open[--f->count];
        close_file(s);
        keep_or_free_table(f, s);
        return true;
    }
    return false;
}

/* Add an open file to the cache. Requires: f->lock. */
static void add(vel_open_files *f, vel_segment *s) {
    while (f->count >= f->limit && close_one(f)) {}
    if (array_reserve(f->open, f->count, f->capacity, 1, 16))
        return;  /* the file stays open until the segment is freed */
    f->open[f->count++] = s;
}

void segment_share(vel_segment *s, vel_open_files *f) {
    pthread_mutex_lock(&f->lock);
    s->files = f;
    add(f, s);
    pthread_mutex_unlock(&f->lock);
    segment_release(s);
}

void segment_free(vel_segment *s) {
    vel_open_files *f = s->files;
    if (f) {
        pthread_mutex_lock(&f->lock);
        for (uint32_t i = f->count; i-- > 0;)
            if (f->open[i] == s) f->open[i] = f->open[--f->count];
        if (s->fd < 0 && s->compressed) f->kept_tables--;
        pthread_mutex_unlock(&f->lock);
    }
    if (s->map) file_unmap(s->map, s->map_size);
    close_file(s);
    live_bitmap_release(s->bitmap);
    free(s->compressed);
    free(s);
}

/* --- opening ---------------------------------------------------------------------------------- */

/* Requires: s->files->lock. */
static vel_status open_file(vel_segment *s, vel_error *error) {
    vel_open_files *f = s->files;
    uint8_t bytes[SEGMENT_HEADER_SIZE];
    segment_header h;
    const char *why;
    size_t got = 0;
    uint64_t size = 0;
    vel_error own;
    if (!error) error = &own;
    vel_status status;
    do status = file_open(f->directory, s->path, O_RDONLY, &s->fd, error);
    while (status && (error->sys_errno == EMFILE || error->sys_errno == ENFILE) && close_one(f));
    if (status && error->sys_errno == ENOENT)
        return vel_fail(error, VEL_E_IO, ENOENT, s->path, 0,
                        "the file was removed while the database was open. Reopen the database");
    if (!status) status = file_size(s->fd, s->path, &size, error);
    if (!status) status = file_read(s->fd, s->path, 0, bytes, sizeof bytes, &got, error);
    if (!status && (segment_header_read(bytes, got, &h, &why) || h.id != s->id ||
                    h.salt != s->salt || h.kind != s->kind))
        status = vel_fail(error, VEL_E_CORRUPT, 0, s->path, 0,
                          "the file was corrupted or replaced while the database was open");
    if (!status && s->compressed) f->kept_tables--;
    else if (!status && segment_kind_compressed(s->kind))
        status = compressed_open(s->fd, s->path, size, s->kind, s->salt, &s->compressed, error);
    if (status) close_file(s);
    return status;
}

/* Acquire a reference if the file is open. */
VEL_INLINE bool hold_open(vel_segment *s) {
    uint32_t holds = atomic_get_relaxed(&s->holds);
    while (holds & SEGMENT_OPEN)
        if (__atomic_compare_exchange_n(&s->holds, &holds, holds + 1, true, __ATOMIC_ACQUIRE,
                                        __ATOMIC_RELAXED))
            return true;
    return false;
}

vel_status segment_hold(vel_segment *s, vel_error *error) {
    if (vel_unlikely(!hold_open(s))) {
        vel_open_files *f = s->files;
        pthread_mutex_lock(&f->lock);
        vel_status status = hold_open(s) ? VEL_OK : open_file(s, error);
        if (!status && !(atomic_get_relaxed(&s->holds) & SEGMENT_OPEN)) {
            add(f, s);
            atomic_set_release(&s->holds, SEGMENT_OPEN | 1);
        }
        pthread_mutex_unlock(&f->lock);
        if (status) return status;
    }
    if (!atomic_get_relaxed(&s->recently_read)) atomic_set_relaxed(&s->recently_read, 1);
    return VEL_OK;
}

bool segment_try_hold(vel_segment *s) { return hold_open(s); }

void segment_release(vel_segment *s) { __atomic_sub_fetch(&s->holds, 1, __ATOMIC_RELEASE); }

vel_status segment_read(vel_segment *s, uint64_t offset, void *to, size_t size, size_t *got,
                        vel_error *error) {
    vel_status status = segment_hold(s, error);
    if (status) return status;
    if (s->compressed)
        status = compressed_read(s->compressed, s->fd, s->path, offset, to, size, got, error);
    else status = file_read(s->fd, s->path, offset, to, size, got, error);
    segment_release(s);
    return status;
}

vel_status segment_read_op(vel_segment *s, uint64_t address, bool single, void *to, size_t size,
                           size_t *got, uint64_t *offset, vel_error *error) {
    if (s->kind != SEGMENT_SPARSE) {
        *offset = (address - s->first) * 8;
        return segment_read(s, *offset, to, size, got, error);
    }
    vel_status status = segment_hold(s, error);
    if (status) return status;
    vel_compressed *x = s->compressed;
    if (single)
        status = compressed_read_op(x, s->fd, s->path, address, to, size, got, offset, error);
    else
        status = compressed_read_from(x, s->fd, s->path, address, to, size, got, offset, error);
    segment_release(s);
    return status;
}
