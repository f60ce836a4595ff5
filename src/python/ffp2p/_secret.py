"""A secret that no `repr` or pickle reveals."""

import numbers
import os

from ._errors import SettingsError

VARIABLE = "FFP2P_SECRET"


class Secret:
    """A pickle keeps only that there was a secret, so its estimator never shares without one."""

    def __init__(self, word: str | None = None) -> None:
        self._word = word

    def __repr__(self) -> str:
        return "<secret>"

    def __reduce__(self) -> tuple[type["Secret"], tuple[()]]:
        return Secret, ()

    def __deepcopy__(self, memo: object) -> "Secret":
        return self

    def reveal(self) -> str:
        word = os.environ.get(VARIABLE) if self._word is None else self._word
        if not word or not word.strip():
            raise SettingsError(f"the secret is empty, or a pickle has left it out; set `secret` or {VARIABLE}")
        return word


def hidden(secret: object) -> object:
    """Anything that can be a secret as a `Secret`. scikit-learn wants other values back as they are."""
    if isinstance(secret, bytes | bytearray):
        return Secret(os.fsdecode(bytes(secret)))
    return Secret(str(secret)) if isinstance(secret, str | numbers.Integral) else secret
