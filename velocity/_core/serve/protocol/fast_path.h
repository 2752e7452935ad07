/* fast_path.h: the payloads of FRAME_READ and FRAME_APPLY: reads and writes of documents of one
 * collection, in the core's own encoding. docs/internals/wire-protocol.md specifies the bytes.
 *
 * Bodies refer to field names by number. A client has its own name dictionary, whose names 1..known
 * match the server's. A request carries the additional names that it needs, and a reply carries the
 * server's names beyond `known`. Both sides may have assigned the same number to different names.
 * The server then does nothing and replies FAST_PATH_RETRY, and the client encodes the request
 * again with the names from the reply.
 *
 * Thread-safe: no state. No function reads beyond the bytes that it is given, whatever they are.
 */
#ifndef VEL_FAST_PATH_H
#define VEL_FAST_PATH_H

#include "db/write.h"

#define FAST_PATH_ITEMS_MAX (1u << 24)

enum { FAST_PATH_WANT_CURRENT = 1 };  /* the reply has the new document, or the conflicting one */

/* The header of a request. */
typedef struct {
    uint32_t collection;   /* its id */
    uint32_t known;        /* number of names that match the server's */
    uint32_t count;        /* of the items: ids to read, or operations */
    uint8_t flags;
    uint32_t name_tag;     /* of the collection's name; 0: any name */
    const uint8_t *names;  /* a DEFINE payload of the names from known + 1 on */
    uint32_t names_size;   /* 0: none */
    const uint8_t *items, *end;
} fast_path_request;

/* The 24 bits by which a request detects that its collection was renamed. Never 0. */
uint32_t fast_path_name_tag(const char *name);
/* Append a request header with the names beyond `known` (none if `names` is NULL). Returns VEL_OK
 * or VEL_E_NOMEM. */
vel_status fast_path_write_head(vel_buffer *out, uint32_t collection, const vel_names *names,
                                uint32_t known, uint32_t count, uint8_t flags, uint32_t name_tag);
vel_status fast_path_write_id(vel_buffer *out, const uint8_t *id, size_t id_size);
/* Append an operation. Its `expiry` is a time to live in ns; 0: none. */
vel_status fast_path_write_operation(vel_buffer *out, const vel_write *w);

/* Read a request header. Returns VEL_OK, or VEL_E_CORRUPT with a static string in *why. */
vel_status fast_path_read_head(const uint8_t *data, size_t size, fast_path_request *out,
                               const char **why);
/* Read the id or operation at *at, and advance *at past it. An operation is validated except for
 * its bodies: fast_path_check_body does that, or fast_path_check_edits for that of a WRITE_EDIT.
 * The caller sets `collection` and `hash`. */
vel_status fast_path_read_id(const uint8_t **at, const uint8_t *end, const uint8_t **id,
                             uint32_t *id_size, const char **why);
vel_status fast_path_read_operation(const uint8_t **at, const uint8_t *end, vel_write *w,
                                    const char **why);
/* Validate a body as body_validate does. Also check that each name is encoded as the core would
 * encode it: by number, if it can have one. */
vel_status fast_path_check_body(const uint8_t *body, size_t size, const vel_names *names,
                                const char **why);
/* Validate an edit program (value/edit.h) in the same way, and check that it is covered. */
vel_status fast_path_check_edits(const uint8_t *edits, size_t size, const vel_names *names,
                                 const char **why);

typedef enum { FAST_PATH_DONE, FAST_PATH_UNMET, FAST_PATH_RETRY } fast_path_result;

/* The reply to either request. */
typedef struct {
    fast_path_result result;
    uint8_t unmet;         /* FAST_PATH_UNMET: a vel_unmet */
    const uint8_t *names;  /* as in a request, from the first that the client lacks */
    uint32_t names_size;
    uint32_t failed;       /* FAST_PATH_UNMET: which operation */
    uint32_t existed;      /* FAST_PATH_DONE: how many of the documents existed before */
    uint64_t version;      /* of the first operation's document; 0: none */
    const uint8_t *rest, *end;  /* FRAME_APPLY: a record or nothing; FRAME_READ: offsets, records */
} fast_path_reply;

/* Begin a reply in *out. The caller then appends `rest`, and passes *at to fast_path_end_reply. */
vel_status fast_path_begin_reply(vel_buffer *out, size_t *at);
/* End a reply with the names beyond `known` (none if `names` is NULL). They come last, because new
 * names may appear while documents are read. Returns VEL_OK or VEL_E_NOMEM. */
vel_status fast_path_end_reply(vel_buffer *out, size_t at, const fast_path_reply *a,
                               const vel_names *names, uint32_t known);
vel_status fast_path_read_reply(const uint8_t *data, size_t size, fast_path_reply *out);
/* Find the record of document i in the reply to a FRAME_READ of `count` ids. *record is NULL if the
 * document does not exist. Returns VEL_OK or VEL_E_CORRUPT. */
vel_status fast_path_read_record(const fast_path_reply *a, uint32_t count, uint32_t i,
                                 const vel_names *names, const uint8_t **record);
/* Validate a record and its body. Returns VEL_OK or VEL_E_CORRUPT. */
vel_status fast_path_check_record(const uint8_t *record, size_t size, const vel_names *names);

#endif
