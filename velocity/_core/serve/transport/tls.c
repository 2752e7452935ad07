/* tls.c: see tls.h. */
#include "serve/transport/tls.h"

#include <arpa/inet.h>
#include <sys/socket.h>

/* The most plaintext in a record. Bytes pass through the memory BIOs in pieces of this size,
 * because those never shrink. */
#define RECORD_BYTES ((size_t)16 << 10)

struct vel_tls {
    pthread_mutex_t lock;      /* a leaf lock, taken after openssl_enter */
    SSL *ssl;
    BIO *incoming, *outgoing;  /* owned by `ssl` */
    uint32_t established;      /* atomic */
    uint32_t ended;            /* atomic; `end` is constant once it is set */
    bool failed;               /* OpenSSL permits no more I/O calls */
    tls_end end;
};

/* The newest entry of the error queue. A failure without one is an allocation of ours. */
static const char *last_reason(void) {
    unsigned long code = openssl.ERR_peek_last_error();
    const char *reason = code ? openssl.ERR_reason_error_string(code) : "out of memory";
    return reason ? reason : "unknown TLS error";
}

/* --- contexts --------------------------------------------------------------------------------- */

/* The default callback would prompt on the terminal. */
static int no_password(char *buffer, int size, int writing, void *context) { return -1; }

static bool configure(SSL_CTX *c, const char *ca, const char *cert, const char *key, int level) {
    openssl.SSL_CTX_set_security_level(c, level);
    openssl.SSL_CTX_set_default_passwd_cb(c, no_password);
    openssl.SSL_CTX_set_verify(c, OSSL_SSL_VERIFY_PEER | OSSL_SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                               NULL);
    /* Each certificate in `ca` is a trust anchor, even if it is not self-signed. */
    openssl.X509_VERIFY_PARAM_set_flags(openssl.SSL_CTX_get0_param(c),
                                        OSSL_X509_V_FLAG_PARTIAL_CHAIN);
    /* Without tickets no session is resumed, so each handshake verifies a certificate. */
    return openssl.SSL_CTX_set_num_tickets(c, 0) == 1 &&
           openssl.SSL_CTX_ctrl(c, OSSL_SSL_CTRL_SET_MIN_PROTO_VERSION, OSSL_TLS1_3_VERSION,
                                NULL) == 1 &&
           openssl.SSL_CTX_load_verify_locations(c, ca, NULL) == 1 &&
           openssl.SSL_CTX_use_certificate_chain_file(c, cert) == 1 &&
           openssl.SSL_CTX_use_PrivateKey_file(c, key, OSSL_SSL_FILETYPE_PEM) == 1 &&
           openssl.SSL_CTX_check_private_key(c) == 1;
}

SSL_CTX *tls_context_open(const char *ca, const char *cert, const char *key, int security_level,
                          const char **why) {
    *why = "OpenSSL is not loaded";
    if (!openssl_enter()) return NULL;
    SSL_CTX *context = openssl.SSL_CTX_new(openssl.TLS_method());
    if (!context || !configure(context, ca, cert, key, security_level)) {
        *why = last_reason();
        openssl.SSL_CTX_free(context);
        context = NULL;
    }
    openssl_leave();
    return context;
}

void tls_context_free(SSL_CTX *context) {
    if (!openssl_enter()) return;
    openssl.SSL_CTX_free(context);
    openssl_leave();
}

/* --- filters ---------------------------------------------------------------------------------- */

static bool set_host(SSL *ssl, const char *host, bool check) {
    if (!*host || *host == '.') return !check;  /* these would match any host, or any subdomain */
    X509_VERIFY_PARAM *param = openssl.SSL_get0_param(ssl);
    unsigned char address[16];
    size_t size = inet_pton(AF_INET, host, address) == 1    ? 4
                  : inet_pton(AF_INET6, host, address) == 1 ? 16
                                                            : 0;
    if (size) return !check || openssl.X509_VERIFY_PARAM_set1_ip(param, address, size);
    openssl.X509_VERIFY_PARAM_set_hostflags(param, OSSL_X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return openssl.SSL_ctrl(ssl, OSSL_SSL_CTRL_SET_TLSEXT_HOSTNAME, OSSL_TLSEXT_NAMETYPE_host_name,
                            (void *)(uintptr_t)host) &&
           (!check || openssl.X509_VERIFY_PARAM_set1_host(param, host, 0));
}

/* host: NULL for a server. */
static bool begin(vel_tls *t, SSL_CTX *context, const char *host, bool check_host) {
    if (!(t->ssl = openssl.SSL_new(context))) return false;
    t->incoming = openssl.BIO_new(openssl.BIO_s_mem());  /* when empty, it requests a retry */
    t->outgoing = openssl.BIO_new(openssl.BIO_s_mem());
    openssl.SSL_set_bio(t->ssl, t->incoming, t->outgoing);
    if (host) openssl.SSL_set_connect_state(t->ssl);
    else openssl.SSL_set_accept_state(t->ssl);
    return t->incoming && t->outgoing && (!host || set_host(t->ssl, host, check_host));
}

static vel_tls *create(SSL_CTX *context, const char *host, bool check_host) {
    vel_tls *t = calloc(1, sizeof *t);
    if (!t) return NULL;
    pthread_mutex_init(&t->lock, NULL);
    if (openssl_enter()) {
        bool begun = begin(t, context, host, check_host);
        openssl_leave();
        if (begun) return t;
    }
    tls_free(t);
    return NULL;
}

vel_tls *tls_accept(SSL_CTX *context) { return create(context, NULL, false); }

vel_tls *tls_connect(SSL_CTX *context, const char *host, bool check_host) {
    return create(context, host, check_host);
}

void tls_free(vel_tls *t) {
    if (!t) return;
    if (openssl_enter()) {
        openssl.SSL_free(t->ssl);
        openssl_leave();
    }
    pthread_mutex_destroy(&t->lock);
    free(t);
}

bool tls_is_established(const vel_tls *t) { return atomic_get_acquire(&t->established); }

const tls_end *tls_ended(const vel_tls *t) {
    return atomic_get_acquire(&t->ended) ? &t->end : NULL;
}

/* Requires the lock. Returns false. */
static bool end_with(vel_tls *t, tls_end end) {
    t->failed |= end.reason != NULL;
    if (!t->ended) t->end = end;
    atomic_set_release(&t->ended, 1);
    return false;
}

static bool enter(vel_tls *t) {
    bool entered = openssl_enter();
    leaf_lock(&t->lock);
    if (entered) return true;
    end_with(t, (tls_end){.reason = "the process is exiting"});
    pthread_mutex_unlock(&t->lock);
    return false;
}

static bool leave(vel_tls *t, bool result) {
    pthread_mutex_unlock(&t->lock);
    openssl_leave();
    return result;
}

/* --- records. The static functions require `enter`, and return false after an error. ---------- */

static bool fail(vel_tls *t) {
    tls_end end = {last_reason(), openssl.SSL_get_verify_result(t->ssl), NULL};
    if (end.verify_code)
        end.verify_message = openssl.X509_verify_cert_error_string(end.verify_code);
    return end_with(t, end);
}

/* Examine the result of an I/O call that did not succeed. A memory BIO is always writable. */
static bool needs_input(vel_tls *t, int result) {
    int error = openssl.SSL_get_error(t->ssl, result);
    if (error == OSSL_SSL_ERROR_WANT_READ) return true;
    return error == OSSL_SSL_ERROR_ZERO_RETURN ? end_with(t, (tls_end){0}) : fail(t);
}

/* Each read has space for a complete record, and OpenSSL does not read ahead by default. So once
 * `incoming` is empty, it holds at most part of a record. */
static bool read_records(vel_tls *t, vel_buffer *plain) {
    uint8_t record[RECORD_BYTES];
    if (!t->established) {
        int result = openssl.SSL_do_handshake(t->ssl);
        if (result != 1) return needs_input(t, result);
        openssl.ERR_clear_error();  /* building a chain can leave entries, even on success */
        atomic_set_release(&t->established, 1);
    }
    for (size_t size; openssl.BIO_ctrl_pending(t->incoming);) {
        if (!openssl.SSL_read_ex(t->ssl, record, sizeof record, &size)) {
            if (!needs_input(t, 0)) return false;
        } else if (buffer_append(plain, record, size)) {
            return fail(t);
        }
    }
    return true;
}

bool tls_decrypt(vel_tls *t, const uint8_t *records, size_t size, vel_buffer *plain) {
    if (!enter(t)) return false;
    bool open = !t->ended && (size || read_records(t, plain));
    for (size_t at = 0, piece; open && at < size; at += piece) {
        piece = size - at < RECORD_BYTES ? size - at : RECORD_BYTES;
        bool written = openssl.BIO_write_ex(t->incoming, records + at, piece, &piece);
        open = written ? read_records(t, plain) : fail(t);
    }
    return leave(t, open);
}

static bool take_output(vel_tls *t, vel_buffer *records) {
    size_t size = openssl.BIO_ctrl_pending(t->outgoing);
    if (!size) return true;
    if (buffer_reserve(records, size) ||
        !openssl.BIO_read_ex(t->outgoing, records->data + records->size, size, &size))
        return fail(t);
    records->size += size;
    return true;
}

bool tls_encrypt(vel_tls *t, const uint8_t *plain, size_t size, vel_buffer *records) {
    if (!enter(t)) return false;
    bool open = size ? t->established && !t->failed : take_output(t, records);
    for (size_t at = 0, piece; open && at < size; at += piece) {
        piece = size - at < RECORD_BYTES ? size - at : RECORD_BYTES;
        bool written = openssl.SSL_write_ex(t->ssl, plain + at, piece, &piece);
        open = written ? take_output(t, records) : fail(t);
    }
    return leave(t, open);
}

/* --- certificates ----------------------------------------------------------------------------- */

static bool append_name(const ASN1_STRING *name, vel_buffer *out) {
    uint8_t *text, head[4];
    int size = openssl.ASN1_STRING_to_UTF8(&text, name);
    if (size < 0) return false;
    store_u32(head, (uint32_t)size);
    bool appended = !buffer_append(out, head, 4) && !buffer_append(out, text, (size_t)size);
    openssl.CRYPTO_free(text, __FILE__, __LINE__);
    return appended;
}

static bool append_common_names(const X509 *certificate, vel_buffer *out) {
    const X509_NAME *subject = openssl.X509_get_subject_name(certificate);
    int i = -1;
    while ((i = openssl.X509_NAME_get_index_by_NID(subject, OSSL_NID_commonName, i)) >= 0) {
        const X509_NAME_ENTRY *entry = openssl.X509_NAME_get_entry(subject, i);
        if (!append_name(openssl.X509_NAME_ENTRY_get_data(entry), out)) return false;
    }
    return true;
}

static bool append_dns_names(const X509 *certificate, vel_buffer *out) {
    void *names = openssl.X509_get_ext_d2i(certificate, OSSL_NID_subject_alt_name, NULL, NULL);
    bool appended = true;
    for (int i = 0, type; appended && i < openssl.OPENSSL_sk_num(names); i++) {  /* NULL: -1 */
        void *name = openssl.GENERAL_NAME_get0_value(openssl.OPENSSL_sk_value(names, i), &type);
        appended = type != OSSL_GEN_DNS || append_name(name, out);
    }
    openssl.GENERAL_NAMES_free(names);
    return appended;
}

bool tls_peer_names(vel_tls *t, vel_buffer *out) {
    if (!enter(t)) return false;
    const void *chain = t->established ? openssl.SSL_get0_verified_chain(t->ssl) : NULL;
    const X509 *certificate = chain ? openssl.OPENSSL_sk_value(chain, 0) : NULL;
    size_t before = out->size;
    return leave(t, certificate && append_common_names(certificate, out) &&
                        (out->size > before || append_dns_names(certificate, out)));
}
