package trust

import (
	"bytes"
	"testing"
)

// TestSeal: only the same key and name open a text, and the same text is never sealed alike.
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
		t.Errorf("sealed as %x and %x, %v", a, b, err)
	}
	if got, err := Open(key, "default/app/1", a); err != nil || !bytes.Equal(got, text) {
		t.Errorf("opened as %q, %v", got, err)
	}
	altered := bytes.Clone(a)
	altered[len(altered)-1] ^= 1
	for name, open := range map[string]func() ([]byte, error){
		"another name":  func() ([]byte, error) { return Open(key, "default/app/2", a) },
		"another key":   func() ([]byte, error) { return Open(other, "default/app/1", a) },
		"altered":       func() ([]byte, error) { return Open(key, "default/app/1", altered) },
		"a short key":   func() ([]byte, error) { return Open(key[:16], "default/app/1", a) },
		"nothing there": func() ([]byte, error) { return Open(key, "default/app/1", nil) },
	} {
		if got, err := open(); err == nil {
			t.Errorf("%s: opened as %q", name, got)
		}
	}
}
