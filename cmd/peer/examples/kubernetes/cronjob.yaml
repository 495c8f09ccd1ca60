# A nightly job that runs once, even if Kubernetes starts two pods for it, or another cluster shares
# the Redis. kustomization.yaml adds the agent.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    spec:
      # peer does not repeat a failed run, so a second pod would only fail too.
      backoffLimit: 0
      template:
        metadata:
          labels: {app.kubernetes.io/name: nightly, peer-member: "true"}
        spec:
          restartPolicy: Never
          # Longer than --stop-timeout, one minute by default, so that peer can record how the job ended.
          terminationGracePeriodSeconds: 90
          automountServiceAccountToken: false
          enableServiceLinks: false
          containers:
            - name: job
              image: app
              # Give each job its own name in place of nightly, or the jobs keep each other from running.
              # With --at-least, `kubectl create job --from` can run the job again on the same day.
              command: [peer, job, --at-least=10m, --at-most=6h, --expect=26h, nightly, --]
              args: [echo, the job has run]
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: peer-socket, mountPath: /run/peer}
          # On disk, so that the cluster autoscaler keeps the node. An evicted job is not retried.
          volumes:
            - {name: peer-settings, emptyDir: {}}
