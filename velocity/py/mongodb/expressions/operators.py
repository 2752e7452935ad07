"""All operators that can be translated."""

from velocity.py.mongodb.expressions import arithmetic, dates, lists, logic, new_dates, strings

OPERATORS = (
    arithmetic.OPERATORS
    | dates.OPERATORS
    | lists.OPERATORS
    | logic.OPERATORS
    | new_dates.OPERATORS
    | strings.OPERATORS
)
