#!/usr/bin/python3
"""redis-py's Lock as a program for redlock chaos: on one server, one Sentinel group or a Cluster."""
import os, sys, time, uuid
from urllib.parse import urlsplit

import redis

TTL, HOLD = float(os.environ["CHAOS_TTL"]), float(os.environ["CHAOS_HOLD"])
steps = open(os.environ["CHAOS_LOG"], "ab", buffering=0)


def connect(nodes):
    url = urlsplit(nodes if "://" in nodes else "//" + nodes)
    hosts = [host.rsplit(":", 1) for host in url.netloc.split(",")]
    if url.scheme == "redis+sentinel":
        return redis.Sentinel(hosts, socket_timeout=TTL / 10).master_for(url.path[1:].split(",")[0])
    if url.scheme == "redis+cluster":
        seeds = [redis.cluster.ClusterNode(host, int(port)) for host, port in hosts]
        return redis.RedisCluster(startup_nodes=seeds, socket_timeout=TTL / 10)
    return redis.Redis(*hosts[0], socket_timeout=TTL / 10)


def work(lock):
    renewed = time.monotonic()  # the TTL counts from before the request
    if not lock.acquire(blocking=False):
        return
    line = f"job {os.environ['CHAOS_CLIENT']}.{uuid.uuid4()}\n".encode()
    end = time.monotonic() + HOLD
    while (now := time.monotonic()) < end:
        if now < renewed + TTL / 3:
            steps.write(line)
            time.sleep(0.02)
        else:
            lock.reacquire()  # raises if the lock is lost
            renewed = now
    lock.release()
    time.sleep(0.2)  # Lock has no queue: give the other copy a turn


server = None
while True:
    try:
        server = server or connect(os.environ["REDLOCK_NODES"])
        work(server.lock(os.environ["REDLOCK_PREFIX"] + "job", timeout=TTL))
    except Exception as err:  # not all errors of a Cluster are RedisErrors
        print(repr(err), file=sys.stderr)
        server = None
    time.sleep(0.1)
