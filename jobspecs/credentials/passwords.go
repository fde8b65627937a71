package credentials

import (
	"regexp"
	"strings"
	"sync"
)

var (
	// secretName matches more names than hasSecretSuffix. Each input variable of a job file is work for the user, but a
	// stored secret is not.
	secretName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)PASSWORD|PASSWD|PASSPHRASE|SECRET|TOKEN|CREDENTIAL|` +
			`(API|APP|AUTH|ACCESS|PRIVATE|MASTER|LICENSE|ENCRYPTION|SIGNING|SHARED|JWT)KEY|(DB|ROOT|ADMIN|USER)PW|` +
			`(^|_)(PASS|PW|KEYS?|SALT|PEPPER|PSK|DSN)(_|\d*$)|_PWD`)
	})
	// settingName matches the names of settings that only concern a secret, such as TOKEN_TTL.
	settingName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)_(FILE|PATH|DIR|DIRECTORY|FOLDER|LOCATION|VOLUME|PORT|HOST|HOSTNAME|DOMAIN|` +
			`NAME|IMAGE|TAG|VERSION|TYPE|LENGTH|SIZE|LIMIT|REPLICAS|TTL|TIMEOUT|INTERVAL)$`)
	})

	// embeddedPassword matches a password in a URL or a connection string, as the first or the second group.
	embeddedPassword = regexp.MustCompile(`://[^/\s:@]*:([^\s@]+(?:@[^/\s@,]*)*)@|` +
		`(?i:password|passwd|pwd|secret|token|api_?key)=("[^"]+"|'[^']+'|[^\s;&]+)`)

	flagValue = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|0|1)?$`)
	// pathValue matches the path of a file, but no Base64 text that happens to start with a slash.
	pathValue = regexp.MustCompile(`^((\.\.?|~)/[\w./-]+|/[\w./-]+\.\w+|(/[a-z0-9_.-]+){2,})$`)
)

// hasSecretSuffix reports whether the end of a variable's name suggests a secret.
func hasSecretSuffix(name string) bool {
	name = strings.ToUpper(name)
	for _, end := range []string{"PASSWORD", "PASSWD", "PASS", "SECRET", "TOKEN", "_KEY", "_PW"} {
		if strings.HasSuffix(name, end) {
			return true
		}
	}
	return false
}

// isPassword reports whether a value could be a password, as opposed to a flag or the path of a password file.
func isPassword(value string) bool {
	return !flagValue.MatchString(value) && !pathValue.MatchString(value)
}

// IsName reports whether a variable's name suggests that its value is a secret.
func IsName(name string) bool {
	return (hasSecretSuffix(name) || secretName().MatchString(name)) && !settingName().MatchString(name)
}

// IsWhole reports whether a variable's whole value should be stored as a secret.
func IsWhole(name, value string) bool { return IsName(name) && isPassword(value) }

// IsObvious is like IsWhole, but accepts only names that end in a word such as PASSWORD.
func IsObvious(name, value string) bool { return hasSecretSuffix(name) && isPassword(value) }

// Has reports whether a variable's value is or contains a password.
func Has(name, value string) bool {
	return IsWhole(name, value) || ReplaceEmbedded(value, func(string) string { return "" }) != value
}

// ReplaceEmbedded replaces the passwords in a URL or a connection string.
func ReplaceEmbedded(value string, replace func(password string) string) string {
	var out strings.Builder
	done := 0
	for _, m := range embeddedPassword.FindAllStringSubmatchIndex(value, -1) {
		start, end := max(m[2], m[4]), max(m[3], m[5])
		if quote := value[start]; end-start > 2 && value[end-1] == quote && strings.IndexByte(`"'`, quote) >= 0 {
			start, end = start+1, end-1 // splitting a command into words removes the quotes
		}
		if password := value[start:end]; isPassword(password) {
			out.WriteString(value[done:start] + replace(password))
			done = end
		}
	}
	return out.String() + value[done:]
}
