/* ordered_scan.c: see ordered_scan.h.
 *
 * The sample can mislead: a program that updates or deletes each page that it finds changes exactly
 * the first tags. A round therefore ends early if it holds too much, and empty ranges are skipped.
 *
 * A scan in any order takes only the first, small rounds, because its caller may stop after a few
 * matches. It leaves the other tags to the scan's own walk, which lists all of them first. */
#include "query/ordered_scan.h"

#include "base/radix.h"
#include "keydir/lookup.h"
#include "keydir/read.h"

#define FIRST_ROUND 16u      /* documents at most, because nothing is known about their size */
#define GROWTH 8u            /* a round is at most this many times as large as a small sample */
#define SAMPLE_SHARE 64u     /* reading 1/64 of the documents singly costs half a pass */
#define RARE_MATCHES 8u      /* with fewer in such a sample, the rest is one round */
#define ANY_ORDER_SHARE 256u /* a scan in any order reads 1/256 of the documents in rounds */
#define HELD_BYTES ((size_t)8 << 20)  /* per round; one that holds twice as many is halved */
#define HEADERS 2048u        /* per round, if all documents match; more if fewer do */
#define PASSED_BYTES ((size_t)128 << 10)  /* per step */
#define UNDECIDED 1u         /* in the value of a held match, whose offset is aligned */

typedef struct scan_round {
    vel_walk walk;
    vel_buffer records;      /* the held matches */
    vel_buffer items;        /* radix_item for each: the hash, and the offset in `records` */
    size_t passed;           /* bytes of `items` that were passed to the scan */
    size_t kept;             /* bytes that were held after the round was last halved */
    uint64_t begin, end;     /* its tags; `end` is below that of the walk once it is halved */
    uint64_t examined;       /* that of the scan when the round began */
    uint64_t matches, bytes;  /* found in all rounds */
    uint64_t skipped;        /* tags without documents, which are not part of the sample */
} scan_round;

void ordered_scan_close(vel_scan *s) {
    if (!s->round) return;
    walk_close(&s->round->walk);
    buffer_free(&s->round->records);
    buffer_free(&s->round->items);
    free(s->round);
    s->round = NULL;
}

/* The number of documents that a range of this many tags is expected to have. */
static double expected(uint64_t tags, double documents) {
    return (double)tags / TABLE_TAGS * documents;
}

/* The number of documents for the next round. */
static double round_size(const vel_scan *s, double documents) {
    const scan_round *r = s->round;
    double wanted = (double)s->skip + (double)(s->limit - s->count);
    if (!r->end) return wanted < FIRST_ROUND ? wanted + 2 : FIRST_ROUND;
    /* Expired documents are not examined, and a halved round has examined more than its tags. */
    double sample = expected(r->end - r->skipped, documents);
    if (sample < (double)s->examined) sample = (double)s->examined;
    if (!s->examined && sample < FIRST_ROUND) return FIRST_ROUND;
    bool small = sample < documents / SAMPLE_SHARE;
    if (!small && r->matches < RARE_MATCHES && r->matches < s->examined / 2) return documents * 2;
    double per_match = (sample + 1) / ((double)r->matches + 1);
    double match_bytes = (double)r->bytes / ((double)r->matches + 1) + 2 * sizeof(radix_item);
    double fit = (double)HELD_BYTES / match_bytes;
    if (wanted > fit) wanted = fit;
    if (s->headers && wanted > HEADERS * per_match) wanted = HEADERS * per_match;
    /* Python may reject any number of the undecided matches. */
    if (wanted < (double)r->matches / GROWTH && s->filter->needs_python)
        wanted = (double)r->matches / GROWTH < fit ? (double)r->matches / GROWTH : fit;
    double size = wanted * per_match * 1.25 + 2;
    return small && size > sample * GROWTH ? sample * GROWTH : size;
}

/* A keydir_visit callback. */
static vel_status keep_lowest(void *context, uint64_t tag, uint64_t pointer) {
    uint64_t *lowest = context;
    if (tag < *lowest) *lowest = tag;
    return VEL_OK;
}

/* Extend a round to the next tag that has a document. The next round reports any failure. */
static void skip_empty_tags(vel_engine *e, vel_collection *c, scan_round *r) {
    for (uint64_t tags = r->end - r->begin; r->end < TABLE_TAGS; tags *= 2) {
        uint64_t to = r->end + tags < TABLE_TAGS ? r->end + tags : TABLE_TAGS, lowest = to;
        epoch_slot *pin = epoch_pin_take();
        vel_status status = engine_readable(e, c);
        if (!status) status = keydir_walk(e, c, r->end, to, keep_lowest, &lowest);
        epoch_pin_give(pin);
        if (status || (r->walk.view && !view_is_current(r->walk.view))) return;
        r->skipped += lowest - r->end;
        r->end = lowest;
        if (lowest < to) return;
    }
}

/* Begin the next round, or leave the other tags to the scan's walk. VEL_END: no tag is left. */
static vel_status begin_round(vel_engine *e, vel_collection *c, vel_scan *s) {
    scan_round *r = s->round;
    double documents = (double)(s->walk.view ? s->walk.view->documents : collection_count(c)) + 1;
    if (engine_evicts_to_log(e) && s->examined == r->examined &&
        expected(r->end - r->begin, documents) > FIRST_ROUND / 2)
        skip_empty_tags(e, c, r);
    if (r->end == TABLE_TAGS) return VEL_END;
    double end = (double)r->end + 1 + round_size(s, documents) / documents * TABLE_TAGS;
    if (s->any_order && r->end && end - (double)r->skipped > TABLE_TAGS / ANY_ORDER_SHARE) {
        s->walk.cursor = r->end << 32;
        ordered_scan_close(s);
        return VEL_OK;
    }
    r->begin = r->end;
    r->end = end < TABLE_TAGS ? (uint64_t)end : TABLE_TAGS;
    r->walk = (vel_walk){.view = s->walk.view, .cursor = r->begin << 32, .end = r->end,
                         .sizes = r->walk.sizes};
    r->examined = s->examined;
    r->records.size = r->items.size = r->passed = r->kept = 0;
    return VEL_OK;
}

static vel_status sort_matches(scan_round *r) {
    size_t count = r->items.size / sizeof(radix_item);
    if (!count) return VEL_OK;
    if (buffer_reserve(&r->items, r->items.size)) return VEL_E_NOMEM;
    radix_item *items = (radix_item *)(void *)r->items.data;
    radix_sort(items, items + count, count);
    return VEL_OK;
}

static const uint8_t *held_record(const scan_round *r, uint64_t value) {
    return r->records.data + (value & ~(uint64_t)UNDECIDED);
}

static size_t held_bytes(const scan_round *r) { return r->records.size + 2 * r->items.size; }

/* End a round after the first half of its held matches. Later rounds find the others again. */
static vel_status halve_round(scan_round *r) {
    vel_buffer records = {0};
    vel_status status = sort_matches(r);
    radix_item *items = (radix_item *)(void *)r->items.data;
    size_t count = r->items.size / sizeof *items, kept = 0;
    r->end = table_tag(items[(count - 1) / 2].key) + 1;
    for (; !status && kept < count && table_tag(items[kept].key) < r->end; kept++) {
        uint64_t value = items[kept].value;
        items[kept].value = records.size | (value & UNDECIDED);
        status = record_append(&records, held_record(r, value));
    }
    buffer_free(&r->records);
    r->records = records;
    r->items.size = kept * sizeof *items;
    r->kept = held_bytes(r);
    return status;
}

/* A record_visit callback. */
static vel_status hold_match(void *context, vel_engine *e, const uint8_t *record) {
    vel_scan *s = context;
    scan_round *r = s->round;
    filter_result answer;
    vel_status status = scan_test(s, record, &answer);
    if (status || answer == FILTER_NO) return status;
    size_t at = r->records.size;
    radix_item item = {engine_hash(e, record_id(record), record_id_size(record)),
                       answer == FILTER_MAYBE ? at | UNDECIDED : at};
    /* Python decides a match that follows an undecided one, too, and needs its fields. */
    status = s->headers && !s->filter->needs_python ? record_append_header(&r->records, record)
                                                    : record_append(&r->records, record);
    r->matches++;
    r->bytes += r->records.size - at;
    if (status || table_tag(item.key) >= r->end) {
        r->records.size = at;
        return status;
    }
    if ((status = buffer_append(&r->items, &item, sizeof item))) return status;
    return held_bytes(r) > 2 * HELD_BYTES && held_bytes(r) > 2 * r->kept ? halve_round(r) : VEL_OK;
}

static vel_status pass_matches(vel_scan *s) {
    scan_round *r = s->round;
    vel_status status = VEL_OK;
    for (size_t bytes = 0; !status && r->passed < r->items.size && bytes < PASSED_BYTES;) {
        uint64_t value = ((const radix_item *)(const void *)(r->items.data + r->passed))->value;
        const uint8_t *record = held_record(r, value);
        status = value & UNDECIDED || s->unsure.size ? record_append(&s->unsure, record)
                                                     : scan_match(s, record);
        if (!status && s->count >= s->limit) status = VEL_END;
        r->passed += sizeof(radix_item);
        bytes += record_size(record);
    }
    return status;
}

vel_status ordered_scan_next(vel_engine *e, vel_collection *c, vel_scan *s, vel_error *error) {
    if (!s->round)
        return (s->round = calloc(1, sizeof *s->round)) ? begin_round(e, c, s) : VEL_E_NOMEM;
    scan_round *r = s->round;
    vel_status status = VEL_OK;
    if (!r->walk.done) {
        status = engine_visit_next(e, c, &r->walk, hold_match, s, error);
        if (status || !r->walk.done) return status;
        status = sort_matches(r);
    }
    if (!status) status = pass_matches(s);
    if (status || r->passed < r->items.size) return status;
    return begin_round(e, c, s);
}
