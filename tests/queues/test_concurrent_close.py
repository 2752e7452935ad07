"""A lock that is opened while another thread closes the database."""

import gc
import sys

import pytest

import velocity
from velocity.py.api.queue.state import QueueState


def test_it_opens_no_connection_that_outlives_the_handle(tmp_path, recwarn):
    def close_meanwhile(frame, event, argument):
        if event == "return" and frame.f_code is QueueState.__init__.__code__:
            client.close()

    with velocity.open() as db, velocity.serve(db, f"unix:{tmp_path}/s") as server:
        client = velocity.connect(server.addresses[0])
        sys.setprofile(close_meanwhile)
        try:
            with pytest.raises(velocity.DatabaseClosedError):
                client.lock("leader").acquire(0)
        finally:
            sys.setprofile(None)
    gc.collect()  # an unclosed socket warns
    assert [str(each.message) for each in recwarn] == []
