package templates

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/hashicorp/go-envparse"
)

var secretEnvFile = regexp.MustCompile(`(^|/)secrets/\.[^/]+\.env$`)

// IsSecretEnvFile reports whether a path is that of a secret block's environment file.
func IsSecretEnvFile(file string) bool { return secretEnvFile.MatchString(file) }

// ParseEnv parses the lines of NAME=value that a template has rendered to a file.
func ParseEnv(text []byte, file string) (map[string]string, error) {
	if env, ok := parseSecretEnv(text, file); ok {
		return env, nil
	}
	return envparse.Parse(bytes.NewReader(text))
}

// parseSecretEnv parses the environment file of a secret block, whose values are JSON strings. Unlike envparse, it
// accepts dashes in names, and lines of any length. It returns false for other files.
func parseSecretEnv(text []byte, file string) (map[string]string, bool) {
	if !IsSecretEnvFile(file) {
		return nil, false
	}

	env := map[string]string{}
	for line := range strings.Lines(string(text)) {
		var value string
		name, quoted, _ := strings.Cut(line, "=")
		isString := strings.HasPrefix(quoted, `"`) && json.Unmarshal([]byte(quoted), &value) == nil
		if !isString || !IsEnvName(name) {
			return nil, false
		}
		env[name] = value
	}
	return env, true
}
