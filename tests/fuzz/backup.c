/* backup.c: a backup's header and blocks, each read as backup_load.c reads it. */
#include "backup/backup_file.h"
#include "fuzz.h"
#include "base/xxh3.h"
#include "value/record.h"

static void seal(uint8_t *data, size_t size) {
    backup_header h;
    const char *why;
    size_t at = BACKUP_HEADER_SIZE, block;
    if (size < BACKUP_HEADER_SIZE) return;
    store_u64(data + 88, xxh3_64(data, 88, 0));
    if (backup_header_read(data, size, &h, &why)) return;
    for (uint64_t number = 0; size - at >= BACKUP_BLOCK_HEADER; number++, at += block) {
        if (backup_block_measure(data + at, &block, &why) || block > size - at) return;
        store_u64(data + at + block - 8,
                  xxh3_64(data + at, block - 8, backup_seed(&h, number)));
    }
}

DEFINE_SEALING_MUTATOR(seal)

/* An accepted input encodes to the same bytes. */
static void check_again(const backup_block *b, uint64_t seed, const uint8_t *data) {
    size_t size = backup_block_size(b->size);
    uint8_t *again = malloc(size);
    memcpy(again + BACKUP_BLOCK_HEADER, b->payload, b->size);
    backup_block_seal(b, seed, again);
    CHECK(memcmp(again, data, size) == 0);
    free(again);
}

static void check_payload(const backup_block *b) {
    const char *why = NULL;
    if (b->kind == BACKUP_RECORDS) {
        uint32_t at = 0;
        if (backup_records_check(b, 100, &why)) {
            CHECK(why != NULL);
            return;
        }
        while (at < b->size) at += record_size(b->payload + at);
        CHECK(at == b->size);
    } else if (b->kind == BACKUP_COLLECTION) {
        vel_buffer again = {0};
        backup_collection c;
        backup_collection_read(b, &c);
        CHECK(!backup_collection_write(&c, &again));
        CHECK(again.size == b->size && memcmp(again.data, b->payload, b->size) == 0);
        buffer_free(&again);
    } else if (b->kind == BACKUP_END) {
        uint8_t again[BACKUP_END_SIZE];
        backup_end end;
        backup_end_read(b->payload, &end);
        backup_end_write(&end, again);
        CHECK(memcmp(again, b->payload, b->size) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    backup_header h;
    backup_block b;
    const char *why = NULL;
    uint8_t header[BACKUP_HEADER_SIZE];
    if (backup_header_read(data, size, &h, &why)) {
        CHECK(why != NULL);
        return 0;
    }
    backup_header_write(&h, header);
    CHECK(memcmp(header, data, sizeof header) == 0);
    size_t at = BACKUP_HEADER_SIZE;
    for (uint64_t number = 0; at < size; number++, at += backup_block_size(b.size)) {
        uint64_t seed = backup_seed(&h, number);
        why = NULL;
        if (backup_block_read(data + at, size - at, seed, &b, &why)) {
            CHECK(why != NULL);
            return 0;
        }
        CHECK(backup_block_size(b.size) <= size - at);
        check_again(&b, seed, data + at);
        check_payload(&b);
    }
    return 0;
}
