name: Toolchain
description: >
  Installs what the tests need in a newer version than Debian's. The scripts install Debian's packages themselves,
  among them clang 22.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/setup-go@v5
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: "25"
    - uses: actions/setup-node@v4
      with:
        node-version: "26"
    # setup-python has no builds for Debian. The environment stays off the PATH, where it would hide Debian's openssl
    # and sqlite3.
    - name: Python and CMake
      shell: bash
      run: |
        python=$(cat .python-version)
        micromamba create --yes --quiet --override-channels --channel conda-forge --prefix /opt/toolchain \
          "python=$python" cmake=4.4
        ln -s /opt/toolchain/bin/{"python$python",cmake} /usr/local/bin
    - name: Maven
      shell: bash
      run: |
        version=3.10.3
        curl --fail --silent --show-error --location \
          "https://archive.apache.org/dist/maven/maven-3/$version/binaries/apache-maven-$version-bin.tar.gz" |
          tar -xz -C /opt
        ln -s "/opt/apache-maven-$version/bin/mvn" /usr/local/bin
