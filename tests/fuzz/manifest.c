/* manifest.c: the file MANIFEST. */
#include "log/manifest.h"
#include "fuzz.h"
#include "base/xxh3.h"

static void seal(uint8_t *data, size_t size) {
    if (size < MANIFEST_HEADER_SIZE) return;
    uint32_t begin = load_u32(data + 8) == 1 ? 24 : MANIFEST_HEADER_SIZE;
    size_t payload = size - begin;
    store_u32(data + 12, (uint32_t)payload);
    store_u64(data + 16, xxh3_64(data + begin, payload, payload));
}

DEFINE_SEALING_MUTATOR(seal)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    vel_manifest m;
    uint64_t where = 0;
    const char *why = NULL;
    vel_status status = manifest_decode(data, size, &m, &where, &why);
    if (status != VEL_OK) {
        CHECK(status == VEL_E_CORRUPT && why && where <= size);
        return 0;
    }
    vel_buffer again = {0};
    if (m.next_address) CHECK(manifest_encode(&m, &again) == VEL_OK);
    if (m.whole)  /* except the slots */
        CHECK(again.size == size && memcmp(again.data, data, manifest_slot(0)) == 0 &&
              memcmp(again.data + MANIFEST_HEADER_SIZE, data + MANIFEST_HEADER_SIZE,
                     size - MANIFEST_HEADER_SIZE) == 0);
    buffer_free(&again);
    manifest_free(&m);
    return 0;
}
