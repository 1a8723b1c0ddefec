#!/usr/bin/env bash
# Ends the cluster that up.sh started in FOLDER, and removes its data. The programs in FOLDER/tools stay.
set -euo pipefail
[[ $# == 1 && $1 != -* ]] || { echo "usage: down.sh FOLDER" >&2; exit 2; }
state=$1/state
[[ -e $state/settings ]] || { echo "$1 has no cluster"; exit; }

# Every process, mount and network of the cluster ends with its first process.
if [[ -e $state/process ]]; then
    read -r process began <"$state/process"
    runs() { [[ $(cut -d' ' -f3,22 "/proc/$process/stat" 2>/dev/null) == [^Z]" $began" ]]; }
    if runs; then
        first=$(<"/proc/$process/task/$process/children")
        kill -KILL "${first% }"
        for _ in {1..600}; do
            runs || break
            sleep 0.1
        done
        ! runs || { echo "down.sh: process $process does not end" >&2; exit 1; }
    fi
fi
if [[ -e $state/cgroups ]]; then
    while read -r _ top; do
        [[ ! -d $top ]] || find "$top" -depth -type d -exec rmdir {} +
    done <"$state/cgroups"
fi
rm -rf --one-file-system "$state" "$1"/bin/{cluster,kubectl}
