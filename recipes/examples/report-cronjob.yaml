# One run a day, also if several clusters have this CronJob, or Kubernetes starts a pod twice. The image needs `pando`.
# First run: kubectl create secret generic app-login --from-file=ca.crt,app.password
# To run it by hand, or to repeat a run that has failed:
#   kubectl create job again --from=cronjob/report --dry-run=client -o json | sed 's/"12h"/"0"/' | kubectl create -f -
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  # This and activeDeadlineSeconds keep a late pod within the 12 hours.
  startingDeadlineSeconds: 3600
  jobTemplate:
    spec:
      activeDeadlineSeconds: 36000
      # A retry would be skipped, and so turn a failed run into a successful Job.
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          securityContext: {fsGroup: 1000}
          containers:
            - name: report
              image: registry.example.com/report:1
              command: [pando, lock, -w, "0", -E, "0", --once-within, 12h, /app/locks/report, --, /opt/app/report]
              env:
                - {name: PANDO_SERVERS, value: "a.example.com:2181,b.example.com:2181,c.example.com:2181"}
                - {name: PANDO_CA, value: /login/ca.crt}
                - {name: PANDO_AUTH_FILE, value: /login/app.password}
              volumeMounts:
                - {name: login, mountPath: /login, readOnly: true}
          volumes:
            - {name: login, secret: {secretName: app-login, defaultMode: 0440}}
