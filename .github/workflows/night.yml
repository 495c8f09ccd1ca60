name: night

on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:
    inputs:
      duration:
        description: How long to search, such as 30m or 4h, or "short" for one small round
        default: short

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
      - run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends redis-server iproute2 iptables nftables
      # Root makes network namespaces. It keeps the runner's Go and caches.
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/night "$DURATION"
        env:
          DURATION: ${{ inputs.duration || '2h' }}
        timeout-minutes: 330 # leaves time for the upload before GitHub ends the job at six hours
      - if: always()
        run: sudo chown -R "$USER" . "$(go env GOCACHE)" "$(go env GOMODCACHE)"
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: found
          include-hidden-files: true
          path: |
            .ci/found
            cluster/internal/core/testdata/found
