package upgrade

import (
	"os"
	"strings"
	"testing"
)

func TestInterruptedUploadIsNotAFile(t *testing.T) {
	for suffix, want := range map[string]bool{".123": true, "": false} {
		files := Files(t.TempDir())
		if err := os.WriteFile(files.Path(strings.Repeat("a", 64))+suffix, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := files.Empty(); got != want {
			t.Errorf("with the suffix %q, Empty() = %t, want %t", suffix, got, want)
		}
	}
}
