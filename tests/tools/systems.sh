# shellcheck shell=sh
# Minimal Debian systems in directories, for tests that start from a fresh installation. Scripts in
# tests/ source this file from the repository's root. Needs root, debootstrap and the machine's
# Debian mirror. The systems are cached as archives under build/bare.
bare=$PWD/build/bare

fail() {
    printf '%s: %s\n' "$(basename "$0")" "$*" >&2
    exit 1
}

mirror() {
    # shellcheck disable=SC2016 # apt-get expands these names
    apt-get indextargets --format '$(CREATED_BY) $(ORIGIN) $(LABEL) $(COMPONENT) $(REPO_URI)' |
        awk '$1 == "Packages" && $2 == "Debian" && $3 == "Debian" && $4 == "main" {
            print $5; exit }'
}

# Builds and caches the archive of a minimal system of release $1.
minimal() {
    [ "$(id -u)" = 0 ] || fail "needs root, for debootstrap and chroot"
    command -v debootstrap >/dev/null || fail "needs the package debootstrap"
    mkdir -p "$bare"
    [ ! -s "$bare/$1.tar" ] || return 0
    from=$(mirror)
    [ -n "$from" ] || fail "no Debian mirror known: run apt-get update first"
    echo "creating a minimal $1 from $from"
    rm -rf "$bare/$1.new"
    debootstrap --variant=minbase "$1" "$bare/$1.new" "$from" >"$bare/$1.debootstrap.log" 2>&1 ||
        fail "debootstrap failed, see $bare/$1.debootstrap.log"
    rm -f "$bare/$1.new"/var/cache/apt/archives/*.deb
    tar -C "$bare/$1.new" -cf "$bare/$1.tar.new" .
    mv "$bare/$1.tar.new" "$bare/$1.tar"
    rm -rf "$bare/$1.new"
}

# Unpacks system $1 into directory $2, replacing its content.
unpack() {
    rm -rf "$2"
    mkdir -p "$2"
    tar -C "$2" -xf "$bare/$1.tar"
    cp /etc/resolv.conf "$2/etc/resolv.conf"
    echo "127.0.0.1 localhost" >"$2/etc/hosts"
}

# inside DIRECTORY SECONDS COMMAND: runs a shell command in that system, in /kvd if it exists. Its
# processes and mounts end with it.
inside() {
    # shellcheck disable=SC2016 # the shell inside expands them
    timeout -k 10 "$2" unshare --mount --pid --fork --kill-child sh -euc '
        mount -t proc proc "$1/proc"
        mount --rbind /dev "$1/dev"
        mount --bind /etc/resolv.conf "$1/etc/resolv.conf"
        exec chroot "$1" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
            DEBIAN_FRONTEND=noninteractive sh -euc "[ ! -d /kvd ] || cd /kvd; $2"' \
        sh "$1" "$3"
}

# boot DIRECTORY SECONDS OPTION...: runs that system's systemd in a container until it exits.
boot() {
    room=$1 seconds=$2
    shift 2
    # systemd refuses to boot on cgroup v1 without SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE.
    # Each container gets a cgroup of its own below ours, or their services would share cgroups.
    # shellcheck disable=SC2016 # the shell inside expands them
    sh -euc '
        v2=$(sed -n "s/^0:://p" /proc/self/cgroup)
        v1=$(sed -n "s/^[0-9]*:name=systemd://p" /proc/self/cgroup)
        for ours in "/sys/fs/cgroup$v2" "/sys/fs/cgroup/unified$v2" "/sys/fs/cgroup/systemd$v1"; do
            [ -e "$ours/cgroup.procs" ] || continue
            mkdir -p "$ours/kvd-test-$$"
            echo $$ >"$ours/kvd-test-$$/cgroup.procs"
        done
        exec "$@"' sh \
        timeout -k 10 "$seconds" systemd-nspawn -q --register=no --keep-unit -D "$room" "$@" \
        -E SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 -b </dev/null
}

# Removes the unused cgroups that booted systems left behind.
forget_cgroups() {
    find /sys/fs/cgroup -depth -type d -path '*/kvd-test-*' -exec rmdir {} \; 2>/dev/null || true
}
