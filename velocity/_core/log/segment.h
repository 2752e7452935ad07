/* segment.h: encoding and validation of a log segment: its header, frames and operations.
 *
 * File NNNNNNNNNN.seg (ten hex digits, the segment's id):
 *   header, SEGMENT_HEADER_SIZE bytes:
 *     0   8  magic "VELSEG01"     8   4  format version
 *     12  4  kind: SEGMENT_*
 *     16  8  id                   24  8  base_seq: lower bound of the frames' sequence numbers
 *     32  8  durable_seq at creation     40  8  salt (random)
 *     48  8  XXH3-64 of bytes 0..48, seeded with the next field
 *     56  8  log address of the segment's first byte (log.h); 0 in format 1
 *     64  16 + 16  two slots for the durable watermark: u64 durable_seq, u64 XXH3-64 of those 8
 *            bytes seeded with salt; written alternately
 *     96  32 zero
 *   frames, each 8-aligned, until a zero length or the end of the file:
 *     0   4  length: bytes of the frame, header included, a multiple of 8
 *     4   4  checksum: see below
 *     8   8  seq     16  4  count of operations
 *     20  4  lag: seq - durable_seq at the time of writing; FRAME_LAG_MAX: that or more, unknown
 *   operations, each 8-aligned:
 *     0   4  size: bytes, header and padding included, a multiple of 8
 *     4   4  checksum: low 32 bits of XXH3-64 of bytes 8..size, seeded with salt; the size is
 *            covered implicitly, as the length of the hashed input
 *     8   4  collection id             12  1  kind: OP_*
 *     13  3  address gap: in SEGMENT_SPARSE, the addresses skipped since the previous operation
 *     16  .. payload: a record for OP_PUT and OP_DELETE (tombstone), names.h's DEFINE for
 *            OP_DEFINE, u64 address gap and u64 zero for OP_SKIP; zero padded
 *
 * Frame checksum: h = XXH3-64(bytes 8..24, salt), then for each operation h = XXH3-64(its 8 bytes
 * of size and checksum, h); the low 32 bits are stored. The length is implied by the operations and
 * is checked by iterating over them.
 *
 * A frame is one batch, the unit of atomicity. In SEGMENT_LOG segments, sequence numbers increase
 * by one from frame to frame, also across segments. In compacted segments they increase with gaps.
 *
 * A log address is a position in the logical log, in units of 8 bytes. An operation at offset `at`
 * has the address first + at / 8. Compaction preserves addresses and omits dead records: a
 * SEGMENT_SPARSE is a single frame in which each operation stores its address gap.
 *
 * The length of a frame is stored last, with release ordering, so a process that is killed earlier
 * leaves a zero length. Bytes after a zero length are undefined and are not read.
 *
 * The salt makes frames from other segments, reused disk blocks or document contents fail their
 * checksums.
 *
 * Thread-safe: the functions only touch their arguments. Readers reject malformed bytes and never
 * read out of bounds.
 */
#ifndef VEL_SEGMENT_H
#define VEL_SEGMENT_H

#include "base/base.h"
#include "base/xxh3.h"
#include "log/directory.h"
#include "value/record.h"

#define SEGMENT_FORMAT 3  /* format 2 has the same layout, and no values of native types */
#define SEGMENT_HEADER_SIZE 128u
#define WATERMARK_AT 64u
#define WATERMARK_SIZE 16u
#define SEGMENT_SIZE_MAX ((uint64_t)1 << 30)
#define FRAME_HEADER_SIZE 24u
#define FRAME_LAG_MAX UINT32_MAX
#define OP_HEADER_SIZE 16u
#define OP_SIZE_MIN 32u /* no payload is shorter than a DEFINE of one empty name, padded */
#define OP_SIZE_MAX (OP_HEADER_SIZE + (uint32_t)vel_align8(RECORD_SIZE_MAX))

/* Kinds 2 and 3 are the compacted segments of format 1. They are read but never written. */
enum { SEGMENT_LOG = 1, SEGMENT_COMPACTED = 2, SEGMENT_COMPRESSED = 3, SEGMENT_SPARSE = 4 };
VEL_INLINE bool segment_kind_known(uint32_t kind) {
    return kind >= SEGMENT_LOG && kind <= SEGMENT_SPARSE;
}
/* Whether the file consists of blocks (compressed.h). */
VEL_INLINE bool segment_kind_compressed(uint32_t kind) { return kind >= SEGMENT_COMPRESSED; }
/* These bits of the salt are 0 if compaction has not tried to compress the blocks. It is only a
 * hint, which keeps incompressible data from being rewritten again and again. */
#define SALT_COMPRESSED ((uint64_t)0xFFFF)
VEL_INLINE bool segment_is_compressed(uint32_t kind, uint64_t salt) {
    return segment_kind_compressed(kind) && salt & SALT_COMPRESSED;
}
enum { OP_PUT = 1, OP_DELETE = 2, OP_DEFINE = 3, OP_SKIP = 4 };
#define OP_GAP_MAX (((uint32_t)1 << 24) - 1)

typedef struct {
    uint64_t id, base_seq;
    uint64_t durable_seq;  /* highest valid value in the header and the watermark slots */
    uint64_t salt;
    uint32_t kind;
    uint64_t first;        /* log address; 0: unknown */
} segment_header;

/* suffix: "seg" or "run". */
void segment_name(char *out, size_t size, const vel_directory *in, uint64_t id, const char *suffix);
/* Whether `name` has the format of segment_name. If so, *id is set. */
bool segment_name_read(const char *name, const char *suffix, uint64_t *id);
void segment_header_write(uint8_t *to, const segment_header *h);
/* Returns VEL_OK, or VEL_E_CORRUPT with *why, also for an unknown version. A corrupt watermark slot
 * is ignored. */
vel_status segment_header_read(const uint8_t *from, size_t size, segment_header *out,
                               const char **why);
/* Whether the header records some of the segment's frames as durable. The manifest listed the
 * segment before that was written, so a manifest that does not list it is out of date. */
VEL_INLINE bool segment_was_listed(const segment_header *h) {
    return h->kind == SEGMENT_LOG && h->durable_seq >= h->base_seq;
}
#define BACKUP_ADVICE                                                                              \
    "If a backup was copied over existing files, copy it into an empty directory instead"
#define SEGMENT_TOO_NEW "MANIFEST is older than this file. " BACKUP_ADVICE
/* Whether the header is truncated or has a bad checksum. If the manifest does not list the segment,
 * a crash interrupted its creation, and nothing in it was synced. */
bool segment_header_torn(const uint8_t *from, size_t size);
VEL_INLINE uint32_t segment_watermark_at(int slot) {
    return WATERMARK_AT + WATERMARK_SIZE * (uint32_t)(slot & 1);
}
void segment_watermark_write(uint8_t *header, int slot, uint64_t durable_seq, uint64_t salt);

/* One operation. `at` is its offset in the file (multiple of 8). */
typedef struct {
    uint64_t at;
    const uint8_t *payload;
    uint32_t payload_size;   /* including padding; a record stores its exact size */
    uint32_t size, checksum, collection, gap;
    uint8_t kind;
} segment_op;

/* The size of an operation with a payload of that size. */
VEL_INLINE uint32_t op_size(uint32_t payload_size) {
    return OP_HEADER_SIZE + (uint32_t)vel_align8(payload_size);
}
/* Seal an operation, except for its first eight bytes (size and checksum), which are returned.
 * `rest` holds the remainder: the payload from byte 8 on, zero-padded to the operation's end. It
 * may be outside the frame. */
VEL_INLINE uint64_t op_seal_rest(uint8_t *rest, uint8_t kind, uint32_t collection,
                                 uint32_t payload_size, uint64_t salt) {
    uint32_t size = op_size(payload_size);
    store_u64(rest, collection | (uint64_t)kind << 32);
    return size | xxh3_64_other(rest, size - 8, salt) << 32;  /* hashes 24 bytes or more */
}
/* Seal an operation whose payload is already at to + OP_HEADER_SIZE. */
VEL_INLINE void op_seal(uint8_t *to, uint8_t kind, uint32_t collection, uint32_t payload_size,
                        uint64_t salt) {
    memset(to + OP_HEADER_SIZE + payload_size, 0, vel_align8(payload_size) - payload_size);
    store_u64(to, op_seal_rest(to + 8, kind, collection, payload_size, salt));
}
/* For a SEGMENT_SPARSE: set an operation's address gap, or write an OP_SKIP of OP_SIZE_MIN bytes.
 * op_reseal then sets the checksum. */
VEL_INLINE void op_set_gap(uint8_t *op, uint32_t gap) { store_u32(op + 12, op[12] | gap << 8); }
void op_write_skip(uint8_t *to, uint64_t gap);
void op_reseal(uint8_t *op, uint64_t salt);
/* The number of log addresses that an operation occupies. */
VEL_INLINE uint64_t op_extent(const segment_op *op) {
    return op->kind == OP_SKIP ? load_u64(op->payload) : op->size / 8;
}
/* The address of an operation, while iterating over a segment. Initialize *next to the segment's
 * address before the first operation. */
VEL_INLINE uint64_t op_address(uint32_t segment_kind, uint64_t first, const segment_op *op,
                               uint64_t *next) {
    uint64_t address = segment_kind == SEGMENT_SPARSE ? *next + op->gap : first + op->at / 8;
    *next = address + op_extent(op);
    return address;
}

/* Operation sizes encoded in 8 bits: exact up to 128 bytes, else rounded up by at most 1/8. */
#define SIZE_CLASS_BITS 8
VEL_INLINE uint32_t size_class(uint32_t size) {
    uint32_t units = size / 8;
    if (units < 16) return units;
    uint32_t shift = 28 - (uint32_t)__builtin_clz(units);
    return 8 * shift + ((units - 1) >> shift) + 1;
}
VEL_INLINE uint32_t class_size(uint32_t class) {
    return class < 16 ? class * 8 : (8 + class % 8) << (class / 8 - 1) << 3;
}

VEL_INLINE uint64_t frame_checksum_begin(const uint8_t *frame, uint64_t salt) {
    return xxh3_64(frame + 8, FRAME_HEADER_SIZE - 8, salt);
}
/* Seal a frame step by step. frame_seal_begin writes the header without its first eight bytes and
 * starts the checksum. frame_seal_add adds the first eight bytes of each sealed operation.
 * frame_seal_end stores the checksum and, last, the length. `to` is 8-aligned. */
uint64_t frame_seal_begin(uint8_t *to, uint64_t seq, uint32_t count, uint32_t lag, uint64_t salt);
VEL_INLINE uint64_t frame_seal_add(uint64_t checksum, uint64_t op_head) {
    return xxh3_64(&op_head, sizeof op_head, checksum);
}
void frame_seal_end(uint8_t *to, uint32_t length, uint64_t checksum);
/* Seal a frame in one call. Requires: all its operations are sealed. */
void frame_seal(uint8_t *to, uint32_t length, uint64_t seq, uint32_t count, uint32_t lag,
                uint64_t salt);

/* Validate the operation at `p`, reading no further than `end`. Returns VEL_OK with *out (the
 * caller sets `at`), or VEL_E_CORRUPT with *why. Checks the checksum, the kind, the zero bytes and
 * the header of a record, but not its body. */
vel_status op_read(const uint8_t *p, const uint8_t *end, uint64_t salt, segment_op *out,
                   const char **why);
/* Like op_read without validation, for the operations of a frame that frame_read has accepted. */
VEL_INLINE void op_view(const uint8_t *p, segment_op *out) {
    out->at = 0;
    out->size = load_u32(p);
    out->checksum = load_u32(p + 4);
    out->collection = load_u32(p + 8);
    out->kind = p[12];
    out->gap = load_u32(p + 12) >> 8;
    out->payload = p + OP_HEADER_SIZE;
    out->payload_size = out->size - OP_HEADER_SIZE;
}
/* Validate the counts, sizes and name numbers of a DEFINE payload, independently of its collection.
 * Sets *used to its size. */
vel_status define_check(const uint8_t *payload, size_t size, size_t *used, const char **why);

typedef struct {
    uint64_t at, seq;
    uint64_t durable_seq;    /* seq - lag, 0 when the lag is FRAME_LAG_MAX */
    uint32_t length, count;
    uint64_t bad_at;         /* on VEL_E_CORRUPT: offset of the invalid frame or operation */
} segment_frame;

/* Validate the frame at data + at and all of its operations. Returns VEL_OK; VEL_END at a zero
 * length or the end of the file; VEL_E_CORRUPT with *why and out->bad_at. */
vel_status frame_read(const uint8_t *data, uint64_t size, uint64_t at, uint64_t salt,
                      segment_frame *out, const char **why);

/* Whether a valid frame after `at` has a durable sequence number of at least `seq`. If so, the
 * invalid bytes at `at` are corruption of synced data, not a torn tail. */
bool frame_search_durable(const uint8_t *data, uint64_t size, uint64_t at, uint64_t salt,
                          uint64_t seq);

#endif
