"""Starts redlock elect with the socket and the variables that systemd gives a unit with Type=notify and WatchdogSec=."""

import json
import os
import signal
import socket
import struct
import subprocess
import sys
import time

PATIENCE = 60

# The program asks systemd's own library, as a service does, and then waits for HUP.
PROGRAM = """
import ctypes, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
systemd = ctypes.CDLL("libsystemd.so.0")
print("watchdog %d, notified %d" % (systemd.sd_watchdog_enabled(0, None), systemd.sd_notify(0, b"READY=1")), flush=True)
signal.sigwait([signal.SIGHUP])
print("reaches the program", flush=True)
"""

units = []


def listen(name):
    """Returns a notification socket that learns each sender's process id."""
    manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    manager.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
    manager.bind(f"\0redlock-notify-{os.getpid()}-{name}")
    return manager


def start(manager=None):
    """Starts a unit. Without a manager, the unit has NotifyAccess=none and no watchdog, and so gets no variables."""
    env = {name: value for name, value in os.environ.items() if not name.startswith(("NOTIFY_", "WATCHDOG_"))}
    script = 'exec "$@"'
    if manager:
        env.update(NOTIFY_SOCKET="@" + manager.getsockname()[1:].decode(), WATCHDOG_USEC="5000000")
        script = "export WATCHDOG_PID=$$; " + script

    command = ["sh", "-c", script, "sh", "redlock", "elect", "scheduler", "--", sys.executable, "-c", PROGRAM]
    units.append(subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
    return units[-1]


def await_standby():
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        lock = subprocess.run(["redlock", "inspect", "--json", "scheduler"], capture_output=True).stdout
        if json.loads(lock).get("waiting"):
            return
        time.sleep(0.05)
    sys.exit("no standby waits for the lock")


def play():
    of_leader, of_standby = listen("leader"), listen("standby")
    leader = start(of_leader)
    print("the leader's program:", leader.stdout.readline(), end="")

    of_leader.settimeout(PATIENCE)
    message, [(_, _, credentials)], _, _ = of_leader.recvmsg(100, socket.CMSG_SPACE(struct.calcsize("3i")))
    sender, _, _ = struct.unpack("3i", credentials)
    print(message.decode(), "from", "the main process" if sender == leader.pid else "another process than the main one")

    standby = start(of_standby)
    await_standby()
    standby.terminate()
    standby.wait()
    try:
        print("the standby has sent", of_standby.recv(100, socket.MSG_DONTWAIT))
    except BlockingIOError:
        print("the standby has sent nothing")

    leader.send_signal(signal.SIGHUP)
    print("HUP to the main process", leader.stdout.readline(), end="")
    leader.wait()

    print("with the manual's settings:", start().stdout.readline(), end="")


# A line that never comes must fail this test, and not hold up all others until their time is up.
signal.signal(signal.SIGALRM, lambda *_: sys.exit("a program has not printed its line"))
signal.alarm(3 * PATIENCE)

try:
    play()
finally:
    for unit in units:
        unit.terminate()
        unit.wait()
