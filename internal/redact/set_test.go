package redact

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestHide(t *testing.T) {
	var s Set
	s.Add("8080", "hunter2", "hunter2-and-more", `p@ss "w<rd"`, "first line\nsecond line", "0123456789abcdefghijklmnop",
		`{"user": "bob", "token": "inner-value"}`, "postgres://app:in-a-url@db/app", "A=1\nKEY='of-env-file'")
	long := strings.Repeat("_", longText)
	for text, want := range map[string]string{
		"port 8080, hunter, postgres":          "port 8080, hunter, postgres",
		"a hunter2-and b HUNTER2":              "a *-and b *",
		"hunter2-and-more.":                    "*.",
		`"p@ss \"w<rd\""`:                      `"*"`,
		`p@ss \"w\u003crd\"`:                   "*",
		"?p=p%40ss+%22w%3Crd%22":               "?p=*",
		"Basic aHVudGVyMg==":                   "Basic *==",
		"first line; second line":              "*; *",
		"inner-value in-a-url":                 "* *",
		"of-env-file":                          "*",
		"(0123456789abc...) (bcdefghijklmnop)": "(*...) (*)",
		long + "hunt":                          long + "*",
		long + "hunt …":                        long + "* …",
		"… ter2" + long:                        "… *" + long,
		long + "hunt.":                         long + "hunt.",
	} {
		if got := strings.ReplaceAll(s.Hide(text), Marker, "*"); got != want {
			t.Errorf("Hide(%q) = %q, want %q", text, got, want)
		}
	}
	if s.Add("hunter2") {
		t.Error("Add reported a known secret as new")
	}
	var restored Set
	restored.Restore(s.Texts())
	var log strings.Builder
	Logger(hclog.New(&hclog.LoggerOptions{Output: &log}), restored.Hide).Named("driver").With("a", "hunter2").
		Warn("failed", "image", "app:hunter2", "error", errors.New("no hunter2"))
	if strings.Count(log.String(), Marker) != 3 {
		t.Errorf("logged %s", &log)
	}
}

// FuzzHide checks that a secret is hidden in any surroundings.
func FuzzHide(f *testing.F) {
	f.Add("before ", "hunter2", " after", "hunter22")
	f.Fuzz(func(t *testing.T, before, secret, after, other string) {
		var s Set
		s.Add(other, secret)
		got := s.Hide(before + secret + after)
		if len(secret) < minLength || strings.Trim(secret, "… \n") == "" || strings.Contains(secret, "\uFFFD") {
			return
		}
		for part := range strings.SplitSeq(got, Marker) {
			if strings.Contains(part, secret) {
				t.Errorf("%q is left in %q", secret, got)
			}
		}
	})
}
