/* openssl.h: the part of OpenSSL's API that tls.c uses, loaded at run time. Building needs neither
 * its headers nor its library. The declarations hold for 1.1.1, 3.x and 4.x, and
 * tests/unit/test_openssl_declarations.py compares them with the headers.
 *
 * Thread-safe.
 */
#ifndef VEL_OPENSSL_H
#define VEL_OPENSSL_H

#include "base/base.h"

typedef struct asn1_string_st ASN1_STRING;
typedef struct bio_st BIO;
typedef struct bio_method_st BIO_METHOD;
typedef struct GENERAL_NAME_st GENERAL_NAME;
typedef struct stack_st_GENERAL_NAME GENERAL_NAMES;
typedef struct stack_st OPENSSL_STACK;
typedef struct ssl_st SSL;
typedef struct ssl_ctx_st SSL_CTX;
typedef struct ssl_method_st SSL_METHOD;
typedef struct x509_st X509;
typedef struct X509_name_st X509_NAME;
typedef struct X509_name_entry_st X509_NAME_ENTRY;
typedef struct x509_store_ctx_st X509_STORE_CTX;
typedef struct X509_VERIFY_PARAM_st X509_VERIFY_PARAM;
struct ossl_init_settings_st;

/* Each becomes the constant OSSL_name. */
#define OPENSSL_CONSTANTS(X) \
    X(GEN_DNS, 2) \
    X(NID_commonName, 13) \
    X(NID_subject_alt_name, 85) \
    X(OPENSSL_INIT_LOAD_SSL_STRINGS, 0x200000) \
    X(SSL_CTRL_SET_MIN_PROTO_VERSION, 123) \
    X(SSL_CTRL_SET_TLSEXT_HOSTNAME, 55) \
    X(SSL_ERROR_WANT_READ, 2) \
    X(SSL_ERROR_ZERO_RETURN, 6) \
    X(SSL_FILETYPE_PEM, 1) \
    X(SSL_VERIFY_FAIL_IF_NO_PEER_CERT, 2) \
    X(SSL_VERIFY_PEER, 1) \
    X(TLS1_3_VERSION, 0x304) \
    X(TLSEXT_NAMETYPE_host_name, 0) \
    X(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, 4) \
    X(X509_V_FLAG_PARTIAL_CHAIN, 0x80000)

#define OPENSSL_FUNCTIONS(X) \
    X(int, ASN1_STRING_to_UTF8, unsigned char **, const ASN1_STRING *) \
    X(size_t, BIO_ctrl_pending, BIO *) \
    X(BIO *, BIO_new, const BIO_METHOD *) \
    X(int, BIO_read_ex, BIO *, void *, size_t, size_t *) \
    X(const BIO_METHOD *, BIO_s_mem, void) \
    X(int, BIO_write_ex, BIO *, const void *, size_t, size_t *) \
    X(void, CRYPTO_free, void *, const char *, int) \
    X(void, ERR_clear_error, void) \
    X(unsigned long, ERR_peek_error, void) \
    X(unsigned long, ERR_peek_last_error, void) \
    X(const char *, ERR_reason_error_string, unsigned long) \
    X(void *, GENERAL_NAME_get0_value, const GENERAL_NAME *, int *) \
    X(void, GENERAL_NAMES_free, GENERAL_NAMES *) \
    X(int, OPENSSL_init_ssl, uint64_t, const struct ossl_init_settings_st *) \
    X(int, OPENSSL_sk_num, const OPENSSL_STACK *) \
    X(void *, OPENSSL_sk_value, const OPENSSL_STACK *, int) \
    X(unsigned long, OpenSSL_version_num, void) \
    X(int, SSL_CTX_check_private_key, const SSL_CTX *) \
    X(long, SSL_CTX_ctrl, SSL_CTX *, int, long, void *) \
    X(void, SSL_CTX_free, SSL_CTX *) \
    X(X509_VERIFY_PARAM *, SSL_CTX_get0_param, SSL_CTX *) \
    X(int, SSL_CTX_load_verify_locations, SSL_CTX *, const char *, const char *) \
    X(SSL_CTX *, SSL_CTX_new, const SSL_METHOD *) \
    X(void, SSL_CTX_set_default_passwd_cb, SSL_CTX *, int (*)(char *, int, int, void *)) \
    X(int, SSL_CTX_set_num_tickets, SSL_CTX *, size_t) \
    X(void, SSL_CTX_set_security_level, SSL_CTX *, int) \
    X(void, SSL_CTX_set_verify, SSL_CTX *, int, int (*)(int, X509_STORE_CTX *)) \
    X(int, SSL_CTX_use_PrivateKey_file, SSL_CTX *, const char *, int) \
    X(int, SSL_CTX_use_certificate_chain_file, SSL_CTX *, const char *) \
    X(long, SSL_ctrl, SSL *, int, long, void *) \
    X(int, SSL_do_handshake, SSL *) \
    X(void, SSL_free, SSL *) \
    X(X509_VERIFY_PARAM *, SSL_get0_param, SSL *) \
    X(struct stack_st_X509 *, SSL_get0_verified_chain, const SSL *) \
    X(int, SSL_get_error, const SSL *, int) \
    X(long, SSL_get_verify_result, const SSL *) \
    X(SSL *, SSL_new, SSL_CTX *) \
    X(int, SSL_read_ex, SSL *, void *, size_t, size_t *) \
    X(void, SSL_set_accept_state, SSL *) \
    X(void, SSL_set_bio, SSL *, BIO *, BIO *) \
    X(void, SSL_set_connect_state, SSL *) \
    X(int, SSL_write_ex, SSL *, const void *, size_t, size_t *) \
    X(const SSL_METHOD *, TLS_method, void) \
    X(const ASN1_STRING *, X509_NAME_ENTRY_get_data, const X509_NAME_ENTRY *) \
    X(const X509_NAME_ENTRY *, X509_NAME_get_entry, const X509_NAME *, int) \
    X(int, X509_NAME_get_index_by_NID, const X509_NAME *, int, int) \
    X(int, X509_VERIFY_PARAM_set1_host, X509_VERIFY_PARAM *, const char *, size_t) \
    X(int, X509_VERIFY_PARAM_set1_ip, X509_VERIFY_PARAM *, const unsigned char *, size_t) \
    X(int, X509_VERIFY_PARAM_set_flags, X509_VERIFY_PARAM *, unsigned long) \
    X(void, X509_VERIFY_PARAM_set_hostflags, X509_VERIFY_PARAM *, unsigned int) \
    X(void *, X509_get_ext_d2i, const X509 *, int, int *, int *) \
    X(const X509_NAME *, X509_get_subject_name, const X509 *) \
    X(const char *, X509_verify_cert_error_string, long)

#define OPENSSL_CONSTANT(name, value) OSSL_##name = value,
enum { OPENSSL_CONSTANTS(OPENSSL_CONSTANT) };

#define OPENSSL_POINTER(result, name, ...) result (*name)(__VA_ARGS__);
typedef struct {
    OPENSSL_FUNCTIONS(OPENSSL_POINTER)
} openssl_functions;

/* Use them only between openssl_enter and openssl_leave. */
extern openssl_functions openssl;

/* Take the functions from a library or its dependencies, or from the program if `path` is NULL.
 * Returns whether a supported version is loaded, by this call or an earlier one. */
bool openssl_load(const char *path);

/* Begin a sequence of calls, with an empty error queue. A fork waits for its end, so that the child
 * inherits none of OpenSSL's locks. So does the exit, at which OpenSSL frees its state. Returns
 * false, with nothing to leave, if OpenSSL is not loaded or the process is exiting. */
bool openssl_enter(void);
/* Also empties the thread's error queue, which Python's `ssl` module shares. */
void openssl_leave(void);

#endif
