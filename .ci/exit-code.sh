# shellcheck shell=bash
# Checks the exit code of a documented command. To be sourced.

# expect_exit_code CODE COMMAND: runs the command in this shell, and exits the shell if its exit code differs, or if any part
# of it fails with another code. The command sees the local variables, so their names start with an underscore.
expect_exit_code() {
    local - _expected=$1 _command=$2 _failures _code _codes
    _failures=$(mktemp) || exit
    # `set -e` would miss `export X=$(false)`. Subshells inherit this trap, and can report through a file.
    set +e -o errtrace -o pipefail
    trap 'printf "%s\n" "$?" "${PIPESTATUS[@]}" >>"$_failures"' ERR
    false
    if [[ ! -s $_failures ]]; then
        rm "$_failures"
        echo "error: bash ignores failures in a condition and before && or ||, so documented commands cannot run there" >&2
        exit 1
    fi
    : >"$_failures"

    # curl succeeds after an HTTP error. A page that states an exit code must itself show the flag that causes it.
    # shellcheck disable=SC2317,SC2329 # The command calls it.
    curl() {
        [[ $_expected != 0 || " $*" =~ \ (--fail|-[a-zA-Z]*f) ]] || set -- --fail-with-body "$@"
        command curl "$@"
    }
    eval "$_command"
    _code=$?
    trap - ERR
    unset -f curl

    _codes="$_code $(grep -vx 0 "$_failures")"
    rm "$_failures"
    for _code in $_codes; do
        if ((_code != _expected)); then
            printf 'error: exit code %d, expected %d: %s\n' "$_code" "$_expected" "$_command" >&2
            exit 1
        fi
    done
}
