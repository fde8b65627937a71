package cli

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
)

// YesNo formats a boolean as "yes" or "no".
func YesNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

// UpperFirst returns s with its first letter in upper case.
func UpperFirst(s string) string {
	r, n := utf8.DecodeRuneInString(s)
	return string(unicode.ToUpper(r)) + s[n:]
}

// ShellQuote quotes a word for a shell if necessary.
func ShellQuote(word string) string { return wording.ShellQuote(word) }

// BriefError returns the message of err without its hint.
func BriefError(err error) string {
	var e *api.Error
	if errors.As(err, &e) {
		return e.Message
	}
	return err.Error()
}

// JoinNames formats a list of names, truncating a long one.
func JoinNames(names []string) string {
	const most = 10
	if len(names) <= most+1 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d others", strings.Join(names[:most], ", "), len(names)-most)
}

// LowerFirst returns s with its first letter in lower case.
func LowerFirst(s string) string {
	_, n := utf8.DecodeRuneInString(s)
	return strings.ToLower(s[:n]) + s[n:]
}
