# A Go service that uses package redlock: examples/worker. The first replica migrates the data, all replicas serve
# requests, and the elected leader does the background work.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 2
  selector: {matchLabels: {app: worker}}
  # A new replica is ready before an old one is stopped, so it can take over at once.
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  template:
    metadata:
      labels: {app: worker}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8080"}
    spec:
      terminationGracePeriodSeconds: 30
      containers:
        - name: worker
          image: worker
          imagePullPolicy: IfNotPresent
          envFrom: [{configMapRef: {name: redlock}}]
          env: [{name: DATA, value: "redis://data:6379"}]
          ports: [{name: http, containerPort: 8080}]
          # A pod is ready if it can lock. Liveness does not check that: restarting the pod does not fix Redis.
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 2, failureThreshold: 6}
          securityContext: {runAsNonRoot: true, runAsUser: 65534, readOnlyRootFilesystem: true, allowPrivilegeEscalation: false}
          resources: {requests: {cpu: 50m, memory: 32Mi}}
