# shellcheck shell=bash
# What the Docker, Compose and Kubernetes scenarios share. They print a transcript, and use only
# engines that were named for them, so that they never change the one that the user works with.

# shellcheck source=.ci/transcript.sh
source "$ci/transcript.sh"

patience=180

# need VARIABLE... ends the script unless each is set.
need() {
	local variable
	for variable; do
		if [ -z "${!variable-}" ]; then
			echo "$variable is not set. Run this with .ci/engines, or see .ci/README.md." >&2
			exit 64
		fi
	done
}

need PEER_TEST_DOCKER_HOST
export DOCKER_HOST=$PEER_TEST_DOCKER_HOST
unset DOCKER_CONTEXT
scratch=$(mktemp -d)

on_host() { (eval "set -e; $1") </dev/null; }
host() { step host "$1"; }
