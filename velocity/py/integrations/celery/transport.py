"""Transport: the kombu transport."""

from typing import Any

from kombu.transport import virtual

import velocity
from velocity.py.integrations.celery.broker import Broker, hide_secrets, report_outage, url_of
from velocity.py.integrations.celery.channel import Channel
from velocity.py.integrations.celery.dispatcher import Dispatcher
from velocity.py.integrations.celery.storage import masked


class Transport(virtual.Transport):  # type: ignore[misc]
    """A kombu transport that keeps messages in a VelocityDB job queue.

    Set `broker_transport = "velocity.celery:Transport"`, and `broker_url` to a URL that
    `velocity.from_url` accepts. `broker_transport_options` may have these keys:

    - `lease`: Seconds after which the messages of a dead worker are delivered again (default 30).
    - `max_attempts`: Deliveries after which a message is dead (default 20). None means no limit.
    - `binding_ttl`: Seconds after which a dead process's temporary queues stop receiving messages
      (default 60).
    - `queue_order_strategy`: The order in which a worker serves its queues: `"round_robin"` (the
      default), `"priority"` or `"sorted"`.
    """

    Channel = Channel
    driver_type = driver_name = "velocity"
    can_parse_url = True  # kombu then passes the URL on unchanged, as the hostname
    implements = virtual.Transport.implements.extend(
        asynchronous=True, exchange_type=frozenset(["direct", "topic", "fanout"])
    )
    connection_errors = recoverable_connection_errors = (
        *virtual.Transport.connection_errors,
        velocity.UnavailableError,
    )

    broker: Broker
    dispatcher: Dispatcher

    @property
    def default_connection_params(self) -> dict[str, Any]:
        """No defaults: the URL specifies the database."""
        return {}

    def driver_version(self) -> str:
        """Return the version of VelocityDB."""
        return velocity.__version__

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        """Return the URL for log output, by default without its token."""
        return url_of(self.client) if include_password else masked(uri or "", mask)

    def establish_connection(self) -> Any:
        """Open the database, unless this process already has it open."""
        hide_secrets(self.client)
        try:
            self.broker = Broker(self.client)
        except velocity.UnavailableError as error:
            report_outage(error)
            raise
        self.dispatcher = Dispatcher(self.broker)
        return super().establish_connection()

    def close_connection(self, connection: Any) -> None:
        """Return the unacknowledged messages to their queues, and delete the exclusive queues."""
        try:
            super().close_connection(connection)
        finally:
            self.dispatcher.close()
            self.broker.close()

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:
        """Wait for messages, and pass them to their consumers."""
        self.dispatcher.drain(timeout)

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:
        """Deliver messages from a worker's event loop."""
        self.dispatcher.attach(loop)
