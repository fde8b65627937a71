package traefikfile

import (
	"strings"
	"testing"
)

func TestKeysAreLimited(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"more than 2000 keys":  {"a.yml": strings.Repeat("a: 1\n", maxKeys+1)},
		"already defined":      {"a.yml": strings.Repeat("a: 1\n", maxKeys)},
		"the limit is 15000":   {"a.toml": "a = " + strings.Repeat("[", maxTOMLKeys)},
		"too many dotted keys": {"a.toml": strings.Repeat(strings.Repeat("a.", 40)+"a = 1\n", 10_000)},
	} {
		if _, _, err := Parse(files, nil); err == nil || strings.Count(err.Error(), want) != 1 {
			t.Errorf("got %.200v, want %q once", err, want)
		}
	}
}
