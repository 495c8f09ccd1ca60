# The service web. The agent beside it is also that of the other workloads: see kustomization.yaml.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: peer
spec:
  replicas: 3
  # An old pod goes only when a new one has been ready for so long. By then the new instance has
  # passed the agent's check too.
  minReadySeconds: 5
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: peer}
  template:
    metadata:
      labels: {app.kubernetes.io/name: peer, peer-member: "true"}
    spec:
      # The agent does not use the API of Kubernetes.
      automountServiceAccountToken: false
      # A Service whose name begins with peer would set variables that begin with PEER_.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # The files of a Secret belong to root. The agent reads its key through this group.
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: peer
          image: peer
          # A native sidecar: it starts before the application, and stops after it.
          restartPolicy: Always
          args:
            - agent
            - --name=$(POD_NAME)
            # The brackets suit IPv4 and IPv6. The agent advertises the address that it binds.
            - --bind=[$(POD_IP)]:7946
            # Pod addresses are reused. The label keeps namespaces apart that share a key.
            - --cluster=$(POD_NAMESPACE)
            - --join=dns+peer-gossip
            # The first pod finds nobody. This is longer than DNS caches an answer.
            - --alone-after=45s
            - --ephemeral
            - --encrypt-file=/run/secrets/peer/gossip.key
            - --socket=/run/peer/peer.sock
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # With a password, take this from a Secret.
            - name: PEER_REDIS_URL
              value: redis://peer-redis
            # No data directory, though the image has one. It would store the drain below,
            # and a container that the kubelet restarts would stay drained.
            - name: PEER_DATA_DIR
              value: ""
            # Any pod can read this port, unless a NetworkPolicy says otherwise.
            - name: PEER_METRICS_ADDR
              value: "[$(POD_IP)]:7981"
          ports:
            - {name: gossip, containerPort: 7946, protocol: TCP}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: peer-metrics, containerPort: 7981}
          # The probes are commands, because the HTTP endpoint listens on loopback, which
          # the kubelet does not reach. peer health itself gives up after 3 s.
          startupProbe:
            exec: {command: [peer, health]}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            exec: {command: [peer, health]}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            exec: {command: [peer, health, --ready]}
            periodSeconds: 5
            timeoutSeconds: 5
          # This runs as soon as the pod is deleted, while the application still serves.
          lifecycle:
            preStop:
              exec: {command: [peer, drain, --reason=pod is stopping]}
          # No CPU limit: an agent that is throttled misses heartbeats.
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: peer-key, mountPath: /run/secrets/peer, readOnly: true}
            - {name: peer-settings, mountPath: /etc/peer, readOnly: true}
            - {name: peer-socket, mountPath: /run/peer}
      containers:
        - name: web
          image: app
          command: [serve]
          readinessProbe:
            httpGet: {port: 8080}
            periodSeconds: 2
          # Serve until all callers have heard of the drain.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - name: peer-key
          secret:
            secretName: peer-gossip
            defaultMode: 288 # 0440
        - name: peer-settings
          configMap: {name: web-settings}
        # The cluster autoscaler does not remove a node whose pods have an emptyDir on disk.
        - name: peer-socket
          emptyDir: {medium: Memory}
