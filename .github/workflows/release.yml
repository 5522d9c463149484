name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

jobs:
  source:
    name: Source archive
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag names the Makefile's version
        run: grep -Fx "VERSION := ${GITHUB_REF_NAME#v}" Makefile
      - run: make dist
      - uses: actions/upload-artifact@v4
        with:
          name: source
          path: build/kvd-*.tar.gz*
          if-no-files-found: error

  static:
    name: Static archive, ${{ matrix.arch }}
    needs: source
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      matrix:
        arch: [amd64, arm64]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: docker build -f deploy/static/Dockerfile --output build/archives --platform linux/${{ matrix.arch }} .
      - uses: actions/upload-artifact@v4
        with:
          name: static-${{ matrix.arch }}
          path: build/archives
          if-no-files-found: error

  packages:
    name: Debian ${{ matrix.debian }}, ${{ matrix.arch }}
    needs: source
    runs-on: ${{ matrix.arch == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 60
    strategy:
      matrix:
        debian: [12, 13]
        arch: [amd64, arm64]
    container: debian:${{ matrix.debian }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: source
      - name: Build the packages
        run: |
          tar -xzf kvd-*.tar.gz --strip-components=1
          rm kvd-*.tar.gz*
          deploy/deps build deb
          make deb
      - name: Build the archive with shared libraries
        if: matrix.debian == 12
        run: make tarball
      - uses: actions/upload-artifact@v4
        with:
          name: debian-${{ matrix.debian }}-${{ matrix.arch }}
          path: |
            build/deb/*.deb
            build/kvd-*-linux-*.tar.gz
          if-no-files-found: error
