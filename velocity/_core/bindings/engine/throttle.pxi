# Exemptions from the throttle (write/throttle.h). Included by engine.pyx.

cdef extern from "write/throttle.h" nogil:
    void throttle_begin_exemption()
    void throttle_end_exemption()
    int64_t throttle_take_unpaid(vel_engine *e)


def unthrottled(call, /, *args):
    throttle_begin_exemption()
    try:
        return call(*args)
    finally:
        throttle_end_exemption()


def take_unpaid_delay(Engine engine not None):
    return throttle_take_unpaid(engine.e) / 1e9
