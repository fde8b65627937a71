package compose

import "github.com/drover-io/drover/jobspecs/credentials"

// replacePasswords replaces the passwords in a variable's value, except for embedded ones that have a placeholder.
func replacePasswords(name, value string, replace func(password string) string) string {
	if credentials.IsWhole(name, value) {
		return replace(value)
	}

	return credentials.ReplaceEmbedded(value, func(password string) string {
		if secretMarker.MatchString(password) {
			return password
		}
		return replace(password)
	})
}

// hasPassword reports whether a variable's value is or contains a password that replacePasswords would replace.
func hasPassword(name, value string) bool {
	return replacePasswords(name, value, func(string) string { return "" }) != value
}
