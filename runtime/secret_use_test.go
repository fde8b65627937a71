package runtime

import (
	"slices"
	"testing"
)

func TestSecretReferencesMatchInterpolation(t *testing.T) {
	for text, name := range map[string]string{
		"${\n\tsecret.s.key\n}":  "secret.s.key",
		`${secret.s["r&d"]}`:     "secret.s.r&d",
		`${env["secret.s.key"]}`: "secret.s.key",
	} {
		value, err := scope{"env." + name: "value"}.expand(text)
		got := (&secretUse{label: "s"}).referencesIn(stringsOf([]any{1, text}))
		if value != "value" || !slices.Equal(got, []string{name}) {
			t.Errorf("%q expands to %q, %v, but refers to %q", text, value, err, got)
		}
	}
}
