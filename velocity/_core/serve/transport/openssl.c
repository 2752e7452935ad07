/* openssl.c: see openssl.h. */
#include "serve/transport/openssl.h"

#include <dlfcn.h>

openssl_functions openssl;

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;  /* a leaf lock; guards `usable` */
static bool usable;

static void exclude_calls(void) { pthread_rwlock_wrlock(&lock); }
static void allow_calls(void) { pthread_rwlock_unlock(&lock); }
static void in_child(void) { lock = (pthread_rwlock_t)PTHREAD_RWLOCK_INITIALIZER; }

static void at_exit(void) {
    exclude_calls();
    usable = false;
    allow_calls();
}

static bool resolve(void *library) {
#define RESOLVE(result, name, ...) \
    if (!(openssl.name = (result(*)(__VA_ARGS__))dlsym(library, #name))) return false;
    OPENSSL_FUNCTIONS(RESOLVE)
    unsigned long version = openssl.OpenSSL_version_num();  /* LibreSSL reports 2 */
    return (version >> 12 == 0x10101 || version >> 28 == 3 || version >> 28 == 4) &&
           openssl.OPENSSL_init_ssl(OSSL_OPENSSL_INIT_LOAD_SSL_STRINGS, NULL);
}

bool openssl_load(const char *path) {
    /* Never closed, because its constructors may have registered handlers. */
    void *library = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    exclude_calls();
    bool first = !usable && library && resolve(library);
    bool loaded = usable = usable || first;
    allow_calls();
    if (first) {
        pthread_atfork(exclude_calls, allow_calls, in_child);
        atexit(at_exit);  /* it runs before any handler that OpenSSL has registered */
    }
    return loaded;
}

static void clear_errors(void) {
    if (openssl.ERR_peek_error()) openssl.ERR_clear_error();  /* which is slow even if empty */
}

bool openssl_enter(void) {
    (pthread_rwlock_rdlock)(&lock);
    if (!usable) {
        allow_calls();
        return false;
    }
    clear_errors();
    return true;
}

void openssl_leave(void) {
    clear_errors();
    allow_calls();
}
