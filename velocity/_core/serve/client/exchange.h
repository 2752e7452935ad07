/* exchange.h: the client's side of one call: sends a frame and receives the first part of the
 * reply.
 *
 * Thread-safe as long as one thread at a time uses a socket.
 */
#ifndef VEL_EXCHANGE_H
#define VEL_EXCHANGE_H

#include "serve/protocol/frame.h"
#include "serve/transport/spin.h"
#include "serve/transport/tls.h"

typedef struct {
    int fd;
    vel_tls *tls;  /* NULL: none */
} client_socket;

/* A connection's state between its exchanges. Initialize it with zeros. */
typedef struct {
    vel_spin spin;
    int64_t began_at;  /* of the latest exchange, on the monotonic clock */
    int timeout_ms;    /* of the socket in blocking mode; 0: not set */
    bool blocking;
} exchange_state;

/* Whether bytes have arrived, or the peer has closed the connection. Does not wait. */
bool socket_has_input(int fd);

/* Send one frame and receive once. Each step may take at most `ms`. The payload has at most
 * FRAME_PAYLOAD_MAX bytes. *reply must be empty, and have a capacity. It gets what has
 * arrived. Returns false if the server had closed the connection, or if the frame could not be sent
 * completely: in both cases the server has not processed it.
 *
 * The socket may be left in blocking mode, in which one system call both waits and receives. */
bool frame_exchange(client_socket to, uint32_t request, uint8_t kind, const uint8_t *payload,
                    size_t size, int ms, exchange_state *state, vel_buffer *reply);

/* Return the socket to non-blocking mode. Call this before any other code sends or receives. */
void exchange_unblock(exchange_state *state, int fd);

#endif
