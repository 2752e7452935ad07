/* order.c: the order of values, and order keys that memcmp must sort the same way.
 *
 * Input: u8 count of names, two documents. Each top-level value of one is compared with each of
 * the other, and the documents are compared as objects.
 */
#include "documents.h"
#include "value/value_key.h"
#include "value/value_order.h"

#define VALUES 12

typedef struct {
    const uint8_t *at, *end;
    vel_buffer key, descending;
    bool valid;
} item;

static int sign(int order) { return (order > 0) - (order < 0); }

/* Append the greatest hash that follows a key in an index. It must not count as the key's. */
static void append_hash(vel_buffer *key) {
    size_t size = key->size;
    CHECK(!buffer_append(key, &(uint64_t){UINT64_MAX}, sizeof(uint64_t)));
    CHECK(value_key_size(key->data, key->size) == size);
}

static int keys_order(const vel_buffer *a, const vel_buffer *b) {
    return sign(bytes_order(a->data, a->size, b->data, b->size));
}

static void free_items(item *items, uint32_t count) {
    for (item *x = items; x < items + count; x++) {
        buffer_free(&x->key);
        buffer_free(&x->descending);
    }
}

/* Encode the key. A size limit that is too low must give an error, not a truncated key. */
static void make_key(item *x, const vel_names *names) {
    vel_status status = value_key(x->at, x->end, names, SIZE_MAX, &x->key);
    CHECK(status == VEL_OK || (status == VEL_E_CORRUPT && !x->valid && !x->key.size));
    if (status) return;
    vel_buffer again = {0};
    CHECK(value_key(x->at, x->end, names, x->key.size, &again) == VEL_OK);
    CHECK(!bytes_order(x->key.data, x->key.size, again.data, again.size));
    CHECK(value_key(x->at, x->end, names, 2 * again.size - 1, &again) == VEL_E_TOO_LARGE);
    CHECK(again.size == x->key.size);
    buffer_free(&again);
    CHECK(!buffer_append(&x->descending, x->key.data, x->key.size));
    CHECK(value_key_descend(&x->descending, 0, SIZE_MAX) == VEL_OK);
    if (!x->valid) return;
    append_hash(&x->key);
    append_hash(&x->descending);
}

static uint32_t read_items(const document *d, const vel_names *names, item *items) {
    vel_fields it;
    vel_field f;
    uint32_t count = 0;
    vel_status status = fields_begin(&it, d->body, d->size);
    items[count++] = (item){.at = d->object, .end = d->object + 5 + d->size, .valid = d->valid};
    while (!status && count < VALUES && !(status = fields_next(&it, &f)))
        items[count++] = (item){.at = f.value, .end = f.next, .valid = d->valid};
    for (uint32_t i = 0; i < count; i++) make_key(&items[i], names);
    return count;
}

static void compare(const item *x, const item *y, const vel_names *names) {
    int order = sign(value_order(names, x->at, x->end, y->at, y->end));
    int turned = sign(value_order(names, y->at, y->end, x->at, x->end));
    bool equal = value_equal(x->at, x->end, y->at, y->end);
    if (!x->valid || !y->valid) return;
    CHECK(order == -turned && equal == !order);
    CHECK(keys_order(&x->key, &y->key) == order);
    CHECK(keys_order(&x->descending, &y->descending) == -order);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    input in = {data, data + size};
    uint32_t name_count = input_byte(&in) % NAMES;
    document a = input_document(&in, name_count), b = input_document(&in, name_count);
    vel_names *names = names_make(name_count);
    item xs[VALUES], ys[VALUES];
    uint32_t x_count = read_items(&a, names, xs), y_count = read_items(&b, names, ys);
    for (uint32_t i = 0; i < x_count; i++) {
        compare(&xs[i], &xs[i], names);
        for (uint32_t j = 0; j < y_count; j++) compare(&xs[i], &ys[j], names);
    }
    free_items(xs, x_count);
    free_items(ys, y_count);
    names_free(names);
    document_free(&a);
    document_free(&b);
    return 0;
}
