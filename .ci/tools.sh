# shellcheck shell=bash
# Installs the programs that a check needs, and records checks that cannot run. To be sourced.

# skip WHAT WHY: .ci/steps lists these at the end of a run, and decides whether they fail it.
skip() {
    echo "skipped $1: $2"
    echo "$1: $2" >>"${IPAM_CI_SKIPS:-/dev/null}"
}

# Makes pytest refuse a word of -k or -m that matches no test, and an empty range of seeds. Call it in the workspace's root.
check_pytest_filters() {
    export PYTHONPATH=$PWD/.ci${PYTHONPATH:+:$PYTHONPATH}
    export PYTEST_ADDOPTS="-p pytest_filters -o empty_parameter_set_mark=fail_at_collect ${PYTEST_ADDOPTS:-}"
}

# Prints those of the arguments, each PROGRAM or PROGRAM:PACKAGE, that are not installed. A path stands for any file.
missing_programs() {
    local pair
    for pair in "$@"; do
        if [[ $pair == python3-venv ]]; then
            python3 -c 'import ensurepip, venv' 2>/dev/null || echo "$pair"
        elif [[ $pair == /* ]]; then
            [[ -e ${pair%%:*} ]] || echo "$pair"
        else
            PATH=$PATH:/usr/sbin:/sbin command -v "${pair%%:*}" >/dev/null || echo "$pair"
        fi
    done
}

# Fails, and names the programs, if any is still missing.
require_programs() {
    local -a missing
    mapfile -t missing < <(missing_programs "$@")
    ((${#missing[@]} > 0)) || return 0
    echo "error: missing, and could not be installed: ${missing[*]%%:*}" >&2
    return 1
}

# install_from_debian PROGRAM[:PACKAGE]...
install_from_debian() {
    local -a missing
    mapfile -t missing < <(missing_programs "$@")
    if ((${#missing[@]} > 0)); then
        apt-get update -qq || true
        # A parallel step may be installing, too.
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends -o DPkg::Lock::Timeout=300 \
            "${missing[@]##*:}" >/dev/null || true
    fi
    require_programs "$@"
}

# unpack_from_debian DIRECTORY PACKAGE...: unpacks the packages, and the dependencies that this host lacks. Starts no service.
unpack_from_debian() {
    local prefix=$1 package
    shift
    local -a packages
    mkdir -p "$prefix/packages"
    apt-get update -qq || true
    mapfile -t packages < <(apt-get install --simulate --reinstall --no-install-recommends "$@" | awk '/^Inst /{print $2}')
    (cd "$prefix/packages" && apt-get download -qq -o APT::Sandbox::User=root "${packages[@]}")
    for package in "$prefix"/packages/*.deb; do
        dpkg-deb --extract "$package" "$prefix"
    done
}

# unpack_from_debian_suite DIRECTORY SUITE PACKAGE PROGRAM...: unpacks a package of another Debian release, such as trixie or
# trixie-backports, with all its dependencies. DIRECTORY/wrappers runs these programs of /usr/sbin with that release's libc.
unpack_from_debian_suite() {
    local prefix=$1 suite=$2 package=$3 mirror file loader program
    shift 3
    local -a apt=(apt-get -qq -o APT::Sandbox::User=root -o Dir::State="$prefix/apt" -o Dir::State::status=/dev/null
        -o Dir::Cache="$prefix/apt" -o Dir::Etc::SourceList="$prefix/apt/sources.list" -o Dir::Etc::SourceParts=-)
    mkdir -p "$prefix"/apt/{lists,archives}/partial
    mirror=$(apt-get indextargets 'Label: Debian' | awk '/^Repo-URI:/ && !seen++ {print $2}')
    if [[ -z $mirror ]]; then
        # Ubuntu's apt knows neither a mirror of Debian nor its keys.
        local keyring=/usr/share/keyrings/debian-archive-keyring.gpg
        install_from_debian debootstrap "$keyring:debian-archive-keyring"
        mirror="[signed-by=$keyring] $(grep -m 1 -oP '^\s*DEF_MIRROR="\K[^"]*/debian' /usr/sbin/debootstrap)"
    fi
    printf 'deb %s %s main\n' "$mirror" "${suite%-backports}" "$mirror" "$suite" | uniq >"$prefix/apt/sources.list"
    "${apt[@]}" update
    "${apt[@]}" install --download-only --no-install-recommends --target-release "$suite" "$package"
    for file in "$prefix"/apt/archives/*.deb; do
        dpkg-deb --extract "$file" "$prefix"
    done
    loader=$(cd "$prefix" && echo usr/lib/*-linux-gnu/ld-linux*)
    mkdir -p "$prefix/wrappers"
    for program in "$@"; do
        cat >"$prefix/wrappers/$program" <<END
#!/bin/sh
root=\${0%/*}/..
exec "\$root/$loader" --library-path "\$root/${loader%/*}" "\$root/usr/sbin/$program" "\$@"
END
        chmod +x "$prefix/wrappers/$program"
    done
}

# install_from_conda_forge DIRECTORY PACKAGE=VERSION...: installs into the directory, and puts it first in PATH, so that a
# check has the same result whichever version the host has.
install_from_conda_forge() {
    require_programs micromamba
    micromamba create --quiet --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}"
    # conda-forge's tsc finds its files through CONDA_PREFIX.
    export CONDA_PREFIX=$1 PATH=$1/bin:$PATH
}
