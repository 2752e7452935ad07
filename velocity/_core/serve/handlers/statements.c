/* statements.c: see statements.h. */
#include "serve/handlers/statements.h"

void statements_open(vel_statements *t, vel_engine *e, double timeout, size_t memory) {
    *t = (vel_statements){.engine = e, .timeout = timeout, .memory = memory};
    pthread_mutex_init(&t->lock, NULL);
}

static vel_statement **set_of(vel_statements *t, const uint8_t *key, uint32_t size) {
    return t->sets[xxh3_64(key, size, 0) % STATEMENT_SETS];
}

/* The way that has this key, or STATEMENT_WAYS. A set has its empty ways last. */
static uint32_t way_of(vel_statement **set, const uint8_t *key, uint32_t size) {
    for (uint32_t way = 0; way < STATEMENT_WAYS && set[way]; way++)
        if (set[way]->key_size == size && !memcmp(set[way]->key, key, size)) return way;
    return STATEMENT_WAYS;
}

/* Make a statement the first of its set, in place of the one at `way`. */
static void put_first(vel_statement **set, uint32_t way, vel_statement *statement) {
    memmove(set + 1, set, way * sizeof *set);
    set[0] = statement;
}

static void retire(vel_statements *t, vel_statement *statement) {
    statement->next = t->retired;
    t->retired = statement;
}

static void evict(vel_statements *t, vel_statement **set, uint32_t way) {
    retire(t, set[way]);
    memmove(set + way, set + way + 1, (STATEMENT_WAYS - 1 - way) * sizeof *set);
    set[STATEMENT_WAYS - 1] = NULL;
}

/* Retire the statements of dropped or renamed collections, or all. */
static void sweep(vel_statements *t, bool all) {
    for (uint32_t i = 0; i < STATEMENT_SETS; i++) {
        vel_statement **set = t->sets[i];
        for (uint32_t way = 0; way < STATEMENT_WAYS && set[way];) {
            if (all || collection_gone(set[way]->collection, set[way]->name)) evict(t, set, way);
            else way++;
        }
    }
}

vel_statement *statements_close(vel_statements *t) {
    sweep(t, true);
    pthread_mutex_destroy(&t->lock);
    return t->retired;
}

void statements_put(vel_statements *t, vel_statement *statement) {
    vel_statement **set = set_of(t, statement->key, statement->key_size);
    leaf_lock(&t->lock);
    uint32_t way = way_of(set, statement->key, statement->key_size), last = STATEMENT_WAYS - 1;
    if (way < STATEMENT_WAYS) evict(t, set, way);
    if (statement->plan_count && set[last]) evict(t, set, last);
    if (statement->plan_count) put_first(set, last, statement);
    else retire(t, statement);
    pthread_mutex_unlock(&t->lock);
}

vel_statement *statements_collect(vel_statements *t, bool all) {
    vel_statement *unused = NULL;
    leaf_lock(&t->lock);
    sweep(t, all);
    for (vel_statement **at = &t->retired, *each; (each = *at);) {
        if (each->users) {
            at = &each->next;
        } else {
            *at = each->next;
            each->next = unused;
            unused = each;
        }
    }
    pthread_mutex_unlock(&t->lock);
    return unused;
}

vel_statement *statements_enter(vel_statements *t, const uint8_t *key, uint32_t size) {
    vel_statement **set = set_of(t, key, size), *found = NULL;
    leaf_lock(&t->lock);
    uint32_t way = way_of(set, key, size);
    if (way < STATEMENT_WAYS) {
        found = set[way];
        found->users++;
        put_first(set, way, found);
    }
    pthread_mutex_unlock(&t->lock);
    return found;
}

void statements_leave(vel_statements *t, vel_statement *statement) {
    leaf_lock(&t->lock);
    statement->users--;
    pthread_mutex_unlock(&t->lock);
}
