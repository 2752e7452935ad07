/* exchange.h: the client's side of one call. It sends a frame and receives the first part of the
 * answer.
 *
 * Thread-safe as long as one thread at a time uses a socket.
 */
#ifndef VEL_EXCHANGE_H
#define VEL_EXCHANGE_H

#include "serve/frame.h"
#include "serve/spin.h"

/* Whether bytes have arrived, or the peer has closed the connection. Does not wait. */
bool socket_has_input(int fd);

/* Send one frame and receive once. Each may take at most `ms`. The payload has at most
 * FRAME_PAYLOAD_MAX bytes. Returns how many bytes of the answer came; 0: none yet. Returns -1 if
 * the server had ended the connection, or if the frame could not be sent whole: then the server has
 * not looked at it. spin: the connection's. */
int64_t frame_exchange(int fd, uint32_t request, uint8_t kind, const uint8_t *payload, size_t size,
                       int ms, vel_spin *spin, uint8_t *answer, size_t capacity);

#endif
