/* read_log.c: reads records from the log by address. See read.h. */
#include "db/block.h"
#include "db/engine.h"
#include "keydir/read.h"

static vel_status logged_put_corrupt(const vel_segment *s, uint64_t at, const char *why,
                                     vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, s->path, at, "corrupt record: %s", why);
}

vel_status logged_put_check(const vel_segment *s, uint64_t offset, const uint8_t *p, size_t size,
                            bool whole, vel_error *error) {
    segment_op op;
    const char *why;
    if (!whole) return logged_put_corrupt(s, offset, "the file is truncated", error);
    if (op_read(p, p + size, s->salt, &op, &why)) return logged_put_corrupt(s, offset, why, error);
    if (op.kind != OP_PUT || op.size != size)
        return logged_put_corrupt(s, offset,
                                  "the log has a different operation at this offset", error);
    return VEL_OK;
}

vel_status logged_put_read(vel_segment *s, uint64_t header, vel_buffer *out, size_t *at,
                           vel_error *error) {
    uint64_t address = header & BLOCK_ADDRESS, offset;
    size_t max_size = block_bytes(header), got, size = 0;
    vel_status status = buffer_reserve(out, max_size);
    uint8_t *to = out->data + out->size;
    if (!status) status = segment_read_op(s, address, true, to, max_size, &got, &offset, error);
    if (status) return status;
    if (got >= OP_HEADER_SIZE) size = load_u32(to);
    status = logged_put_check(s, offset, to, size, size && size <= got, error);
    if (status) return status;
    *at = out->size + OP_HEADER_SIZE;
    out->size += size;
    return VEL_OK;
}

vel_status engine_read_address(vel_engine *e, uint64_t header, vel_buffer *out, size_t *at,
                               vel_error *error) {
    return logged_put_read(log_segment(&e->log, header & BLOCK_ADDRESS), header, out, at, error);
}
