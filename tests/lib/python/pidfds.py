"""Descriptors of processes. Python's portable builds lack os.pidfd_open, so these call the C library."""

import ctypes
import os

LIBC = ctypes.CDLL(None, use_errno=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def of(pid):
    """The caller closes it. Raises ProcessLookupError if there is no such process."""
    return checked(LIBC.pidfd_open(pid, 0))


def send_signal(pidfd, number):
    """Raises ProcessLookupError if the process has been reaped."""
    checked(LIBC.pidfd_send_signal(pidfd, number, None, 0))
