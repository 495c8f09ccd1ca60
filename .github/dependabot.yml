version: 2
updates:
  # Nested modules import the main one, so they must be updated in the same pull request.
  - package-ecosystem: gomod
    directories: ["/", "/.tools", "/**/clienttest", "/testcluster/versus"]
    ignore:
      - dependency-name: github.com/hashicorp/go-bexpr # pinned; see `peer help go`
    schedule:
      interval: monthly
    groups:
      go:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
