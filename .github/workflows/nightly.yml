# Runs the most concurrent packages with the race detector every night. The release workflow calls this one.
name: Race detector

on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  race:
    uses: ./.github/workflows/ci-part.yml
    with:
      part: race
