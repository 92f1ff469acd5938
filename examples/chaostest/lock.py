#!/usr/bin/python3
"""redis-py's Lock as a program for redlock chaos: on one server, one Sentinel group or a Cluster.

To test your own lock, copy this file and change acquire, renew and release.
The first two return a true value if they succeed. All may raise, and acquire may block.
"""
import os, sys, time, uuid
from urllib.parse import unquote, urlsplit

import redis

TTL, HOLD = float(os.environ["CHAOS_TTL"]), float(os.environ["CHAOS_HOLD"])
KEY = os.environ["REDLOCK_PREFIX"] + "job"


def acquire(server, hold):
    hold.lock = server.lock(KEY, timeout=TTL)
    return hold.lock.acquire(blocking=False)


def renew(server, hold):  # without a renewal: renew = None
    return hold.lock.reacquire()


def release(server, hold):
    hold.lock.release()


# The rest is the same for every lock.


class Hold:
    """One attempt to acquire the lock and to work under it."""

    def __init__(self):
        self.id = f"{os.environ['CHAOS_CLIENT']}.{uuid.uuid4()}"  # unique, so it can be the key's value
        self.fence = 0  # acquire sets fence if there is a fencing token
        self.lost = lambda: False  # acquire sets lost if the library tells of a lost lock

        # asked is when the TTL began. The loop takes the time before each request, because a reply can be late, and so
        # hides a library's wrong validity. To test that validity, acquire and renew set asked to its end minus TTL.
        self.asked = time.monotonic()


def connect(nodes):
    url = urlsplit(nodes if "://" in nodes else "//" + nodes)
    hosts = [host.rsplit(":", 1) for host in url.netloc.rpartition("@")[2].split(",")]
    login = {"username": unquote(url.username or "") or None, "password": unquote(url.password or "") or None}
    path = url.path[1:].split(",")[0]  # a group's name, a database, or both

    if url.scheme == "redis+sentinel":
        name, _, db = path.strip("/").partition("/")
        return redis.Sentinel(hosts, socket_timeout=TTL / 10).master_for(name, db=int(db or 0), **login)
    if url.scheme == "redis+cluster":
        seeds = [redis.cluster.ClusterNode(host, int(port)) for host, port in hosts]
        return redis.RedisCluster(startup_nodes=seeds, socket_timeout=TTL / 10, **login)
    return redis.Redis(*hosts[0], db=int(path) if path.isdigit() else 0, socket_timeout=TTL / 10, **login)


def attempt(server, hold):
    """Acquires, works and releases once. Returns how long to rest before the next attempt."""
    if not acquire(server, hold):
        return 0.1

    try:
        # An acquire that has blocked does not say when the TTL began, and a verdict needs half a TTL of work.
        if not renew and time.monotonic() - hold.asked > TTL / 5:
            print("the acquire took too much of the TTL; acquiring again", file=sys.stderr)
            return 0  # the lock is free then, so the next acquire is quick
        work(server, hold)
        return 0.3  # few locks have a queue: give the other copies a turn
    finally:
        release(server, hold)  # also a lost lock: that is when a wrong release does its harm


def work(server, hold):
    """Logs steps until the work is done, or the lock can no longer be relied on."""
    trusted = TTL / 3 if renew else TTL * 4 / 5
    end = time.monotonic() + HOLD
    while time.monotonic() < end and not hold.lost():
        if time.monotonic() - hold.asked < trusted:
            steps.write(f"job {hold.id} {hold.fence}\n".encode())
            time.sleep(0.02)
        elif not renew:
            return
        else:
            hold.asked = time.monotonic()
            if not renew(server, hold):
                print("the renewal was refused", file=sys.stderr)
                return


steps = open(os.environ["CHAOS_LOG"], "ab", buffering=0)
server = None
while True:
    try:
        server = server or connect(os.environ["REDLOCK_NODES"])
        rest = attempt(server, Hold())
    except Exception as err:  # not all errors of a Cluster are RedisErrors
        print(repr(err), file=sys.stderr)
        server = None
        rest = 0.1
    time.sleep(rest)
