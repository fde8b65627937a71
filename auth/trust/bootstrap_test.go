package trust

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestDamagedBootstrapToken(t *testing.T) {
	token := Founding{make([]byte, foundingBytes)}.Token()
	for text, want := range map[string]bool{token: true, token[:20]: false, token[:10] + "B" + token[11:]: false} {
		if _, err := ParseFounding(text); (err == nil) != want {
			t.Errorf("%s: got %v, want valid = %t", text, err, want)
		}
	}
}

func TestBootstrapInvitationsDiffer(t *testing.T) {
	f := must(NewFounding())
	server := must(f.Invitation("server"))

	if bytes.Equal(server.Secret, must(f.Invitation("worker")).Secret) {
		t.Error("a worker's invitation has the secret of a server's")
	}
	other := must(must(NewFounding()).Invitation("server"))
	if bytes.Equal(server.Secret, other.Secret) || bytes.Equal(server.Authority, other.Authority) {
		t.Error("two clusters have the same keys")
	}
}

// An agent without credentials runs without access control, so damaged ones must not count as none.
func TestDamagedCredentials(t *testing.T) {
	valid := string(must(newFounder(t, "a").Encode()))
	for text, want := range map[string]bool{valid: true, valid[:100]: false, "": false, "{}": false} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, File), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if m, err := Load(dir); (err == nil) != want || (m != nil) != want {
			t.Errorf("%d bytes: got %v, want valid = %t", len(text), err, want)
		}
	}

	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, File), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(dir); err == nil {
		t.Error("an unreadable file counts as no credentials")
	}
}
