/* segment.c: see segment.h. */
#include "log/segment.h"

#include "value/names.h"


static const char SEGMENT_MAGIC[8] = {'V', 'E', 'L', 'S', 'E', 'G', '0', '1'};

static vel_status reject(const char **why, const char *reason) {
    *why = reason;
    return VEL_E_CORRUPT;
}

/* ---- header ---- */

#define ID_DIGITS 10  /* hex digits of a segment's file name */

void segment_name(char *out, size_t size, const vel_directory *in, uint64_t id,
                  const char *suffix) {
    snprintf(out, size, "%s/%010llx.%s", in->path, (unsigned long long)id, suffix);
}

bool segment_name_read(const char *name, const char *suffix, uint64_t *id) {
    char *end;
    if (strlen(name) != ID_DIGITS + 1 + strlen(suffix) || name[ID_DIGITS] != '.') return false;
    *id = strtoull(name, &end, 16);
    return end == name + ID_DIGITS && strcmp(end + 1, suffix) == 0;
}

void segment_header_write(uint8_t *to, const segment_header *h) {
    memset(to, 0, SEGMENT_HEADER_SIZE);
    memcpy(to, SEGMENT_MAGIC, 8);
    store_u32(to + 8, SEGMENT_FORMAT);
    store_u32(to + 12, h->kind);
    store_u64(to + 16, h->id);
    store_u64(to + 24, h->base_seq);
    store_u64(to + 32, h->durable_seq);
    store_u64(to + 40, h->salt);
    store_u64(to + 48, xxh3_64(to, 48, h->first));
    store_u64(to + 56, h->first);
}

void segment_watermark_write(uint8_t *header, int slot, uint64_t durable_seq, uint64_t salt) {
    uint8_t *to = header + segment_watermark_at(slot);
    store_u64(to, durable_seq);
    store_u64(to + 8, xxh3_64(to, 8, salt));
}

bool segment_header_torn(const uint8_t *from, size_t size) {
    return size < SEGMENT_HEADER_SIZE ||
           load_u64(from + 48) != xxh3_64(from, 48, load_u64(from + 56));
}

vel_status segment_header_read(const uint8_t *from, size_t size, segment_header *out,
                               const char **why) {
    if (size < SEGMENT_HEADER_SIZE) return reject(why, "the segment header is truncated");
    if (memcmp(from, SEGMENT_MAGIC, 8) != 0)
        return reject(why, "not a log segment (wrong magic number)");
    if (segment_header_torn(from, size))
        return reject(why, "segment header checksum mismatch");
    uint32_t format = load_u32(from + 8);
    if (format < 1 || format > SEGMENT_FORMAT)
        return reject(why, "unsupported segment format version. Open the database with the version "
                           "of VelocityDB that wrote it");
    out->kind = load_u32(from + 12);
    if (!segment_kind_known(out->kind))
        return reject(why, "unknown segment type (written by a newer version)");
    if ((format == 1 && load_u64(from + 56)) || !all_zero(from + 96, from + SEGMENT_HEADER_SIZE))
        return reject(why, "reserved bytes in the segment header are not zero");
    out->id = load_u64(from + 16);
    out->base_seq = load_u64(from + 24);
    out->durable_seq = load_u64(from + 32);
    out->salt = load_u64(from + 40);
    out->first = load_u64(from + 56);
    for (uint32_t slot = 0; slot < 2; slot++) {
        const uint8_t *p = from + WATERMARK_AT + WATERMARK_SIZE * slot;
        uint64_t seq = load_u64(p);
        if (seq > out->durable_seq && load_u64(p + 8) == xxh3_64(p, 8, out->salt))
            out->durable_seq = seq;
    }
    return VEL_OK;
}

/* ---- operations ---- */

/* Covers all bytes after the checksum field. The size is covered as the length of the input. */
static uint32_t op_checksum(const uint8_t *p, uint32_t size, uint64_t salt) {
    return (uint32_t)xxh3_64(p + 8, size - 8, salt);
}

vel_status define_check(const uint8_t *payload, size_t size, size_t *used, const char **why) {
    if (size < 8) return reject(why, "the field names are truncated");
    uint32_t first = load_u32(payload), count = load_u32(payload + 4);
    if (first == 0 || first > NAMES_MAX || count > NAMES_MAX + 1 - first)
        return reject(why, "field name numbers are outside the range 1 to 65535");
    const uint8_t *p = payload + 8, *end = payload + size;
    for (uint32_t i = 0; i < count; i++) {
        if (p == end || (size_t)(end - p) <= *p)
            return reject(why, "the field names are truncated");
        p += 1 + *p;
    }
    *used = (size_t)(p - payload);
    return VEL_OK;
}

/* Validate a payload and its padding, which must be at most 7 bytes, all zero. */
static vel_status payload_check(const segment_op *op, const char **why) {
    size_t used;
    vel_status status;
    if (op->kind == OP_SKIP) {
        if (op->payload_size != OP_SIZE_MIN - OP_HEADER_SIZE || load_u64(op->payload + 8))
            return reject(why, "an address gap operation has unexpected data");
        return VEL_OK;
    }
    if (op->kind == OP_DEFINE) {
        status = define_check(op->payload, op->payload_size, &used, why);
    } else {
        status = record_validate(op->payload, op->payload_size, why);
        if (status == VEL_OK) {
            used = record_size(op->payload);
            bool tombstone = record_flags(op->payload) & RECORD_TOMBSTONE;
            if (tombstone != (op->kind == OP_DELETE))
                return reject(why, tombstone ? "a put operation contains a tombstone"
                                             : "a delete operation has no tombstone");
        }
    }
    if (status) return status;
    if (vel_align8(used) != op->payload_size)
        return reject(why, "the operation is larger than its contents");
    uint64_t padding = ~(UINT64_MAX >> 8 * (op->payload_size - used));  /* of the last word */
    if (load_u64(op->payload + op->payload_size - 8) & padding)
        return reject(why, "the operation's padding is not zero");
    return VEL_OK;
}

vel_status op_read(const uint8_t *p, const uint8_t *end, uint64_t salt, segment_op *out,
                   const char **why) {
    size_t left = (size_t)(end - p);
    if (left < OP_HEADER_SIZE) return reject(why, "the operation header is truncated");
    uint32_t size = load_u32(p);
    if (size < OP_SIZE_MIN || size > OP_SIZE_MAX || size % 8)
        return reject(why, "invalid operation size");
    if (size > left) return reject(why, "the operation extends past the end of its frame");
    op_view(p, out);
    if (out->checksum != op_checksum(p, size, salt))
        return reject(why, "operation checksum mismatch");
    if (out->kind < OP_PUT || out->kind > OP_SKIP)
        return reject(why, "unknown operation type (written by a newer version)");
    return payload_check(out, why);
}

void op_write_skip(uint8_t *to, uint64_t gap) {
    memset(to, 0, OP_SIZE_MIN);
    store_u32(to, OP_SIZE_MIN);
    to[12] = OP_SKIP;
    store_u64(to + OP_HEADER_SIZE, gap);
}

void op_reseal(uint8_t *op, uint64_t salt) {
    store_u32(op + 4, op_checksum(op, load_u32(op), salt));
}

/* ---- frames ---- */

/* A frame's length is written and read in place by different threads. */
typedef uint32_t __attribute__((may_alias)) shared_u32;

/* A mapped file is aligned, but test buffers may not be. */
static uint32_t length_get(const uint8_t *p) {
    if (vel_unlikely((uintptr_t)p % sizeof(shared_u32))) return load_u32(p);
    return atomic_get_acquire((const shared_u32 *)p);
}

uint64_t frame_seal_begin(uint8_t *to, uint64_t seq, uint32_t count, uint32_t lag, uint64_t salt) {
    vel_assert((uintptr_t)to % 8 == 0);
    store_u64(to + 8, seq);
    store_u64(to + 16, count | (uint64_t)lag << 32);
    return frame_checksum_begin(to, salt);
}

void frame_seal_end(uint8_t *to, uint32_t length, uint64_t checksum) {
    vel_assert(length % 8 == 0);
    store_u32(to + 4, (uint32_t)checksum);
    atomic_set_release((shared_u32 *)to, length);
}

void frame_seal(uint8_t *to, uint32_t length, uint64_t seq, uint32_t count, uint32_t lag,
                uint64_t salt) {
    uint64_t checksum = frame_seal_begin(to, seq, count, lag, salt);
    const uint8_t *p = to + FRAME_HEADER_SIZE;
    for (uint32_t i = 0; i < count; i++) {
        checksum = frame_seal_add(checksum, load_u64(p));
        p += load_u32(p);
    }
    vel_assert(p == to + length);
    frame_seal_end(to, length, checksum);
}

static vel_status reject_at(segment_frame *out, uint64_t at, const char **why,
                            const char *reason) {
    out->bad_at = at;
    return reject(why, reason);
}

vel_status frame_read(const uint8_t *data, uint64_t size, uint64_t at, uint64_t salt,
                      segment_frame *out, const char **why) {
    memset(out, 0, sizeof *out);
    out->at = at;
    if (at >= size) return VEL_END;
    if (at % 8) return reject_at(out, at, why, "the frame offset is not a multiple of 8");
    const uint8_t *frame = data + at;
    if (size - at < FRAME_HEADER_SIZE) {
        if (all_zero(frame, data + size)) return VEL_END;
        return reject_at(out, at, why, "the frame header is truncated");
    }
    uint32_t length = length_get(frame);
    if (length == 0) return VEL_END;
    if (length < FRAME_HEADER_SIZE || length % 8)
        return reject_at(out, at, why, "invalid frame length");
    if (length > size - at) return reject_at(out, at, why, "the frame is truncated");
    uint32_t count = load_u32(frame + 16), lag = load_u32(frame + 20);
    uint64_t seq = load_u64(frame + 8), h = frame_checksum_begin(frame, salt);
    const uint8_t *p = frame + FRAME_HEADER_SIZE, *end = frame + length;
    segment_op op;
    for (uint32_t i = 0; i < count; i++) {
        if (op_read(p, end, salt, &op, why) != VEL_OK)
            return reject_at(out, (uint64_t)(p - data), why, *why);
        h = frame_seal_add(h, load_u64(p));
        p += op.size;
    }
    if (p != end) return reject_at(out, at, why, "the frame is longer than its operations");
    if (load_u32(frame + 4) != (uint32_t)h)
        return reject_at(out, at, why, "frame checksum mismatch");
    if (lag != FRAME_LAG_MAX && lag > seq)
        return reject_at(out, at, why, "the frame's lag exceeds its sequence number");
    out->seq = seq;
    out->durable_seq = lag == FRAME_LAG_MAX ? 0 : seq - lag;
    out->length = length;
    out->count = count;
    return VEL_OK;
}

/* A cheap prefilter that reads only the frame header and the operations' sizes and checksums. */
static bool frame_plausible(const uint8_t *frame, uint64_t left, uint64_t salt, uint64_t seq) {
    uint32_t length = load_u32(frame);
    if (length < FRAME_HEADER_SIZE || length % 8 || length > left) return false;
    uint64_t frame_seq = load_u64(frame + 8);
    uint32_t count = load_u32(frame + 16), lag = load_u32(frame + 20);
    if (lag == FRAME_LAG_MAX || lag > frame_seq || frame_seq - lag < seq) return false;
    if (count > (length - FRAME_HEADER_SIZE) / OP_SIZE_MIN) return false;
    uint64_t h = frame_checksum_begin(frame, salt);
    const uint8_t *p = frame + FRAME_HEADER_SIZE, *end = frame + length;
    for (uint32_t i = 0; i < count; i++) {
        if ((size_t)(end - p) < OP_SIZE_MIN) return false;
        uint32_t size = load_u32(p);
        if (size < OP_SIZE_MIN || size % 8 || size > (size_t)(end - p)) return false;
        h = frame_seal_add(h, load_u64(p));
        p += size;
    }
    return p == end && load_u32(frame + 4) == (uint32_t)h;
}

bool frame_search_durable(const uint8_t *data, uint64_t size, uint64_t at, uint64_t salt,
                          uint64_t seq) {
    segment_frame frame;
    const char *why;
    if (at >= size) return false; /* also keeps the sums below from wrapping */
    for (at = (at & ~(uint64_t)7) + 8; at < size && size - at >= FRAME_HEADER_SIZE; at += 8) {
        if (load_u32(data + at) == 0 || !frame_plausible(data + at, size - at, salt, seq)) continue;
        if (frame_read(data, size, at, salt, &frame, &why) == VEL_OK) return true;
    }
    return false;
}
