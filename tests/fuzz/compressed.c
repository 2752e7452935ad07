/* compressed.c: decompresses an arbitrary block, and round-trips the input through compression. */
#include "base/lz.h"
#include "fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static uint8_t compressed[2 * LZ_SIZE_MAX], out[LZ_SIZE_MAX];
    if (size < 2) return 0;
    lz_decompress(data + 2, size - 2, out, load_u16(data) % (LZ_SIZE_MAX + 1));
    if (size > LZ_SIZE_MAX) size = LZ_SIZE_MAX;
    size_t compressed_size = lz_compress(data, size, compressed);
    CHECK(compressed_size <= lz_bound(size));
    CHECK(lz_decompress(compressed, compressed_size, out, size));
    CHECK(memcmp(out, data, size) == 0);
    return 0;
}
