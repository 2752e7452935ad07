"""The shell's line editor on readline, for when prompt_toolkit is unavailable."""

from contextlib import suppress

from velocity.py.tools.cli.utilities.shell_completion import Completions
from velocity.py.tools.cli.utilities.shell_history import HistoryFile
from velocity.py.tools.cli.utilities.shell_words import open_brackets


class ReadlineEditor:
    """Reads commands with `input`, with completion and history if Python has readline."""

    def __init__(self, prompt: str, continuation: str, completions: Completions) -> None:
        self._prompt, self._continuation, self._completions = prompt, continuation, completions
        self._history = HistoryFile()
        self._text = ""  # the finished lines of the current command
        self._matches: list[str] = []
        earlier = list(self._history.load_history_strings())
        try:
            import readline
        except ImportError:
            return
        self._readline = readline
        for command in reversed(earlier):
            with suppress(ValueError):  # the locale cannot encode it
                readline.add_history(command)
        readline.set_completer(self._complete)
        readline.set_completer_delims(" ")
        is_libedit = "libedit" in (readline.__doc__ or "")
        readline.parse_and_bind("bind ^I rl_complete" if is_libedit else "tab: complete")

    def read(self) -> str:
        """Read a command. Like `input`, it raises for Ctrl-C and Ctrl-D."""
        self._text = ""
        self._text += input(self._prompt)
        while open_brackets(self._text):
            self._text += "\n"
            self._text += input(self._continuation)
        self._history.store_string(self._text)
        return self._text

    def _complete(self, word: str, number: int) -> str | None:
        """Return a replacement for the text between the last space and the cursor."""
        if number == 0:
            before = self._text + self._readline.get_line_buffer()[: self._readline.get_begidx()]
            typed = before + word
            choices = self._completions.at_end_of(typed)
            lines = (typed[: len(typed) - each.typed] + each.text for each in choices)
            self._matches = [line[len(before) :] for line in lines if line.startswith(before)]
        return self._matches[number] if number < len(self._matches) else None
