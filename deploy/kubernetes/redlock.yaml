# The settings that all clients share: kubectl apply -f redlock.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: redlock
data:
  # List each server by its own name, such as a StatefulSet's pod name. A Service in front of several would spread
  # connections over independent servers, and two clients could hold one lock.
  REDLOCK_NODES: redis-0.redis:6379,redis-1.redis:6379,redis-2.redis:6379
