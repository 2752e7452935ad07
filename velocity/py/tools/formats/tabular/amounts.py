"""Separates the number of an amount such as -$1,800.00 from its currency."""

import re

# A list, because any three letters would also match codes such as INV 1001.
_CODES = (
    "AED ARS AUD BDT BGN BHD BRL BTC CAD CHF CLP CNY COP CZK DKK EGP ETH EUR GBP GHS HKD HUF IDR "
    "ILS INR ISK JOD JPY KES KRW KWD KZT LKR MAD MXN MYR NGN NOK NZD OMR PEN PHP PKR PLN QAR RMB "
    "RON RSD RUB SAR SEK SGD THB TND TRY TWD TZS UAH USD VND XAF XOF ZAR"
).split()
_CURRENCY = (
    r"[A-Z]{0,3}\$|[£¥฿\u20a0-\u20c0＄￡￥￦円元]|(?:[Kk]r|Fr|Rs|Rp|руб)\.?|zł|Kč|Ft|lei|RM|"
    + "|".join(_CODES)
)
_LEADING = re.compile(rf"([-+(\u2212]?)\s*({_CURRENCY})\s*(.+)")
_TRAILING = re.compile(rf"(.*\S)\s*(?<![A-Z])({_CURRENCY})([-)]?)")


def split_currency(cell: str) -> tuple[str, str]:
    """Return a stripped cell without its currency, and that currency or ""."""
    if found := _LEADING.fullmatch(cell):
        return found[1] + found[3], found[2]
    if not cell[-1:].isdigit() and (found := _TRAILING.fullmatch(cell)):
        return found[1] + found[3], found[2]
    return cell, ""
