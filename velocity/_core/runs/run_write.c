/* run_write.c: see run.h. Writing a run, from the left to the right. */
#include "base/xxh3.h"
#include "log/fileio.h"
#include "log/segment.h"
#include "runs/run.h"

#include <fcntl.h>

#define PAGES_TOGETHER (256u * RUN_PAGE_SIZE)  /* bytes written by one call */
/* Bytes between two syncs. The keeper lists no journal while it waits for one, so each is short. */
#define SYNCED_TOGETHER (16u * PAGES_TOGETHER)
#define CHILD_SIZE 12u
#define RESTART_SHARED_MAX 48u  /* bytes that a restart may repeat */

static const char RUN_MAGIC[8] = {'V', 'E', 'L', 'R', 'U', 'N', '0', '1'};

static void header_make(const run_info *info, uint8_t *to) {
    memset(to, 0, RUN_PAGE_SIZE);
    memcpy(to, RUN_MAGIC, sizeof RUN_MAGIC);
    store_u32(to + 8, RUN_FORMAT);
    store_u32(to + 12, RUN_PAGE_SIZE);
    store_u64(to + 16, info->id);
    store_u64(to + 24, info->salt);
    store_u64(to + 32, xxh3_64(to, 32, 0));
}

/* --- opening --------------------------------------------------------------------------------- */

static vel_run *run_new(const vel_directory *in, const run_info *info) {
    vel_run *r = calloc(1, sizeof *r);
    if (!r) return NULL;
    r->info = *info;
    r->fd = -1;
    r->holds = 1;
    segment_name(r->path, sizeof r->path, in, info->id, "run");
    return r;
}

void run_release(vel_run *r) {
    if (!r || __atomic_sub_fetch(&r->holds, 1, __ATOMIC_ACQ_REL)) return;
    file_close(r->fd);
    free(r);
}

vel_status run_sync(vel_run *r, vel_error *error) {
    vel_status status = r->synced ? VEL_OK : file_sync(r->fd, r->path, error);
    if (!status) r->synced = true;
    return status;
}

vel_status run_open_listed(const vel_directory *in, const run_info *info, vel_run **out,
                    vel_error *error) {
    uint8_t expected[RUN_PAGE_SIZE], header[RUN_PAGE_SIZE];
    uint64_t size = 0;
    size_t got = 0;
    vel_run *r = run_new(in, info);
    if (!r) return VEL_E_NOMEM;
    header_make(info, expected);
    vel_status status = file_open(in, r->path, O_RDONLY, &r->fd, error);
    if (!status) status = file_size(r->fd, r->path, &size, error);
    if (!status) status = file_read(r->fd, r->path, 0, header, sizeof header, &got, error);
    if (!status && (got < sizeof header || memcmp(header, expected, sizeof header) ||
                    size != (uint64_t)info->pages * RUN_PAGE_SIZE))
        status = vel_fail(error, VEL_E_CORRUPT, 0, r->path, 0, "it is not the run that was listed");
    r->synced = true;
    if (status) run_release(r);
    else *out = r;
    return status;
}

/* --- writing --------------------------------------------------------------------------------- */

vel_status run_write_begin(run_writer *w, const vel_directory *in, uint64_t id, uint64_t salt,
                           vel_error *error) {
    const run_info info = {.id = id, .salt = salt, .pages = 1};
    memset(w, 0, sizeof *w);
    w->in = in;
    if (!(w->run = run_new(in, &info))) return VEL_E_NOMEM;
    vel_status status = buffer_reserve(&w->pages, PAGES_TOGETHER);
    if (status) return status;
    header_make(&info, w->pages.data);
    w->pages.size = RUN_PAGE_SIZE;
    return in->only_read ? file_open_nameless(w->run->path, &w->run->fd, error)
                         : file_open(in, w->run->path, O_RDWR | O_CREAT | O_TRUNC, &w->run->fd,
                                     error);
}

static vel_status pages_flush(run_writer *w, vel_error *error) {
    vel_run *r = w->run;
    vel_status status = file_write(r->fd, r->path, w->written, w->pages.data, w->pages.size, error);
    w->written += w->pages.size;
    w->pages.size = 0;
    if (!status && w->written % SYNCED_TOGETHER == 0 && !w->in->only_read)
        status = file_sync(r->fd, r->path, error);
    return status;
}

static vel_status too_large(const run_writer *w, vel_error *error) {
    return vel_fail(error, VEL_E_TOO_LARGE, 0, w->run->path, 0, "a run is too large");
}

/* Write the page of a level; *number: its own. */
static vel_status page_end(run_writer *w, uint32_t level, uint32_t *number, vel_error *error) {
    run_level *l = &w->levels[level];
    run_info *info = &w->run->info;
    store_u32(l->page + 4, level);
    store_u32(l->page + 8, l->count);
    store_u32(l->page + 12, l->used);
    memset(l->page + l->used, 0, RUN_RESTARTS_AT - l->used);
    memcpy(l->page + RUN_RESTARTS_AT, l->restart, sizeof l->restart);
    memset(l->restart, 0, sizeof l->restart);
    *number = info->pages++;
    uint64_t sum = xxh3_64(l->page + 4, RUN_PAGE_SIZE - 4, info->salt + *number);
    store_u32(l->page, (uint32_t)sum);
    memcpy(w->pages.data + w->pages.size, l->page, RUN_PAGE_SIZE);
    w->pages.size += RUN_PAGE_SIZE;
    l->pages++;
    l->count = l->restarts = 0;
    l->used = RUN_PAGE_HEAD;
    if (!info->pages) return too_large(w, error);
    return w->pages.size == PAGES_TOGETHER ? pages_flush(w, error) : VEL_OK;
}

typedef struct {
    const uint8_t *key;
    uint32_t size;
    bool went;
    uint32_t child;           /* of an inner node */
    int64_t sum;
} run_entry;

static vel_status level_add(run_writer *w, uint32_t level, const run_entry *x, vel_error *error) {
    run_level *l = &w->levels[level];
    uint32_t shared = run_keys_share(l->last, l->last_size, x->key, x->size);
    uint32_t child_size = level ? CHILD_SIZE : 0;
    if (!l->page) {
        if (!(l->page = malloc(RUN_PAGE_SIZE))) return VEL_E_NOMEM;
        l->used = RUN_PAGE_HEAD;
    }
    bool restarts = l->used >= (l->restarts + 1) * (RUN_PAGE_SIZE / (RUN_RESTARTS + 1)) &&
                    shared <= RESTART_SHARED_MAX;
    uint32_t end = l->used + 4 + x->size - (restarts ? 0 : shared) + child_size;
    if (l->count && end > RUN_RESTARTS_AT) {
        run_entry up = {.key = l->first, .size = l->first_size, .sum = l->sum};
        vel_status status = page_end(w, level, &up.child, error);
        if (status) return status;
        if (level + 1 == RUN_HEIGHT_MAX)
            return too_large(w, error);
        if ((status = level_add(w, level + 1, &up, error))) return status;
        l->sum = 0;
    }
    if (!l->count) {
        /* What parts the leaf from the one before: as short as it can be. */
        l->first_size = level ? x->size : l->pages ? shared + 1 : 0;
        memcpy(l->first, x->key, l->first_size);
        shared = 0;
    } else if (restarts) {
        uint8_t *restart = l->restart[l->restarts++];
        store_u16(restart, (uint16_t)l->used);
        store_u16(restart + 2, (uint16_t)l->count);
        store_i64(restart + 4, l->sum);
        shared = 0;
    }
    uint8_t *to = varint_write(l->page + l->used, shared);
    to = varint_write(to, 2 * (x->size - shared) + x->went);
    run_key_copy(to, x->key + shared, x->size - shared);
    to += x->size - shared;
    if (level) {
        store_u32(to, x->child);
        store_i64(to + 4, x->sum);
        to += CHILD_SIZE;
    }
    l->used = (uint32_t)(to - l->page);
    l->count++;
    l->sum += x->sum;
    run_key_copy(l->last, x->key, x->size);
    l->last_size = x->size;
    return VEL_OK;
}

vel_status run_write(run_writer *w, const uint8_t *key, uint32_t size, bool comes,
                     vel_error *error) {
    const run_entry entry = {.key = key, .size = size, .went = !comes, .sum = comes ? 1 : -1};
    vel_assert(size <= RUN_KEY_MAX);
    w->run->info.entries++;
    return level_add(w, 0, &entry, error);
}

vel_status run_write_end(run_writer *w, vel_run **out, vel_error *error) {
    run_info *info = &w->run->info;
    vel_status status = VEL_OK;
    *out = NULL;
    if (!info->entries) {
        run_write_drop(w);
        return VEL_OK;
    }
    /* The last page of each level, up to the one that has no other beside it. */
    for (uint32_t level = 0; !status && !info->height; level++) {
        run_level *l = &w->levels[level];
        run_entry up = {.key = l->first, .size = l->first_size, .sum = l->sum};
        bool top = !l->pages;
        status = page_end(w, level, &up.child, error);
        if (top) {
            info->root = up.child;
            info->height = level + 1;
        } else if (!status) {
            status = level_add(w, level + 1, &up, error);
        }
    }
    if (!status) status = pages_flush(w, error);
    if (status) return status;
    *out = w->run;
    w->run = NULL;
    run_write_drop(w);
    return VEL_OK;
}

void run_write_drop(run_writer *w) {
    for (uint32_t i = 0; i < RUN_HEIGHT_MAX; i++) free(w->levels[i].page);
    buffer_free(&w->pages);
    if (w->run) {
        if (w->run->fd >= 0 && !w->in->only_read) file_discard(w->in, w->run->path);
        run_release(w->run);
    }
    memset(w, 0, sizeof *w);
}
