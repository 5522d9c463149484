# shellcheck shell=bash disable=SC2016,SC2154
# Machines with systemd and ssh at 10.0.0.N, and an operator who types the manual's commands.
# Source this after tests/tools/systems.sh, with these variables:
#   work, log  a scratch directory and a log file
#   machines   the numbers of the machines
#   releases   an array of the Debian releases of the even and the odd machines
own=kvd-own
seconds=1800 # time limit for each machine

# ---- machines ----

# prepare RELEASE [PACKAGE_FILE...]: creates a base system, and downloads the dependencies of the
# packages while it still has a network.
prepare() {
    minimal "$1"
    unpack "$1" "$work/$1"
    mkdir "$work/$1/debs"
    [ $# = 1 ] || cp "${@:2}" "$work/$1/debs"
    inside "$work/$1" 900 'apt-get update -q
        apt-get install -y -q --no-install-recommends systemd-sysv dbus openssh-server
        find /debs -type f -exec apt-get install -y -q --download-only {} +
        systemctl mask systemd-networkd-wait-online.service
        systemctl enable ssh
        install -d -m 700 /root/.ssh
        rm -rf /debs /etc/hostname'
    cp "$work/key.pub" "$work/$1/root/.ssh/authorized_keys"
}

# Starts machine $1 at 10.0.0.$1. Its changes are discarded when it stops.
start() {
    ip netns add "kvd-$1"
    ip -n "kvd-$1" link set lo up
    ip -n $own link add "m$1" type veth peer name eth0 netns "kvd-$1"
    ip -n $own link set "m$1" master lan up
    ip -n "kvd-$1" addr add "10.0.0.$1/24" dev eth0
    ip -n "kvd-$1" link set eth0 up
    boot "$work/${releases[$1 % 2]}" $seconds --volatile=overlay --machine="kvd-$1" \
        --hostname="m$1" --network-namespace-path="/run/netns/kvd-$1" >"$work.$1.log" 2>&1 &
}

clean_up() {
    for job in $(jobs -p); do
        pkill -P "$job" || true # the container, which shuts down cleanly
    done
    wait
    for name in own $machines; do
        ip netns del "kvd-$name" 2>/dev/null || true
    done
    forget_cgroups
}

# ---- the page ----

# Prints the commands under a heading of a page, each as: at PROMPT COMMAND.
prompts() {
    sed -z 's/\\\n *//g' "docs/$1" | awk -v heading="## $2" '
        /^## / { here = $0 == heading }
        here && match($0, /^[a-z0-9]+\$ /) {
            print "at " substr($0, 1, RLENGTH - 2) " \047" substr($0, RLENGTH + 1) "\047"
        }'
}

# Runs a command on machine mN or, for any other prompt, on the operator's. Tokens in its output
# are queued in a file, and the word TOKEN takes the oldest.
at='
at() {
    local command=$2
    if [[ $command == *TOKEN* ]]; then
        command=${command/TOKEN/$(head -n 1 tokens)}
        sed -i 1d tokens
    fi
    echo "$1\$ $2"
    case $1 in
    m?) ssh -n "root@10.0.0.${1#m}" "$command" ;;
    *) bash -c "$command" ;;
    esac | tee output
    grep -o "kvdt1_[A-Za-z0-9_-]*" output >>tokens || true
}'

# Runs $1 on the operator's machine.
typed() {
    cat >"$work/typed" <<END
ssh() { command ssh -F '$work/ssh' "\$@"; }
scp() { command scp -q -F '$work/ssh' "\$@"; }
cd '$work/own'
export PATH="\$PWD/usr/bin:\$PATH" KVCTL_CONTEXTS_FILE="\$PWD/contexts.json"
machines='$machines'
$at
$1
END
    ip netns exec $own bash -euo pipefail "$work/typed" </dev/null >>"$log" 2>&1
}

create_operator() {
    for needed in systemd-nspawn ip ssh; do
        command -v $needed >/dev/null || fail "needs $needed"
    done
    rm -rf "$work"
    mkdir -p "$work/own/build"
    trap clean_up EXIT
    ssh-keygen -q -t ed25519 -N '' -f "$work/key"
    printf '%s\n' "IdentityFile $work/key" "UserKnownHostsFile $work/hosts" \
        'StrictHostKeyChecking accept-new' 'LogLevel ERROR' >"$work/ssh"
}

start_all() {
    ip netns add $own
    ip -n $own link set lo up
    ip -n $own link add lan type bridge
    ip -n $own addr add 10.0.0.100/24 dev lan
    ip -n $own link set lan up
    for i in $machines; do
        start "$i"
    done
    typed 'for i in $machines; do
        for _ in $(seq 150); do ! ssh root@10.0.0.$i true || continue 2; sleep 0.2; done
        false
    done' || fail "the machines do not start, see $log"
    began=$SECONDS
}

# try DESCRIPTION COMMANDS
try() {
    if ! typed "$2"; then
        typed 'for i in $machines; do
            ssh root@10.0.0.$i systemctl status --full --lines 20 kvd || true
        done'
        fail "$1: see the end of $log"
    fi
    echo "ok     $1 $((SECONDS - began)) s"
    began=$SECONDS
}
