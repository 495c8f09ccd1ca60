# A Redis for a trial only: it has no password, and its data goes with its pod. If its node is cut off,
# Kubernetes starts a second server while the first still runs, and each lock can have two holders.
# In production, use a managed Redis or a StatefulSet. See `peer help kubernetes`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: peer-redis
spec:
  # This avoids a second server only during an update.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: peer-redis}
  template:
    metadata:
      labels: {app.kubernetes.io/name: peer-redis}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: redis
          image: redis:8
          command: [redis-server, --save, "", --protected-mode, "no"]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: peer-redis
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: peer-redis}
  ports:
    - {name: redis, port: 6379}
