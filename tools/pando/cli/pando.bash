# bash completion for pando: commands, options, and the nodes of the live tree. The command itself knows them.
_pando() {
	local ending _done='' _rest=${COMP_LINE:0:COMP_POINT} _name
	local _variable='^(([^\$'\'']|\\.|'"'[^']*'"')*)[$]([A-Za-z_][A-Za-z_0-9]*|\{[A-Za-z_][A-Za-z_0-9]*\})(.*)'
	COMPREPLY=()
	# as in -s "$SERVERS"; nothing is evaluated
	while [[ $_rest =~ $_variable && -n ${BASH_REMATCH[4]} ]]; do
		_name=${BASH_REMATCH[3]//[\{\}]/}
		_done+=${BASH_REMATCH[1]}${!_name-}
		_rest=${BASH_REMATCH[4]}
	done
	# a redirection names a file
	[[ $3 != *[\<\>] || $3 == *[!\<\>\&]* ]] || _done='' _rest=''
	# $2 is what bash replaces: the word from its open quote, or from its last : or =
	while IFS= read -r ending; do
		COMPREPLY+=("$2$ending")
	done < <(COMP_LINE=$_done$_rest "${1/#\~\//$HOME/}" complete-line 2>/dev/null)
	# below a node there may be more
	[[ ${#COMPREPLY[@]} -ne 1 || ${COMPREPLY[0]} != */ ]] || compopt -o nospace 2>/dev/null
	((${#COMPREPLY[@]} > 0)) || compopt -o default 2>/dev/null
}
complete -F _pando pando
