"""cold: between calls, the log is compacted and the whole cache is evicted."""

from support.conditions.condition import Condition


def engines(db):
    backend = db._backend
    yield backend.engine
    if db.config.cluster is not None:
        yield backend.node.replica.db._backend.engine


class Cold(Condition):
    modes = ("persistent",)
    lacks = frozenset({"cached_plans", "history"})

    def impose(self, proxy, name):
        for db in (self.owner, *(peer.db for peer in self.endpoint.peers)):
            for engine in engines(db):
                engine.flush()
                engine.compact()
                engine.evict_all()
        return True
