# bash completion for pando: commands, options, and the nodes of the live tree. The command itself knows them.
_pando() {
	local cur words cword line
	COMPREPLY=()
	# neither the colon of HOST:PORT nor the = of a key ends a word
	if declare -F _get_comp_words_by_ref >/dev/null; then
		_get_comp_words_by_ref -n := cur words cword
	else
		words=("${COMP_WORDS[@]}") cword=$COMP_CWORD cur=${COMP_WORDS[COMP_CWORD]}
	fi
	while IFS= read -r line; do
		[[ $line == "$cur"* ]] && COMPREPLY+=("$(printf %q "$line")")
	done < <("${words[0]}" complete -- "${words[@]:1:cword-1}" "$cur" 2>/dev/null)
	# below a node there may be more
	[[ ${#COMPREPLY[@]} -ne 1 || ${COMPREPLY[0]} != */ ]] || compopt -o nospace 2>/dev/null
	((${#COMPREPLY[@]} > 0)) || compopt -o default 2>/dev/null
	# bash replaces only what follows the last of those, where it breaks words at them
	local breaks=${COMP_WORDBREAKS//[!:=]/}
	[[ -z $breaks || $cur != *["$breaks"]* ]] || {
		line=$(printf %q "${cur%"${cur##*["$breaks"]}"}")
		COMPREPLY=("${COMPREPLY[@]#"$line"}")
	}
}
complete -F _pando pando
