# Six shards, spread over the pods. kustomization.yaml adds the agent.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: workers
spec:
  replicas: 2
  # A new pod is ready as a standby, before it has run anything. An old pod goes only if the new one
  # stays ready with its share of the shards, so a release that crashes stops the rollout.
  minReadySeconds: 25
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: workers}
  template:
    metadata:
      labels: {app.kubernetes.io/name: workers, peer-member: "true"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Longer than the minute that a worker has to stop, so that peer releases the locks.
      terminationGracePeriodSeconds: 70
      containers:
        - name: worker
          image: app
          command: [peer, elect, --shards=6, --prefix-output, mail, --, work]
          # It passes on a standby, and fails while trouble of this pod keeps it from working.
          readinessProbe:
            exec: {command: [peer, health, --election, mail]}
            periodSeconds: 3
            timeoutSeconds: 5
            failureThreshold: 1
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: peer-socket, mountPath: /run/peer}
      volumes:
        - {name: peer-settings, emptyDir: {medium: Memory}}
