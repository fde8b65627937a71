package capped

import "testing"

func TestTextCutsBetweenCharacters(t *testing.T) {
	for limit, want := range []string{"", "a", "a", "aü", "aü"} {
		if got := Text("aü", limit); got != want {
			t.Errorf("limit %d: got %q, want %q", limit, got, want)
		}
	}
}
