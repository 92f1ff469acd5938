# Any program, under the command redlock, in the image of deploy/container. Before it, one replica after the
# other runs the migration: the first does the work, the others find nothing to do.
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
      # TERM reaches redlock, which tells the program, keeps the name until that has ended, and hands it over.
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
          # probe either: redlock ends with its program, and the kubelet starts both again.
