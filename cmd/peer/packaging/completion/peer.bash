# bash completion for peer. Install: peer completion bash >/etc/bash_completion.d/peer
# It avoids mapfile and negative subscripts, because macOS comes with bash 3.2.
_peer() {
	# bash also splits words at = : and @, and replaces only the last piece, $2. peer needs
	# whole words, so the command line is split again here.
	local cur=$2 whole head last i
	local -a words
	read -ra words <<<"${COMP_LINE:0:COMP_POINT}."
	last=$((${#words[@]} - 1))
	whole=${words[last]%.}
	head=${whole%"$cur"}
	unset "words[$last]"
	for ((i = 1; i < ${#words[@]}; i++)); do
		if [[ ${words[i]} == -- ]]; then
			# The words after `--` are another command: complete command and
			# file names, without calling peer.
			if ((i + 1 == ${#words[@]})); then
				_peer_read < <(compgen -c -- "$cur" | sort -u)
			else
				_peer_files "$cur"
			fi
			return
		fi
	done
	_peer_read < <("${words[@]}" "$whole" --generate-bash-completion 2>/dev/null)
	COMPREPLY=("${COMPREPLY[@]#"$head"}")
	# Keep the descriptions if bash only lists the candidates, as after a second TAB (type 63).
	if ((${#COMPREPLY[@]} > 1)) && [[ $COMP_TYPE == 63 ]]; then
		COMPREPLY=("${COMPREPLY[@]/$'\t'/  -- }")
	else
		COMPREPLY=("${COMPREPLY[@]%%$'\t'*}")
	fi
	if ((${#COMPREPLY[@]} == 0)) && [[ $cur != -* ]]; then
		_peer_files "$cur"
	elif ((${#COMPREPLY[@]} == 1)) && [[ ${COMPREPLY[0]} == *= ]]; then
		compopt -o nospace 2>/dev/null # a value follows
	fi
}
_peer_read() {
	local line
	COMPREPLY=()
	while IFS= read -r line; do
		COMPREPLY+=("$line")
	done
}
_peer_files() {
	compopt -o filenames 2>/dev/null # bash quotes them
	_peer_read < <(compgen -f -- "$1")
}
complete -F _peer peer
