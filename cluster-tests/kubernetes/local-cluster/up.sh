#!/usr/bin/env bash
# Starts a real Kubernetes on this machine, without a registry of images. Needs root, Debian and micromamba.
# All of it runs in namespaces of its own (network, mounts, processes) and has no route to the outside.
set -euo pipefail

usage() {
    cat <<'END'
usage: up.sh FOLDER [--nodes N] [--control-plane-only] [--no-pod-network | --node-cidrs] [--ipv6 dual|only] [--tools FOLDER]
  --nodes N              machines, each with containerd, kubelet and kube-proxy, at most 9 [default: 3]
  --control-plane-only   etcd, kube-apiserver and kube-controller-manager, and nothing else
  --no-pod-network       the machines get no CNI configuration, and are NotReady until one is installed;
                         cluster DNS is expected at the Service address 10.96.0.10
  --node-cidrs           kube-controller-manager gives each Node a CIDR, from which containerd configures the pod network
  --ipv6 dual|only       with --no-pod-network: machines and Services also, or only, have IPv6 addresses
  --tools FOLDER         where Kubernetes and Helm are installed, and kept [default: FOLDER/tools]

Then: FOLDER/bin/kubectl and FOLDER/bin/cluster (see its --help). At the end: down.sh FOLDER.
END
}

folder='' tools='' nodes=3 pod_network=yes ipv6=no
while (($# > 0)); do
    case $1 in
        --nodes) nodes=${2:?}; shift ;;
        --tools) tools=${2:?}; shift ;;
        --ipv6) ipv6=${2:?}; shift ;;
        --control-plane-only) nodes=0 ;;
        --no-pod-network) pod_network=no ;;
        --node-cidrs) pod_network=node-cidrs ;;
        --help) usage; exit ;;
        -*) usage >&2; exit 2 ;;
        *) folder=$1 ;;
    esac
    shift
done
[[ -n $folder && $nodes == [0-9] && $pod_network-$ipv6 =~ -no$|^no-(dual|only)$ ]] || { usage >&2; exit 2; }
fail() { echo "up.sh: $*" >&2; exit 1; }
((EUID == 0)) || fail "this needs root"
((nodes == 0)) || [[ -d /sys/fs/cgroup/memory ]] || fail "kubelets need cgroup v1; --control-plane-only does not"
here=$(dirname "$(realpath "$0")")
folder=$(realpath -m "$folder")
tools=$(realpath -m "${tools:-$folder/tools}")
[[ ! -e $folder/state ]] || fail "$folder has a cluster: run down.sh first"
state=$folder/state
api_server=10.99.0.1
[[ $ipv6 != only ]] || api_server='[fd00:99::1]'

install_programs() {
    local wanted=(iproute2 jq openssl util-linux) missing=() package
    ((nodes == 0)) || wanted+=(containerd runc containernetworking-plugins iptables busybox-static)
    for package in "${wanted[@]}"; do
        [[ $(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null) == installed ]] || missing+=("$package")
    done
    if ((${#missing[@]} > 0)); then
        apt-get update -qq
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
    fi
    [[ -x $tools/bin/helm ]] ||
        micromamba create -y -q -p "$tools" --override-channels -c conda-forge kubernetes-{server,node,client}=1.34 etcd coredns kubernetes-helm=4.2 >/dev/null
}

ca() { # NAME
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj "/CN=$1" \
        -keyout "$1.key" -out "$1.crt" 2>/dev/null
}

certificate() { # NAME CA SUBJECT [HOSTS]
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj "$3" \
        -CA "$2.crt" -CAkey "$2.key" -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth \
        ${4:+-addext "subjectAltName=$4"} -keyout "$1.key" -out "$1.crt" 2>/dev/null
}

user() { # NAME SUBJECT [HOSTS]
    certificate "$1" ca "${@:2}"
    cat >"$1.conf" <<END
apiVersion: v1
kind: Config
clusters: [{name: local, cluster: {server: "https://$api_server:6443", certificate-authority-data: $(base64 -w0 ca.crt)}}]
users: [{name: local, user: {client-certificate-data: $(base64 -w0 "$1.crt"), client-key-data: $(base64 -w0 "$1.key")}}]
contexts: [{name: local, context: {cluster: local, user: local}}]
current-context: local
END
}

make_keys() (
    umask 077
    mkdir "$state/keys"
    cd "$state/keys"
    ca ca
    ca front-proxy-ca
    certificate front-proxy front-proxy-ca /CN=front-proxy
    certificate apiserver ca /CN=kube-apiserver \
        IP:10.99.0.1,IP:10.96.0.1,IP:fd00:99::1,IP:fd00:96::1,DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local
    openssl genrsa -out accounts.key 2048 2>/dev/null
    user admin /O=system:masters/CN=admin
    user controller-manager /CN=system:kube-controller-manager
    user scheduler /CN=system:kube-scheduler
    user proxy /CN=system:kube-proxy
    for ((n = 1; n <= nodes; n++)); do
        user "node-$n" "/O=system:nodes/CN=system:node:node-$n" "DNS:node-$n,IP:10.99.0.1$n,IP:fd00:99::1$n"
    done
)

# The image localhost/busybox:latest, for tests and for the pods' sandboxes.
make_image() (
    mkdir -p "$state"/image/files/{bin,tmp}
    cd "$state/image"
    cp /bin/busybox files/bin/
    chmod 1777 files/tmp
    for name in $(/bin/busybox --list); do [[ $name == busybox ]] || ln -s busybox "files/bin/$name"; done
    tar -C files -cf layer.tar bin tmp
    printf '{"architecture":"%s","os":"linux","config":{"Cmd":["/bin/sleep","inf"],"Env":["PATH=/bin"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
        "$(dpkg --print-architecture)" "$(sha256sum <layer.tar | cut -c-64)" >config.json
    echo '[{"Config":"config.json","RepoTags":["localhost/busybox:latest"],"Layers":["layer.tar"]}]' >manifest.json
    tar -cf ../busybox.tar layer.tar config.json manifest.json
)

# Below the cgroups of the caller, so that its limits hold for the pods, too.
make_cgroups() {
    local kind own top group
    while IFS=: read -r _ kind own; do
        [[ -n $kind && -d /sys/fs/cgroup/${kind#name=} ]] || continue
        top=/sys/fs/cgroup/${kind#name=}${own%/}/kubernetes-$(cksum <<<"$folder" | cut -d' ' -f1)
        echo "$kind $top" >>"$state/cgroups"
        for group in "$top" $(seq -f "$top/node-%g" "$nodes"); do
            mkdir -p "$group"
            if [[ $kind == cpuset ]]; then
                cat "$group/../cpuset.cpus" >"$group/cpuset.cpus"
                cat "$group/../cpuset.mems" >"$group/cpuset.mems"
            fi
        done
    done </proc/self/cgroup
}

# There is no provisioner: each machine has 12 local volumes, each of which is used once.
volumes() {
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for ((n = 1; n <= nodes; n++)); do
        for v in {1..12}; do
            mkdir -p "$state/node-$n/var/volumes/$v"
            cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: node-$n-$v}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /var/volumes/$v}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-$n]}]}]}}
END
        done
    done
}

await() { # WHAT COMMAND...
    local end=$((SECONDS + 180))
    until "${@:2}" >/dev/null 2>&1; do
        ((SECONDS < end)) || fail "$1 does not come up: see $state/logs, then run down.sh"
        sleep 0.3
    done
}

install_programs
mkdir -p "$state"/{logs,tools} "$folder/bin"
install -t "$folder/bin" "$here/cluster"
install -t "$state" "$here"/{control-plane,machine}
cat >"$folder/bin/kubectl" <<'END'
#!/bin/sh
exec "$(dirname "$(realpath "$0")")/cluster" run kubectl "$@"
END
chmod +x "$folder/bin/kubectl"
printf 'nodes=%q\npod_network=%q\nipv6=%q\ntools=%q\n' "$nodes" "$pod_network" "$ipv6" "$tools" >"$state/settings"
[[ $pod_network != node-cidrs ]] || printf '%s\n' --allocate-node-cidrs --cluster-cidr=10.244.0.0/16 >"$state/controller-manager.flags"
make_keys
((nodes == 0)) || make_cgroups

setsid unshare --net --mount --pid --uts --ipc --fork --kill-child --mount-proc "$state/control-plane" "$state" \
    </dev/null >"$state/logs/control-plane.log" 2>&1 &
# With its start time, since process ids are reused.
echo "$! $(cut -d' ' -f22 "/proc/$!/stat")" >"$state/process"
((nodes == 0)) || make_image

kubectl=$folder/bin/kubectl
await kube-apiserver "$kubectl" get --raw /readyz
for ((n = 1; n <= nodes; n++)); do "$folder/bin/cluster" power-on "node-$n"; done
((nodes == 0)) || volumes | "$kubectl" create -f - >/dev/null
await kube-controller-manager "$kubectl" get serviceaccount default
for ((n = 1; n <= nodes; n++)); do
    await "node-$n" "$kubectl" get node "node-$n"
    [[ $pod_network == no ]] || await "node-$n" "$kubectl" wait --for=condition=Ready "node/node-$n"
done
[[ $pod_network != node-cidrs ]] || "$folder/bin/cluster" route-pods
echo "Kubernetes is up after $SECONDS s: export PATH=$folder/bin:\$PATH"
