"""Text that is safe to print: control characters in data must not reach a terminal."""

import unicodedata

_CONTROLS = [*range(0x20), *range(0x7F, 0xA0), *range(0x202A, 0x202F), *range(0x2066, 0x206A)]
_ESCAPES = {code: chr(code).encode("unicode_escape").decode() for code in _CONTROLS}


def printable(text: str) -> str:
    """Replaces control characters by escape sequences such as `\\n`."""
    return text.translate(_ESCAPES)


def width(text: str) -> int:
    """The number of terminal columns that a text takes."""
    spacing = (char for char in text if not unicodedata.combining(char))
    return sum(2 if unicodedata.east_asian_width(char) in "WF" else 1 for char in spacing)
