/* run_manifest.c: see run_manifest.h. */
#include "runs/run_manifest.h"

#include "log/fileio.h"
#include "value/value_key.h"

#include <fcntl.h>

#define HEADER_SIZE 64u
#define CHECKSUM_SIZE 8u
#define RUN_MANIFEST_SIZE_MAX ((uint64_t)1 << 30)

static const char RUN_MANIFEST_MAGIC[8] = {'V', 'E', 'L', 'R', 'U', 'N', 'S', '1'};

static_assert(sizeof(run_info) == 40 && sizeof(run_manifest_tree) == 40 &&
                  sizeof(run_manifest_segment) == 40, "items are read in place");

static void run_manifest_path(char *out, size_t size, const vel_directory *in) {
    snprintf(out, size, "%.1000s/RUNS", in->path);
}

static const char OTHER_FORMAT[] = "unsupported format version";

static const char *read_header(const uint8_t *p, size_t size, run_manifest *out) {
    if (size < HEADER_SIZE + CHECKSUM_SIZE || memcmp(p, RUN_MANIFEST_MAGIC, 8))
        return "wrong magic number";
    if (load_u64(p + size - CHECKSUM_SIZE) != xxh3_64(p, size - CHECKSUM_SIZE, 0))
        return "checksum mismatch";
    if (load_u32(p + 8) != RUN_MANIFEST_FORMAT || load_u32(p + 12) != KEY_FORMAT)
        return OTHER_FORMAT;
    out->segments = load_u64(p + 16);
    out->segment = load_u64(p + 24);
    out->offset = load_u64(p + 32);
    out->next_run = load_u64(p + 40);
    out->next_keyspace = load_u32(p + 48);
    out->run_count = load_u32(p + 52);
    out->tree_count = load_u32(p + 56);
    out->segment_count = load_u32(p + 60);
    uint64_t items = out->run_count * (uint64_t)sizeof(run_info) +
                     out->tree_count * (uint64_t)sizeof(run_manifest_tree) +
                     out->segment_count * (uint64_t)sizeof(run_manifest_segment);
    if (size != HEADER_SIZE + items + CHECKSUM_SIZE) return "the size does not match the header";
    out->runs = (const run_info *)(const void *)(p + HEADER_SIZE);
    out->trees = (const run_manifest_tree *)(const void *)(out->runs + out->run_count);
    out->totals = (const run_manifest_segment *)(const void *)(out->trees + out->tree_count);
    return NULL;
}

static bool items_are_valid(const run_manifest *l) {
    for (uint32_t i = 0; i < l->run_count; i++) {
        const run_info *r = &l->runs[i];
        if (r->id >= l->next_run || r->root >= r->pages || !r->root || !r->height ||
            r->height > RUN_HEIGHT_MAX || r->group >= RUN_GROUPS)
            return false;
    }
    for (uint32_t i = 0; i < l->tree_count; i++) {
        uint32_t keyspace = l->trees[i].keyspace ^
                            (l->trees[i].definition == TREE_KEYDIR) * KEYSPACE_KEYDIR;
        if (keyspace >= l->next_keyspace || !keyspace) return false;
    }
    return l->next_keyspace < KEYSPACE_KEYDIR;
}

uint32_t run_manifest_most_runs(const run_manifest *l) {
    uint32_t keydirs = 0;
    for (uint32_t i = 0; i < l->run_count; i++) keydirs += l->runs[i].group == RUN_GROUP_KEYDIRS;
    return keydirs > l->run_count - keydirs ? keydirs : l->run_count - keydirs;
}

static vel_status load(const vel_directory *in, const char *path, run_manifest *out,
                       vel_error *error) {
    *out = (run_manifest){0};
    vel_status status = file_load(in, path, RUN_MANIFEST_SIZE_MAX, &out->data, error);
    if (status) return status == VEL_E_TOO_LARGE ? VEL_E_CORRUPT : status;
    const uint8_t *p = out->data.data;
    const char *why = read_header(p, out->data.size, out);
    if (why == OTHER_FORMAT && load_u32(p + 8) < RUN_MANIFEST_FORMAT) return VEL_NOT_FOUND;
    if (!why && !items_are_valid(out)) why = "invalid item";
    if (!why) return VEL_OK;
    return vel_fail(error, VEL_E_CORRUPT, 0, path, 0,
                    "corrupt run manifest (list of index files): %s", why);
}

vel_status run_manifest_load(const vel_directory *in, run_manifest *out, vel_error *error) {
    char path[VEL_PATH_MAX];
    run_manifest_path(path, sizeof path, in);
    return load(in, path, out, error);
}

bool run_manifest_load_staged(const vel_directory *in, run_manifest *out) {
    char path[VEL_PATH_MAX], staged[VEL_PATH_MAX];
    run_manifest_path(path, sizeof path, in);
    *out = (run_manifest){0};
    return !file_staged_path(staged, path, NULL) && file_exists(in, staged) &&
           !load(in, staged, out, NULL);
}

vel_status run_manifest_commit(const vel_directory *in, vel_error *error) {
    char path[VEL_PATH_MAX];
    run_manifest_path(path, sizeof path, in);
    vel_status status = file_commit_staged(in, path, error);
    return status ? status : directory_sync(in, error);
}

vel_status run_manifest_recover(const vel_directory *in, vel_error *error) {
    char path[VEL_PATH_MAX], staged[VEL_PATH_MAX];
    int fd;
    run_manifest_path(path, sizeof path, in);
    vel_status status = file_staged_path(staged, path, error);
    if (!status) status = file_open(in, staged, O_RDWR, &fd, error);
    if (status) return status;
    status = file_sync(fd, staged, error);
    file_close(fd);
    return status ? status : run_manifest_commit(in, error);
}

vel_status run_manifest_stage(const vel_directory *in, const run_manifest *l, vel_error *error) {
    char path[VEL_PATH_MAX];
    vel_buffer current = {0}, data = {0};
    size_t runs = l->run_count * sizeof(run_info),
           trees = l->tree_count * sizeof(run_manifest_tree);
    size_t totals = l->segment_count * sizeof(run_manifest_segment);
    run_manifest_path(path, sizeof path, in);
    vel_status status = buffer_reserve(&data, HEADER_SIZE + runs + trees + totals + CHECKSUM_SIZE);
    if (status) return status;
    uint8_t *p = data.data;
    memcpy(p, RUN_MANIFEST_MAGIC, 8);
    store_u32(p + 8, RUN_MANIFEST_FORMAT);
    store_u32(p + 12, KEY_FORMAT);
    store_u64(p + 16, l->segments);
    store_u64(p + 24, l->segment);
    store_u64(p + 32, l->offset);
    store_u64(p + 40, l->next_run);
    store_u32(p + 48, l->next_keyspace);
    store_u32(p + 52, l->run_count);
    store_u32(p + 56, l->tree_count);
    store_u32(p + 60, l->segment_count);
    if (runs) memcpy(p + HEADER_SIZE, l->runs, runs);
    if (trees) memcpy(p + HEADER_SIZE + runs, l->trees, trees);
    if (totals) memcpy(p + HEADER_SIZE + runs + trees, l->totals, totals);
    data.size = HEADER_SIZE + runs + trees + totals;
    store_u64(p + data.size, xxh3_64(p, data.size, 0));
    data.size += CHECKSUM_SIZE;
    bool same = !file_load(in, path, RUN_MANIFEST_SIZE_MAX, &current, NULL) &&
                current.size == data.size && !memcmp(current.data, data.data, data.size);
    status = same ? VEL_END : file_stage(in, path, data.data, data.size, error);
    buffer_free(&current);
    buffer_free(&data);
    return status;
}

void run_manifest_remove(const vel_directory *in) {
    char path[VEL_PATH_MAX];
    run_manifest_path(path, sizeof path, in);
    if (!file_exists(in, path)) return;
    file_discard(in, path);
    (void)directory_sync(in, NULL);  /* harmless if the file reappears: its runs are gone */
}
