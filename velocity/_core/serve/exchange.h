/* exchange.h: the client's side of one call: sends a frame and receives the first part of the
 * reply.
 *
 * Thread-safe as long as one thread at a time uses a socket.
 */
#ifndef VEL_EXCHANGE_H
#define VEL_EXCHANGE_H

#include "serve/frame.h"
#include "serve/spin.h"

/* Whether bytes have arrived, or the peer has closed the connection. Does not wait. */
bool socket_has_input(int fd);

/* Send one frame and receive once. Each step may take at most `ms`. The payload has at most
 * FRAME_PAYLOAD_MAX bytes. Returns the number of reply bytes received; 0: none yet. Returns -1 if
 * the server had closed the connection, or if the frame could not be sent completely: in both cases
 * the server has not processed it. spin: the connection's spin state. */
int64_t frame_exchange(int fd, uint32_t request, uint8_t kind, const uint8_t *payload, size_t size,
                       int ms, vel_spin *spin, uint8_t *reply, size_t capacity);

#endif
