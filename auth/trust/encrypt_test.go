package trust

import (
	"bytes"
	"testing"
)

// TestSeal checks that decryption requires the same key and name, and that encryption is randomized.
func TestSeal(t *testing.T) {
	key := bytes.Repeat([]byte{1}, DataKeySize)
	other := bytes.Repeat([]byte{2}, DataKeySize)
	text := []byte("correct horse")
	a, err := Seal(key, "default/app/1", text)
	if err != nil {
		t.Fatal(err)
	}
	b, err := Seal(key, "default/app/1", text)
	if err != nil || bytes.Equal(a, b) || bytes.Contains(a, text) {
		t.Errorf("encrypted as %x and %x, %v", a, b, err)
	}
	if got, err := Open(key, "default/app/1", a); err != nil || !bytes.Equal(got, text) {
		t.Errorf("decrypted as %q, %v", got, err)
	}
	altered := bytes.Clone(a)
	altered[len(altered)-1] ^= 1
	for name, open := range map[string]func() ([]byte, error){
		"another name": func() ([]byte, error) { return Open(key, "default/app/2", a) },
		"another key":  func() ([]byte, error) { return Open(other, "default/app/1", a) },
		"altered":      func() ([]byte, error) { return Open(key, "default/app/1", altered) },
		"a short key":  func() ([]byte, error) { return Open(key[:16], "default/app/1", a) },
		"empty input":  func() ([]byte, error) { return Open(key, "default/app/1", nil) },
	} {
		if got, err := open(); err == nil {
			t.Errorf("%s: decrypted as %q", name, got)
		}
	}
}

func TestSealRequiresAFullKey(t *testing.T) {
	for _, size := range []int{0, DataKeySize - 1, DataKeySize} {
		if _, err := Seal(make([]byte, size), "name", []byte("text")); (err == nil) != (size == DataKeySize) {
			t.Errorf("a key of %d bytes: got %v", size, err)
		}
	}
}
