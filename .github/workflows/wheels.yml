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
    outputs:
      pythons: ${{ steps.list.outputs.pythons }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: python -m pip install build
      - run: python -m build --sdist
      - name: List the interpreters, which are built and tested in parallel
        id: list
        run: sed -n '/^build = /{s/build = /pythons=/; s/-\*//g; p}' pyproject.toml >> "$GITHUB_OUTPUT"
      - name: Check that the tag matches the package version
        if: startsWith(github.ref, 'refs/tags/v')
        run: test -f "dist/velocitydb-${GITHUB_REF_NAME#v}.tar.gz"
      - uses: actions/upload-artifact@v7
        with:
          name: sdist
          path: dist/*.tar.gz
          if-no-files-found: error

  wheels:
    name: ${{ matrix.python }} on ${{ matrix.os }}
    needs: sdist
    runs-on: ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, ubuntu-24.04-arm, macos-15-intel, macos-latest]
        python: ${{ fromJSON(needs.sdist.outputs.pythons) }}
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
          CIBW_ARCHS: native
          CIBW_BUILD: ${{ matrix.python }}-*
      - uses: actions/upload-artifact@v7
        with:
          name: wheels-${{ matrix.python }}-${{ matrix.os }}
          path: wheelhouse/*.whl
          if-no-files-found: error

  sbom:
    needs: wheels
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/download-artifact@v8
        with:
          name: wheels-cp315-ubuntu-latest
          path: dist
      - run: python -m pip install cyclonedx-bom
      - name: Describe an installation of a wheel with all its runtime extras
        run: |
          extras=$(cd .ci && python -c 'import check_dependencies as c; print(*c.RUNTIME_EXTRAS, sep=",")')
          python -m venv --without-pip build/sbom
          python -m pip --python build/sbom install "$(echo dist/*manylinux*.whl)[$extras]"
          cyclonedx-py environment build/sbom --output-file velocitydb.cdx.json
      - uses: actions/upload-artifact@v7
        with:
          name: sbom
          path: velocitydb.cdx.json
          if-no-files-found: error

  audit:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: python -m pip install pip-audit uv
      - name: Check the dependencies and extras of every target for known vulnerabilities
        run: python .ci/check_dependencies.py audit

  tests:
    if: startsWith(github.ref, 'refs/tags/v')
    uses: ./.github/workflows/tests.yml

  publish:
    needs: [wheels, sbom, audit, tests]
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
