/* fast_path.h: the contents of FRAME_READ and FRAME_APPLY. They are reads and writes of documents
 * of one collection, encoded as in the core. docs/wire.md has the bytes.
 *
 * Bodies have numbers for the names of fields. A client has a list of names of its own. Its first
 * names, 1..known, are the same as the server's. A request brings the other names that it needs,
 * and an answer brings the names that the server has beyond `known`. Both may have given one number
 * to different names. Then the server does nothing and answers FAST_PATH_RETRY, and the client
 * encodes the request again with the names of the answer.
 *
 * Thread-safe: no state. No function reads beyond the bytes that it is given, whatever they are.
 */
#ifndef VEL_FAST_PATH_H
#define VEL_FAST_PATH_H

#include "db/write.h"

#define FAST_PATH_ITEMS_MAX (1u << 24)

enum { FAST_PATH_WANT_CURRENT = 1 };  /* the answer has the document after it, or what stood in the
                                       * way */

/* The head of a request. */
typedef struct {
    uint32_t collection;   /* its number */
    uint32_t known;        /* names */
    uint32_t count;        /* of the items: ids to read, or operations */
    uint8_t flags;
    const uint8_t *names;  /* a DEFINE payload of the names from known + 1 on */
    uint32_t names_size;   /* 0: none */
    const uint8_t *items, *end;
} fast_path_request;

/* Append a head with the names beyond `known` (names NULL: none). VEL_OK or VEL_E_NOMEM. */
vel_status fast_path_write_head(vel_buffer *out, uint32_t collection, const vel_names *names,
                                uint32_t known, uint32_t count, uint8_t flags);
vel_status fast_path_write_id(vel_buffer *out, const uint8_t *id, size_t id_size);
/* Append an operation. Its `expiry` is a time to live in ns; 0: none. */
vel_status fast_path_write_operation(vel_buffer *out, const vel_write *w);

/* Read a head. VEL_OK, or VEL_E_CORRUPT with a static text in *why. */
vel_status fast_path_read_head(const uint8_t *data, size_t size, fast_path_request *out,
                               const char **why);
/* Read the id or operation at *at, and move *at behind it. Everything in an operation is checked
 * except its bodies: fast_path_check_body does that. The caller sets `collection` and `hash`. */
vel_status fast_path_read_id(const uint8_t **at, const uint8_t *end, const uint8_t **id,
                             uint32_t *id_size, const char **why);
vel_status fast_path_read_operation(const uint8_t **at, const uint8_t *end, vel_write *w,
                                    const char **why);
/* Check a body as body_validate does. Also check that each name is written as the core writes it:
 * by its number, if it may have one. */
vel_status fast_path_check_body(const uint8_t *body, size_t size, const vel_names *names,
                                const char **why);

typedef enum { FAST_PATH_DONE, FAST_PATH_UNMET, FAST_PATH_RETRY } fast_path_result;

/* The answer to either request. */
typedef struct {
    fast_path_result result;
    uint8_t unmet;         /* FAST_PATH_UNMET: a vel_unmet */
    const uint8_t *names;  /* as in a request, from the first that the client lacks */
    uint32_t names_size;
    uint32_t failed;       /* FAST_PATH_UNMET: which operation */
    uint32_t existed;      /* FAST_PATH_DONE: how many of the documents were there before */
    uint64_t version;      /* of the first operation's document; 0: none */
    const uint8_t *rest, *end;  /* of FRAME_APPLY a record or nothing; of FRAME_READ places */
} fast_path_reply;

/* Begin an answer in *out. The caller then appends its `rest`, and gives *at to
 * fast_path_end_reply. */
vel_status fast_path_begin_reply(vel_buffer *out, size_t *at);
/* End an answer with the names beyond `known` (names NULL: none). They come last, because new names
 * may appear while documents are read. VEL_OK or VEL_E_NOMEM. */
vel_status fast_path_end_reply(vel_buffer *out, size_t at, const fast_path_reply *a,
                               const vel_names *names, uint32_t known);
vel_status fast_path_read_reply(const uint8_t *data, size_t size, fast_path_reply *out);
/* Find the record of document i in the `rest` of an answer to FRAME_READ of `count` ids. It is NULL
 * if there is no such document. VEL_OK or VEL_E_CORRUPT. */
vel_status fast_path_read_record(const fast_path_reply *a, uint32_t count, uint32_t i,
                                 const vel_names *names, const uint8_t **record);
/* Check a record with its body. VEL_OK or VEL_E_CORRUPT. */
vel_status fast_path_check_record(const uint8_t *record, size_t size, const vel_names *names);

#endif
