# Redis deployments for trying redlock on this machine. Each is a profile, listed here with its REDLOCK_NODES.
#
# masters: five independent masters
#   127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003,127.0.0.1:7004,127.0.0.1:7005
# sentinels: three groups, each with a master, two replicas and three sentinels
#   redis+sentinel://127.0.0.1:7116,127.0.0.1:7117,127.0.0.1:7118/group1,redis+sentinel://127.0.0.1:7126,127.0.0.1:7127,127.0.0.1:7128/group2,redis+sentinel://127.0.0.1:7136,127.0.0.1:7137,127.0.0.1:7138/group3
# cluster: three masters and three replicas
#   redis+cluster://127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203?votes=3
#
# "make up" or "docker compose up -d" starts the masters, the default in .env. For another profile, run
# "make up PROFILE=sentinels" or "docker compose --profile sentinels up -d". "make down" removes everything.
# docs/deploying.md has an example. The file works with docker-compose 1.29 and Compose v2.
#
# If no image can be pulled, build one from the host's packages first:
#   chaos_test/image.sh && REDLOCK_REDIS_IMAGE=redlock/redis:local make up
#
# "version" is for docker-compose 1.29; Compose v2 ignores it.
version: "3.8"

x-image: &image ${REDLOCK_REDIS_IMAGE:-redis:7-alpine}

x-node: &node
  profiles: [masters]
  image: *image
  # Safety needs no persistence: a restarted server is quarantined either way. The append-only file lets
  # leases and run records survive a restart. With noeviction a full server refuses writes and keeps its locks.
  command:
    - redis-server
    - --bind
    - 0.0.0.0
    - --protected-mode
    - "no"
    - --save
    - ""
    - --appendonly
    - "yes"
    - --appendfsync
    - always
    - --maxmemory-policy
    - noeviction
  healthcheck:
    test: ["CMD", "redis-cli", "ping"]
    interval: 1s
    timeout: 1s
    retries: 20
  restart: unless-stopped
  stop_grace_period: 2s

# Sentinel and Cluster announce their servers' addresses, which must also work for clients on the host. So the
# servers of a group share one container's network, where each is 127.0.0.1 with its own port, published unchanged.
# The containers group1 to group3 and cluster only hold these networks: stop the servers, and leave those running.
x-network: &network
  image: *image
  command: ["tail", "-f", "/dev/null"]
  stop_signal: SIGKILL

x-member: &member
  image: *image
  restart: unless-stopped
  stop_grace_period: 2s

# Starts a server of a Sentinel group. $$0 is its port; $$1 is the port of its first master, or empty.
# The configuration is written only once, because the server rewrites it after a failover.
# - min-replicas-to-write: a master that is cut off stops granting locks within min-replicas-max-lag.
#   It is 1 with two replicas, so that a group that has lost a server still votes.
# - repl-backlog-ttl 0: a promoted master keeps showing that it was a replica.
x-server: &server |
  [ -e redis.conf ] || {
    printf '%s\n' "port $$0" 'bind 0.0.0.0' 'protected-mode no' 'save ""' \
      'appendonly yes' 'appendfsync always' 'maxmemory-policy noeviction' \
      'min-replicas-to-write 1' 'min-replicas-max-lag 10' 'repl-backlog-ttl 0' 'repl-diskless-sync-delay 0'
    [ -z "$$1" ] || printf '%s\n' "replicaof 127.0.0.1 $$1"
  } >redis.conf
  exec redis-server redis.conf

# Starts a sentinel. $$0 is its port, $$1 the group's name, and $$2 the port of the first master.
x-sentinel: &sentinel |
  [ -e sentinel.conf ] || {
    printf '%s\n' "port $$0" 'bind 0.0.0.0' 'protected-mode no' \
      "sentinel monitor $$1 127.0.0.1 $$2 2" \
      "sentinel down-after-milliseconds $$1 2000" "sentinel failover-timeout $$1 10000"
  } >sentinel.conf
  exec redis-server sentinel.conf --sentinel

# Starts a member of the Cluster. $$0 is its port. The service cluster-form introduces it to the others.
# Redis 8.12 needs a setting for a bus without TLS, which older servers refuse. A server that has no port complains
# of that only if it has accepted its settings. The bus ports are not published.
x-cluster-member: &cluster-member |
  set -- --cluster-bus-port-protected-mode no
  redis-server --port 0 "$$@" 2>&1 | grep -q 'not listen anywhere' || set --
  exec redis-server --port "$$0" "$$@" --bind 0.0.0.0 --protected-mode no --save '' \
    --appendonly yes --appendfsync always --maxmemory-policy noeviction \
    --cluster-enabled yes --cluster-node-timeout 5000 --cluster-announce-ip 127.0.0.1 \
    --cluster-require-full-coverage no --repl-backlog-ttl 0 --repl-diskless-sync-delay 0

# Creates the Cluster once all six servers answer. It does nothing if the Cluster exists.
x-form: &form |
  for port in 7201 7202 7203 7204 7205 7206; do
    until redis-cli -p $$port ping | grep -q PONG; do sleep 1; done
  done
  redis-cli -p 7201 cluster info | grep -q cluster_slots_assigned:16384 ||
    redis-cli --cluster create 127.0.0.1:7201 127.0.0.1:7202 127.0.0.1:7203 \
      127.0.0.1:7204 127.0.0.1:7205 127.0.0.1:7206 --cluster-replicas 1 --cluster-yes

services:
  redis1:
    <<: *node
    ports: ["127.0.0.1:7001:6379"]
    volumes: ["redis1:/data"]
  redis2:
    <<: *node
    ports: ["127.0.0.1:7002:6379"]
    volumes: ["redis2:/data"]
  redis3:
    <<: *node
    ports: ["127.0.0.1:7003:6379"]
    volumes: ["redis3:/data"]
  redis4:
    <<: *node
    ports: ["127.0.0.1:7004:6379"]
    volumes: ["redis4:/data"]
  redis5:
    <<: *node
    ports: ["127.0.0.1:7005:6379"]
    volumes: ["redis5:/data"]

  group1:
    <<: *network
    profiles: [sentinels]
    ports: ["127.0.0.1:7111:7111", "127.0.0.1:7112:7112", "127.0.0.1:7113:7113", "127.0.0.1:7116:7116", "127.0.0.1:7117:7117", "127.0.0.1:7118:7118"]
  group1-redis1:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group1
    command: ["sh", "-ec", *server, "7111", ""]
    volumes: ["group1-redis1:/data"]
  group1-redis2:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group1
    command: ["sh", "-ec", *server, "7112", "7111"]
    volumes: ["group1-redis2:/data"]
  group1-redis3:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group1
    command: ["sh", "-ec", *server, "7113", "7111"]
    volumes: ["group1-redis3:/data"]
  group1-sentinel1:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group1
    command: ["sh", "-ec", *sentinel, "7116", "group1", "7111"]
    volumes: ["group1-sentinel1:/data"]
  group1-sentinel2:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group1
    command: ["sh", "-ec", *sentinel, "7117", "group1", "7111"]
    volumes: ["group1-sentinel2:/data"]
  group1-sentinel3:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group1
    command: ["sh", "-ec", *sentinel, "7118", "group1", "7111"]
    volumes: ["group1-sentinel3:/data"]

  group2:
    <<: *network
    profiles: [sentinels]
    ports: ["127.0.0.1:7121:7121", "127.0.0.1:7122:7122", "127.0.0.1:7123:7123", "127.0.0.1:7126:7126", "127.0.0.1:7127:7127", "127.0.0.1:7128:7128"]
  group2-redis1:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group2
    command: ["sh", "-ec", *server, "7121", ""]
    volumes: ["group2-redis1:/data"]
  group2-redis2:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group2
    command: ["sh", "-ec", *server, "7122", "7121"]
    volumes: ["group2-redis2:/data"]
  group2-redis3:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group2
    command: ["sh", "-ec", *server, "7123", "7121"]
    volumes: ["group2-redis3:/data"]
  group2-sentinel1:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group2
    command: ["sh", "-ec", *sentinel, "7126", "group2", "7121"]
    volumes: ["group2-sentinel1:/data"]
  group2-sentinel2:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group2
    command: ["sh", "-ec", *sentinel, "7127", "group2", "7121"]
    volumes: ["group2-sentinel2:/data"]
  group2-sentinel3:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group2
    command: ["sh", "-ec", *sentinel, "7128", "group2", "7121"]
    volumes: ["group2-sentinel3:/data"]

  group3:
    <<: *network
    profiles: [sentinels]
    ports: ["127.0.0.1:7131:7131", "127.0.0.1:7132:7132", "127.0.0.1:7133:7133", "127.0.0.1:7136:7136", "127.0.0.1:7137:7137", "127.0.0.1:7138:7138"]
  group3-redis1:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group3
    command: ["sh", "-ec", *server, "7131", ""]
    volumes: ["group3-redis1:/data"]
  group3-redis2:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group3
    command: ["sh", "-ec", *server, "7132", "7131"]
    volumes: ["group3-redis2:/data"]
  group3-redis3:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group3
    command: ["sh", "-ec", *server, "7133", "7131"]
    volumes: ["group3-redis3:/data"]
  group3-sentinel1:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group3
    command: ["sh", "-ec", *sentinel, "7136", "group3", "7131"]
    volumes: ["group3-sentinel1:/data"]
  group3-sentinel2:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group3
    command: ["sh", "-ec", *sentinel, "7137", "group3", "7131"]
    volumes: ["group3-sentinel2:/data"]
  group3-sentinel3:
    <<: *member
    profiles: [sentinels]
    network_mode: service:group3
    command: ["sh", "-ec", *sentinel, "7138", "group3", "7131"]
    volumes: ["group3-sentinel3:/data"]

  cluster:
    <<: *network
    profiles: [cluster]
    ports: ["127.0.0.1:7201:7201", "127.0.0.1:7202:7202", "127.0.0.1:7203:7203", "127.0.0.1:7204:7204", "127.0.0.1:7205:7205", "127.0.0.1:7206:7206"]
  cluster-redis1:
    <<: *member
    profiles: [cluster]
    network_mode: service:cluster
    command: ["sh", "-ec", *cluster-member, "7201"]
    volumes: ["cluster-redis1:/data"]
  cluster-redis2:
    <<: *member
    profiles: [cluster]
    network_mode: service:cluster
    command: ["sh", "-ec", *cluster-member, "7202"]
    volumes: ["cluster-redis2:/data"]
  cluster-redis3:
    <<: *member
    profiles: [cluster]
    network_mode: service:cluster
    command: ["sh", "-ec", *cluster-member, "7203"]
    volumes: ["cluster-redis3:/data"]
  cluster-redis4:
    <<: *member
    profiles: [cluster]
    network_mode: service:cluster
    command: ["sh", "-ec", *cluster-member, "7204"]
    volumes: ["cluster-redis4:/data"]
  cluster-redis5:
    <<: *member
    profiles: [cluster]
    network_mode: service:cluster
    command: ["sh", "-ec", *cluster-member, "7205"]
    volumes: ["cluster-redis5:/data"]
  cluster-redis6:
    <<: *member
    profiles: [cluster]
    network_mode: service:cluster
    command: ["sh", "-ec", *cluster-member, "7206"]
    volumes: ["cluster-redis6:/data"]
  cluster-form:
    image: *image
    profiles: [cluster]
    network_mode: service:cluster
    command: ["sh", "-ec", *form]

volumes:
  redis1:
  redis2:
  redis3:
  redis4:
  redis5:
  group1-redis1:
  group1-redis2:
  group1-redis3:
  group1-sentinel1:
  group1-sentinel2:
  group1-sentinel3:
  group2-redis1:
  group2-redis2:
  group2-redis3:
  group2-sentinel1:
  group2-sentinel2:
  group2-sentinel3:
  group3-redis1:
  group3-redis2:
  group3-redis3:
  group3-sentinel1:
  group3-sentinel2:
  group3-sentinel3:
  cluster-redis1:
  cluster-redis2:
  cluster-redis3:
  cluster-redis4:
  cluster-redis5:
  cluster-redis6:
