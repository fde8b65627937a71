package trust

import (
	"crypto/sha256"
	"reflect"
	"strings"
	"testing"
)

// FuzzParseToken checks that an accepted invitation is complete and round-trips, and that errors do not contain the
// secret.
func FuzzParseToken(f *testing.F) {
	invitation, err := NewInvitation([]byte("a public key"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(invitation.Token())
	f.Add(" " + invitation.Token()[:40] + "\n")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseToken(text)
		if err != nil {
			if strings.Contains(err.Error(), invitation.Token()[10:30]) {
				t.Fatalf("the error contains the secret: %v", err)
			}
			return
		}
		again, err := ParseToken(got.Token())
		if err != nil || !reflect.DeepEqual(got, again) || len(got.Secret) != secretBytes ||
			len(got.Authority) != sha256.Size {
			t.Fatalf("%+v became %+v: %v", got, again, err)
		}
	})
}

// FuzzParseFounding checks that an accepted token is canonical and yields an invitation.
func FuzzParseFounding(f *testing.F) {
	founding, err := NewFounding()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(founding.Token())
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseFounding(text)
		if err != nil {
			return
		}
		_, err = got.Invitation("worker")
		if err != nil || !IsFounding(text) || got.Token() != strings.TrimSpace(text) {
			t.Fatalf("%q became %q: %v", text, got.Token(), err)
		}
	})
}
