"""Numbers at which ints, floats and decimals are hardest to tell apart."""

import math
from decimal import ROUND_CEILING, ROUND_FLOOR, Context, Decimal

EDGES = (0.1, 0.5, 1, 19.99, 128, 1e-94, 1e22, 1e23, 1e160, 2**52, 2**53, 2**63, 2**64)
EXTREMES = (0, 5e-324, math.inf, *map(Decimal, ("0.00", "0E+127", "1E-128", "9" * 34 + "E+127")))


def negated(number):
    return number.copy_negate() if isinstance(number, Decimal) else -number


def neighbours(rng, centre):
    """Yield adjacent floats and ints, and decimals on and between them."""
    near = [centre, math.nextafter(centre, math.inf), math.nextafter(centre, -math.inf)]
    near += [n for n in range(int(centre) - 1, int(centre) + 2) if n and -(2**63) <= n < 2**63]
    for number in near:
        yield number
        for digits in (rng.randrange(1, 34), 34):
            context = Context(digits, rng.choice((ROUND_FLOOR, ROUND_CEILING)))
            close = context.create_decimal(number)
            around = (close, context.next_plus(close), context.next_minus(close))
            yield from (each for each in around if -128 <= each.as_tuple().exponent <= 127)


def boundary_numbers(rng, clusters):
    centres = [*EDGES, *(rng.randrange(1, 10**6) / 100 for _ in range(clusters))]
    for bits in (70, 400):
        centres += [rng.uniform(1, 2) * 2.0 ** rng.randrange(-bits, bits) for _ in range(clusters)]
    signed = [sign * float(centre) for centre in centres for sign in (1, -1)]
    return [*EXTREMES, *map(negated, EXTREMES), *(n for c in signed for n in neighbours(rng, c))]
