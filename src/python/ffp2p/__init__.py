"""Neural networks for tables, texts and photos, trained on one machine or on all machines of its room.

The estimators follow scikit-learn. They start the program `ffp2p`, and hold no training logic.
"""

from ._errors import DataError, DivergedError, Ffp2pError, Ffp2pWarning, NetworkError, SettingsError, StoppedError
from ._estimators import Classifier, Regressor, load
from ._room import join_room, room_code

__all__ = [
    "Classifier",
    "DataError",
    "DivergedError",
    "Ffp2pError",
    "Ffp2pWarning",
    "NetworkError",
    "Regressor",
    "SettingsError",
    "StoppedError",
    "join_room",
    "load",
    "room_code",
]
