/* write_codec.c: a remote write, received from another node. */
#include "documents.h"
#include "write/write_codec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    vel_remote_write w;
    if (!write_codec_read(data, size, &w)) return 0;
    CHECK(data < w.id && w.id + w.id_size < w.node);
    CHECK(w.node + w.node_size < w.fields);
    CHECK(value_skip(w.fields, data + size) == data + size);
    CHECK(w.fields_size == (*w.fields == TAG_NULL ? 0 : (size_t)(data + size - w.fields)));
    return 0;
}
