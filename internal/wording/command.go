package wording

import (
	"slices"
	"strings"
)

// Command returns a drover command line. verb is the subcommand with any flags, such as "job history --diff", and user
// text in it must have passed through ShellQuote. namespace is omitted if it is empty or the default. Each of args
// stays one positional argument, whatever it contains.
func Command(verb, namespace string, args ...string) string {
	var flags, quoted []string
	if namespace != "" && namespace != "default" {
		flags = []string{"--namespace", ShellQuote(namespace)}
	}
	for _, arg := range args {
		quoted = append(quoted, ShellQuote(arg))
	}

	words := slices.Concat([]string{"drover", verb}, quoted, flags)
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat([]string{"drover", verb}, flags, []string{"--"}, quoted)
	}
	return strings.Join(words, " ")
}

// InlineCommand is like Command, but adds the backquotes that set a command off within a sentence.
func InlineCommand(verb, namespace string, args ...string) string {
	return "`" + Command(verb, namespace, args...) + "`"
}

// ShellQuote quotes a word for a POSIX shell, if necessary.
func ShellQuote(word string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./=:,@+"
	if word != "" && strings.Trim(word, plain) == "" {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
