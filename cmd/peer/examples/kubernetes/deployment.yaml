apiVersion: apps/v1
kind: Deployment
metadata:
  name: peer
spec:
  replicas: 3
  template:
    spec:
      # The agent does not use the API of Kubernetes.
      automountServiceAccountToken: false
      # A Service whose name begins with peer would set variables that begin with PEER_.
      enableServiceLinks: false
      # The drain takes 5 s, and leaving at most 5 s.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # The files of a Secret belong to root. The agent reads its key through this group.
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: peer
          image: peer
          args:
            - agent
            - --name=$(POD_NAME)
            # The brackets suit IPv4 and IPv6. The agent advertises the address that it binds.
            - --bind=[$(POD_IP)]:7946
            # Pod addresses are reused. The label keeps namespaces apart that share a key.
            - --cluster=$(POD_NAMESPACE)
            - --join=dns+peer-gossip
            - --alone-after=15s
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
            # No data directory, though the image has one. It would store the drain below,
            # and a container that the kubelet restarts would stay drained.
            - name: PEER_DATA_DIR
              value: ""
          ports:
            - {name: gossip, containerPort: 7946, protocol: TCP}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          # The probes are commands, because the HTTP endpoint listens on loopback, which
          # the kubelet does not reach. peer health itself gives up after 3 s.
          livenessProbe:
            exec: {command: [peer, health]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            exec: {command: [peer, health, --ready]}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec: {command: [peer, drain, --reason=pod is stopping, --wait=5s]}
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
            - {name: peer-socket, mountPath: /run/peer}
      volumes:
        - name: peer-key
          secret:
            secretName: peer-gossip
            defaultMode: 288 # 0440
        - name: peer-socket
          emptyDir: {}
