package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// TestFileOf checks that the generated file yields the same configuration as the flags.
func TestFileOf(t *testing.T) {
	var flags []Flag
	for _, k := range Keys() {
		if k.Flag == "" {
			continue
		}
		// use the first value that the key accepts
		for _, text := range []string{"true", "22", "7s", "10.0.0.1", "a=b"} {
			c := Default()
			if k.setText(&c, text, "") == nil {
				flags = append(flags, Flag{k.Flag, text})
				break
			}
		}
	}
	if len(flags) < 20 {
		t.Fatalf("%d flags", len(flags))
	}
	host := func() (string, error) { return "host", nil }
	want, _, err := Load(Sources{Flags: flags, Host: host})
	if err != nil {
		t.Fatal(err)
	}
	text, err := FileOf(flags)
	path := filepath.Join(t.TempDir(), "service.json")
	if err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	got, warnings, err := Load(Sources{Files: []string{path}, Host: host})
	if err != nil || len(warnings) > 0 {
		t.Fatalf("%v %v\n%s", err, warnings, text)
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(Config{}), cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("-flags +file\n%s\n%s", diff, text)
	}
}
