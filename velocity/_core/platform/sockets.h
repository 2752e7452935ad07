/* sockets.h: the socket options that differ between Linux and macOS.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLATFORM_SOCKETS_H
#define VEL_PLATFORM_SOCKETS_H

/* Give an accepted socket the options that it has not inherited from its listener. Failures are
 * ignored: macOS rejects every option once the peer has reset the connection. */
void platform_inherit_options(int fd, int listener);
/* The process at the other end of a Unix socket, or -1 if it is unknown. */
int platform_peer_pid(int fd);

#endif
