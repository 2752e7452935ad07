"""The meaning that an Excel number format gives to a number: a date, a duration or a code."""

from __future__ import annotations

import re
from datetime import datetime, time
from typing import Any

# Built-in formats that depend on an East Asian or Thai locale, and that openpyxl does not list.
_LOCAL_FORMATS = {
    **dict.fromkeys((*range(27, 32), 36, *range(50, 59), *range(71, 75), 81), "yyyy-mm-dd"),
    **dict.fromkeys((*range(32, 36), 75, 76, 78, 80), "h:mm:ss"),
    77: "yyyy-mm-dd h:mm",
    79: "[h]:mm:ss",
}
_TOKEN = re.compile(r'"[^"]*"|\[[^\]]*\]|[\\_*].|.', re.DOTALL)
_LEAP_DAY = 60  # 1900-02-29, which exists only in Excel


class NumberFormat:
    """A format code such as 00000 or yyyy-mm-dd."""

    def __init__(self, format: str | int, starts_in_1904: bool) -> None:
        from openpyxl.styles import numbers
        from openpyxl.utils.datetime import MAC_EPOCH, WINDOWS_EPOCH, from_excel

        if isinstance(format, int):
            format = numbers.BUILTIN_FORMATS.get(format) or _LOCAL_FORMATS.get(format, "General")
        self.code = format[:255]  # Excel's limit
        tokens = _TOKEN.findall(self.code)
        self._tokens = tokens[: tokens.index(";")] if ";" in tokens else tokens  # for positives
        symbols = "".join(token for token in self._tokens if len(token) == 1).lower()
        self._is_duration = numbers.is_timedelta_format(self.code)
        self.is_date = self._is_duration or re.search("[dmhys]", symbols) is not None
        self._has_time = re.search("[hs]", symbols) is not None
        whole, _, fraction = symbols.partition(".")
        self._digits, self._decimals = whole.count("0"), fraction.count("0")
        self.pads = not self.is_date and self._digits > 1 and not re.search("[,%e/]", symbols)
        self._epoch = MAC_EPOCH if starts_in_1904 else WINDOWS_EPOCH
        self._from_excel = from_excel

    def date(self, serial: float) -> Any:
        """Return a date, time, datetime or timedelta, or None if the number is out of range."""
        if not self._is_duration and self._epoch.year < 1904 and 0 <= serial - _LEAP_DAY < 1:
            return None
        try:
            return self.shown(self._from_excel(serial, self._epoch, self._is_duration))
        except (OverflowError, ValueError):
            return None

    def shown(self, value: Any) -> Any:
        """Convert a datetime at midnight to a date, if the format shows no time of day."""
        is_day = isinstance(value, datetime) and value.time() == time() and not self._has_time
        return value.date() if is_day else value

    def padded(self, number: float) -> str | None:
        """Return a number as a format with leading zeros shows it, or None if that is not exact."""
        text = f"{number:.{self._decimals}f}"
        if number < 0 or float(text) != number or re.search(r"\[[<>=]", self.code):  # a condition
            return None
        whole, _, fraction = text.partition(".")
        digits = list(whole.zfill(self._digits) + fraction)
        shown: list[str] = []
        places = sum(token in "0#?" for token in self._tokens)
        is_fraction = "." in self._tokens
        for token in reversed(self._tokens):
            if token in "0#?":
                places -= 1
                if digits and (token == "0" or not is_fraction):
                    shown.append(digits.pop() if places else "".join(digits))
            elif token[0] not in "[_*":  # a color, or spacing
                is_fraction &= token != "."
                shown.append(token.strip('"') if token[0] == '"' else token[-1])
        return "".join(reversed(shown))
