"""The program's refusals and warnings as Python's."""

import inspect
import unicodedata
import warnings


class Ffp2pError(Exception):
    """The program has failed. The message names its flags: `--test-share` is the setting `test_share`."""


class SettingsError(Ffp2pError, ValueError):
    """A setting is unknown, or does not fit the others or the data."""


class DataError(Ffp2pError, ValueError):
    """The samples or their labels cannot be used."""


class NetworkError(Ffp2pError):
    """This machine cannot take part in the network."""


class DivergedError(Ffp2pError):
    """The weights are no longer finite."""


class StoppedError(Ffp2pError):
    """A signal or `ffp2p stop` has ended the run. The same call resumes it."""


class Ffp2pWarning(UserWarning):
    """A score or an answer may mislead."""


BY_KIND: dict[str, type[Ffp2pError]] = {
    "usage": SettingsError,
    "data": DataError,
    "network": NetworkError,
    "diverged": DivergedError,
    "interrupted": StoppedError,
}


def _is_shown(letter: str) -> bool:
    return letter.isprintable() or unicodedata.category(letter) == "Zs"


def warn(message: str) -> None:
    """Warns in the name of the nearest caller outside this package."""
    level, frame = 1, inspect.currentframe()
    while frame and frame.f_globals.get("__package__") == __package__:
        level, frame = level + 1, frame.f_back
    # A column's name may hold a terminal's escape codes.
    message = "".join(letter if letter == "\n" or _is_shown(letter) else ascii(letter)[1:-1] for letter in message)
    warnings.warn(message, Ffp2pWarning, stacklevel=level)
