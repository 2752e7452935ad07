/* run.c: the pages of a sorted run (SSTable), searched and iterated; or the run manifest (RUNS).
 *
 * Input: u8 kind. If even: u8 size and a key to seek; then up to PAGES_MAX pages, each as u16 size
 * and the bytes after its checksum, with the root last except for the Bloom filter's pages. If odd:
 * RUNS without its checksum. The target adds the checksums, and writes the file.
 */
#include "runs/fixed_keys.h"
#include "runs/run_manifest.h"
#include "fuzz.h"

#include <unistd.h>

#define PAGES_MAX 6u
#define STEPS_MAX 5000  /* pages may refer to the same child repeatedly */

static vel_directory folder;
static run_page_cache kept;
static char folder_path[] = "/tmp/fuzz-run-XXXXXX", file_path[sizeof folder_path + 8];

static void remove_folder(void) {
    unlink(file_path);
    rmdir(folder_path);
}

/* The reused file, truncated. */
static FILE *new_file(void) {
    if (!*file_path) {
        CHECK(mkdtemp(folder_path) && directory_open(&folder, folder_path, NULL) == VEL_OK);
        snprintf(file_path, sizeof file_path, "%s/RUNS", folder_path);
        atexit(remove_folder);
    }
    unlink(file_path);
    FILE *file = fopen(file_path, "w+b");
    CHECK(file != NULL);
    return file;
}

static void read_listing(FILE *file, const uint8_t *data, size_t size) {
    uint8_t checksum[8];
    run_manifest l;
    store_u64(checksum, xxh3_64(data, size, 0));
    fwrite(data, 1, size, file);
    fwrite(checksum, 1, sizeof checksum, file);
    fflush(file);
    vel_status status = run_manifest_load(&folder, &l, NULL);
    CHECK(!status || status == VEL_E_CORRUPT || status == VEL_NOT_FOUND);
    if (!status) CHECK((const uint8_t *)(l.totals + l.segment_count) == l.data.data + size);
    for (uint32_t i = 0; !status && i < l.run_count; i++)
        CHECK(l.runs[i].root < l.runs[i].pages && l.runs[i].height <= RUN_HEIGHT_MAX);
    buffer_free(&l.data);
}

/* Write the pages. The level of the last node gives the height. */
static run_info write_pages(FILE *file, const uint8_t *at, const uint8_t *end) {
    run_info info = {.pages = 1, .root = 1, .height = 1};
    uint8_t page[RUN_PAGE_SIZE] = {0};
    fwrite(page, 1, sizeof page, file);
    for (; end - at >= 2 && info.pages <= PAGES_MAX; info.pages++) {
        size_t size = load_u16(at) % (RUN_PAGE_SIZE - 3);
        at += 2;
        if (size > (size_t)(end - at)) size = (size_t)(end - at);
        memset(page, 0, sizeof page);
        memcpy(page + 4, at, size);
        at += size;
        store_u32(page, (uint32_t)xxh3_64(page + 4, RUN_PAGE_SIZE - 4, info.pages));
        fwrite(page, 1, sizeof page, file);
        if (load_u32(page + 4) == RUN_FILTER_LEVEL) continue;
        info.root = info.pages;
        info.height = page[4] % RUN_HEIGHT_MAX + 1;
    }
    if (info.pages == 1) info.pages++;  /* a run manifest lists no run without a root */
    fflush(file);
    return info;
}

static void read_run(FILE *file, const uint8_t *data, size_t size, bool below) {
    uint8_t key[RUN_KEY_CAPACITY] = {0};
    if (!size || data[0] >= size) return;
    uint32_t key_size = data[0];
    memcpy(key, data + 1, key_size);
    vel_run run = {.info = write_pages(file, data + 1 + key_size, data + size), .fd = fileno(file)};
    run_cursor *c;
    CHECK(run_cursor_new(&run, &c) == VEL_OK);
    c->cache = memset(&kept, 0, offsetof(run_page_cache, bytes));
    vel_status status = run_may_have(c, run_key_head(key), NULL);
    if (status == VEL_NOT_FOUND || !status) status = run_seek(c, key, key_size, below, NULL);
    for (int step = 0; !status && step < STEPS_MAX; step++) {
        if ((status = run_next(c, NULL))) break;
        const run_node *leaf = c->nodes;
        CHECK(leaf->size <= RUN_KEY_MAX);
        if (run_begins_leaf(c)) {
            if ((status = run_pass_leaf(c, key, key_size, NULL)) == VEL_MISMATCH) status = VEL_OK;
            continue;
        }
        if (step % 3 == 1 && leaf->size == FIXED_KEY_SIZE)
            status = run_next_fixed(c, (fixed_key[8]){{0}}, &(size_t){8}, NULL);
        if (step % 3 != 2 || leaf->size == RUN_KEY_MAX) continue;
        memcpy(key, leaf->key, leaf->size);
        key[leaf->size] = data[0];
        status = run_skip(c, key, leaf->size + 1, NULL);
    }
    CHECK(!status || status == VEL_END || status == VEL_E_CORRUPT);
    free(c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (!size) return 0;
    FILE *file = new_file();
    if (data[0] % 2) read_listing(file, data + 1, size - 1);
    else read_run(file, data + 1, size - 1, data[0] & 2);
    fclose(file);
    return 0;
}
