name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the checks of the promises build earlier releases
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: pipx install ruff # .ci/run would need micromamba for it
      # Root installs programs and makes network namespaces. It keeps the runner's Go and caches.
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run
      - if: always()
        run: sudo chown -R "$USER" "$(go env GOCACHE)" "$(go env GOMODCACHE)"
