"""Links between nodes that can be slow, long, or cut in each direction separately.

Each node runs in its own directory and addresses the others by relative paths. It therefore
connects to a proxy socket, which forwards the data to the other node or holds it back.
"""

import asyncio
import contextlib
import socket
import threading

from support.waiting import DEADLINE, join
from velocity.py.platform.sockets import shut_down

BUFFER_SIZE = 1 << 16


class Links:
    """`directory` has a subdirectory for each node, in which the node's socket has its name."""

    def __init__(self, directory):
        self.directory = directory
        self._open = {}  # by (sender, receiver): an event that is set while data passes
        self.rate = None  # bytes per second of each connection
        self.delay = 0.0  # seconds in each direction
        self.relayed = 0  # bytes
        self._listeners = []
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever)
        self._thread.start()

    def close(self):
        asyncio.run_coroutine_threadsafe(self._end(), self._loop).result(DEADLINE)
        self._loop.call_soon_threadsafe(self._loop.stop)
        join(self._thread)
        self._loop.close()

    async def _end(self):
        for listener in self._listeners:
            self._loop.remove_reader(listener)
            listener.close()
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def add(self, name):
        """Add a node, with links to and from all others."""
        (self.directory / name).mkdir()
        for other in self.directory.iterdir():
            for pair in ((name, other.name), (other.name, name)) if other.name != name else ():
                asyncio.run_coroutine_threadsafe(self._serve(*pair), self._loop).result(DEADLINE)

    def cut(self, *pairs):
        """Hold back the data of each (sender, receiver) pair."""
        for pair in pairs:
            self._loop.call_soon_threadsafe(self._open[pair].clear)

    def isolate(self, name):
        self.cut(*(pair for pair in self._open if name in pair))

    def heal(self):
        for passes in self._open.values():
            self._loop.call_soon_threadsafe(passes.set)

    async def _serve(self, sender, receiver):
        passes = self._open[sender, receiver] = asyncio.Event()
        passes.set()

        def accept():
            with contextlib.suppress(OSError):
                here = listener.accept()[0]  # no deadline: the listener does not block
                task = self._loop.create_task(
                    self._pass_on(here, self.directory / receiver / receiver, passes)
                )
                # Close the socket even if the task is cancelled before it starts.
                task.add_done_callback(lambda _: here.close())

        listener = socket.create_server(
            str(self.directory / sender / receiver), family=socket.AF_UNIX
        )
        listener.setblocking(False)
        self._listeners.append(listener)
        self._loop.add_reader(listener, accept)

    async def _pass_on(self, here, path, passes):
        async def read(source, line):
            with contextlib.suppress(OSError):
                while data := await self._loop.sock_recv(source, BUFFER_SIZE):
                    await passes.wait()
                    if self.rate:
                        await asyncio.sleep(len(data) / self.rate)
                    self.relayed += len(data)
                    line.put_nowait((self._loop.time() + self.delay, data))
                    if not self.delay:
                        await line.join()  # a receiver that stalls holds back the sender
            line.put_nowait(None)

        async def write(line, sink):
            with contextlib.suppress(OSError):
                while item := await line.get():
                    due, data = item
                    await asyncio.sleep(due - self._loop.time())
                    await self._loop.sock_sendall(sink, data)
                    line.task_done()

        async def pump(source, sink):
            line = asyncio.Queue()
            reading = self._loop.create_task(read(source, line))
            await write(line, sink)
            reading.cancel()
            await asyncio.wait([reading])  # before its socket is closed
            shut_down(sink.shutdown)  # ends the other direction, too

        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as there:
            here.setblocking(False)
            there.setblocking(False)
            await passes.wait()
            await self._loop.sock_connect(there, str(path))
            await asyncio.gather(pump(here, there), pump(there, here), return_exceptions=True)
