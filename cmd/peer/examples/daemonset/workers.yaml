# Six shards, spread over the pods.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: node-workers
spec:
  replicas: 2
  # A release that crashes stops the rollout, because a new pod must stay ready with its shards.
  minReadySeconds: 25
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: node-workers}
  template:
    metadata:
      labels: {app.kubernetes.io/name: node-workers}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Longer than the minute that a worker has to stop, so that peer releases the locks.
      terminationGracePeriodSeconds: 70
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: app
          command: [peer, elect, --shards=6, --prefix-output, reports, --, work]
          env:
            # The same Redis as the agents'. Locks taken through the agent would be lost whenever an
            # update of the DaemonSet takes more than 9 seconds.
            - name: PEER_REDIS_URL
              value: redis://peer-redis
          readinessProbe:
            exec: {command: [peer, health, --election, reports]}
            periodSeconds: 3
            timeoutSeconds: 5
            failureThreshold: 1
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: peer-socket, mountPath: /run/peer}
      volumes:
        - name: peer-socket
          hostPath: {path: /run/peer, type: DirectoryOrCreate}
