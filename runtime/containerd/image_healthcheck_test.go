package containerd

import (
	"strings"
	"testing"
)

func TestHealthCommandOfImage(t *testing.T) {
	for config, want := range map[string]string{
		`"Healthcheck": {"Test": ["CMD", "check", "a b"]}`:                   "check|a b",
		`"Healthcheck": {"Test": ["CMD-SHELL", "a b"]}`:                      "/bin/sh|-c|a b",
		`"Healthcheck": {"Test": ["CMD-SHELL", "a"]}, "Shell": ["sh", "-c"]`: "sh|-c|a",
		`"Healthcheck": {"Test": ["NONE"]}`:                                  "",
		`"Healthcheck": 7`:                                                   "",
		``:                                                                   "",
	} {
		if got := strings.Join(healthCommand([]byte(`{"config": {`+config+`}}`)), "|"); got != want {
			t.Errorf("%s: got %q, want %q", config, got, want)
		}
	}
}
