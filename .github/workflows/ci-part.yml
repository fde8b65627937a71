# Runs one part of .ci/run as root, and keeps Go's caches for the next run. The CI workflow calls this one.
name: Part of CI

on:
  workflow_call:
    inputs:
      part:
        type: string
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      PART: ${{ inputs.part }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # dist/apidiff.sh reads the last release
          persist-credentials: false

      # This action's own cache has one entry for all jobs, and is saved only when go.sum changes.
      - uses: actions/setup-go@v5
        id: go
        with:
          go-version: "1.27.x"
          check-latest: true
          cache: false

      - uses: actions/setup-node@v4
        with:
          node-version: 26

      # Each part compiles different code. Go itself removes the entries that it has not used for five days.
      - uses: actions/cache/restore@v4
        id: cache
        with:
          path: ${{ runner.temp }}/cache
          key: go-${{ steps.go.outputs.go-version }}-${{ inputs.part }}-${{ github.sha }}
          restore-keys: go-${{ steps.go.outputs.go-version }}-${{ inputs.part }}-

      - if: inputs.part == 'second-tier'
        uses: actions/download-artifact@v4
        with:
          name: slow-tests
          path: bin

      # sudo resets the environment, and root's own caches would be in its home directory.
      - name: Run as root
        run: |
          sudo git config --system --add safe.directory "$PWD"
          cache=$RUNNER_TEMP/cache
          sudo env "PATH=$PATH" "GOCACHE=$cache/build" "GOMODCACHE=$cache/modules" \
            "STATICCHECK_CACHE=$cache/staticcheck" .ci/run "$PART"

      - if: ${{ !cancelled() && inputs.part == 'first-tier' }}
        uses: actions/upload-artifact@v4
        with:
          name: slow-tests
          path: bin/slow-tests.json
          if-no-files-found: error
          overwrite: true

      # Only main saves, because GitHub shares its caches with all branches and limits their total size.
      - name: Hand root's caches to the runner
        id: hand-over
        if: ${{ !cancelled() && github.ref == 'refs/heads/main' && steps.cache.outputs.cache-hit != 'true' }}
        run: sudo chown -R "$(id -u):$(id -g)" "$RUNNER_TEMP/cache"

      - if: ${{ !cancelled() && steps.hand-over.outcome == 'success' }}
        uses: actions/cache/save@v4
        with:
          path: ${{ runner.temp }}/cache
          key: ${{ steps.cache.outputs.cache-primary-key }}
