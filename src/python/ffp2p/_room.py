"""The room that `share=True` uses. Notebooks get published, so only `room_code` shows its code."""

import getpass

from ._program import run_plain


def room_code() -> str:
    """The code that another machine needs to join this one's room. A machine without a room gets a new one."""
    return run_plain("room", "code").strip()


def join_room(code: str | None = None) -> None:
    """Enters the room of another machine, and remembers it. Without a `code`, it asks for one, and does not show it."""
    if code is None:
        code = getpass.getpass("The room's code, which `ffp2p room code` shows on one of its machines: ")
    run_plain("room", "join", typed=f"{code}\n")
