package varref

import "testing"

func TestRoundTrip(t *testing.T) {
	for value, want := range map[string]string{"": "k", "a\n\"é": "k", "\x00": "k:base64", "\xff": "k:base64"} {
		name, text := EncodeItem("k", []byte(value))
		got, err := DecodeItems(map[string]string{name: text, Placeholder: ""})
		if name != want || err != nil || len(got) != 1 || string(got["k"]) != value {
			t.Errorf("%q is stored as %s=%q and decodes to %q, %v", value, name, text, got, err)
		}
	}

	if _, err := DecodeItems(map[string]string{"k:base64": "?"}); err == nil {
		t.Error("invalid base64 was accepted")
	}
}
