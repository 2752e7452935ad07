"""The shell's line editor, on prompt_toolkit."""

import re
from collections.abc import Callable, Iterator

from prompt_toolkit import PromptSession
from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document
from prompt_toolkit.filters import is_searching
from prompt_toolkit.formatted_text import StyleAndTextTuples
from prompt_toolkit.key_binding import KeyBindings, KeyPressEvent
from prompt_toolkit.lexers import Lexer
from prompt_toolkit.output import create_output

from velocity.py.tools.cli.utilities.shell_completion import Completions
from velocity.py.tools.cli.utilities.shell_history import HistoryFile
from velocity.py.tools.cli.utilities.shell_words import JSON_TOKEN, open_brackets

_STYLES = {  # by the pattern of a token
    r"""["'].*""": "ansigreen",
    r"-?\.?\d[\d.eE+-]*": "ansicyan",
    r"true|false|null": "ansimagenta",
    r"\$\w*|--.*": "ansiyellow",
    r"//.*|/\*.*": "ansibrightblack",
}


def line_editor(prompt: str, continuation: str, completions: Completions) -> Callable[[], str]:
    """Return a function that reads a command. Like `input`, it raises for Ctrl-C and Ctrl-D."""
    keys = KeyBindings()
    keys.add("enter", filter=~is_searching)(_enter)
    keys.add("tab", filter=~is_searching)(_tab)
    session: PromptSession[str] = PromptSession(
        [("bold", prompt)],
        multiline=True,
        prompt_continuation=continuation,
        history=HistoryFile(),
        completer=_Completer(completions),
        complete_while_typing=False,
        lexer=_Lexer(),
        key_bindings=keys,
        enable_suspend=True,
        output=create_output(always_prefer_tty=True),  # standard output may be redirected
    )
    return session.prompt


def _enter(event: KeyPressEvent) -> None:
    """Accept the selected completion, continue an open JSON value, or run the command."""
    buffer = event.current_buffer
    if buffer.complete_state and buffer.complete_state.current_completion:
        buffer.complete_state = None
    elif open_brackets(buffer.text):
        buffer.newline()
    else:
        buffer.validate_and_handle()


def _tab(event: KeyPressEvent) -> None:
    """Insert a single completion before the next key is read, or else show or cycle the menu."""
    buffer = event.current_buffer
    if buffer.complete_state:
        buffer.complete_next()
    elif not buffer.document.current_line_before_cursor.strip() and buffer.text.strip():
        buffer.insert_text("  ")
    else:
        found = list(buffer.completer.get_completions(buffer.document, CompleteEvent()))
        if len(found) == 1:
            buffer.apply_completion(found[0])
        elif found:
            buffer.start_completion(insert_common_part=True)


class _Completer(Completer):
    def __init__(self, completions: Completions) -> None:
        self._completions = completions

    def get_completions(self, document: Document, event: CompleteEvent) -> Iterator[Completion]:
        for choice in self._completions.at_end_of(document.text_before_cursor):
            yield Completion(choice.text, -choice.typed, display=choice.name)


class _Lexer(Lexer):
    def lex_document(self, document: Document) -> Callable[[int], StyleAndTextTuples]:
        return lambda number: _styled(document.lines[number])


def _styled(line: str) -> StyleAndTextTuples:
    parts: StyleAndTextTuples = []
    at = 0
    for token in JSON_TOKEN.finditer(line):
        style = next((s for pattern, s in _STYLES.items() if re.fullmatch(pattern, token[0])), "")
        parts += [("", line[at : token.start()]), (style, token[0])]
        at = token.end()
    return [*parts, ("", line[at:])]
