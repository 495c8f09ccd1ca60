# shellcheck shell=bash
# What the Kubernetes scenarios share, beside containers.sh. They work in namespaces that they make.
# PEER_TEST_LOAD_IMAGE is a command that gets a local image to the cluster's nodes.
# shellcheck disable=SC2016 # the lines are expanded where they run

# shellcheck source=.ci/containers.sh
source "$ci/containers.sh"
need PEER_TEST_KUBECONFIG PEER_TEST_LOAD_IMAGE

cd "$ci/.."
export KUBECONFIG=$PEER_TEST_KUBECONFIG
pods=peer-test-$$        # the namespace of the example with sidecars
nodes=peer-test-$$-nodes # that of the example with a DaemonSet
namespace=$pods

clean_up() {
	command kubectl delete namespace --timeout "${patience}s" --ignore-not-found "$pods" "$nodes" >/dev/null || true
	rm -rf "$scratch"
}
trap clean_up EXIT

kubectl() { command kubectl --namespace "$namespace" "$@"; }

fail() {
	echo "FAILED: $1"
	kubectl get pods -o wide
	kubectl get events --sort-by .lastTimestamp | tail -n 20
	kubectl logs -l app.kubernetes.io/name --all-containers --prefix --tail 15 --max-log-requests 20
	exit 1
}

# peer ARGUMENT... runs peer in a pod that no rollout in progress replaces.
peer() { kubectl exec "$observer" -c peer -- peer "$@"; }

# rollout WORKLOAD waits for its end, and until the old pods are gone. Their STATUS does not tell: it
# changes from Terminating to Completed shortly before.
rollout() {
	kubectl rollout status --timeout "${patience}s" "$1" | tail -n 1
	while [ -n "$(kubectl get pods -o 'jsonpath={.items[*].metadata.deletionTimestamp}')" ]; do sleep 1; done
}

# overlay NAME BASE writes the manual's kustomization.yaml for a copy of an example.
overlay() {
	mkdir -p "$scratch/$1"
	[ -z "${2-}" ] || cp -r "$2" "$scratch/$1/base"
	sed -n '/^    resources: \[base\]/,/^$/s/^    //p' cmd/peer/manual/kubernetes.md |
		sed 's|registry.example.net/|localhost/test-|' >"$scratch/$1/kustomization.yaml"
}

build_images() {
	part 'Kubernetes: the images'
	host 'kubectl version | grep Server'
	host 'docker build -q -t peer -f cmd/peer/packaging/Dockerfile .'
	host 'docker build -q -t app cmd/peer/examples/kubernetes/app'
	local image
	for image in peer app; do
		host "docker tag $image localhost/test-$image:v1; $PEER_TEST_LOAD_IMAGE localhost/test-$image:v1"
	done
	docker run --rm peer keygen >"$scratch/gossip.key"
	overlay example cmd/peer/examples/kubernetes
	overlay daemonset cmd/peer/examples/daemonset
}

# enter NAMESPACE LEVEL makes a namespace with that level of Pod Security and the key.
enter() {
	namespace=$1
	host "kubectl create namespace $1; kubectl label namespace $1 pod-security.kubernetes.io/enforce=$2"
	host 'kubectl create secret generic peer-gossip --from-file="$scratch/gossip.key"'
	await host 'kubectl get serviceaccount default -o name'
}

# health SERVICE prints the health of each instance, in alphabetical order.
health() { peer services -o 'template={{range .instances}}{{.health}} {{end}}' "$1" | xargs -n 1 | sort | xargs; }

# owned_shards ELECTION prints how many of its shards have an owner.
owned_shards() { peer shards "$1" -o 'template={{.node}}' 2>/dev/null | grep -c .; }

# interrupted_runs ELECTION prints how many of its runs were lost or killed.
interrupted_runs() {
	peer history "$1" -o json | jq '[.runs[] | select(.forced_stop or (.outcome | IN("running", "yielded") | not))] | length'
}

# scrape POD CONTAINER LABEL prints how many pods with LABEL give CONTAINER their metrics, on the port
# named peer-metrics.
scrape() {
	local target
	for target in $(kubectl get pods -l "$3" -o json | jq -r '.items[] | .status.podIP as $ip | .spec |
		(.containers + .initContainers)[].ports[]? | select(.name == "peer-metrics") | "\($ip):\(.containerPort)"'); do
		kubectl exec "$1" -c "$2" -- wget -qO- "http://$target/metrics"
	done | grep -c ^peer_ready
}

# The caller picks an instance and asks it, five times a second, until the file stop appears.
caller='rm -f /tmp/stop; until [ -e /tmp/stop ]; do
	web=$(peer next web) && timeout 3 wget -qO- "http://$web/" || echo failed; sleep 0.2; done'
