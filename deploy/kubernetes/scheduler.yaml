# Runs any program under redlock elect, in the image of deploy/container. Every replica first runs the migration, one
# at a time, so the migration must detect that there is nothing left to do.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: scheduler
spec:
  replicas: 2 # one works, the other stands by
  selector: {matchLabels: {app: scheduler}}
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  template:
    metadata:
      labels: {app: scheduler}
    spec:
      # redlock forwards TERM to the program, and releases the lock when the program has exited.
      terminationGracePeriodSeconds: 30
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534}
      # A standby on the leader's host would die with it.
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: scheduler}}}
      initContainers:
        - name: migrate
          image: scheduler
          imagePullPolicy: IfNotPresent
          command: [redlock, run, --wait, 10m, migrations, --]
          args: [sh, -c, "echo migrating, if there is anything to do"]
          envFrom: [{configMapRef: {name: redlock}}]
      containers:
        - name: scheduler
          image: scheduler
          imagePullPolicy: IfNotPresent
          envFrom: [{configMapRef: {name: redlock}}]
          resources: {requests: {cpu: 50m, memory: 64Mi}}
          # No readiness probe: nobody sends requests here, and a standby is as good as the leader. No liveness
          # probe either: redlock exits when its program does, and the kubelet restarts both.
