# `peer help kubernetes` explains this base, and how to make the Secret peer-gossip.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - service.yaml
  - deployment.yaml
labels:
  - pairs:
      app.kubernetes.io/name: peer
    includeSelectors: true
