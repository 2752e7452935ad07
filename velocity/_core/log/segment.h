/* segment.h: writes, walks and checks a file of the log: its header, frames and operations.
 *
 * File NNNNNNNNNN.seg (ten hex digits, the segment's id):
 *   header, SEGMENT_HEADER_SIZE bytes:
 *     0   8  magic "VELSEG01"     8   4  format version
 *     12  4  kind: SEGMENT_*
 *     16  8  id                   24  8  base_seq: first frame's sequence is at least this
 *     32  8  durable_seq when made       40  8  salt (random)
 *     48  8  XXH3-64 of bytes 0..48, seeded with the next field
 *     56  8  address of the segment's first byte (log.h); 0 in format 1
 *     64  16 + 16  two watermark slots: u64 durable_seq, u64 XXH3-64 of those 8 bytes seeded with
 *            salt; written in turn
 *     96  32 zero
 *   frames, each 8-aligned, until a zero length or the end of the file:
 *     0   4  length: bytes of the frame, header included, a multiple of 8
 *     4   4  checksum: see frame_checksum
 *     8   8  seq     16  4  count of operations
 *     20  4  lag: seq - the durable sequence when written; FRAME_LAG_MAX: that or more, not known
 *   operations, each 8-aligned:
 *     0   4  size: bytes, header and padding included, a multiple of 8
 *     4   4  checksum: low 32 bits of XXH3-64 of bytes 8..size, seeded with salt; the size is
 *            covered as the length of what is hashed
 *     8   4  collection id             12  1  kind: OP_*
 *     13  3  gap: in SEGMENT_SPARSE, between the addresses of the operation before and of this one
 *     16  .. payload: a record for OP_PUT and OP_DELETE (tombstone), names.h's DEFINE for
 *            OP_DEFINE, u64 gap and u64 zero for OP_SKIP; zero padded
 *
 * frame_checksum: h = XXH3-64(bytes 8..24, salt), then for each operation h = XXH3-64(its 8 bytes
 * size and checksum, h); the low 32 bits. The length is implied by the operations and checked by
 * walking.
 *
 * One frame is one batch: the unit of atomicity. In log segments sequences rise by one from frame
 * to frame, across segments too. In compacted segments they rise, with gaps.
 *
 * An address is a place in the endless log, in units of 8 bytes. An operation at offset `at` has
 * the address first + at / 8. Compaction keeps addresses and leaves out what is dead: a
 * SEGMENT_SPARSE is one frame, whose operations say how far each is from the one before.
 *
 * The length of a frame is stored last (release). So a process that is killed before leaves a zero
 * length. Bytes behind a zero length may be anything and are not read.
 *
 * Thread-safe: the functions only touch their arguments. Readers refuse malformed bytes and never
 * read beyond the end.
 */
#ifndef VEL_SEGMENT_H
#define VEL_SEGMENT_H

#include "base/base.h"
#include "base/xxh3.h"
#include "log/directory.h"
#include "value/record.h"

#define SEGMENT_FORMAT 2
#define SEGMENT_HEADER_SIZE 128u
#define SEGMENT_SIZE_MAX ((uint64_t)1 << 30)
#define FRAME_HEADER_SIZE 24u
#define FRAME_LAG_MAX UINT32_MAX
#define OP_HEADER_SIZE 16u
#define OP_SIZE_MIN 32u /* no payload is shorter than a DEFINE of one empty name, padded */
#define OP_SIZE_MAX (OP_HEADER_SIZE + (uint32_t)vel_align8(RECORD_SIZE_MAX))

/* Format 1 has compacted segments of kinds 2 and 3, which are not written. */
enum { SEGMENT_LOG = 1, SEGMENT_COMPACTED = 2, SEGMENT_COMPRESSED = 3, SEGMENT_SPARSE = 4 };
VEL_INLINE bool segment_kind_known(uint32_t kind) {
    return kind >= SEGMENT_LOG && kind <= SEGMENT_SPARSE;
}
/* Whether the file is packed (compressed.h). */
VEL_INLINE bool segment_kind_compressed(uint32_t kind) { return kind >= SEGMENT_COMPRESSED; }
enum { OP_PUT = 1, OP_DELETE = 2, OP_DEFINE = 3, OP_SKIP = 4 };
#define OP_GAP_MAX (((uint32_t)1 << 24) - 1)

typedef struct {
    uint64_t id, base_seq;
    uint64_t durable_seq;  /* highest valid of header and watermark slots */
    uint64_t salt;
    uint32_t kind;
    uint64_t first;        /* address; 0: not known */
} segment_header;

/* suffix: "seg" or "run". */
void segment_name(char *out, size_t size, const vel_directory *in, uint64_t id, const char *suffix);
/* Whether a file has such a name. Then *id is set. */
bool segment_name_read(const char *name, const char *suffix, uint64_t *id);
void segment_header_write(uint8_t *to, const segment_header *h);
/* VEL_OK or VEL_E_CORRUPT with *why, also for an unknown version. A damaged watermark slot is
 * ignored. */
vel_status segment_header_read(const uint8_t *from, size_t size, segment_header *out,
                               const char **why);
/* Whether some of its frames were synced: the manifest had listed the segment before that. So a
 * manifest that does not list it is older. */
VEL_INLINE bool segment_was_listed(const segment_header *h) {
    return h->kind == SEGMENT_LOG && h->durable_seq >= h->base_seq;
}
#define BACKUP_ADVICE                                                                              \
    "if a backup was copied over existing files, copy it into an empty directory instead"
#define SEGMENT_TOO_NEW "MANIFEST is older than this file; " BACKUP_ADVICE
/* Whether the header is cut off or its checksum is wrong. If no manifest lists the segment, a crash
 * has interrupted its making, and nothing in it was synced. */
bool segment_header_torn(const uint8_t *from, size_t size);
void segment_watermark_write(uint8_t *header, int slot, uint64_t durable_seq, uint64_t salt);

/* One operation. `at` is its offset in the file (multiple of 8). */
typedef struct {
    uint64_t at;
    const uint8_t *payload;
    uint32_t payload_size;   /* padded size; a record knows its own */
    uint32_t size, checksum, collection, gap;
    uint8_t kind;
} segment_op;

/* The size of an operation with such a payload. */
VEL_INLINE uint32_t op_size(uint32_t payload_size) {
    return OP_HEADER_SIZE + (uint32_t)vel_align8(payload_size);
}
/* Finish an operation, except its first eight bytes (size and checksum), which are returned. `rest`
 * is the remainder. It already has the payload from byte 8 on, and zeros up to the operation's end.
 * It may lie outside the frame. */
VEL_INLINE uint64_t op_seal_rest(uint8_t *rest, uint8_t kind, uint32_t collection,
                                 uint32_t payload_size, uint64_t salt) {
    uint32_t size = op_size(payload_size);
    store_u64(rest, collection | (uint64_t)kind << 32);
    return size | xxh3_64_other(rest, size - 8, salt) << 32;  /* 24 bytes or more */
}
/* Finish an operation whose payload is already at to + OP_HEADER_SIZE. */
VEL_INLINE void op_seal(uint8_t *to, uint8_t kind, uint32_t collection, uint32_t payload_size,
                        uint64_t salt) {
    memset(to + OP_HEADER_SIZE + payload_size, 0, vel_align8(payload_size) - payload_size);
    store_u64(to, op_seal_rest(to + 8, kind, collection, payload_size, salt));
}
/* The same with a gap, as in a SEGMENT_SPARSE. */
void op_seal_apart(uint8_t *to, uint8_t kind, uint32_t collection, uint32_t payload_size,
                   uint32_t gap, uint64_t salt);
/* How many addresses an operation takes. */
VEL_INLINE uint64_t op_extent(const segment_op *op) {
    return op->kind == OP_SKIP ? load_u64(op->payload) : op->size / 8;
}
/* The address of an operation of a segment. Before the first operation, set *next to the segment's
 * address. */
VEL_INLINE uint64_t op_address(uint32_t segment_kind, uint64_t first, const segment_op *op,
                               uint64_t *next) {
    uint64_t address = segment_kind == SEGMENT_SPARSE ? *next + op->gap : first + op->at / 8;
    *next = address + op_extent(op);
    return address;
}

/* Sizes of operations in 8 bits: exact up to 128 bytes, else rounded up by an eighth at most. */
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

/* Seal a frame step by step. frame_seal_begin writes the header without its first eight bytes and
 * starts the checksum. frame_seal_add adds the first eight bytes of each sealed operation.
 * frame_seal_end stores the checksum and, last, the length. `to` is 8-aligned. */
uint64_t frame_seal_begin(uint8_t *to, uint64_t seq, uint32_t count, uint32_t lag, uint64_t salt);
VEL_INLINE uint64_t frame_seal_add(uint64_t checksum, uint64_t op_head) {
    return xxh3_64(&op_head, sizeof op_head, checksum);
}
void frame_seal_end(uint8_t *to, uint32_t length, uint64_t checksum);
/* Seal a frame at once. All its operations are sealed. */
void frame_seal(uint8_t *to, uint32_t length, uint64_t seq, uint32_t count, uint32_t lag,
                uint64_t salt);

/* Check one operation at `p` (its bytes to `end`): VEL_OK with *out (at is filled by the caller),
 * VEL_E_CORRUPT with *why. Records are validated as records (header, not body); kinds and zero
 * bytes are checked. */
vel_status op_read(const uint8_t *p, const uint8_t *end, uint64_t salt, segment_op *out,
                   const char **why);
/* The same without a check, for operations of a frame that frame_read has accepted. */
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
/* Check a DEFINE payload without its collection: counts, sizes, numbers fit. *used: its bytes. */
vel_status define_check(const uint8_t *payload, size_t size, size_t *used, const char **why);

typedef struct {
    uint64_t at, seq;
    uint64_t durable_seq;    /* seq - lag, 0 when the lag is FRAME_LAG_MAX */
    uint32_t length, count;
    uint64_t bad_at;         /* after VEL_E_CORRUPT: offset of the frame or operation refused */
} segment_frame;

/* Check the frame at data+at, all of its operations: VEL_OK; VEL_END at a zero length or the end of
 * the file; VEL_E_CORRUPT with *why and out->bad_at. */
vel_status frame_read(const uint8_t *data, uint64_t size, uint64_t at, uint64_t salt,
                      segment_frame *out, const char **why);

/* Whether there is a whole valid frame behind `at` whose durable sequence reaches `seq`. Then
 * synced data is damaged, and this is no torn tail. */
bool frame_search_durable(const uint8_t *data, uint64_t size, uint64_t at, uint64_t salt,
                          uint64_t seq);

#endif
