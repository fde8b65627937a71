# Runs the parts of .ci/run that take too long for every commit. The release workflow calls this one.
name: Nightly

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

  repeats:
    uses: ./.github/workflows/ci-part.yml
    with:
      part: repeats
