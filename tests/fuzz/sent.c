/* sent.c: an eventual write that another node has sent. */
#include "documents.h"
#include "write/write_codec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    vel_remote_write sent;
    if (!write_codec_read(data, size, &sent)) return 0;
    CHECK(data < sent.id && sent.id + sent.id_size < sent.node);
    CHECK(sent.node + sent.node_size < sent.fields);
    CHECK(value_skip(sent.fields, data + size) == data + size);
    CHECK(sent.fields_size == (*sent.fields == TAG_NULL ? 0 : (size_t)(data + size - sent.fields)));
    return 0;
}
