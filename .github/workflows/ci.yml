# Runs the four parts of .ci/run. The release workflow calls this one.
name: CI

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/ci-part.yml
    with:
      part: checks

  first-tier:
    uses: ./.github/workflows/ci-part.yml
    with:
      part: first-tier

  # Runs the tests that the first tier skipped as slow, also if that tier failed.
  second-tier:
    needs: first-tier
    if: ${{ !cancelled() }}
    uses: ./.github/workflows/ci-part.yml
    with:
      part: second-tier

  ui:
    uses: ./.github/workflows/ci-part.yml
    with:
      part: ui
