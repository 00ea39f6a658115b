# bash completion for pando: commands, options, and the nodes of the live tree. The command itself knows them.
_pando() {
	local ending
	COMPREPLY=()
	# $2 is what bash replaces: the word from its open quote, or from its last : or =
	while IFS= read -r ending; do
		COMPREPLY+=("$2$ending")
	done < <(COMP_LINE=${COMP_LINE:0:COMP_POINT} "${1/#\~\//$HOME/}" complete-line 2>/dev/null)
	# below a node there may be more
	[[ ${#COMPREPLY[@]} -ne 1 || ${COMPREPLY[0]} != */ ]] || compopt -o nospace 2>/dev/null
	((${#COMPREPLY[@]} > 0)) || compopt -o default 2>/dev/null
}
complete -F _pando pando
