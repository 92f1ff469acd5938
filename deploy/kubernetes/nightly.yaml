# A job that runs once a night, even if several clusters have this CronJob, or Kubernetes creates two Jobs for one tick.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
spec:
  schedule: "0 3 * * *"
  timeZone: Europe/Berlin
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: nightly
              image: scheduler
              imagePullPolicy: IfNotPresent
              # --schedule and --time-zone repeat the two fields above. --max-hold stops a hung run, which would otherwise block
              # the job in all clusters. With --rerun a retry runs the job again, and with --exit-done 0 a Job is complete
              # once any run of its tick has succeeded. For a job that must not run twice: no --rerun, and backoffLimit 0.
              command: [redlock, run, --schedule, "0 3 * * *", --time-zone, Europe/Berlin, --max-hold, 6h, --wait, 7h, --rerun, --exit-done, "0", nightly, --]
              args: [sh, -c, "echo the run for $REDLOCK_TICK"]
              envFrom: [{configMapRef: {name: redlock}}]
