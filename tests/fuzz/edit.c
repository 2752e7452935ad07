/* edit.c: an edit program from a client or from this process, applied to a document.
 *
 * Input: u8 count of names, u16 size of the body, the body, the program.
 */
#include "documents.h"
#include "serve/protocol/fast_path.h"
#include "value/edit.h"

/* Whether applying a program twice must give the same bytes as applying it once. */
static bool is_idempotent(const uint8_t *edits, size_t size) {
    vel_fields it;
    vel_field f;
    CHECK(!fields_begin(&it, edits, size));
    while (!fields_next(&it, &f)) {
        edit_operator op = f.name[0];
        if (op == EDIT_INC || op == EDIT_MUL || op == EDIT_PUSH || op == EDIT_POP) return false;
        if (op == EDIT_BIT || op == EDIT_RENAME) return false;
        if (op == EDIT_UNSET || op == EDIT_PULL || op == EDIT_PULL_ALL) return false;
    }
    return true;
}

/* The result of a valid document is valid, and its names are encoded as the core encodes them. */
static void apply(const document *d, const uint8_t *edits, size_t size, vel_names *names) {
    vel_buffer out = {0}, again = {0};
    const char *why;
    bool valid = !fast_path_check_body(d->body, d->size, names, &why);
    vel_status status = body_edit(d->body, d->size, edits, size, names, 1, &out);
    CHECK(status == VEL_OK || (status == VEL_MISMATCH && !out.size));
    if (valid && !status) CHECK(!fast_path_check_body(out.data, out.size, names, &why));
    if (valid && !status && is_idempotent(edits, size)) {
        CHECK(!body_edit(out.data, out.size, edits, size, names, 1, &again));
        CHECK(again.size == out.size && memcmp(again.data, out.data, out.size) == 0);
    }
    buffer_free(&out);
    buffer_free(&again);
}

/* Whether this process could have encoded a program that has operators which are not sent. */
static bool is_local(const uint8_t *edits, size_t size, const vel_names *names) {
    const char *why;
    return !fast_path_check_body(edits, size, names, &why) && !edits_can_be_sent(edits, size) &&
           edits_covered(edits, size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    input in = {data, data + size};
    uint32_t name_count = input_byte(&in) % NAMES;
    vel_names *names = names_make(name_count);
    document d = input_document(&in, name_count);
    size_t left = (size_t)(in.end - in.at);
    const char *why = NULL;
    bool rejected = fast_path_check_edits(in.at, left, names, &why);
    CHECK(!rejected || why);
    if (!rejected || is_local(in.at, left, names)) apply(&d, in.at, left, names);
    document_free(&d);
    names_free(names);
    return 0;
}
