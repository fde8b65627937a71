package containerd

import (
	"strings"
	"testing"
	"time"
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
		if got := strings.Join(parseImageCheck([]byte(`{"config": {`+config+`}}`)).Command, "|"); got != want {
			t.Errorf("%s: got %q, want %q", config, got, want)
		}
	}
}

func TestHealthTimingOfImage(t *testing.T) {
	c := parseImageCheck([]byte(`{"config": {"Healthcheck": {"Test": ["CMD", "x"], "Interval": 1000000000,
		"Timeout": 2, "StartPeriod": 3, "StartInterval": 4, "Retries": 5}}}`))
	if c.Interval != time.Second || c.Timeout != 2 || c.StartPeriod != 3 || c.StartInterval != 4 || c.Retries != 5 {
		t.Errorf("got %+v", c)
	}
}

func TestOversizedImageCheckIsNotAbsent(t *testing.T) {
	for size, fails := range map[int]bool{1: false, maxHealthCommand: true} {
		config := `{"config": {"Healthcheck": {"Test": ["CMD", "` + strings.Repeat("x", size) + `"]}}}`
		text, err := encodeImageCheck(parseImageCheck([]byte(config)))
		if err != nil {
			t.Fatal(err)
		}
		if c, err := decodeImageCheck(text); (err != nil) != fails || (c.Command == nil) != fails {
			t.Errorf("%d bytes: got %d arguments and error %v", size, len(c.Command), err)
		}
	}
}
