/* hot_set_file.c: see hot_set_file.h. */
#include "checkpoint/hot_set_file.h"

#include "log/fileio.h"

#include <fcntl.h>

#define VERSION 1u
#define FILE_SIZE_MAX ((uint64_t)1 << 30)
#define CACHE_SHARE 16u  /* a cached document takes at least this many times the size of its key */

typedef struct {
    char magic[8];
    uint32_t version, zero;
    uint64_t cache_size, checksum;
} file_header;

/* Tags depend on the database's hash seed, so it also seeds the checksums. */
static file_header header_for(const vel_engine *e, uint64_t cache_size) {
    file_header header = {.version = VERSION, .cache_size = cache_size};
    memcpy(header.magic, "VELHOTS1", sizeof header.magic);
    header.checksum = xxh3_64(&header, offsetof(file_header, checksum), e->hash_seed);
    return header;
}

static bool is_within_limit(const hot_set_file *f, size_t size) {
    uint64_t end = f->offset + size;
    return end <= FILE_SIZE_MAX && end <= sizeof(hot_block) + f->cache_size / CACHE_SHARE;
}

static size_t block_size(const hot_block *block) {
    return offsetof(hot_block, keys) + block->count * sizeof(hot_key);
}

static uint64_t block_checksum(const hot_set_file *f, const hot_block *block) {
    size_t skipped = sizeof block->checksum;
    return xxh3_64((const uint8_t *)block + skipped, block_size(block) - skipped,
                   f->e->hash_seed + f->offset);
}

static vel_status path_of(const vel_engine *e, char path[VEL_PATH_MAX], vel_error *error) {
    int size = snprintf(path, VEL_PATH_MAX, "%s/" HOT_SET_NAME, e->directory->path);
    if (size > 0 && size < VEL_PATH_MAX) return VEL_OK;
    return vel_fail(error, VEL_E_INVALID, 0, e->directory->path, 0, "the path is too long");
}

/* --- reading ---------------------------------------------------------------------------------- */

static bool read_exactly(const hot_set_file *f, uint64_t offset, void *to, size_t size) {
    size_t got = 0;
    return !file_read(f->fd, f->path, offset, to, size, &got, NULL) && got == size;
}

static bool read_header(hot_set_file *f) {
    file_header found;
    if (!read_exactly(f, 0, &found, sizeof found)) return false;
    file_header expected = header_for(f->e, found.cache_size);
    f->cache_size = found.cache_size;
    return !memcmp(&found, &expected, sizeof found);
}

bool hot_set_file_open(hot_set_file *f, const vel_engine *e) {
    *f = (hot_set_file){.e = e, .fd = -1, .offset = sizeof(file_header)};
    if (path_of(e, f->path, NULL) || file_open(e->directory, f->path, O_RDONLY, &f->fd, NULL))
        return false;
    if (read_header(f)) return true;
    hot_set_file_close(f);
    return false;
}

bool hot_set_file_read(hot_set_file *f, hot_block *block) {
    size_t prefix = offsetof(hot_block, keys);
    if (!read_exactly(f, f->offset, block, prefix)) return false;
    if (!block->count || block->count > HOT_BLOCK_KEYS) return false;
    if (!is_within_limit(f, block_size(block))) return false;
    if (!read_exactly(f, f->offset + prefix, block->keys, block_size(block) - prefix)) return false;
    if (block->checksum != block_checksum(f, block)) return false;
    f->offset += block_size(block);
    return true;
}

void hot_set_file_rewind(hot_set_file *f) { f->offset = sizeof(file_header); }

void hot_set_file_close(hot_set_file *f) {
    file_close(f->fd);
    f->fd = -1;
}

/* --- writing ---------------------------------------------------------------------------------- */

vel_status hot_set_file_create(hot_set_file *f, const vel_engine *e, uint64_t cache_size,
                               vel_error *error) {
    char path[VEL_PATH_MAX];
    file_header header = header_for(e, cache_size);
    *f = (hot_set_file){.e = e, .fd = -1, .offset = sizeof header, .cache_size = cache_size};
    vel_status status = path_of(e, path, error);
    if (!status) status = file_staged_path(f->path, path, error);
    if (!status)
        status = file_open(e->directory, f->path, O_WRONLY | O_CREAT | O_TRUNC, &f->fd, error);
    return status ? status : file_write(f->fd, f->path, 0, &header, sizeof header, error);
}

vel_status hot_set_file_append(hot_set_file *f, hot_block *block, vel_error *error) {
    size_t size = block_size(block);
    if (!block->count || !is_within_limit(f, size)) return VEL_OK;
    block->checksum = block_checksum(f, block);
    vel_status status = file_write(f->fd, f->path, f->offset, block, size, error);
    f->offset += size;
    return status;
}

vel_status hot_set_file_finish(hot_set_file *f, vel_status status, vel_error *error) {
    char path[VEL_PATH_MAX];
    if (f->fd < 0) return status;
    if (!status) status = path_of(f->e, path, error);
    if (!status) status = file_sync(f->fd, f->path, error);
    hot_set_file_close(f);
    if (!status) return file_commit_staged(f->e->directory, path, error);
    file_discard(f->e->directory, f->path);
    return status;
}
