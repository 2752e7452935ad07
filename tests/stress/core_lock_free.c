/* core_lock_free.c: threads whose writes commit without the lock (write/lock_free.h), while another
 * one closes the gate in each way, rolls the log and resizes the table.
 */
#include "core_threads.h"
#include "compaction/compaction.h"
#include "lifecycle/stats.h"
#include "snapshot/snapshot.h"
#include "write/lock_free.h"

#include <unistd.h>

#define COMMITS_PER_ROUND 20
#define TURNS_MAX 200000
#define INTERVAL_US 300  /* lets the gate stay open for many commits */

static void *overwrite(void *argument) {
    worker *w = argument;
    while (atomic_get_seq(&w->scene->workers)) {
        vel_status status = count_up(w);
        CHECK(status == VEL_OK || status == VEL_MISMATCH);
    }
    return NULL;
}

static void insert(scene *s, int turn) {
    char id[24];
    uint8_t body[128];
    sprintf(id, "inserted%d", turn % 1000);
    vel_write w = write_of(s, s->users, WRITE_PUT, id);
    w.body = body;
    w.body_size = (uint32_t)body_make(body, 0, true);
    CHECK(apply(s, &w, 1) == VEL_OK);
}

/* No lock-free write may change a collection while it has a view. */
static void hold_view(scene *s) {
    vel_view *view;
    vel_stats before, after;
    CHECK(view_open(s->engine, s->users, MODE_BLOCKING, &view) == VEL_OK);
    engine_stats(s->engine, &before);
    usleep(INTERVAL_US);
    engine_stats(s->engine, &after);
    CHECK(before.lock_free_commits == after.lock_free_commits);
    view_free(view);
}

static void drop_stock(vel_engine *e) {
    commit_lock_take(&e->commit_lock);
    lock_free_drop_stock(e);
    commit_lock_release(&e->commit_lock);
}

static void disturb(scene *s, int turn) {
    vel_error error;
    uint64_t reclaimed;
    if (turn % 100 == 50) CHECK(engine_compact(s->engine, &reclaimed, &error) == VEL_OK);
    else if (turn % 4 == 0) insert(s, turn / 4);
    else if (turn % 4 == 1) hold_view(s);
    else if (turn % 4 == 2) CHECK(engine_flush(s->engine, &error) == VEL_OK);
    else drop_stock(s->engine);
}

uint64_t lock_free_threads(scene *s) {
    worker workers[THREADS];
    vel_stats stats = {0};
    uint64_t won = 0;
    s->workers = THREADS;
    for (unsigned i = 0; i < THREADS; i++) {
        workers[i] = (worker){.scene = s, .chance = i + 1};
        CHECK(pthread_create(&workers[i].thread, NULL, overwrite, &workers[i]) == 0);
    }
    for (int turn = 0; stats.lock_free_commits < (uint64_t)s->rounds * COMMITS_PER_ROUND; turn++) {
        CHECK(turn < TURNS_MAX);
        usleep(INTERVAL_US);
        disturb(s, turn);
        engine_stats(s->engine, &stats);
    }
    atomic_set_seq(&s->workers, 0);
    for (int i = 0; i < THREADS; i++) {
        pthread_join(workers[i].thread, NULL);
        won += workers[i].won;
    }
    CHECK(won == counted(s));
    return won;
}
