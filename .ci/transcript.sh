# shellcheck shell=bash
# The words that the scenarios are written in. Each prints what it does, and ends the script if that
# fails. A LINE is bash, which the function on_WHERE runs. A scenario also defines the function fail,
# a directory $scratch, and $patience, the seconds that a wait may take.

part() { printf '\n== %s (at %d s)\n' "$1" "$SECONDS"; }
say() { echo "# $1"; }

indent() { sed 's/^/    /'; }

# step WHERE LINE runs LINE, which must succeed, and leaves what it has printed in $output.
step() {
	local code
	echo "$1\$ $2"
	# bash would ignore the set -e of a LINE within "||". A pipe would stay open for LINE's daemons.
	set +e
	"on_$1" "$2" >"$scratch/output" 2>&1
	code=$?
	set -e
	output=$(<"$scratch/output")
	rm "$scratch/output"
	[ -z "$output" ] || indent <<<"$output"
	[ "$code" = 0 ] || fail "exit code $code"
}

# expect WHERE LINE TEXT runs LINE, which must print TEXT.
expect() {
	step "$1" "$2"
	[ "$output" = "$3" ] || fail "want: $3"
}

# await WHERE LINE [TEXT] repeats LINE until it succeeds, and prints TEXT if that is given.
await() {
	local deadline=$((SECONDS + patience))
	echo "$1\$ $2    # repeated"
	until output=$("on_$1" "$2" 2>&1) && [ "$output" = "${3-$output}" ]; do
		[ "$SECONDS" -lt "$deadline" ] || fail "after $patience s it prints \"$output\"; want: ${3-success}"
		sleep 1
	done
	[ -z "$output" ] || indent <<<"$output"
}

# block PAGE HEADING [N] prints the first or Nth block of commands under a heading of a page in $manual.
# If there is none, it prints a command that fails.
block() {
	awk -v heading="$2" -v want="${3-1}" '
		/^```/ { fenced = !fenced; next }
		!fenced && /^#/ { sub(/^#+ /, ""); inside = $0 == heading }
		{ code = inside && (fenced || sub(/^    /, "")); if (code && !previous) n++; previous = code }
		code && n == want { print; found = 1 }
		END { if (!found) print "echo \"The manual has no such block.\"; false" }
	' "$manual/$1"
}
