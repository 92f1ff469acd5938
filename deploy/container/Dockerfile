# Runs a program in one container of many (leader election). redlock is process 1: it forwards signals and reaps
# orphans, so tini is not needed. "make release" builds the image redlock:latest; import it with docker load.
#
#   docker build -t scheduler deploy/container
#   docker run -e REDLOCK_NODES=redis1:6379,redis2:6379,redis3:6379 scheduler
ARG BASE=debian:bookworm-slim
FROM redlock:latest AS redlock

FROM $BASE
COPY --from=redlock /redlock /usr/local/bin/redlock
COPY scheduler.sh /usr/local/bin/scheduler
# docker stop sends TERM, and KILL after 10 s: if the program needs longer, use -t, or
# stop_grace_period in a compose file. After KILL the lock is free only when its TTL expires.
STOPSIGNAL SIGTERM
ENTRYPOINT ["redlock", "elect", "scheduler", "--"]
CMD ["scheduler"]
