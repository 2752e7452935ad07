/* frame.h: the wire frames that clients and servers exchange.
 * docs/internals/wire-protocol.md specifies the bytes.
 *
 * A message is one frame, or several consecutive frames of the same request. All but the last have
 * FRAME_MORE.
 *
 * Not thread-safe: the caller synchronizes access to the arguments.
 */
#ifndef VEL_FRAME_H
#define VEL_FRAME_H

#include "base/base.h"

#define FRAME_HEAD 12u                             /* bytes before the payload */
#define FRAME_PAYLOAD_MAX ((16u << 20) + (64u << 10) - 8)
#define MESSAGE_SIZE_MAX ((size_t)1 << 30)         /* total payload bytes of a message */

#define REQUEST_MULTIPLEX 2u                       /* this id announces concurrent requests */

enum { FRAME_MORE = 1 };
typedef enum {
    FRAME_HELLO = 1, FRAME_WELCOME, FRAME_ERROR, FRAME_CALL, FRAME_RESULT, FRAME_CANCEL,
    FRAME_PEER, FRAME_MAILBOX,
    FRAME_READ = 16, FRAME_APPLY
} frame_kind;

typedef struct {
    uint32_t request;
    uint8_t kind;
    const uint8_t *payload;
    size_t size;
} vel_message;

/* Buffers the incomplete message of a stream. Initialize it with zeros. */
typedef struct {
    vel_buffer bytes;      /* of an incomplete frame */
    vel_buffer joined;     /* payloads of a message whose last frame has not arrived */
    uint32_t request;      /* of that message */
    uint8_t kind;
    bool joining, taken;   /* taken: `joined` is the message that was returned last */
} frame_reader;

/* Parse the next message from the received bytes, and advance *at past the bytes consumed. The
 * message points into the input or into the reader, and is valid until the next call. Returns
 * VEL_OK; VEL_END if the input is exhausted; VEL_E_* if the input is malformed, with a static
 * string in *why, or if memory runs out. */
vel_status frame_next(frame_reader *r, const uint8_t **at, const uint8_t *end, vel_message *out,
                      const char **why);
void frame_reader_free(frame_reader *r);
/* Whether the frame that was returned last is still in `bytes`. */
VEL_INLINE bool frame_reader_has_whole(const frame_reader *r) {
    return r->bytes.size >= FRAME_HEAD && r->bytes.size == 4 + (size_t)load_u32(r->bytes.data);
}
/* The number of bytes buffered for incomplete messages. */
VEL_INLINE size_t frame_reader_holds(const frame_reader *r) {
    return (frame_reader_has_whole(r) ? 0 : r->bytes.size) + (r->taken ? 0 : r->joined.size);
}

/* Write the FRAME_HEAD header bytes of a frame with this payload size. */
void frame_write_head(uint8_t *head, size_t payload, uint32_t request, uint8_t kind, bool more);
/* Begin a message in *out. The caller then appends the payload, and passes *at to frame_end.
 * Returns VEL_OK or VEL_E_NOMEM. */
vel_status frame_begin(vel_buffer *out, size_t *at);
/* End the message: the payload becomes one frame, or as many as it needs. Returns VEL_OK, or
 * VEL_E_NOMEM or VEL_E_TOO_LARGE with *out as it was before frame_begin. */
vel_status frame_end(vel_buffer *out, size_t at, uint32_t request, uint8_t kind);
/* Append a complete message: frame_begin, the payload and frame_end. */
vel_status frame_put(vel_buffer *out, uint32_t request, uint8_t kind, const void *payload,
                     size_t size);

#endif
