"""A program for the tests of signals: signals.py LOG MARKER [handles]

It logs the signal MARKER. With "handles" it logs every signal that it can catch, and has two children: a worker that does the
same, and a task that only a stop signal or KILL affects. A line of the log is a process's name and a signal's number.
"""

import os
import resource
import signal
import sys
import time

log = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)
handles = sys.argv[3:] == ["handles"]
catchable = signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}
stops = {signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU}
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def live(name, logged, ignored=frozenset()):
    for number in catchable:
        if number in logged:
            signal.signal(number, lambda received, _: os.write(log, f"{name} {received}\n".encode()))
        else:
            signal.signal(number, signal.SIG_IGN if number in ignored else signal.SIG_DFL)

    os.write(log, f"{name} has the PID {os.getpid()}\n".encode())
    while True:
        time.sleep(0.05)  # a handler may run only after the sleep


if not handles:
    live("command", {int(sys.argv[2])})
if os.fork() == 0:
    live("worker", catchable)
if os.fork() == 0:
    live("task", set(), catchable - stops)
live("command", catchable)
