name: tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
    inputs:
      script:
        type: choice
        options: [gate, search]
  workflow_call:  # by wheels.yml, before publishing

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-latest
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v7
      - name: List .ci/run, and the stages of the gate for a tag or of the search for a schedule
        id: list
        shell: bash
        env:
          SCRIPT: ${{ inputs.script || (github.ref_type == 'tag' && 'gate') || (github.event_name == 'schedule' && 'search') || '' }}
        run: |
          echo .ci/run > commands
          [ -z "$SCRIPT" ] || ".ci/$SCRIPT" --list | sed "s|^|.ci/$SCRIPT |" >> commands
          echo "commands=$(jq -Rnc '[inputs]' commands)" >> "$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.command }}
    needs: plan
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.plan.outputs.commands) }}
    # Stages install Debian packages, and tests switch users and mount file systems.
    container:
      image: python:3.15-bookworm
      options: --init --privileged --shm-size=6g
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # the upgrade test builds an earlier release
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          git config --global --add safe.directory "$GITHUB_WORKSPACE/.git"  # pip clones it
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install GCC 16
        run: tools/install-gcc.sh >> "$GITHUB_PATH"
      - name: Limit address randomization to what the sanitizers support
        run: echo 28 > /proc/sys/vm/mmap_rnd_bits
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: reports-${{ strategy.job-index }}
          path: |
            build/coverage-report
            build/fuzz/found
            build/porcupine.html
            build/results
          if-no-files-found: ignore
