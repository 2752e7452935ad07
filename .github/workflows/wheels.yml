name: wheels

on:
  push:
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

env:
  VELOCITY_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}  # for the package's metadata

jobs:
  sdist:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.13"
      - run: python -m pip install build
      - run: python -m build --sdist
      - name: Check that the tag matches the package version
        if: startsWith(github.ref, 'refs/tags/v')
        run: test -f "dist/velocitydb-${GITHUB_REF_NAME#v}.tar.gz"
      - uses: actions/upload-artifact@v7
        with:
          name: sdist
          path: dist/*.tar.gz
          if-no-files-found: error

  wheels:
    name: ${{ matrix.os }}
    needs: sdist
    runs-on: ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-latest, archs: x86_64 }
          - { os: ubuntu-24.04-arm, archs: aarch64 }
          - { os: macos-15-intel, archs: x86_64 }
          - { os: macos-latest, archs: arm64 }
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: sdist
          path: sdist
      - run: echo "SDIST=$(ls sdist/*.tar.gz)" >> "$GITHUB_ENV"
      - name: Build wheels from the sdist, which verifies that it is complete
        uses: pypa/cibuildwheel@v4.4.0
        with:
          package-dir: ${{ env.SDIST }}
        env:
          CIBW_ARCHS: ${{ matrix.archs }}
      - uses: actions/upload-artifact@v7
        with:
          name: wheels-${{ matrix.os }}
          path: wheelhouse/*.whl
          if-no-files-found: error

  audit:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.13"
      - run: python -m pip install pip-audit uv
      - name: Check the dependencies and extras for known vulnerabilities
        run: |
          uv pip compile -q pyproject.toml --extra test,search,libraries,mongodb -o requirements.txt
          pip-audit --no-deps --disable-pip -r requirements.txt

  tests:
    if: startsWith(github.ref, 'refs/tags/v')
    uses: ./.github/workflows/tests.yml

  publish:
    needs: [wheels, audit, tests]
    if: startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-latest
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: "{sdist,wheels-*}"
          path: dist
          merge-multiple: true
      - uses: pypa/gh-action-pypi-publish@release/v1
