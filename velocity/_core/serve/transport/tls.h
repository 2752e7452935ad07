/* tls.h: mutual TLS 1.3 as a byte filter between a socket and the frames on it.
 *
 * OpenSSL does all cryptography and validation, on memory buffers. A filter does no I/O and keeps
 * no plaintext, so a socket that is not readable has nothing to deliver, and a partial write only
 * leaves bytes with the caller. It sends no close_notify: frames carry their length, so the peer
 * detects a truncation without it.
 *
 * Thread-safe, except for the functions that free. Requires openssl_load.
 */
#ifndef VEL_TLS_H
#define VEL_TLS_H

#include "serve/transport/openssl.h"

typedef struct vel_tls vel_tls;

/* Why a filter has ended. The strings are static. */
typedef struct {
    const char *reason;          /* NULL: the peer has sent close_notify */
    long verify_code;            /* X509_V_ERR_* if the peer's certificate was rejected, else 0 */
    const char *verify_message;  /* with that code, else NULL */
} tls_end;

/* Load PEM files. On failure returns NULL, with a static string in *why. */
SSL_CTX *tls_context_open(const char *ca, const char *cert, const char *key, int security_level,
                          const char **why);
/* Its filters stay usable. */
void tls_context_free(SSL_CTX *context);

/* Create the filter of a server's connection. Returns NULL on failure. */
vel_tls *tls_accept(SSL_CTX *context);
/* Likewise for a client. host: the server's name or IP address, or "". With `check_host`, the
 * certificate must be valid for it. The first tls_decrypt begins the handshake. */
vel_tls *tls_connect(SSL_CTX *context, const char *host, bool check_host);
/* Accepts NULL. */
void tls_free(vel_tls *t);

/* Consume received bytes, advance the handshake, and append the contents of all complete records to
 * *plain. Returns false if the filter has ended; what it has appended precedes the end. */
bool tls_decrypt(vel_tls *t, const uint8_t *records, size_t size, vel_buffer *plain);
/* Append to *records what must be sent: handshake messages and alerts, then the data, if any.
 * Returns false if memory runs out, or if there is data before the handshake's end or after an
 * error. */
bool tls_encrypt(vel_tls *t, const uint8_t *plain, size_t size, vel_buffer *records);

/* Whether the handshake is complete. */
bool tls_is_established(const vel_tls *t);
/* NULL unless the filter has ended. */
const tls_end *tls_ended(const vel_tls *t);
/* Append the common names of the peer's verified certificate or, if it has none, its DNS subject
 * alternative names. Each is its size (u32) and its UTF-8 bytes. Returns false on failure. */
bool tls_peer_names(vel_tls *t, vel_buffer *out);

#endif
