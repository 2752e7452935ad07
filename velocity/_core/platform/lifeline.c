/* lifeline.c: see lifeline.h. */
#define _GNU_SOURCE
#include "platform/lifeline.h"

#include <errno.h>
#include <signal.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/prctl.h>
#endif

void platform_kill_group_at_end(int fd) {
#ifdef __linux__
    (void)prctl(PR_SET_PDEATHSIG, SIGCONT, 0, 0, 0);  /* a stopped process could not read */
#endif
    char byte;
    ssize_t size;
    do size = read(fd, &byte, 1);
    while (size > 0 || (size < 0 && errno == EINTR));
    if (!size) kill(0, SIGKILL);
}
