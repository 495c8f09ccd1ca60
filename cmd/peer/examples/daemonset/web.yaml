# The service web. Each pod registers itself with its node's agent.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: web}
  template:
    metadata:
      labels: {app.kubernetes.io/name: web}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: web
          image: app
          command: [serve]
          readinessProbe:
            httpGet: {port: 8080}
            periodSeconds: 2
          # Serve until all callers have heard that the pod is deregistered.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
        # Not a native sidecar, which would get SIGTERM only after the server has stopped.
        - name: register
          image: app
          command: [register, web, "8080", /]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          # The pod is ready once it has been in rotation, and stays ready while the agent restarts.
          readinessProbe:
            exec: {command: [test, -e, /tmp/registered]}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: peer-socket, mountPath: /run/peer}
      volumes:
        - name: peer-socket
          hostPath: {path: /run/peer, type: DirectoryOrCreate}
