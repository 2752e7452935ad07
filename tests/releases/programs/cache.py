"""evict=True and memoize."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import velocity


def refused(error, call, *arguments, **settings):
    try:
        call(*arguments, **settings)
    except error:
        return True


cache = velocity.open(max_memory="8MB", evict=True)
pages = cache.create_collection("pages")
pages.put("/about", {"html": "<h1>About</h1>"}, ttl=3600)
assert pages.get("/about") and pages.get("/nothing") is None and cache.config.evict
assert (cache.stats().cache_hits, cache.stats().cache_misses, cache.stats().cache_hit_ratio) == (
    1,
    1,
    0.5,
)
for n in range(4000):
    pages.put(f"/{n}", {"html": "x" * 5000})
assert 0 < len(pages) < 2000 and cache.stats().memory_usage <= 8 << 20
assert refused(velocity.MemoryLimitError, pages.put, "/large", {"html": "x" * (5 << 20)})
assert refused(velocity.ConfigError, velocity.open, "data", max_memory="8MB", evict=True)
cache.close()

db, computed = velocity.open(), []


@db.memoize(ttl=timedelta(hours=1))
def price(article, currency="EUR"):
    computed.append(article)
    if article == "nothing":
        raise LookupError(article)
    return {"article": article, "in": (currency, 250)}


with ThreadPoolExecutor(4) as pool:
    assert list(pool.map(price, ["tea"] * 8)) == [
        {"article": "tea", "in": ["EUR", 250]}
    ] * 8 and computed == ["tea"]
info = price.cache_info()
assert (
    (info.hits, info.misses, info.maxsize, info.currsize) == (7, 1, None, 1)
    and price.__name__ == "price"
    and price.__wrapped__("x")["in"] == ("EUR", 250)
)
price("tea")["article"] = "changed by a caller"
assert (
    price("tea")["article"] == "tea"
    and refused(LookupError, price, "nothing")
    and refused(LookupError, price, "nothing")
    and computed.count("nothing") == 2
)
price.cache_clear()
for article in 1, 1.0, True, "1", [1], (1,), [1], 1:
    price(article)
assert price.cache_info().misses == 6


class Shop:
    @db.memoize(key=lambda self, article: article)
    def stock(self, article):
        return 2 * len(article)


@db.memoize
def nothing():
    computed.append(None)


assert Shop().stock("tea") == Shop().stock("tea") == 6 and Shop.stock.cache_info().hits == 1
assert nothing() is nothing() is None and computed.count(None) == 1
db.close()

for misses in 1, 0:
    with velocity.open("kept") as db:
        assert refused(velocity.ConfigError, lambda: db.memoize(abs))
        length = db.memoize(collection="lengths")(lambda text: len(text))
        assert length("four") == 4 and length.cache_info().misses == misses
