# What the `run` of each example does before its story begins. Sourced, never run.
# shellcheck shell=bash
source "$(dirname "${BASH_SOURCE[0]}")/../cluster.bash"
example=$(cd "$(dirname "$0")" && pwd)

# need_python: sets $python to an environment with the example's requirements.txt, which is installed once.
# It imports `holdfast` from this repository, `nodes` from this folder, and slow links from Tests/harness.
need_python() {
    python3 -c 'import ensurepip' 2>/dev/null || need_packages python3 python3-venv
    python=$("$repository/Cluster/real_clients.py" "example-${example##*/}/python") ||
        fail "The packages of $example/requirements.txt cannot be installed."
    export PYTHONPATH=$repository/Sources/Python:$repository/Cluster/examples:$repository/Cluster:$repository/Tests
    # Python compiles each package once, and leaves nothing in the repository.
    export PYTHONPYCACHEPREFIX=$cache/pycache
    unset PYTHONDONTWRITEBYTECODE
}

# run_example FILE ARGUMENT…: installs and builds what is missing, and replaces this script by a file of the example.
run_example() {
    # shellcheck disable=SC2119 # The arguments are for the example.
    need_holdfast
    # The command of a wheel is a Python script, and our PYTHONPATH would hide the wheel from it.
    if [[ $(head -c 2 "$holdfast") == '#!' ]]; then
        local starter
        starter=$cache/programs/$(sha256sum <<<"$holdfast" | cut -c 1-16)/holdfast
        mkdir -p "${starter%/*}"
        printf '#!/usr/bin/env bash\nPYTHONPATH= exec %q "$@"\n' "$holdfast" >"$starter"
        chmod +x "$starter"
        holdfast=$starter
    fi
    need_python
    HOLDFAST_PROGRAM=$holdfast exec "$python" "$example/$1" "${@:2}"
}

# run_story ARGUMENT…: runs the example's story.py.
run_story() {
    [[ ${1:-} != --help && ${1:-} != -h ]] || usage
    run_example story.py "$@"
}
