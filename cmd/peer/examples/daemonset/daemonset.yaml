apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: peer-node
spec:
  # An update waits this long between two nodes, so that the first is back in rotation.
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: peer-node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: peer-node}
    spec:
      # Every node needs its agent, even if the node is full or tainted.
      priorityClassName: peer-node
      tolerations: [{operator: Exists}]
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The kubelet makes the directories on the node for root, and fsGroup does not apply to them.
      securityContext:
        runAsUser: 0
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: peer
          image: peer
          # The name and the data directory outlast the pod, so an update keeps the node's services
          # and its drain. That is also why no hook drains it.
          args:
            - agent
            - --name=$(NODE_NAME)
            - --bind=[$(POD_IP)]:7946
            - --cluster=$(POD_NAMESPACE)
            - --join=dns+peer-nodes
            - --alone-after=45s
            - --encrypt-file=/run/secrets/peer/gossip.key
            - --socket=/run/peer/peer.sock
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # With a password, take this from a Secret.
            - name: PEER_REDIS_URL
              value: redis://peer-redis
            # An autoscaler removes nodes without stopping their agents. This forgets them before
            # PeerMemberFailed fires. Unlike --ephemeral, it keeps services listed during an update.
            - name: PEER_FORGET_AFTER
              value: 2m
            # Any pod can read this port, unless a NetworkPolicy says otherwise.
            - name: PEER_METRICS_ADDR
              value: "[$(POD_IP)]:7981"
          ports:
            - {name: peer-metrics, containerPort: 7981}
          livenessProbe:
            exec: {command: [peer, health]}
            timeoutSeconds: 5
          readinessProbe:
            exec: {command: [peer, health, --ready]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: key, mountPath: /run/secrets/peer, readOnly: true}
            - {name: socket, mountPath: /run/peer}
            - {name: data, mountPath: /var/lib/peer}
      volumes:
        - name: key
          secret:
            secretName: peer-gossip
            defaultMode: 256 # 0400
        - name: socket
          hostPath: {path: /run/peer, type: DirectoryOrCreate}
        - name: data
          hostPath: {path: /var/lib/peer, type: DirectoryOrCreate}
---
# The seed: a name with the address of each node's agent.
apiVersion: v1
kind: Service
metadata:
  name: peer-nodes
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: peer-node}
  publishNotReadyAddresses: true
  ports:
    - {name: gossip, port: 7946}
---
# Some providers reserve system-node-critical. This is the highest value that other classes may have.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: peer-node
value: 1000000000
description: The peer agent, which the other pods of its node depend on.
