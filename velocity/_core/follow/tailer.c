/* tailer.c: see tailer.h. */
#include "follow/tailer.h"

#include <fcntl.h>

void tailer_open(vel_tailer *t, vel_log *log) {
    *t = (vel_tailer){.log = log, .headerless = -1};
    for (uint32_t i = 0; i < log->count; i++) {
        const vel_segment *s = log->list[i];
        if (s->kind == SEGMENT_LOG && s->id > t->known_id) t->known_id = s->id;
        if (s->id > t->old_id) t->old_id = s->id;
    }
}

static void forget_headerless(vel_tailer *t) {
    file_close(t->headerless);
    t->headerless = -1;
    t->headerless_id = 0;
}

void tailer_close(vel_tailer *t) {
    forget_headerless(t);
    for (uint32_t i = 0; i < t->count; i++) segment_free(t->unread[i]);
    free(t->unread);
    t->unread = NULL;
    t->count = t->capacity = 0;
}

vel_segment *tailer_take(vel_tailer *t) {
    vel_segment *s = t->unread[0];
    memmove(t->unread, t->unread + 1, --t->count * sizeof *t->unread);
    return s;
}

static bool header_load(int fd, const char *path, segment_header *h) {
    uint8_t bytes[SEGMENT_HEADER_SIZE];
    const char *why;
    size_t got;
    return fd >= 0 && !file_read(fd, path, 0, bytes, sizeof bytes, &got, NULL) &&
           !segment_header_read(bytes, got, h, &why);
}

static vel_status add(vel_tailer *t, int fd, const segment_header *h) {
    if (array_reserve(t->unread, t->count, t->capacity, 1, 8)) return VEL_E_NOMEM;
    vel_segment *s = calloc(1, sizeof *s);
    if (!s) return VEL_E_NOMEM;
    s->fd = fd;
    segment_opened(s);
    s->id = h->id;
    s->first = h->first;
    s->kind = h->kind;
    s->salt = h->salt;
    s->base_seq = h->base_seq;
    s->last_seq = h->base_seq - 1;
    s->tail = s->synced = s->allocated = SEGMENT_HEADER_SIZE;
    s->sealed = s->on_disk = true;  /* a follower never writes to it */
    segment_name(s->path, sizeof s->path, t->log->directory, s->id, "seg");
    t->unread[t->count++] = s;
    return VEL_OK;
}

/* Handle a file whose header is complete. Sets *fd to -1 if the tailer takes ownership of it. */
static vel_status accept_segment(vel_tailer *t, int *fd, const segment_header *h) {
    if (h->kind != SEGMENT_LOG) return VEL_OK;  /* an abandoned output's id may be reused */
    bool left_over = h->id <= t->old_id && h->base_seq <= t->log->seq;
    if (!left_over) {
        if (add(t, *fd, h)) return VEL_E_NOMEM;
        *fd = -1;
    }
    t->known_id = h->id;
    return VEL_OK;
}

static vel_status poll_headerless(vel_tailer *t) {
    char path[VEL_PATH_MAX];
    segment_header h;
    segment_name(path, sizeof path, t->log->directory, t->headerless_id, "seg");
    if (!header_load(t->headerless, path, &h)) return VEL_OK;
    vel_status status = accept_segment(t, &t->headerless, &h);
    if (!status) forget_headerless(t);
    return status;
}

static int compare_ids(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* The ids of all segments that are not known yet, in order. */
static vel_status list_new(const vel_tailer *t, vel_buffer *ids, vel_error *error) {
    DIR *d;
    vel_status status = directory_list(t->log->directory, &d, error);
    if (status) return status;
    struct dirent *entry;
    while (!status && (entry = directory_next(d))) {
        uint64_t id;
        if (!segment_name_read(entry->d_name, "seg", &id) || id <= t->known_id) continue;
        status = buffer_reserve(ids, sizeof id);
        if (status) break;
        store_u64(ids->data + ids->size, id);
        ids->size += sizeof id;
    }
    file_close_listing(d);
    if (ids->size) qsort(ids->data, ids->size / sizeof(uint64_t), sizeof(uint64_t), compare_ids);
    return status;
}

vel_status tailer_poll(vel_tailer *t, vel_error *error) {
    if (!file_version_changed(&t->version, t->log->directory))
        return t->headerless >= 0 ? poll_headerless(t) : VEL_OK;
    vel_buffer ids = {0};
    vel_status status = list_new(t, &ids, error);
    forget_headerless(t);
    for (size_t at = 0; at < ids.size && !status; at += sizeof(uint64_t)) {
        char path[VEL_PATH_MAX];
        segment_header h;
        int fd;
        uint64_t id = load_u64(ids.data + at);
        segment_name(path, sizeof path, t->log->directory, id, "seg");
        if (file_open(t->log->directory, path, O_RDONLY, &fd, error)) {
            if (error->sys_errno == ENOENT) continue;  /* compaction has already removed it */
            status = error->status;
        } else if (header_load(fd, path, &h)) {
            status = accept_segment(t, &fd, &h);
        } else {
            forget_headerless(t);
            t->headerless = fd;
            t->headerless_id = id;
            fd = -1;
        }
        file_close(fd);
    }
    buffer_free(&ids);
    if (status) t->version = (file_version){0};  /* list the directory again */
    return status;
}

/* A sync stores its watermark in the segment that was the newest when the sync began. Segments
 * begun during the sync have an older watermark. */
vel_status tailer_durable(const vel_tailer *t, vel_segment *current, uint64_t *out,
                          vel_error *error) {
    *out = 0;
    for (uint32_t i = t->count + 1; i-- > 0;) {
        vel_segment *s = i ? t->unread[i - 1] : current;
        uint8_t bytes[SEGMENT_HEADER_SIZE];
        segment_header h;
        const char *why = "the file is truncated";
        size_t got;
        if (!s) break;
        vel_status status = segment_read(s, 0, bytes, sizeof bytes, &got, error);
        if (status) return status;
        if (segment_header_read(bytes, got, &h, &why))
            return vel_fail(error, VEL_E_CORRUPT, 0, s->path, 0,
                            "corrupt segment header: %s", why);
        if (h.durable_seq > *out) *out = h.durable_seq;
        if (*out + 1 >= s->base_seq) break;
    }
    return VEL_OK;
}
