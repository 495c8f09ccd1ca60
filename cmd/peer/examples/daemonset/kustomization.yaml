# One agent on each node, and an application that uses it. `peer help kubernetes` explains this
# example, and how to make the Secret peer-gossip.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - daemonset.yaml
  # A trial of the agents. Replace these with your own Redis and workloads.
  - redis.yaml
  - web.yaml
  - workers.yaml
